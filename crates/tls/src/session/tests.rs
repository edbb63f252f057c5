//! Sessions with clients of rustls, with somebody in between, and beside a server of rustls.

use std::io::Write;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use rustls::{AlertDescription, HandshakeKind, InvalidMessage, ServerConnection};

use super::grammar::{HEADER_BYTES, IDLE_RECORDS_MAX};
use super::test_peers::*;
use super::*;

fn numbered(count: usize) -> Vec<u8> {
    (0..count).map(|at| (at % 251) as u8).collect()
}

fn in_all_ways() -> impl Iterator<Item = (&'static str, usize)> {
    SUITES.into_iter().flat_map(|suite| ROOMS.map(|room| (suite, room)))
}

fn told(alert: AlertDescription) -> Heard {
    (vec![], Err(Error::AlertReceived(alert)))
}

#[test]
fn data_of_every_size_pass_both_ways_in_every_suite() {
    for (suite, room) in in_all_ways() {
        let (mut client, mut session) = connected(suite);
        assert_eq!(SERVER.user(session.certificate().unwrap()).unwrap(), "CN=alice");
        for count in [0, 1, 16_383, 16_384, 16_385, 100_000] {
            let data = numbered(count);
            client.writer().write_all(&data).unwrap();
            assert!(
                open_all_with(&mut session, &mut sent_by(&mut client), room) == (data.clone(), Ok(false)),
                "{suite}, {count}"
            );
            let parts = [&data[..count / 3], &[], &data[count / 3..], b"too much"];
            assert_eq!(session.seal(&parts, count), Ok(count));
            assert!(give(&mut client, &unsent(&mut session)) == (data, Ok(false)), "{suite}, {count}");
        }
    }
}

#[test]
fn the_handshake_may_come_in_any_pieces_with_data_right_behind_it() {
    for (suite, piece, fragment) in [
        (OF_13, 1, None),
        (OF_13, 7, Some(32)),
        (OF_13, 1 << 20, Some(32)),
        (OF_12, 3, Some(32)),
    ] {
        let mut config = config(suite);
        config.max_fragment_size = fragment;
        // A clone shares the memory of sessions, so the second connection resumes the first.
        for kind in [HandshakeKind::Full, HandshakeKind::Resumed] {
            let mut client = dial(config.clone());
            client.writer().write_all(b"early").unwrap();
            let (mut session, mut behind) = accept(&mut client, piece);
            assert_eq!(behind.is_empty(), suite == OF_12 && kind == HandshakeKind::Full);
            behind.extend(sent_by(&mut client));
            assert_eq!(open_all(&mut session, &mut behind), (b"early".to_vec(), Ok(false)));
            assert_eq!(client.handshake_kind(), Some(kind));
            assert_eq!(SERVER.user(session.certificate().unwrap()).unwrap(), "CN=alice");
        }
    }
}

#[test]
fn a_handshake_that_fails_says_why_to_both_sides() {
    let mut answer = Vec::new();
    let failed = SERVER.handshake().unwrap().advance(b"\0\0\xff\xff\0", &mut answer);
    assert_eq!(failed, Err(InvalidMessage::InvalidContentType.into()));
    assert_eq!(answer, [ALERT, 3, 3, 0, 2, FATAL, 50]);

    let stranger = crate::ClientTls::unverified(std::sync::Arc::default()).unwrap();
    let mut client = dial(rustls::ClientConfig::clone(stranger.connector().config()));
    let (mut handshake, mut answer) = (SERVER.handshake().unwrap(), Vec::new());
    assert_eq!(handshake.advance(&sent_by(&mut client), &mut answer), Ok(false));
    assert_eq!(give(&mut client, &std::mem::take(&mut answer)), (vec![], Ok(false)));
    let failed = handshake.advance(&sent_by(&mut client), &mut answer);
    assert_eq!(failed, Err(Error::NoCertificatesPresented));
    assert_eq!(give(&mut client, &answer), told(AlertDescription::CertificateRequired));
    assert!(handshake.finish().is_err());
}

#[test]
fn a_hello_in_endless_crumbs_is_not_kept() {
    let mut handshake = SERVER.handshake().unwrap();
    let hello = [1, 0, 0xff, 0xff].into_iter().chain(std::iter::repeat_n(0, 20_000));
    let mut results = hello.map(|byte| handshake.advance(&[HANDSHAKE, 3, 3, 0, 1, byte], &mut Vec::new()));
    let failed = results.find(|result| *result != Ok(false));
    assert_eq!(failed, Some(Err(InvalidMessage::HandshakePayloadTooLarge.into())));
}

/// A client with a ticket of another server of the same name, which has allowed early data.
fn with_early_data() -> rustls::ClientConnection {
    let (mut config, mut other) = (config(OF_13), rustls::ServerConfig::clone(SERVER.acceptor().config()));
    (config.enable_early_data, other.max_early_data_size) = (true, 1000);
    other.session_storage = rustls::server::ServerSessionMemoryCache::new(16);
    let (mut client, mut other) = (dial(config.clone()), ServerConnection::new(other.into()).unwrap());
    for _ in 0..2 {
        give(&mut other, &sent_by(&mut client)).1.unwrap();
        give(&mut client, &sent_by(&mut other)).1.unwrap();
    }
    dial(config)
}

#[test]
fn early_data_are_skipped() {
    let mut client = with_early_data();
    client.early_data().unwrap().write_all(&[7; 1000]).unwrap();
    let (mut session, _) = accept(&mut client, 100);
    client.writer().write_all(b"late").unwrap();
    assert_eq!(open_all(&mut session, &mut sent_by(&mut client)), (b"late".to_vec(), Ok(false)));
}

#[test]
fn early_data_in_endless_crumbs_are_not_tried_again_and_again() {
    for (crumb, taken_max) in [(&[DATA, 3, 3, 0, 0][..], 0), (&[DATA, 3, 3, 0, 1, 0], 200)] {
        let (mut handshake, mut answer) = (SERVER.handshake().unwrap(), Vec::new());
        assert_eq!(handshake.advance(&sent_by(&mut with_early_data()), &mut answer), Ok(false));
        assert!((0..=taken_max).any(|_| handshake.advance(crumb, &mut answer).is_err()), "{crumb:?}");
    }
}

#[test]
fn no_byte_of_a_record_can_be_changed() {
    for (suite, room) in in_all_ways().filter(|(suite, room)| *room == 0 || *room == 4 && SUITES[..3].contains(suite)) {
        let length = Forger::with_session(suite).0.record(DATA, b"pay").len();
        for at in 0..length {
            let (mut forger, mut session) = Forger::with_session(suite);
            let mut bytes = forger.record(DATA, b"pay");
            bytes[at] ^= 1 << (at % 8);
            bytes.extend(forger.record(DATA, &[0; 3000]));
            let (data, end) = open_all_with(&mut session, &mut bytes, room);
            assert!(data.is_empty() && end.is_err(), "{suite}, byte {at}");
        }
    }
}

#[test]
fn records_cannot_be_repeated_dropped_or_swapped_and_nothing_passes_afterwards() {
    for ((suite, room), order) in in_all_ways().flat_map(|way| [[0, 0, 1], [0, 2, 1]].map(|order| (way, order))) {
        let (mut client, mut session) = connected(suite);
        let mut records = [b"a", b"b", b"c"].map(|data| {
            client.writer().write_all(data).unwrap();
            sent_by(&mut client)
        });
        let mut bytes = order.map(|at| records[at].clone()).concat();
        assert_eq!(
            open_all_with(&mut session, &mut bytes, room),
            (b"a".to_vec(), Err(Error::DecryptError))
        );
        assert_eq!(session.open(&mut records[2], |_| None), Err(Error::DecryptError));
        assert_eq!(session.seal(&[b"x"], 1), Err(Error::DecryptError));
        session.say_end();
        assert_eq!(session.unsent().len(), 1);
        assert_eq!(give(&mut client, &unsent(&mut session)), told(AlertDescription::BadRecordMac));
    }
}

#[test]
fn an_end_in_plain_text_is_not_believed() {
    for suite in [OF_13, OF_12] {
        let (_, mut session) = connected(suite);
        assert!(
            session.open(&mut [ALERT, 3, 3, 0, 2, WARNING, CLOSE_NOTIFY], |_| None).is_err(),
            "{suite}"
        );
    }
}

#[test]
fn a_record_that_is_too_long_is_refused_by_its_header() {
    let (mut client, mut session) = connected(OF_13);
    assert_eq!(session.open(&mut [DATA, 3, 3, 0x48], |_| None), Ok(Opened::Incomplete));
    assert_eq!(session.open(&mut [DATA, 3, 3, 0x48, 0], |_| None), Ok(Opened::Incomplete));
    assert!(session.open(&mut [DATA, 3, 3, 0x48, 1], |_| None).is_err());
    assert_eq!(give(&mut client, &unsent(&mut session)), told(AlertDescription::RecordOverflow));
}

#[test]
fn each_side_ends_alone() {
    for suite in [OF_13, OF_12] {
        let (mut client, mut session) = connected(suite);
        client.writer().write_all(b"question").unwrap();
        client.send_close_notify();
        assert_eq!(open_all(&mut session, &mut sent_by(&mut client)), (b"question".to_vec(), Ok(true)));
        assert_eq!(session.open(&mut [0; HEADER_BYTES], |_| None), Ok(Opened::End));
        session.seal(&[b"answer"], 6).unwrap();
        session.say_end();
        assert!(session.seal(&[b"more"], 4).is_err());
        assert_eq!(give(&mut client, &unsent(&mut session)), (b"answer".to_vec(), Ok(true)));
    }
}

#[test]
fn a_client_that_asks_for_next_keys_gets_one_before_the_next_data() {
    let (mut client, mut session) = connected(OF_13);
    for (wishes, records) in [(1, 2), (0, 1), (3, 2)] {
        (0..wishes).for_each(|_| client.refresh_traffic_keys().unwrap());
        client.writer().write_all(b"question").unwrap();
        assert_eq!(open_all(&mut session, &mut sent_by(&mut client)), (b"question".to_vec(), Ok(false)));
        session.seal(&[b"answer"], 6).unwrap();
        assert_eq!(session.unsent().len(), records);
        assert_eq!(give(&mut client, &unsent(&mut session)), (b"answer".to_vec(), Ok(false)));
    }
}

#[test]
fn a_key_protects_no_more_records_than_it_may() {
    let data = numbered(10 * CONTENT_BYTES_MAX);
    let (mut client, mut session) = connected(OF_13);
    assert_eq!(session.sealing.records_max, 1 << 24);
    session.sealing.records_max = 8;
    assert_eq!(session.seal(&[&data], usize::MAX), Ok(data.len()));
    assert_eq!((session.unsent().len(), session.sealing.records_max), (11, 1 << 24));
    // The first record of this key has brought the tickets, and the last one announces the next.
    assert_eq!(session.unsent().iter().position(|record| record.len() < 100), Some(6));
    assert!(give(&mut client, &unsent(&mut session)) == (data.clone(), Ok(false)));

    let (mut client, mut session) = connected(OF_12);
    session.sealing.records_max = 8;
    assert!(session.seal(&[&data], usize::MAX).is_err());
    // The first record of this key has ended the handshake, and the last one ends the connection.
    assert!(give(&mut client, &unsent(&mut session)) == (data[..6 * CONTENT_BYTES_MAX].to_vec(), Ok(true)));
}

#[test]
fn records_without_data_are_not_taken_for_ever() {
    let idle: [(u8, &[u8]); 3] = [(DATA, b""), (ALERT, &[WARNING, 90]), (HANDSHAKE, &KEY_UPDATE)];
    for (kind, content) in idle {
        let (mut forger, mut session) = Forger::with_session(OF_13);
        for (count, is_taken) in [(IDLE_RECORDS_MAX, true), (IDLE_RECORDS_MAX, true), (IDLE_RECORDS_MAX + 1, false)] {
            let mut bytes = Vec::new();
            for _ in 0..count {
                bytes.extend(forger.record(kind, content));
                if kind == HANDSHAKE {
                    forger.next_key();
                }
            }
            bytes.extend(forger.record(DATA, b"x"));
            let (data, end) = open_all(&mut session, &mut bytes);
            assert_eq!((data == b"x", end.is_ok()), (is_taken, is_taken), "{kind}, {count}");
        }
    }
}

#[test]
fn a_client_may_answer_each_record_with_a_key_update_as_java_does() {
    let (mut client, mut session) = connected(OF_13);
    (0..100).for_each(|_| assert_eq!(session.seal(&[b"x"], 1), Ok(1)));
    (0..100 + IDLE_RECORDS_MAX).for_each(|_| client.refresh_traffic_keys().unwrap());
    assert_eq!(open_all(&mut session, &mut sent_by(&mut client)), (vec![], Ok(false)));
    client.refresh_traffic_keys().unwrap();
    assert!(open_all(&mut session, &mut sent_by(&mut client)).1.is_err());
}

#[test]
fn key_updates_cannot_be_saved_up_without_end() {
    let mut grammar = Grammar::new(true);
    (0..100_000).for_each(|_| grammar.note_sent());
    let taken = (0..).take_while(|_| grammar.read(HANDSHAKE, &KEY_UPDATE).is_ok()).count();
    assert_eq!(taken, 65_536 + 32);
}

#[test]
fn a_record_of_version_1_3_goes_straight_to_a_reader_with_room() {
    let (mut forger, mut session) = Forger::with_session(OF_13);
    let (mut record, mut room) = (forger.record(DATA, b"pay"), [0; 4]);
    let opened = session.open(&mut record, |count| room.get_mut(..count));
    assert_eq!((opened, &room[..3]), (Ok(Opened::Delivered { length: 25, count: 3 }), &b"pay"[..]));
}

/// What a client with the keys does next.
#[derive(Debug, Clone)]
enum Step {
    Record(u8, Vec<u8>),
    /// A KeyUpdate or something like it, in two records if `cut` is inside.
    Update {
        message: Vec<u8>,
        cut: usize,
        changes_key: bool,
    },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let bytes = |counts| prop::collection::vec(any::<u8>(), counts);
    let alert = (0..4u8, prop::sample::select(vec![0, 10, 40, 90, 100, 255]));
    let message = prop_oneof![
        6 => (0..3u8).prop_map(|wish| vec![24, 0, 0, 1, wish]),
        1 => Just([KEY_UPDATE, KEY_UPDATE].concat()),
        1 => Just(vec![24, 0, 0, 2, 0, 0]),
        1 => Just(vec![24, 0, 0]),
    ];
    let update = (message, 1..9usize, prop::bool::weighted(0.9));
    let step = prop_oneof![
        6 => bytes(0..4).prop_map(|data| Step::Record(DATA, data)),
        1 => (16_384..16_387usize).prop_map(|count| Step::Record(DATA, numbered(count))),
        3 => alert.prop_map(|(level, alert)| Step::Record(ALERT, vec![level, alert])),
        1 => (19..26u8, bytes(1..6)).prop_map(|(kind, content)| Step::Record(kind, content)),
        6 => update.prop_map(|(message, cut, changes_key)| Step::Update { message, cut, changes_key }),
    ];
    // rustls takes no more than four warnings.
    prop::collection::vec(step, 1..5)
}

/// With data at the end, which show whether the connection has lived through the steps.
fn forge(mut forger: Forger, steps: &[Step]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for step in steps {
        match step {
            Step::Record(kind, content) => bytes.extend(forger.record(*kind, content)),
            Step::Update { message, cut, changes_key } => {
                let (first, second) = message.split_at(message.len().min(*cut));
                for part in [first, second].into_iter().filter(|part| !part.is_empty()) {
                    bytes.extend(forger.record(HANDSHAKE, part));
                }
                if *changes_key {
                    forger.next_key();
                }
            }
        }
    }
    [bytes, forger.record(DATA, b"last")].concat()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 600, rng_seed: RngSeed::Fixed(8446), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_session_hears_what_a_server_of_rustls_hears(
        suite in prop::sample::select(&SUITES[..]),
        steps in steps(),
        room in prop::sample::select(&ROOMS[..]),
    ) {
        let mut server = ServerConnection::new(SERVER.acceptor().config().clone()).unwrap();
        let forger = Forger::connect(suite, |bytes| {
            give(&mut server, bytes).1.unwrap();
            sent_by(&mut server)
        });
        let theirs = give(&mut server, &forge(forger, &steps));
        let (forger, mut session) = Forger::with_session(suite);
        let ours = open_all_with(&mut session, &mut forge(forger, &steps), room);
        prop_assert!(ours.0 == theirs.0 && ours.1.as_ref().ok() == theirs.1.as_ref().ok(), "{:?} beside {:?}", ours.1, theirs.1);
    }

    #[test]
    fn no_handshake_panics_or_lets_data_in_whatever_stands_between_its_records(
        suite in prop::sample::select(vec![OF_13, OF_12]),
        (flight, place, piece) in (0..2usize, any::<prop::sample::Index>(), 1..300usize),
        (kind, content) in (19..25u8, prop_oneof![Just(vec![1]), Just(vec![WARNING, 90]), prop::collection::vec(0..3u8, 0..30)]),
    ) {
        let mut config = config(suite);
        config.max_fragment_size = Some(100);
        let (mut client, mut handshake, mut state) = (dial(config), SERVER.handshake().unwrap(), Ok(false));
        for turn in 0..2 {
            let (mut bytes, mut answer) = (sent_by(&mut client), Vec::new());
            if turn == flight {
                let next = |at: &usize| grammar::record_bytes(&bytes[*at..]).map(|length| at + length);
                let at = *place.get(&std::iter::successors(Some(0), next).collect::<Vec<_>>());
                bytes.splice(at..at, [&[kind, 3, 3, 0, content.len() as u8], &content[..]].concat());
            }
            for bytes in bytes.chunks(piece) {
                state = state.and_then(|_| handshake.advance(bytes, &mut answer));
            }
            let _ = give(&mut client, &answer);
        }
        if state == Ok(true) {
            let (mut session, mut behind) = handshake.finish().unwrap();
            prop_assert!(open_all(&mut session, &mut behind).0.is_empty());
        }
    }
}
