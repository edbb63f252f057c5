//! Tools that find their brokers in a ZooKeeper, and its shell.

use std::net::TcpListener;

use dohle_keeper_client::messages::Read;
use dohle_keeper_client::{Node as Znode, Session};

use crate::harness::{Node, free_port};
use crate::tools::tool::{Finished, at, run, run_with_input};

#[path = "../../../keeper/keeper/examples/serve.rs"]
#[allow(dead_code, reason = "the program around the server")]
mod serve;

/// Returns its address.
fn start_zookeeper() -> String {
    let listener = TcpListener::bind(("127.0.0.1", free_port())).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || serve::run(&listener).unwrap());
    address
}

fn create(zookeeper: &str, nodes: Vec<Znode>) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let session = Session::open(zookeeper.parse().unwrap(), dohle_keeper_client::Options::default());
        let nodes = nodes.into_iter().map(Znode::into_create);
        session.write_in_sequence(nodes).await.unwrap();
    });
}

fn registration(node: &Node) -> String {
    let port = node.address().rsplit_once(':').unwrap().1.to_owned();
    format!(r#"{{"version":4,"host":"127.0.0.1","port":{port},"endpoints":["PLAINTEXT://127.0.0.1:{port}"]}}"#)
}

#[test]
fn the_tools_find_the_brokers_that_are_registered_in_a_zookeeper() {
    let (zookeeper, node) = (start_zookeeper(), Node::start(&[]));
    let below = ["/kafka", "/kafka/brokers", "/kafka/brokers/ids"].map(Znode::new);
    let broker = Znode::new("/kafka/brokers/ids/1").with_data(registration(&node));
    create(&zookeeper, below.into_iter().chain([broker]).collect());
    let there = format!("{zookeeper}/kafka");
    let created = run(&[
        "topics",
        "--create",
        "--zookeeper",
        &there,
        "--replication-factor",
        "1",
        "--partitions",
        "1",
        "--topic",
        "test",
    ]);
    assert_eq!(created.good(), "Created topic test.\n");
    assert_eq!(run(&["topics", "--list", "--zookeeper", &there]).good(), "test\n");
    let twice = run(&["topics", "--list", "--zookeeper", &there, "--bootstrap-server", &node.address()]).failed();
    assert!(twice.contains("Only one of"), "{twice}");
}

#[test]
fn a_zookeeper_without_brokers_is_distinguished_from_one_that_is_down() {
    let zookeeper = start_zookeeper();
    let refused = run(&["topics", "--list", "--zookeeper", &zookeeper]).failed();
    assert!(
        refused.contains("no broker is registered there") && refused.contains("--bootstrap-server"),
        "{refused}"
    );
    let refused = run(&["topics", "--list", "--zookeeper", "a:b"]).failed();
    assert!(refused.contains("a:b has no port"), "{refused}");
    create(&zookeeper, ["/brokers", "/brokers/ids"].map(Znode::new).into());
    let secret = r#"{"version":4,"host":null,"port":-1,"endpoints":["SSL://a:9093"]}"#;
    create(&zookeeper, vec![Znode::new("/brokers/ids/7").with_data(secret)]);
    let refused = run(&["topics", "--list", "--zookeeper", &zookeeper]).failed();
    assert!(refused.contains("none of the brokers there (7)"), "{refused}");
}

/// Without the lines about the connection.
fn output_of(finished: Finished) -> String {
    let text = finished.good();
    let (_, output) = text.split_once("type:None path:null\n").expect("it has connected");
    output.to_owned()
}

#[test]
fn the_shell_has_the_commands_of_zookeepers_own() {
    let zookeeper = start_zookeeper();
    let shell = |command: &[&str]| run(&[&["zookeeper", "shell", &zookeeper], command].concat());
    let created = shell(&["create", "/a", "two words"]);
    assert!(created.errors.ends_with("Created /a\n"), "{created:?}");
    assert_eq!(output_of(shell(&["get", "/a"])), "two words\n");
    assert!(shell(&["create", "-s", "/a/n-"]).errors.ends_with("Created /a/n-0000000000\n"));
    assert!(shell(&["create", "-c", "/a/c"]).errors.ends_with("Created /a/c\n"));
    assert_eq!(output_of(shell(&["ls", "/a"])), "[c, n-0000000000]\n");
    assert_eq!(output_of(shell(&["ls", "-R", "/a"])), "/a\n/a/c\n/a/n-0000000000\n");
    let stat = output_of(shell(&["set", "-s", "-v", "0", "/a", "-5"]));
    assert!(stat.contains("dataVersion = 1\n") && stat.contains("dataLength = 2\n"), "{stat}");
    assert_eq!(output_of(shell(&["getAcl", "/a"])), "'world,'anyone\n: cdrwa\n");
    output_of(shell(&["setAcl", "/a/c", "world:anyone:r"]));
    assert_eq!(output_of(shell(&["getAcl", "/a/c"])), "'world,'anyone\n: r\n");
    assert_eq!(output_of(shell(&["sync", "/a"])), "Sync is OK\n");
    for (command, text) in [
        (&["get", "/nope"][..], "Node does not exist: /nope"),
        (&["create", "/a"], "Node already exists: /a"),
        (&["delete", "/a"], "Node not empty: /a"),
        (&["delete", "-v", "7", "/a/c"], "version No is not valid : /a/c"),
        (&["ls", "-q", "/"], "Unrecognized option: -q"),
        (&["set", "/a"], "set [-s] [-v version] [-b] path data"),
        (&["get", "a"], "'a' is not a valid znode path"),
    ] {
        let refused = shell(command).failed();
        assert!(refused.contains(text), "{command:?}: {refused}");
    }
    output_of(shell(&["deleteall", "/a"]));
    assert_eq!(output_of(shell(&["ls", "/"])), "[zookeeper]\n");
    let unknown = shell(&["bogus"]);
    assert!(
        unknown.code == 127 && unknown.errors.ends_with("Command not found: bogus\n"),
        "{unknown:?}"
    );
}

#[test]
fn the_shell_reads_its_commands_from_standard_input() {
    let zookeeper = start_zookeeper();
    let lines = b"create -e /e \"with us\"\nget /e\n\nls /nope\nget /e\nquit\ncreate /never\n";
    let finished = run_with_input(&["zookeeper", "shell", &zookeeper], lines);
    assert!(
        finished.errors.ends_with("Created /e\nNode does not exist: /nope\n"),
        "{finished:?}"
    );
    assert_eq!(output_of(finished), "with us\nwith us\n");
    let left = run(&["zookeeper", "shell", &zookeeper, "ls", "/"]);
    assert_eq!(output_of(left), "[zookeeper]\n", "the ephemeral node has gone with the session");
    let nobody = format!("127.0.0.1:{}", free_port());
    let refused = run(&["zookeeper", "shell", &nobody, "ls", "/"]).failed();
    assert!(refused.contains(&format!("no ZooKeeper responds at {nobody}")), "{refused}");
}

/// Waits until a node is there (or has gone), and returns its data.
fn await_node(zookeeper: &str, path: &str, is_wanted: bool) -> String {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let session = Session::open(zookeeper.parse().unwrap(), dohle_keeper_client::Options::default());
        loop {
            let read = Read::Exists {
                path: path.to_owned(),
                watch: true,
            };
            let (there, changed) = session.call_and_watch(read).await.unwrap();
            if there.is_some() == is_wanted {
                let data = session.get(path).await.unwrap().map(|(data, _)| data.to_vec());
                return String::from_utf8(data.unwrap_or_default()).unwrap();
            }
            changed.fired().await.unwrap();
        }
    })
}

#[test]
fn a_node_registers_when_there_is_a_zookeeper_and_shows_its_metadata() {
    let port = free_port();
    let zookeeper = format!("127.0.0.1:{port}/old/kafka");
    let mut node = Node::start(&[&format!("zookeeper.connect={zookeeper}")]);
    node.wait_until("says that there is none", |node| node.log().contains("this node does not need it"));
    assert_eq!(
        at(&node, &["topics", "--create", "--topic", "early"]).quiet(),
        "Created topic early.\n"
    );
    let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
    std::thread::spawn(move || serve::run(&listener).unwrap());
    node.wait_until("registers", |node| node.log().contains("registered in ZooKeeper"));
    let list = run(&["topics", "--list", "--zookeeper", &zookeeper]);
    assert_eq!(list.good(), "early\n");
    assert!(await_node(&zookeeper, "/controller", true).contains(r#""brokerid":1"#));
    let state = await_node(&zookeeper, "/brokers/topics/early/partitions/0/state", true);
    assert!(state.contains(r#""leader":1"#) && state.contains(r#""isr":[1]"#), "{state}");
    at(&node, &["topics", "--create", "--topic", "late", "--config", "retention.ms=7000"]).good();
    assert!(await_node(&zookeeper, "/config/topics/late", true).contains(r#""retention.ms":"7000""#));
    at(&node, &["topics", "--delete", "--topic", "early"]).quiet();
    await_node(&zookeeper, "/brokers/topics/early", false);
    let refused = run(&["zookeeper", "shell", &zookeeper, "create", "/brokers/topics/mine"]).failed();
    assert!(refused.contains("Insufficient permission : /brokers/topics/mine"), "{refused}");
    // A killed node is replaced by its next process, though its session has not expired.
    node.kill();
    node.start_again();
    node.wait_until("registers again", |node| node.log().contains("registered in ZooKeeper"));
    assert_eq!(run(&["topics", "--list", "--zookeeper", &zookeeper]).good(), "late\n");
    assert!(node.stop().success());
    await_node(&zookeeper, "/brokers/ids/1", false);
}

#[test]
fn the_zookeeper_of_an_apache_kafka_is_left_alone() {
    let zookeeper = start_zookeeper();
    let theirs = ["/brokers", "/brokers/ids", "/brokers/topics", "/brokers/topics/theirs"];
    create(&zookeeper, theirs.map(Znode::new).into());
    let node = Node::start(&[&format!("zookeeper.connect={zookeeper}")]);
    node.wait_until("says whose it is", |node| {
        node.log().contains("which a cluster of Apache Kafka uses")
    });
    let left = run(&["zookeeper", "shell", &zookeeper, "ls", "-R", "/brokers"]);
    assert_eq!(output_of(left), theirs.join("\n") + "\n");
}

#[test]
fn what_a_lost_cluster_has_left_is_replaced() {
    let zookeeper = start_zookeeper();
    let setting = format!("zookeeper.connect={zookeeper}");
    let mut lost = Node::start(&[&setting]);
    at(&lost, &["topics", "--create", "--topic", "lost"]).quiet();
    await_node(&zookeeper, "/brokers/topics/lost", true);
    assert!(lost.stop().success());
    let node = Node::start(&[&setting]);
    await_node(&zookeeper, "/brokers/topics/lost", false);
    at(&node, &["topics", "--create", "--topic", "new"]).quiet();
    await_node(&zookeeper, "/brokers/topics/new", true);
}
