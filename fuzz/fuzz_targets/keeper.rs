//! Any bytes where clients of ZooKeeper and the log of the service leave theirs.

#![cfg_attr(fuzzing, no_main)]

use bytes::{Bytes, BytesMut};
use dohle_keeper::jute::{Jute, Reader, decode, encode};
use dohle_keeper::messages::{ConnectRequest, Request, Response};
use dohle_keeper::{AuthConfig, Member, SaslUsers, SessionId, State, Transaction};
use libfuzzer_sys::fuzz_target;

// The first byte chooses the reader; for messages, the second is the operation.
fuzz_target!(|data: &[u8]| {
    let Some((choice, rest)) = data.split_first() else { return };
    let bytes = Bytes::copy_from_slice(rest);
    match choice % 6 {
        0 => connect(bytes),
        1 => request(bytes),
        2 => response(bytes),
        3 => transaction(bytes),
        4 => snapshot(bytes),
        _ => sasl(&bytes),
    }
});

fn connect(bytes: Bytes) {
    if let Ok(request) = decode::<ConnectRequest>(bytes) {
        assert_eq!(decode(encode(&request)), Ok(request));
    }
}

fn operation(from: &mut Reader) -> Option<i32> {
    u8::read(from).ok().map(|byte| i32::from(byte as i8))
}

fn request(bytes: Bytes) {
    let mut from = Reader::new(bytes);
    let Some(operation) = operation(&mut from) else { return };
    if let Ok(Some(request)) = Request::read(operation, &mut from) {
        let mut again = BytesMut::new();
        request.write(&mut again);
        assert_eq!(Request::read(request.op(), &mut Reader::new(again.freeze())), Ok(Some(request)));
    }
}

fn response(bytes: Bytes) {
    let mut from = Reader::new(bytes);
    let Some(operation) = operation(&mut from) else { return };
    if let Ok(response) = Response::read(operation, &mut from) {
        let mut again = BytesMut::new();
        response.write(&mut again);
        assert_eq!(Response::read(operation, &mut Reader::new(again.freeze())), Ok(response));
    }
}

fn transaction(bytes: Bytes) {
    if let Ok(transaction) = Transaction::decode(bytes) {
        assert_eq!(Transaction::decode(transaction.encode()).as_ref(), Ok(&transaction));
        let _ = State::new(1).apply(transaction);
    }
}

fn snapshot(bytes: Bytes) {
    if let Ok(state) = State::load(1, &mut std::iter::once(bytes)) {
        let again = State::load(1, &mut state.snapshot()).expect("what was written can be loaded");
        assert_eq!((again.zxid(), again.node_count()), (state.zxid(), state.node_count()));
    }
}

fn sasl(token: &[u8]) {
    let mut member = Member::new(None).with_auth(AuthConfig {
        sasl_users: Some(SaslUsers([("ann".to_owned(), "secret".to_owned())].into())),
        ..AuthConfig::default()
    });
    member.connect(SessionId(1), "127.0.0.1");
    member.sasl(SessionId(1), b"", &[0; 30]);
    member.sasl(SessionId(1), token, &[0; 30]);
}
