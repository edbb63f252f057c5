//! Requests to a ZooKeeper, or to keeper: each session creates, sets or gets nodes of its own, with many requests in flight.

use std::io::{BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Instant;

use anyhow::{Result, anyhow, ensure};
use bytes::Bytes;
use clap::{Args, ValueEnum};
use dohle_keeper::jute::{Jute, Reader};
use dohle_keeper::messages::{ConnectRequest, Create, CreateForm, Read, ReplyHeader, Request, RequestHeader, Write, framed};
use dohle_keeper::open_acl;
use serde_json::{Value, json};

const DATA: &[u8] = &[b'x'; 100];

#[derive(Args)]
pub(crate) struct Znodes {
    operation: Operation,
    #[arg(long)]
    server: String,
    /// The beginning of all paths.
    #[arg(long)]
    prefix: String,
    /// Of all sessions together. Each gets one request.
    #[arg(long)]
    nodes: usize,
    #[arg(long, default_value_t = 8)]
    sessions: usize,
    /// Requests that a session sends before it reads their answers.
    #[arg(long, default_value_t = 64)]
    depth: usize,
}

#[derive(Clone, Copy, ValueEnum)]
enum Operation {
    Create,
    Set,
    Get,
}

impl Znodes {
    pub(crate) fn run(&self) -> Result<Value> {
        let began = Instant::now();
        std::thread::scope(|scope| {
            let sessions: Vec<_> = (0..self.sessions).map(|number| scope.spawn(move || self.session(number))).collect();
            let mut ends = sessions.into_iter().map(|session| session.join());
            ends.try_for_each(|end| end.map_err(|_| anyhow!("a session has panicked"))?)
        })?;
        Ok(json!({ "requests": self.nodes, "seconds": began.elapsed().as_secs_f64() }))
    }

    fn session(&self, number: usize) -> Result<()> {
        let mut stream = BufReader::new(TcpStream::connect(&self.server)?);
        stream.get_ref().set_nodelay(true)?;
        let greeting = ConnectRequest {
            timeout_ms: 40_000,
            password: Some(Bytes::from_static(&[0; 16])),
            read_only: Some(false),
            ..ConnectRequest::default()
        };
        stream.get_mut().write_all(&framed(&greeting, |_| {}))?;
        read_frame(&mut stream)?;
        let own: Vec<usize> = (number..self.nodes).step_by(self.sessions).collect();
        for nodes in own.chunks(self.depth) {
            let frames: Vec<Bytes> = nodes.iter().map(|node| self.frame(*node)).collect();
            stream.get_mut().write_all(&frames.concat())?;
            for node in nodes {
                let error = ReplyHeader::read(&mut Reader::new(read_frame(&mut stream)?))?.error;
                ensure!(error == 0, "node {node}: error {error}");
            }
        }
        Ok(())
    }

    fn frame(&self, node: usize) -> Bytes {
        let (path, data) = (format!("{}{node}", self.prefix), Some(Bytes::from_static(DATA)));
        let request = match self.operation {
            Operation::Create => Request::Write(Write::Create(Create {
                path,
                data,
                acl: open_acl(),
                flags: 0,
                form: CreateForm::Create,
            })),
            Operation::Set => Request::Write(Write::SetData { path, data, version: -1 }),
            Operation::Get => Request::Read(Read::GetData { path, watch: false }),
        };
        let (xid, op) = (node as i32 + 1, request.op());
        framed(&RequestHeader { xid, op }, |to| request.write(to))
    }
}

fn read_frame(stream: &mut BufReader<TcpStream>) -> Result<Bytes> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut frame)?;
    Ok(frame.into())
}
