//! A member that leads alone, with a client and without a log: what was decided is applied when the test says so.

use std::io;
use std::path::Path;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use dohle_keeper::jute::{Jute, Reader};
use dohle_keeper::messages::{Create, CreateForm, Read, ReplyHeader, Request, RequestHeader, Write};
use dohle_keeper::{Change, open_acl};
use dohle_storage::{LockedDir, LogDir, RealDisk};
use tempfile::TempDir;

use super::*;
use crate::limits;
use crate::outgoing::{Frames, outgoing};

/// Longer than the session of the client lives unheard, by less than a pause of the process would explain.
const TOO_LONG: Duration = Duration::from_millis(4_700);

struct Bench {
    service: Service,
    ticket: Ticket,
    capacity_freed: Arc<Notify>,
    _dir: (TempDir, LockedDir),
}

impl Bench {
    fn new() -> (Bench, Frames) {
        Bench::with_members("")
    }

    fn in_ensemble() -> (Bench, Frames) {
        Bench::with_members("server.1=one.example:2888:3888\nserver.2=two.example:2888:3888\nserver.3=three.example:2888:3888\n")
    }

    fn with_members(members: &str) -> (Bench, Frames) {
        let temporary = tempfile::tempdir().unwrap();
        let dir = LogDir::lock(Arc::new(RealDisk::new()), temporary.path()).unwrap();
        let text = format!("dataDir=/data\nclientPort=2181\n{members}");
        let read_file = |path: &Path| match path.ends_with("myid") && !members.is_empty() {
            true => Ok("1".into()),
            false => Err(io::ErrorKind::NotFound.into()),
        };
        let config = KeeperConfig::read(text.as_bytes(), "zoo.cfg", read_file).unwrap().config;
        let service = Service::new(State::new(1), &config, EnsembleName::default());
        service.lead(&config, 1, dir.disk());
        let request = LeaderRequest::Open {
            timeout_ms: 4_000,
            password: [7; 16],
        };
        drop(service.ask_now(&request).unwrap());
        let opened = commit(&service).last().unwrap().zxid;
        let ticket = Ticket {
            session: SessionId(opened.0),
            attached: opened,
        };
        let capacity_freed = Arc::<Notify>::default();
        let (outgoing, frames) = outgoing(Arc::clone(&capacity_freed));
        let from = Origin {
            address: ([127, 0, 0, 1], 1).into(),
            subject: None,
        };
        assert!(service.connect(ticket, 0, from, outgoing, |_, _| {}));
        let bench = Bench {
            service,
            ticket,
            capacity_freed,
            _dir: (temporary, dir),
        };
        (bench, frames)
    }

    fn ask(&self, requests: impl IntoIterator<Item = Request>) -> Flow {
        let asked = requests.into_iter().zip(1..).map(|(request, xid)| {
            let mut frame = BytesMut::new();
            RequestHeader { xid, op: request.op() }.write(&mut frame);
            request.write(&mut frame);
            ClientRequest::read(frame.freeze()).unwrap()
        });
        self.service.receive(self.ticket, asked.collect())
    }

    fn let_time_pass(&self, time: Duration) {
        self.service.lock().started -= time;
    }

    fn waiting(&self) -> usize {
        self.service.lock().client(self.ticket).unwrap().asked_count()
    }

    fn unsent_bytes(&self) -> usize {
        self.service.lock().client(self.ticket).unwrap().unsent_bytes()
    }
}

/// Applies everything that is decided.
fn commit(service: &Service) -> Vec<Transaction> {
    let mut all = Vec::new();
    while let Some(Ok(batch)) = service.next_batch() {
        service.apply(batch.transactions.clone()).unwrap();
        all.extend(batch.transactions);
        for (requester, outcome) in batch.outcomes {
            service.deliver(requester, outcome);
        }
    }
    all
}

fn set(letter: u8) -> Request {
    Request::Write(Write::SetData {
        path: "/a".to_owned(),
        data: Some(vec![letter; 300_000].into()),
        version: -1,
    })
}

fn get() -> Request {
    Request::Read(Read::GetData {
        path: "/a".to_owned(),
        watch: false,
    })
}

fn create() -> Request {
    Request::Write(Write::Create(Create {
        path: "/a".to_owned(),
        data: None,
        acl: open_acl(),
        flags: 0,
        form: CreateForm::Create,
    }))
}

#[test]
fn a_session_outlives_a_commit_that_takes_longer_if_its_client_was_active() {
    let (bench, _frames) = Bench::new();
    bench.ask([Request::Ping]);
    // The report of that waits for the commit in progress.
    bench.let_time_pass(TOO_LONG);
    assert_eq!(commit(&bench.service), []);
}

#[test]
fn a_session_outlives_a_commit_for_which_its_client_is_not_read() {
    let (bench, _frames) = Bench::new();
    let sync = Request::Sync { path: "/".to_owned() };
    assert_eq!(bench.ask(vec![sync; limits::PENDING_REQUESTS_MAX]), Flow::Full);
    bench.service.lock().take_touched();
    bench.let_time_pass(TOO_LONG);
    assert_eq!(commit(&bench.service), []);
}

#[test]
fn who_waits_for_one_leader_asks_no_other() {
    let (bench, _frames) = Bench::new();
    bench.ask([create()]);
    let leader_handle = std::mem::replace(&mut bench.service.lock().leader_handle, LeaderHandle::Vacant);
    assert_eq!(bench.ask([get()]), Flow::Open);
    bench.service.lock().set_leader_handle(leader_handle);
    assert_eq!(bench.ask([get()]), Flow::Over);
}

#[tokio::test]
async fn a_leader_keeps_its_own_client_only_while_a_majority_confirms_its_reports() {
    let (bench, _frames) = Bench::in_ensemble();
    let third = Duration::from_millis(1_333);
    for _ in 0..6 {
        assert_eq!(bench.ask([Request::Ping]), Flow::Open);
        // The leader's timers must leave the session in the next report.
        bench.service.run_timers(false);
        tokio::join!(biased; bench.service.report(), async { commit(&bench.service) });
        bench.let_time_pass(third);
        assert!(bench.service.end_leases().is_some());
    }
    assert_eq!(bench.ask([Request::Ping]), Flow::Open);
    bench.let_time_pass(third);
    assert_eq!(bench.ask([Request::Ping]), Flow::Over);
    assert_eq!(bench.service.end_leases(), None);
    assert!(bench.service.lock().clients.is_empty());
}

#[test]
fn a_silent_session_ends() {
    let (bench, _frames) = Bench::new();
    // Twice, because the first time the process may have been paused.
    bench.let_time_pass(10 * TOO_LONG);
    bench.service.run_timers(false);
    let mut ended = commit(&bench.service);
    bench.let_time_pass(100 * TOO_LONG);
    bench.service.run_timers(false);
    ended.extend(commit(&bench.service));
    let session = bench.ticket.session;
    assert_eq!(ended[0].changes, [Change::CloseSession { session }]);
}

/// The letter that the data of each answer consists of; 0 for an answer without data.
fn letters(sent: Vec<u8>) -> Vec<u8> {
    let mut from = Reader::new(sent.into());
    let mut letters = Vec::new();
    while from.left() > 0 {
        let mut frame = Reader::new(Option::<Bytes>::read(&mut from).unwrap().unwrap());
        let header = ReplyHeader::read(&mut frame).unwrap();
        assert_eq!((header.xid, header.error), (letters.len() as i32 + 1, 0));
        let is_data = frame.left() > 300_000;
        letters.push(if is_data {
            Option::<Bytes>::read(&mut frame).unwrap().unwrap()[0]
        } else {
            0
        });
    }
    letters
}

#[tokio::test]
async fn responses_wait_for_the_client_and_reads_do_not_see_later_writes() {
    let (bench, frames) = Bench::new();
    let gets = |count| vec![get(); count];
    let requests = [
        vec![create(), set(b'a')],
        gets(40),
        vec![set(b'b')],
        gets(20),
        vec![set(b'c')],
        gets(20),
    ]
    .concat();
    let count = requests.len();
    bench.ask(requests);
    commit(&bench.service);
    assert!(bench.waiting() > 0 && bench.unsent_bytes() < limits::UNSENT_BYTES_ENOUGH + 301_000);

    let mut sent = Vec::new();
    let taking = async {
        while bench.waiting() > 0 {
            bench.capacity_freed.notified().await;
            bench.service.go_on(bench.ticket);
            commit(&bench.service);
        }
        bench.service.disconnect(bench.ticket);
        std::future::pending::<()>().await;
    };
    tokio::select! {
        written = frames.write_to(&mut sent) => written.unwrap(),
        () = taking => {}
    }
    let letters = letters(sent);
    assert_eq!(letters.len(), count);
    let wanted = [vec![0; 2], vec![b'a'; 40], vec![0], vec![b'b'; 20], vec![0], vec![b'c'; 20]].concat();
    assert_eq!(letters, wanted);
}

/// Of all frames until the connection has ended: xid, error, and how many transactions after the start of the session.
async fn headers(bench: &Bench, frames: Frames) -> Vec<(i32, i32, i64)> {
    let mut sent = Vec::new();
    frames.write_to(&mut sent).await.unwrap();
    let (mut from, mut responses) = (Reader::new(sent.into()), Vec::new());
    while from.left() > 0 {
        let frame = Option::<Bytes>::read(&mut from).unwrap().unwrap();
        let header = ReplyHeader::read(&mut Reader::new(frame)).unwrap();
        responses.push((header.xid, header.error, header.zxid.0 - bench.ticket.attached.0));
    }
    responses
}

#[tokio::test]
async fn a_leader_response_that_comes_after_a_later_write_changes_neither_reads_nor_their_order() {
    let (bench, frames) = Bench::new();
    let watch = Request::Read(Read::Exists {
        path: "/a".to_owned(),
        watch: true,
    });
    let sync = Request::Sync { path: "/".to_owned() };
    bench.ask([set(b'a'), get(), sync, watch, create(), create(), get(), Request::CloseSession]);
    commit(&bench.service);
    let responses = headers(&bench, frames).await;
    let (no_node, exists, event) = (Code::NoNode as i32, Code::NodeExists as i32, -1);
    let before = [(1, no_node, 0), (2, no_node, 0), (3, 0, 0), (4, no_node, 0)];
    let after = [(event, 0, 1), (5, 0, 1), (6, exists, 1), (7, 0, 1), (8, 0, 2)];
    assert_eq!(responses, [&before[..], &after].concat());
}

#[tokio::test]
async fn a_response_that_ends_the_connection_waits_for_the_gap_before_it() {
    let (bench, frames) = Bench::new();
    let auth = Request::Auth {
        scheme: "unknown".to_owned(),
        proof: None,
    };
    bench.ask([set(b'a'), create(), auth, get()]);
    commit(&bench.service);
    let expected = [
        (1, Code::NoNode as i32, 0),
        (2, 0, 1),
        (3, Code::AuthFailed as i32, -bench.ticket.attached.0),
    ];
    assert_eq!(headers(&bench, frames).await, expected);
}

#[tokio::test]
async fn a_ping_waits_in_order_and_keeps_the_session_alive_meanwhile() {
    let (bench, frames) = Bench::new();
    bench.ask([create()]);
    bench.service.lock().take_touched();
    bench.ask([Request::Ping]);
    assert_eq!(bench.unsent_bytes(), 0);
    bench.let_time_pass(TOO_LONG);
    assert_eq!(commit(&bench.service).len(), 1);
    bench.service.disconnect(bench.ticket);
    assert_eq!(headers(&bench, frames).await, [(1, 0, 1), (1, 0, 1)]);
}

#[test]
fn a_write_after_a_failed_authentication_is_dropped() {
    let (bench, _frames) = Bench::new();
    let auth = Request::Auth {
        scheme: "unknown".to_owned(),
        proof: None,
    };
    bench.ask([create(), auth, set(b'a')]);
    assert_eq!(commit(&bench.service).len(), 1);
}
