//! Members on real directories, some of which are missing.

use std::net::TcpListener;
use std::time::Duration;

use tempfile::TempDir;

use super::*;
use crate::{KeeperServer, StartError};

const STRICT: &str = "db.autocreate=false\n";

struct Member(TempDir);

impl Member {
    fn new(number: u64) -> Member {
        let member = Member(tempfile::tempdir().unwrap());
        fs::create_dir(member.path("data")).unwrap();
        fs::write(member.path("data/myid"), number.to_string()).unwrap();
        member
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// `log_dir` is the name of its `dataLogDir`.
    fn config(&self, log_dir: &str, lines: &str) -> KeeperConfig {
        let [data, log] = ["data", log_dir].map(|name| self.path(name).display().to_string());
        let text = format!("dataDir={data}\ndataLogDir={log}\nclientPort=0\nclientPortAddress=127.0.0.1\ntickTime=200\n{lines}");
        KeeperConfig::read(text.as_bytes(), "zoo.cfg", |path| fs::read(path))
            .unwrap()
            .config
    }

    async fn start(&self, log_dir: &str, lines: &str) -> Result<KeeperServer, StartError> {
        KeeperServer::start(self.config(log_dir, lines)).await
    }

    async fn run(&self, log_dir: &str, lines: &str) {
        self.start(log_dir, lines).await.unwrap().shutdown().await.unwrap();
    }

    async fn refusal(&self, log_dir: &str, lines: &str) -> String {
        self.start(log_dir, lines).await.map(drop).unwrap_err().to_string()
    }

    fn has_log(&self) -> bool {
        has_log(&RealDisk::new(), &log_in(&self.path("log"))).unwrap()
    }

    async fn wait_for_log(&self) {
        let copied = async {
            while !self.has_log() || !self.path("data/keeper").join(MARKER).exists() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), copied).await.unwrap();
    }

    fn rename(&self, from: &str, to: &str) {
        fs::rename(self.path(from), self.path(to)).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_in_data_dir_is_not_passed_over_for_a_new_data_log_dir() {
    let member = Member::new(1);
    member.run("data", "").await;
    let refusal = member.refusal("log", "").await;
    assert!(refusal.contains("data/keeper/log, but dataLogDir expects it in"), "{refusal}");
    assert!(!member.path("log").exists());
    fs::create_dir_all(member.path("log/keeper")).unwrap();
    member.rename("data/keeper/log", "log/keeper/log");
    member.run("log", STRICT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_member_without_its_log_needs_the_operators_word() {
    let member = Member::new(1);
    member.run("log", "").await;
    member.rename("log", "unmounted");
    for log_dir in ["log", "data"] {
        let refusal = member.refusal(log_dir, "").await;
        assert!(
            refusal.contains("last ran with a log") && refusal.contains("initialize"),
            "{refusal}"
        );
    }
    assert!(!member.path("log").exists());
    member.rename("unmounted", "log");
    member.run("log", "").await;

    fs::remove_dir_all(member.path("log")).unwrap();
    fs::write(member.path("data/initialize"), "").unwrap();
    member.run("log", "").await;
    fs::remove_dir_all(member.path("log")).unwrap();
    assert!(
        member.refusal("log", "").await.contains("last ran with a log"),
        "the file counts once"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_the_marker_starts() {
    let member = Member::new(1);
    member.run("log", "").await;
    // As after an upgrade, or with a new disk for `dataDir`.
    fs::remove_dir_all(member.path("data/keeper")).unwrap();
    member.run("log", STRICT).await;
    for dir in ["data/keeper", "log"] {
        fs::remove_dir_all(member.path(dir)).unwrap();
    }
    member.run("log", STRICT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ensemble_without_logs_waits_for_its_volumes() {
    let members = [1, 2, 3].map(Member::new);
    let ports = [1, 2, 3].map(|number| (number, TcpListener::bind("127.0.0.1:0").unwrap()));
    let servers = ports.map(|(number, port)| format!("server.{number}={}:{number}\n", port.local_addr().unwrap()));
    let lines = servers.concat();
    // A restart before the ensemble has formed is no loss.
    members[0].run("log", &lines).await;
    assert!(check(&members[0].config("log", &lines)).unwrap());
    let mut running = Vec::new();
    for member in &members {
        running.push(member.start("log", &lines).await.unwrap());
    }
    for member in &members {
        member.wait_for_log().await;
    }
    for server in running.drain(..) {
        server.shutdown().await.unwrap();
    }
    members.iter().for_each(|member| member.rename("log", "unmounted"));

    for member in &members[1..] {
        // What a start leaves in the empty mount point must not hide the loss from the next one.
        member.run("log", &lines).await;
        running.push(member.start("log", &lines).await.unwrap());
    }
    // A majority that may form an ensemble does so within this time.
    tokio::time::sleep(2 * dohle_raft::limits::FORMATION_TIMEOUT).await;
    assert!(!members.iter().any(Member::has_log));
    for server in running.drain(..1) {
        server.shutdown().await.unwrap();
    }
    fs::remove_dir_all(members[1].path("log")).unwrap();
    for member in &members[..2] {
        member.rename("unmounted", "log");
        running.push(member.start("log", &lines).await.unwrap());
    }
    members[2].wait_for_log().await;
}
