//! Compares keeper with a real ZooKeeper: the same random requests of several sessions, and the same answers, errors and events.
//!
//! `cargo run --example compare -- ZOOKEEPER KEEPER [REQUESTS] [SEED]`, each server as `HOST:PORT`. Both must serve alone, know
//! `extendedTypesEnabled=true` and leave empty containers alone; everything happens below a node of its own. Only times and zxids may differ.

mod random;
mod remote;

use std::collections::VecDeque;
use std::error::Error;

use dohle_keeper::Zxid;
use dohle_keeper::messages::{OpResult, Response, Stat, WatcherEvent};

use random::{Random, Step};
use remote::Remote;

const SESSIONS: usize = 4;

/// In place of a zxid: what has changed since the last reconnection counts as missed.
const SINCE_LAST_TIME: Zxid = Zxid(1);

/// One difference may be the cause of others.
const DIFFERENCES_MAX: usize = 8;
const REQUESTS_SHOWN: usize = 40;

/// An event is seen with the next answer that its session gets. After so many steps, every session is asked for one.
const STEPS_BETWEEN_LOOKS: usize = 5;
const LETTERS_SHOWN: usize = 500;

/// What a session got for a request, and which events came before that, since its last answer.
#[derive(Debug, PartialEq)]
struct Seen {
    answer: Result<Response, i32>,
    events: Vec<WatcherEvent>,
}

/// One step as a service answered it, and the events before and after it, if it was looked for them.
#[derive(Debug, PartialEq)]
struct Outcome {
    before: Vec<Vec<WatcherEvent>>,
    seen: Vec<Seen>,
    after: Vec<Vec<WatcherEvent>>,
}

fn run(service: &mut Remote, step: &Step, looks: bool) -> Result<Outcome, Box<dyn Error>> {
    // A connection that ends takes along what was not read.
    let ends = !matches!(step, Step::Calls(..));
    let before = if ends { service.events()? } else { Vec::new() };
    let mut seen = match step {
        Step::Calls(client, requests) => service.call(*client, requests)?,
        Step::Reconnect(client, watches) => vec![service.reconnect(*client, watches)?],
        Step::Renew(client) => vec![service.renew(*client)?],
    };
    for response in seen.iter_mut().flat_map(|seen| &mut seen.answer) {
        blur(response, service);
    }
    let is_renewed = matches!(step, Step::Renew(_));
    let mut after = if looks || is_renewed { service.events()? } else { Vec::new() };
    if is_renewed {
        // The nodes of a session end in any order.
        for events in &mut after {
            events.sort_by(|one, other| (&one.path, one.kind).cmp(&(&other.path, other.kind)));
        }
    }
    Ok(Outcome { before, seen, after })
}

/// Leaves out what may differ.
fn blur(response: &mut Response, service: &Remote) {
    let blur_stat = |stat: &mut Stat| {
        let is = |one: Zxid, other: Zxid| Zxid(i64::from(one == other));
        (stat.mzxid, stat.pzxid) = (is(stat.mzxid, stat.czxid), is(stat.pzxid, stat.czxid));
        stat.czxid = Zxid(0);
        (stat.ctime, stat.mtime) = (0, i64::from(stat.mtime > 0));
        let owner = (0..SESSIONS).find(|client| service.session(*client).0 == stat.ephemeral_owner);
        stat.ephemeral_owner = owner.map_or(stat.ephemeral_owner.min(0), |client| client as i64 + 1);
    };
    match response {
        Response::Created { stat, .. } | Response::Stat(stat) | Response::Data { stat, .. } | Response::Acl { stat, .. } => blur_stat(stat),
        Response::Names(names) => names.sort(),
        Response::Children { names, stat } => {
            names.sort();
            blur_stat(stat);
        }
        Response::WhoAmI(infos) => infos.sort_by(|one, other| one.user.cmp(&other.user)),
        Response::Multi(results) => results.iter_mut().for_each(|result| match result {
            OpResult::Created { stat, .. } | OpResult::DataSet(stat) | OpResult::Data { stat, .. } => blur_stat(stat),
            OpResult::Names(names) => names.sort(),
            _ => {}
        }),
        _ => {}
    }
}

fn short(text: &impl std::fmt::Debug) -> String {
    format!("{text:?}").chars().take(LETTERS_SHOWN).collect()
}

/// Each request with the answer of the real one.
fn shown(step: &Step, outcome: &Outcome) -> Vec<String> {
    match step {
        Step::Calls(client, requests) => {
            let asked = requests.iter().zip(&outcome.seen);
            let line = |(request, seen)| format!("{client}: {} -> {}", short(request), short(seen));
            asked.map(line).collect()
        }
        other => vec![format!("{} -> {}", short(other), short(outcome))],
    }
}

/// What is not the same.
fn difference(expected: &Outcome, found: &Outcome) -> String {
    let mut answers = expected.seen.iter().zip(&found.seen).enumerate();
    match answers.find(|(_, (expected, found))| expected != found) {
        Some((at, (expected, found))) => format!("answer {at}:\nZooKeeper: {}\nkeeper:    {}", short(expected), short(found)),
        None => format!("ZooKeeper: {}\nkeeper:    {}", short(expected), short(found)),
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let (theirs, ours) = arguments
        .next()
        .zip(arguments.next())
        .ok_or("compare ZOOKEEPER KEEPER [REQUESTS] [SEED]")?;
    let requests: usize = arguments.next().map_or(Ok(100_000), |requests| requests.parse())?;
    let seed: u64 = arguments.next().map_or(Ok(1), |seed| seed.parse())?;
    let mut random = Random::new(seed, format!("/compare-{}-{seed}", std::process::id()));
    let mut zookeeper = Remote::new(&theirs)?;
    let mut keeper = Remote::new(&ours)?;
    let mut recent = VecDeque::new();
    let (mut number, mut asked, mut succeeded, mut differing) = (0, 0, 0, 0);
    while asked < requests {
        let step = if number == 0 { random.first() } else { random.step() };
        let looks = number % STEPS_BETWEEN_LOOKS == 0;
        let expected = run(&mut zookeeper, &step, looks)?;
        let found = run(&mut keeper, &step, looks)?;
        number += 1;
        asked += expected.seen.len();
        succeeded += expected.seen.iter().filter(|seen| seen.answer.is_ok()).count();
        recent.extend(shown(&step, &expected));
        let old = recent.len().saturating_sub(REQUESTS_SHOWN);
        recent.drain(..old);
        if found != expected {
            println!("step {number} of seed {seed} differs, after {asked} requests:");
            recent.drain(..).for_each(|step| println!("  {step}"));
            println!("{}", difference(&expected, &found));
            differing += 1;
        }
        if differing == DIFFERENCES_MAX {
            return Err("there may be more differences".into());
        }
    }
    println!("{asked} requests of seed {seed}: {succeeded} succeeded, {differing} steps differ");
    if differing > 0 {
        Err("keeper is not like ZooKeeper".into())
    } else {
        Ok(())
    }
}
