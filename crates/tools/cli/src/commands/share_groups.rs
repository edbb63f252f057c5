//! `dohle share-groups`: Kafka's ShareGroupCommand.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, bail};
use clap::Parser;
use dohle_client::Admin;
use dohle_client::admin::any_groups::GroupType;
use dohle_client::admin::group_offsets::GroupOffsets;
use dohle_client::admin::groups::GroupListing;
use dohle_client::consumer::OffsetAndMetadata;
use dohle_protocol::ErrorCode;

use crate::arguments::{run_tool_reporting, usage};
use crate::connect::block_on;
use crate::group_tools::columns::write_columns;
use crate::group_tools::partitions::named_partitions;
use crate::group_tools::plan_file::{Plan, parse_plan};
use crate::group_tools::reset::{self, Target};
use crate::group_tools::{ActionArgs, check_conflicts, delete, list, write_error};
use crate::input_file::read_text;
use crate::output::{stderr, stdout};
use crate::time_text::{parse_time_ms, time_help};

mod describe;

const STATES: [&str; 3] = ["Stable", "Dead", "Empty"];

/// List and describe share groups, delete them, or reset their start offsets.
#[derive(Debug, Parser)]
#[command(name = "dohle share-groups", version, arg_required_else_help = true)]
struct ShareGroupsArgs {
    #[command(flatten)]
    action: ActionArgs,
    /// A topic; with --reset-offsets also some of its partitions, as in topic1:0,1,2 (repeatable)
    #[arg(long)]
    topic: Vec<String>,
    /// All topics for which the group has start offsets
    #[arg(long)]
    all_topics: bool,
    /// How long to wait for responses
    #[arg(long, value_name = "MS", default_value_t = 30_000)]
    timeout: u64,
    /// To the earliest offset
    #[arg(long, help_heading = "Reset offsets")]
    to_earliest: bool,
    /// To the latest offset
    #[arg(long, help_heading = "Reset offsets")]
    to_latest: bool,
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, help = time_help("To the first record at or after a time"), help_heading = "Reset offsets")]
    to_datetime: Option<String>,
    /// To an offset, such as the one behind a record that cannot be processed
    #[arg(long, value_name = "OFFSET", help_heading = "Reset offsets")]
    to_offset: Option<i64>,
    /// To the current start offset
    #[arg(long, help_heading = "Reset offsets")]
    to_current: bool,
    /// To the offsets in a CSV file: topic,partition,offset
    #[arg(long, value_name = "FILE", help_heading = "Reset offsets")]
    from_file: Option<PathBuf>,
    /// Print the new offsets as CSV
    #[arg(long, help_heading = "Reset offsets")]
    export: bool,
    /// Only show what would be done
    #[arg(long, help_heading = "Reset offsets")]
    dry_run: bool,
    /// Set the new start offsets, and forget which records after them were acknowledged
    // These were abbreviations before there was `--export`.
    #[arg(long, aliases = ["e", "ex"], help_heading = "Reset offsets")]
    execute: bool,
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    run_tool_reporting(arguments, share_groups, |error| {
        println!("\nError: Executing share group command failed due to {error:#}");
    })
}

fn share_groups(args: &ShareGroupsArgs) -> anyhow::Result<ExitCode> {
    check(args)?;
    block_on(async {
        let action = &args.action;
        let admin = action.connect(args.timeout).await?;
        let mut out = stdout();
        if action.list {
            list::list(&admin, GroupType::Share, &STATES, action, &mut out).await?;
        } else if action.delete_offsets {
            delete_offsets(&admin, &action.group[0], &args.topic, &mut out).await?;
        } else if action.reset_offsets && action.listing.format.is_some() {
            // Standard output is for the listing alone.
            reset_offsets(&admin, args, &mut stderr()).await?;
        } else if action.reset_offsets {
            reset_offsets(&admin, args, &mut out).await?;
        } else {
            let is_share_group = |group: &GroupListing| group.group_type() == Some(GroupType::Share);
            let groups = action.chosen_groups(&admin, is_share_group).await?;
            if action.describe {
                describe::describe(&admin, &groups, action, &mut out).await?;
            } else {
                let results = delete::delete_groups_of_type(&admin, &groups, GroupType::Share).await?;
                delete::write_deleted(&mut out, "share", &results)?;
            }
        }
        out.flush()?;
        Ok(ExitCode::SUCCESS)
    })
}

fn check(args: &ShareGroupsArgs) -> anyhow::Result<()> {
    let (action, has_topic) = (&args.action, !args.topic.is_empty());
    action.check(None)?;
    let lists = action.list || action.describe || action.reset_offsets;
    action.listing.check(lists, "--list, --describe and --reset-offsets")?;
    check_conflicts(&[
        ("topic", "list", has_topic && action.list),
        ("topic", "describe", has_topic && action.describe),
        ("topic", "delete", has_topic && action.delete),
        ("topic", "from-file", has_topic && args.from_file.is_some()),
        ("all-topics", "from-file", args.all_topics && args.from_file.is_some()),
        ("export", "format", args.export && action.listing.format.is_some()),
    ])?;
    if action.delete_offsets && (action.group.len() != 1 || !has_topic) {
        return usage("Option [delete-offsets] takes the following options: [group], [topic]");
    }
    if !action.reset_offsets {
        // Kafka's tool would ignore --dry-run, and delete.
        return match args.dry_run {
            true => usage("Only Option [reset-offsets] accepts [dry-run]"),
            false => Ok(()),
        };
    }
    reset::check_execute_or_dry_run(args.execute, args.dry_run)?;
    if action.group.len() != 1 {
        return usage("Option [reset-offsets] takes exactly one [group]");
    }
    if !has_topic && !args.all_topics && args.from_file.is_none() {
        return usage("Option [reset-offsets] takes one of these options: [all-topics], [from-file], [topic]");
    }
    reset::check_one_scenario(&[
        ("from-file", args.from_file.is_some()),
        ("to-current", args.to_current),
        ("to-datetime", args.to_datetime.is_some()),
        ("to-earliest", args.to_earliest),
        ("to-latest", args.to_latest),
        ("to-offset", args.to_offset.is_some()),
    ])
}

/// A group that does not exist yet is created by the reset.
async fn reset_offsets(admin: &Admin, args: &ShareGroupsArgs, out: &mut impl Write) -> anyhow::Result<()> {
    let (ids, id) = (&args.action.group, &args.action.group[0]);
    let target = match (&args.to_datetime, &args.from_file) {
        (Some(text), _) => Target::Time(parse_time_ms(text)?),
        (_, Some(file)) => Target::File(parse_plan(&read_text(file)?, Some(id))?),
        _ if args.to_earliest => Target::Earliest,
        _ if args.to_current => Target::Current,
        _ => args.to_offset.map_or(Target::Latest, Target::Offset),
    };
    match admin.describe_share_groups(ids).await?.remove(id) {
        Some(Ok(group)) if !matches!(group.state.as_str(), "Empty" | "Dead") => bail!("Share group '{id}' is not empty."),
        Some(Err(error)) if error.code() != Some(ErrorCode::GroupIdNotFound) => return Err(error.into()),
        _ => {}
    }
    let known = match args.all_topics || args.to_current {
        true => admin
            .list_share_group_offsets(ids)
            .await?
            .remove(id)
            .transpose()?
            .unwrap_or_default(),
        false => Default::default(),
    };
    let scope: BTreeSet<_> = match &target {
        Target::File(plan) => plan
            .get(id)
            .with_context(|| format!("No reset plan for group {id} found."))?
            .keys()
            .cloned()
            .collect(),
        _ if args.topic.is_empty() => known.keys().cloned().collect(),
        _ => named_partitions(admin, &args.topic).await?,
    };
    let mut current = GroupOffsets::new();
    for (tp, offset) in known.into_iter().filter(|(tp, _)| args.to_current && scope.contains(tp)) {
        let offset = offset.with_context(|| format!("failed to get the start offset of {tp}"))?;
        current.extend(offset.start_offset.map(|start| (tp, OffsetAndMetadata::new(start))));
    }
    let offsets = reset::new_offsets(admin, id, &target, &scope, &current, out).await?;
    if args.execute && !offsets.is_empty() {
        for (tp, result) in admin.alter_share_group_offsets(id, &offsets).await? {
            result.with_context(|| format!("failed to set the start offset of {tp}"))?;
        }
    }
    reset::report(
        out,
        &Plan::from([(id.clone(), offsets)]),
        &args.action,
        args.export,
        &reset::COLUMNS,
    )
}

async fn delete_offsets(admin: &Admin, group: &str, topics: &[String], out: &mut impl Write) -> anyhow::Result<()> {
    let topics: Vec<String> = topics.iter().cloned().collect::<BTreeSet<_>>().into_iter().collect();
    let results = match admin.delete_share_group_offsets(group, &topics).await {
        Err(error) if error.code().is_some() => {
            write_error(out, &error)?;
            topics.into_iter().map(|topic| (topic, Err(error.clone()))).collect()
        }
        results => results?,
    };
    let mut rows = Vec::new();
    for (topic, result) in results {
        let status = result.map_or_else(|error| format!("Error: {error}"), |()| "Successful".to_owned());
        rows.push(vec![topic, status]);
    }
    writeln!(out)?;
    Ok(write_columns(out, &[("TOPIC", 15), ("STATUS", 0)], &rows)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_that_do_not_go_together_are_refused() {
        for (line, part) in [
            ("--delete --group a --topic t", "\"[topic]\" can't be used with option \"[delete]\""),
            ("--delete --group a --dry-run", "accepts [dry-run]"),
            ("--delete-offsets --group a", "[group], [topic]"),
            ("--reset-offsets --group a --topic t --to-latest", "[execute] or [dry-run]"),
            (
                "--reset-offsets --all-groups --topic t --to-latest --execute",
                "exactly one [group]",
            ),
            (
                "--reset-offsets --group a --to-latest --execute",
                "[all-topics], [from-file], [topic]",
            ),
            (
                "--reset-offsets --group a --topic t --execute",
                "requires one of the following scenarios",
            ),
        ] {
            let args = ShareGroupsArgs::try_parse_from(["share-groups"].into_iter().chain(line.split(' '))).unwrap();
            let refusal = check(&args).unwrap_err().to_string();
            assert!(refusal.contains(part), "{line}: {refusal}");
        }
    }
}
