//! `dohle accept-loss`: gives up records that no replica has any more, so that their partitions work again.

mod former_replicas;
mod gaps;
mod groups;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::Parser;
use dohle_client::admin::elections::Election;
use dohle_client::cluster_metadata::Partition;
use dohle_client::{Admin, TopicPartition};
use dohle_protocol::lost_records::Gaps;
use dohle_protocol::node_report::{NodeQuestion, ReplicaLoss};

use crate::arguments::run_tool;
use crate::connect::{ServerArgs, block_on};
use crate::output::stdout;
use crate::unreadable_logs::OpenLogs;
use former_replicas::FormerReplicas;

/// Give up records that no replica has any more, so that their partitions work again.
///
/// A partition whose logs are missing goes on with the longest remaining one, or starts empty. A partition with damage on all replicas
/// loses only the listed offsets, which consumers then skip. First check that no volume is merely unmounted. Without --execute, it only lists the partitions.
#[derive(Debug, Parser)]
#[command(name = "dohle accept-loss", version)]
struct AcceptLossArgs {
    #[command(flatten)]
    server: ServerArgs,
    /// Only this topic
    #[arg(long)]
    topic: Option<String>,
    /// Only this partition. Its loss is accepted even if one of its brokers is down
    #[arg(long, value_name = "INDEX", requires = "topic")]
    partition: Option<i32>,
    /// Delete all records up to the end of the damage, intact ones too, instead of leaving a gap
    #[arg(long)]
    delete_earlier_records: bool,
    /// Accept the listed losses
    #[arg(long)]
    execute: bool,
}

/// What a partition has lost, and so how it goes on.
#[derive(Debug, PartialEq)]
enum Loss {
    /// An unclean election gives up the logs on these brokers.
    MissingLogs(Vec<i32>, Option<FormerReplicas>),
    /// The log starts at `end` instead of `start`.
    Damage { start: i64, end: i64, has_earlier_records: bool },
    /// These brokers, the leader first, put gaps in place of the lost records. `None` if those could not be listed.
    Gaps(Vec<i32>, Option<Gaps>),
}

#[derive(Debug, PartialEq)]
struct Finding {
    loss: Loss,
    /// Why it is not accepted.
    obstacle: Option<String>,
}

/// The losses that the running brokers report, by partition and broker.
type Reports = BTreeMap<TopicPartition, BTreeMap<i32, ReplicaLoss>>;

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    run_tool(arguments, |args: &AcceptLossArgs| block_on(Box::pin(accept(args))))
}

async fn accept(args: &AcceptLossArgs) -> Result<ExitCode> {
    let admin = args.server.admin().await?;
    let findings = find(&admin, args).await?;
    let mut failures = match args.execute {
        true => execute(&admin, &findings).await?,
        false => BTreeMap::new(),
    };
    let mut out = stdout();
    let mut is_complete = true;
    let mut elected = BTreeSet::new();
    for (partition, Finding { loss, obstacle }) in &findings {
        let outcome = match obstacle.clone().or_else(|| failures.remove(partition)) {
            Some(reason) => {
                is_complete = false;
                format!("Not accepted: {reason}")
            }
            None if args.execute => {
                elected.extend(matches!(loss, Loss::MissingLogs(..)).then(|| partition.clone()));
                "Accepted.".to_owned()
            }
            None => "Add --execute to accept that.".to_owned(),
        };
        writeln!(out, "{partition}: {} {outcome}", loss.describe())?;
    }
    if findings.is_empty() {
        writeln!(out, "No partition has a loss to accept.")?;
    }
    out.flush()?;
    if !elected.is_empty() {
        match groups::beyond_end(&admin, &elected).await {
            Ok(lines) => lines.iter().try_for_each(|line| writeln!(out, "{line}"))?,
            Err(error) => writeln!(
                out,
                "Cannot check whether groups are beyond the new ends: {error}. `dohle status` names them."
            )?,
        }
        out.flush()?;
    }
    Ok(if is_complete || !args.execute {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

async fn find(admin: &Admin, args: &AcceptLossArgs) -> Result<BTreeMap<TopicPartition, Finding>> {
    let mut reports = Reports::new();
    let mut stray_holders: BTreeMap<TopicPartition, Vec<i32>> = BTreeMap::new();
    let brokers = admin.describe_cluster(true).await?.brokers;
    let down = BTreeSet::from_iter(brokers.iter().filter(|it| it.is_fenced).map(|it| it.broker.id));
    for id in brokers.iter().filter(|it| !it.is_fenced).map(|it| it.broker.id) {
        let report = admin.node_report(id, &NodeQuestion::default()).await;
        let report = report.with_context(|| format!("cannot ask broker {id} for its logs"))?;
        let report = report.with_context(|| format!("broker {id} does not run Dohle"))?;
        for log in report.stray_logs {
            stray_holders
                .entry(TopicPartition::new(&*log.topic, log.partition))
                .or_default()
                .push(id);
        }
        for loss in report.losses {
            let partition = TopicPartition::new(&*loss.topic, loss.partition);
            reports.entry(partition).or_default().insert(id, loss);
        }
    }
    let mut findings = BTreeMap::new();
    let open_logs = OpenLogs::of_cluster(admin).await?;
    let mut has_selection = false;
    for topic in admin.list_topics().await? {
        let is_selected = |partition: &&Partition| {
            args.topic.as_deref().is_none_or(|name| *topic.name == *name) && args.partition.is_none_or(|index| index == partition.index)
        };
        for partition in topic.partitions.iter().filter(is_selected) {
            has_selection = true;
            let name = TopicPartition::new(topic.name.clone(), partition.index);
            let finding = reports.get(&name).and_then(|losses| assess(partition, losses, &down, args));
            if let Some(mut finding) = finding {
                if let (Loss::MissingLogs(_, former), Some(holders)) = (&mut finding.loss, stray_holders.get(&name)) {
                    *former = FormerReplicas::of(partition, holders);
                }
                finding.obstacle = open_logs.obstacle(&name, partition).or(finding.obstacle);
                add_gaps(admin, &name, &mut finding, args).await;
                findings.insert(name, finding);
            }
        }
    }
    if let (false, Some(topic)) = (has_selection, &args.topic) {
        match args.partition {
            Some(index) => anyhow::bail!("Partition {topic}-{index} does not exist."),
            None => anyhow::bail!("Topic '{topic}' does not exist."),
        }
    }
    Ok(findings)
}

/// `None` if the cluster repairs the loss by itself.
fn assess(partition: &Partition, losses: &BTreeMap<i32, ReplicaLoss>, down: &BTreeSet<i32>, args: &AcceptLossArgs) -> Option<Finding> {
    let loss = if partition.leader < 0 {
        let missing = Vec::from_iter(losses.iter().filter(|(_, loss)| loss.is_missing).map(|(id, _)| *id));
        (!missing.is_empty()).then_some(Loss::MissingLogs(missing, None))?
    } else {
        let of_leader = losses.get(&partition.leader).filter(|loss| !loss.is_missing)?;
        // A follower without damage has the records, unless it is still copying the leader's log.
        let may_repair = |id: &i32| {
            losses
                .get(id)
                .map_or(partition.in_sync.contains(id), |loss| !loss.is_shared && !loss.is_missing)
        };
        if partition.replicas.iter().filter(|id| **id != partition.leader).any(may_repair) {
            return None;
        }
        if args.delete_earlier_records {
            Loss::Damage {
                start: of_leader.log_start,
                end: of_leader.damage_end,
                has_earlier_records: of_leader.has_earlier_records,
            }
        } else {
            let followers = losses.keys().copied().filter(|id| *id != partition.leader);
            Loss::Gaps([partition.leader].into_iter().chain(followers).collect(), None)
        }
    };
    let absent = partition.replicas.iter().find(|id| down.contains(id) && args.partition.is_none());
    let obstacle = absent.map(|id| {
        format!("broker {id} is down, and may have the records. Start it, or select this partition with --topic and --partition.")
    });
    Some(Finding { loss, obstacle })
}

/// Adds the lost offsets to a finding of damage.
async fn add_gaps(admin: &Admin, partition: &TopicPartition, finding: &mut Finding, args: &AcceptLossArgs) {
    let Loss::Gaps(brokers, listed) = &mut finding.loss else { return };
    let obstacle = match gaps::list(admin, partition, brokers[0]).await {
        Ok(gaps) => {
            let unread = listed.insert(gaps).unread_replicas.first().filter(|_| args.partition.is_none());
            unread.map(|id| {
                format!(
                    "the replica on broker {id} cannot be read, and may have the records. Check that broker's log, or select this partition \
                     with --topic and --partition."
                )
            })
        }
        Err(reason) => Some(reason),
    };
    finding.obstacle = finding.obstacle.take().or(obstacle);
}

impl Loss {
    fn describe(&self) -> String {
        match self {
            Loss::MissingLogs(brokers, former) => {
                let brokers = name_brokers(brokers);
                let copy = former.as_ref().map_or(String::new(), |former| {
                    format!(
                        " A copy from before a move is on {}, and is compared too.",
                        name_brokers(&former.brokers)
                    )
                });
                format!("the log is missing on {brokers}.{copy} The partition goes on with the longest remaining log, or an empty one.")
            }
            Loss::Damage {
                start,
                end,
                has_earlier_records,
            } => {
                let extent = if *has_earlier_records { "some" } else { "all" };
                format!(
                    "{extent} records from offset {start} to {} are lost. The log then starts at {end}.",
                    end - 1
                )
            }
            Loss::Gaps(_, Some(listed)) => gaps::describe(listed),
            Loss::Gaps(_, None) => "records are damaged.".to_owned(),
        }
    }
}

fn name_brokers(ids: &[i32]) -> String {
    let noun = if ids.len() == 1 { "broker" } else { "brokers" };
    format!("{noun} {}", Vec::from_iter(ids.iter().map(i32::to_string)).join(", "))
}

/// Returns the reasons of the failures.
async fn execute(admin: &Admin, findings: &BTreeMap<TopicPartition, Finding>) -> Result<BTreeMap<TopicPartition, String>> {
    let mut elections = BTreeSet::new();
    let mut deletions = BTreeMap::new();
    let mut filled = Vec::new();
    let mut rejoined = Vec::new();
    for (partition, finding) in findings.iter().filter(|(_, finding)| finding.obstacle.is_none()) {
        match &finding.loss {
            Loss::MissingLogs(_, None) => drop(elections.insert(partition.clone())),
            Loss::MissingLogs(_, Some(former)) => rejoined.push((partition.clone(), former.elect(admin, partition).await)),
            Loss::Damage { end, .. } => drop(deletions.insert(partition.clone(), *end)),
            Loss::Gaps(brokers, Some(listed)) => filled.push((partition.clone(), gaps::accept(admin, partition, brokers, listed).await)),
            Loss::Gaps(_, None) => {}
        }
    }
    let elected = match elections.is_empty() {
        true => BTreeMap::new(),
        false => admin.elect_leaders(Election::Unclean, Some(&elections)).await?,
    };
    let deleted = admin.delete_records(&deletions).await;
    let outcomes = elected
        .into_iter()
        .chain(rejoined)
        .chain(filled)
        .chain(deleted.into_iter().map(|(partition, start)| (partition, start.map(drop))));
    Ok(outcomes
        .filter_map(|(partition, outcome)| Some((partition, outcome.err()?.to_string())))
        .collect())
}
