//! `--reset-offsets`: plans new offsets for groups without members, shows them, and commits them if asked to.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::PathBuf;

use anyhow::Context;
use dohle_client::admin::group_offsets::GroupOffsets;
use dohle_client::consumer::OffsetAndMetadata;
use dohle_client::{Admin, TopicPartition};
use dohle_diagnosis::reset_plan::{self, ResetError};
pub(crate) use dohle_diagnosis::reset_plan::{Offsets, Target};
use dohle_service::clock;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::columns::{Column, write_columns};
use super::partitions::named_partitions;
use super::plan_file::{Plan, parse_plan, write_plan};
use super::{ActionArgs, write_error};
use crate::arguments::usage;
use crate::input_file::read_text;
use crate::limits::COMMITS_AT_ONCE;
use crate::listing::{Listing, row};
use crate::time_text::{parse_duration_ms, parse_time_ms, time_help};

pub(crate) const COLUMNS: [Column; 4] = [("GROUP", 15), ("TOPIC", 15), ("PARTITION", 10), ("NEW-OFFSET", 0)];

/// What to reset offsets to, and whether to do it.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Reset offsets")]
pub(crate) struct ResetArgs {
    /// To the earliest offset
    #[arg(long)]
    to_earliest: bool,
    /// To the latest offset
    #[arg(long)]
    to_latest: bool,
    /// To the current committed offset
    #[arg(long)]
    to_current: bool,
    /// To the given offset
    #[arg(long, value_name = "OFFSET", allow_negative_numbers = true)]
    to_offset: Option<i64>,
    /// Shift by this many records, forwards or backwards
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    shift_by: Option<i64>,
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, help = time_help("To the first record at or after a time"))]
    to_datetime: Option<String>,
    /// To the first record that is not older than this, in the form PnDTnHnMnS
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    by_duration: Option<String>,
    /// To the offsets in a CSV file: topic,partition,offset, or for several groups group,topic,partition,offset
    // `--f` is short for this, as in Kafka's tool, which has no `--format`.
    #[arg(long, alias = "f", value_name = "FILE")]
    pub(crate) from_file: Option<PathBuf>,
    /// Only show what would be done; the default of consumer-groups
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Commit the new offsets
    #[arg(long)]
    pub(crate) execute: bool,
    /// Print the new offsets as CSV
    #[arg(long)]
    pub(crate) export: bool,
}

impl ResetArgs {
    pub(crate) fn check_scenario(&self) -> anyhow::Result<()> {
        check_one_scenario(&[
            ("to-earliest", self.to_earliest),
            ("to-latest", self.to_latest),
            ("to-current", self.to_current),
            ("to-offset", self.to_offset.is_some()),
            ("shift-by", self.shift_by.is_some()),
            ("to-datetime", self.to_datetime.is_some()),
            ("by-duration", self.by_duration.is_some()),
            ("from-file", self.from_file.is_some()),
        ])
    }

    pub(crate) fn check_format(&self, action: &ActionArgs) -> anyhow::Result<()> {
        let lists = action.list || action.describe || (action.reset_offsets && !self.export);
        action
            .listing
            .check(lists, "--list, --describe, and --reset-offsets without --export")
    }
}

/// Each entry is an option that says where to reset to, and whether it is given.
pub(crate) fn check_one_scenario(scenarios: &[(&str, bool)]) -> anyhow::Result<()> {
    let provided: Vec<&str> = scenarios.iter().filter(|(_, provided)| *provided).map(|(name, _)| *name).collect();
    match provided.as_slice() {
        [_] => Ok(()),
        [] => {
            let names: Vec<String> = scenarios.iter().map(|(name, _)| format!("[{name}]")).collect();
            usage(format!(
                "Option '[reset-offsets]' requires one of the following scenarios: [{}]",
                names.join(", ")
            ))
        }
        [first, second, ..] => usage(format!("Option \"[{first}]\" can't be used with option \"[{second}]\"")),
    }
}

/// The tools that are younger than `consumer-groups` have no default.
pub(crate) fn check_execute_or_dry_run(execute: bool, dry_run: bool) -> anyhow::Result<()> {
    match (execute, dry_run) {
        (true, true) => usage("Option [reset-offsets] only accepts one of [execute] and [dry-run]"),
        (false, false) => usage("Option [reset-offsets] takes the option: [execute] or [dry-run]"),
        _ => Ok(()),
    }
}

/// A group whose committed offsets are to be reset.
pub(crate) struct Candidate {
    pub(crate) id: String,
    pub(crate) state: String,
    /// Of a Streams group: the only topics that "all" stands for.
    pub(crate) input_topics: Option<BTreeSet<String>>,
}

fn target_of(args: &ResetArgs, only_group: Option<&str>, now_ms: i64) -> anyhow::Result<Target> {
    if let Some(offset) = args.to_offset {
        return Ok(Target::Offset(offset));
    }
    if let Some(by) = args.shift_by {
        return Ok(Target::ShiftBy(by));
    }
    if let Some(text) = &args.to_datetime {
        return Ok(Target::Time(parse_time_ms(text)?));
    }
    if let Some(text) = &args.by_duration {
        return Ok(Target::Time(now_ms.saturating_sub(parse_duration_ms(text)?)));
    }
    if let Some(file) = &args.from_file {
        return Ok(Target::File(parse_plan(&read_text(file)?, only_group)?));
    }
    Ok(if args.to_earliest {
        Target::Earliest
    } else if args.to_latest {
        Target::Latest
    } else {
        Target::Current
    })
}

/// Plans the new offsets of those groups that have no members, and commits them with `--execute`. `topics` are as the user gave them;
/// `None` stands for all.
pub(crate) async fn reset_committed(
    admin: &Admin,
    groups: Vec<Candidate>,
    topics: Option<&[String]>,
    action: &ActionArgs,
    args: &ResetArgs,
    out: &mut impl Write,
) -> anyhow::Result<Plan> {
    let ids: Vec<String> = groups.iter().map(|group| group.id.clone()).collect();
    let target = target_of(args, only_group(action), clock::now_ms())?;
    if let Target::File(plan) = &target {
        let others: Vec<String> = plan.keys().filter(|id| !ids.contains(id)).map(|id| format!("{id:?}")).collect();
        if !others.is_empty() {
            eprintln!("WARN the file also lists groups that are not being reset: {}", others.join(", "));
        }
    }
    let named = named_partitions(admin, topics.unwrap_or_default()).await?;
    let mut committed = admin.list_group_offsets(&ids).await?;
    let mut plan = Plan::new();
    for Candidate { id, state, input_topics } in groups {
        let mut refuse = |refusal: String| {
            anyhow::ensure!(action.listing.format.is_none(), refusal);
            Ok(write_error(out, refusal)?)
        };
        if !matches!(state.as_str(), "Empty" | "Dead") {
            refuse(format!(
                "Assignments can only be reset if the group '{id}' is inactive, but the current state is {state}."
            ))?;
            continue;
        }
        let committed = committed.remove(&id).transpose()?.unwrap_or_default();
        let is_input = |tp: &&TopicPartition| input_topics.as_ref().is_none_or(|topics| topics.contains(&*tp.topic));
        let scope = match &target {
            Target::File(plan) => plan.get(&id).map(|offsets| offsets.keys().cloned().collect()).unwrap_or_default(),
            _ if topics.is_none() => committed.keys().filter(is_input).cloned().collect(),
            _ if input_topics.is_some() && !named.iter().all(|tp| committed.contains_key(tp)) => {
                refuse(format!("One or more topics are not part of the group '{id}'."))?;
                continue;
            }
            _ => named.clone(),
        };
        if matches!(&target, Target::File(plan) if !plan.contains_key(&id)) {
            write_error(out, format!("No reset plan for group {id} found"))?;
        }
        plan.insert(id.clone(), new_offsets(admin, &id, &target, &scope, &committed, out).await?);
    }
    if args.execute {
        let commits = plan.iter().filter(|(_, offsets)| !offsets.is_empty());
        let commits = stream::iter(commits.map(|(id, offsets)| commit(admin, id, offsets)));
        commits.buffer_unordered(COMMITS_AT_ONCE).try_collect::<()>().await?;
    }
    Ok(plan)
}

fn only_group(action: &ActionArgs) -> Option<&str> {
    match action.group.as_slice() {
        [group] => Some(group),
        _ => None,
    }
}

/// Prints the new offsets: as a listing, as CSV, or in `columns`.
pub(crate) fn report(out: &mut impl Write, plan: &Plan, action: &ActionArgs, export: bool, columns: &[Column; 4]) -> anyhow::Result<()> {
    if let Some(format) = action.listing.format {
        let all = plan.iter().flat_map(|(id, offsets)| offsets.iter().map(move |new| (id, new)));
        let rows = all.map(|(id, (tp, offset))| row![id, *tp.topic, tp.partition, offset]);
        Listing::new(["group", "topic", "partition", "new_offset"], rows).print(format)?;
    } else if export {
        write_plan(out, plan, only_group(action).is_none())?;
        writeln!(out)?;
    } else {
        write_resets(out, plan, columns)?;
    }
    Ok(())
}

pub(crate) async fn commit(admin: &Admin, group: &str, offsets: &Offsets) -> anyhow::Result<()> {
    let offsets = offsets
        .iter()
        .map(|(tp, &offset)| (tp.clone(), OffsetAndMetadata::new(offset)))
        .collect();
    for (tp, result) in admin.alter_group_offsets(group, &offsets).await? {
        result.with_context(|| format!("failed to commit the offset of {tp}"))?;
    }
    Ok(())
}

pub(crate) async fn new_offsets(
    admin: &Admin,
    group: &str,
    target: &Target,
    scope: &BTreeSet<TopicPartition>,
    committed: &GroupOffsets,
    out: &mut impl Write,
) -> anyhow::Result<Offsets> {
    let planned = match reset_plan::new_offsets(admin, group, target, scope, committed).await {
        Ok(planned) => planned,
        Err(ResetError::Request(error)) => return Err(error.into()),
        Err(ResetError::Listing(tp, error)) => return Err(error).with_context(|| format!("failed to list the offsets of {tp}")),
        Err(error @ ResetError::NotCommitted(_)) => return usage(error.to_string()),
    };
    for tp in &planned.without_later_record {
        writeln!(
            out,
            "\nWarn: Partition {} from topic {} is empty. Falling back to latest known offset.",
            tp.partition, tp.topic
        )?;
    }
    for warning in &planned.warnings {
        eprintln!("WARN {warning}");
    }
    Ok(planned.offsets)
}

fn write_resets(out: &mut impl Write, plan: &Plan, columns: &[Column; 4]) -> std::io::Result<()> {
    let row = |group: &String, tp: &TopicPartition, offset: &i64| {
        vec![group.clone(), tp.topic.to_string(), tp.partition.to_string(), offset.to_string()]
    };
    let rows = plan
        .iter()
        .flat_map(|(group, offsets)| offsets.iter().map(move |(tp, offset)| row(group, tp, offset)));
    writeln!(out)?;
    write_columns(out, columns, &rows.collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        reset: ResetArgs,
    }

    fn tp(partition: i32) -> TopicPartition {
        TopicPartition::new("t", partition)
    }

    fn target(arguments: &str) -> anyhow::Result<Target> {
        let line = ["tool"].into_iter().chain(arguments.split_whitespace());
        target_of(&Flags::try_parse_from(line).unwrap().reset, Some("g"), 100_000)
    }

    #[test]
    fn targets_by_flag() {
        for (arguments, expected) in [
            ("--to-earliest", Target::Earliest),
            ("--to-latest", Target::Latest),
            ("--to-current", Target::Current),
            ("--to-offset 7", Target::Offset(7)),
            ("--shift-by -2", Target::ShiftBy(-2)),
            ("--to-datetime 1970-01-01T00:00:01.500", Target::Time(1500)),
            ("--by-duration PT1M", Target::Time(40_000)),
        ] {
            assert_eq!(target(arguments).unwrap(), expected, "{arguments}");
        }
        let error = format!("{:#}", target("--from-file /no/such/file").unwrap_err());
        assert!(error.starts_with("Unable to read file /no/such/file"), "{error}");
        assert!(target("--to-datetime 2020").is_err() && target("--by-duration soon").is_err());
    }

    #[test]
    fn a_file_is_read_for_the_only_group() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "t,0,4\n").unwrap();
        let expected = Plan::from([("g".to_owned(), Offsets::from([(tp(0), 4)]))]);
        let read = target(&format!("--from-file {}", file.path().display())).unwrap();
        assert_eq!(read, Target::File(expected));
    }

    #[test]
    fn the_table_is_that_of_kafka() {
        let plan = Plan::from([("empty-group".to_owned(), Offsets::from([(tp(0), 10), (tp(1), 0)]))]);
        let mut out = Vec::new();
        write_resets(&mut out, &plan, &COLUMNS).unwrap();
        assert_eq!(
            String::from_utf8(out).unwrap(),
            concat!(
                "\n",
                "GROUP           TOPIC           PARTITION  NEW-OFFSET\n",
                "empty-group     t               0          10\n",
                "empty-group     t               1          0\n",
            )
        );
    }
}
