//! The clients of the bench: each does one thing to one broker, and prints what it took as one line of JSON.
//!
//! `produce`, `consume`, `latency` and `steady` are librdkafka, so that every broker meets the same client; the others write to sockets, so that
//! the client costs next to nothing.

#[cfg(feature = "librdkafka")]
mod bulk;
mod fanout;
mod groups;
#[cfg(feature = "librdkafka")]
mod latency;
mod measure;
mod overload;
mod requests;
mod settle;
mod share;
#[cfg(feature = "librdkafka")]
mod steady;
#[cfg(feature = "librdkafka")]
mod target;
mod topics;
mod transactions;
mod wire;
mod znodes;

use anyhow::Result;
use clap::{Parser, Subcommand};

#[derive(Parser)]
#[command(version, about = "Loads a broker, and says what it took.")]
struct Arguments {
    #[command(subcommand)]
    load: Load,
}

#[derive(Subcommand)]
enum Load {
    /// Writes records as fast as they are taken.
    #[cfg(feature = "librdkafka")]
    Produce(bulk::Produce),
    /// Reads records from the beginning as fast as they come.
    #[cfg(feature = "librdkafka")]
    Consume(bulk::Consume),
    /// Writes and reads at a fixed rate, and measures each record's way.
    #[cfg(feature = "librdkafka")]
    Latency(latency::Latency),
    /// Writes keyed records to all partitions at a fixed rate, and measures their end-to-end latency.
    #[cfg(feature = "librdkafka")]
    Steady(steady::Steady),
    /// Keeps small produce requests in flight on many connections.
    Requests(requests::Requests),
    /// Writes to every partition of a topic with one request, again and again.
    Fanout(fanout::Fanout),
    /// Offers far more than can be served, on hundreds of connections.
    Overload(overload::Overload),
    /// Creates or deletes a topic, and waits until all its partitions answer.
    Topic(topics::Topic),
    /// Has all members of a group join again, and waits for their assignments.
    Rebalance(groups::Rebalance),
    /// Starts many members of a consumer group (KIP-848), and waits until each has its share.
    Settle(settle::Settle),
    /// Fetches and accepts records as the members of a share group.
    Share(share::Share),
    /// Commits offsets of many groups, or reads them.
    Offsets(groups::Offsets),
    /// Writes transactions of one record, one after the other.
    Transactions(transactions::Transactions),
    /// Keeps one commit of an offset in flight on each of many connections.
    Commits(groups::Commits),
    /// Creates, sets or gets nodes of a ZooKeeper.
    Znodes(znodes::Znodes),
}

fn main() -> Result<()> {
    let report = match Arguments::parse().load {
        #[cfg(feature = "librdkafka")]
        Load::Produce(produce) => produce.run()?,
        #[cfg(feature = "librdkafka")]
        Load::Consume(consume) => consume.run()?,
        #[cfg(feature = "librdkafka")]
        Load::Latency(latency) => latency.run()?,
        #[cfg(feature = "librdkafka")]
        Load::Steady(steady) => steady.run()?,
        Load::Requests(requests) => requests.run()?,
        Load::Fanout(fanout) => fanout.run()?,
        Load::Overload(overload) => overload.run()?,
        Load::Topic(topic) => topic.run()?,
        Load::Rebalance(rebalance) => rebalance.run()?,
        Load::Settle(settle) => settle.run()?,
        Load::Share(share) => share.run()?,
        Load::Offsets(offsets) => offsets.run()?,
        Load::Commits(commits) => commits.run()?,
        Load::Transactions(transactions) => transactions.run()?,
        Load::Znodes(znodes) => znodes.run()?,
    };
    println!("{report}");
    Ok(())
}
