//! The least that a broker can do, as a yardstick for the bench: one log in one file.
//!
//! It checks the checksum of a batch, gives it its offset and writes it with one call; it serves fetches with one read and one vectored write, and
//! wakes those that wait. It validates nothing, indexes nothing on disk, knows no groups, answers requests of a connection one after the other, and
//! forgets everything at its end. Whoever looks for a broker is in the wrong folder.
//!
//! A topic named `NAME.12` shows 12 partitions, so that a producer sends it the same requests as other brokers. They all append to the one log.
//!
//! `dohle-floor ADDRESS FILE [MODE]`. Without a mode it never syncs. A `sink` does not even write, which leaves the client's own ceiling. The other
//! modes sync before they respond, each in one of the ways in `group_commit.rs`.

mod connection;
mod group_commit;
mod log;
mod responses;

use anyhow::{Context, Result};
use std::sync::Arc;
use tokio::net::TcpListener;

use crate::group_commit::GroupCommit;
use crate::log::Log;

fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let address = arguments.next().context("usage: dohle-floor ADDRESS FILE [MODE]")?;
    let file = arguments.next().context("usage: dohle-floor ADDRESS FILE [MODE]")?;
    let log = Arc::new(Log::create(file.as_ref(), arguments.next().as_deref())?);
    let synced = Arc::clone(&log);
    std::thread::spawn(move || {
        if let Some(Err(error)) = synced.commit.as_ref().map(GroupCommit::run) {
            eprintln!("sync: {error:#}");
            std::process::exit(1);
        }
    });
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    runtime.block_on(async {
        let listener = TcpListener::bind(&address).await?;
        loop {
            let (socket, _) = listener.accept().await?;
            socket.set_nodelay(true)?;
            let log = Arc::clone(&log);
            tokio::spawn(async move {
                if let Err(error) = connection::serve(socket, &log).await {
                    eprintln!("connection: {error:#}");
                }
            });
        }
    })
}
