//! A refusal is cheap for a server, so it must not count as a request that was served.

use std::io::Write;
use std::net::TcpListener;
use std::process::Command;

use dohle_keeper::Zxid;
use dohle_keeper::messages::{ConnectResponse, ReplyHeader, framed};

#[test]
fn a_refused_request_fails_the_load() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let server = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let (xid, zxid, error) = (1, Zxid(1), -101);
        stream.write_all(&framed(&ConnectResponse::default(), |_| {})).unwrap();
        stream.write_all(&framed(&ReplyHeader { xid, zxid, error }, |_| {})).unwrap();
        stream
    });
    let arguments = format!("znodes get --server {address} --prefix / --nodes 1 --sessions 1");
    let mut load = Command::new(env!("CARGO_BIN_EXE_dohle-load"));
    let ended = load.args(arguments.split(' ')).output().unwrap();
    assert!(!ended.status.success() && String::from_utf8_lossy(&ended.stderr).contains("error -101"));
    server.join().unwrap();
}
