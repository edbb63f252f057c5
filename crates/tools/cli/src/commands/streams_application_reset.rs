//! `dohle streams-application-reset`: Kafka's StreamsResetter. It rewinds an application's input and deletes its internal topics.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{bail, ensure};
use clap::{Args, Parser};
use dohle_client::admin::any_groups::GroupType;
use dohle_client::consumer::OffsetAndMetadata;
use dohle_client::{Admin, TopicPartition};
use dohle_service::clock::now_ms;

use crate::arguments::{run_tool_reporting, trimmed};
use crate::commands::streams_groups::internal_topics::{self, ByGroup, is_generated_name};
use crate::connect::{Bootstrap, block_on, connect_admin};
use crate::group_tools::plan_file::parse_plan;
use crate::group_tools::reset::{Offsets, Target, commit, new_offsets};
use crate::input_file::read_text;
use crate::output::stdout;
use crate::time_text::{parse_duration_ms, parse_time_ms, time_help};

/// Reset a stopped Kafka Streams application, so that it processes its input again. Its local state must be deleted as well.
#[derive(Debug, Parser)]
#[command(name = "dohle streams-application-reset", version, arg_required_else_help = true)]
struct ResetArgs {
    /// The server(s) to connect to
    #[arg(long, alias = "bootstrap-servers", value_name = "HOST:PORT,...", default_value = "localhost:9092")]
    bootstrap_server: String,
    /// Property file with settings for the client
    #[arg(long, visible_alias = "config-file", value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// The application.id
    #[arg(long, value_name = "ID")]
    application_id: String,
    /// The topics whose offsets are reset; to the earliest, unless an option says otherwise
    #[arg(long, value_name = "TOPIC,...", value_delimiter = ',', value_parser = trimmed::<String>)]
    input_topics: Vec<String>,
    /// Topics that the application both writes and reads; their offsets move to the end
    #[arg(long, value_name = "TOPIC,...", value_delimiter = ',', value_parser = trimmed::<String>)]
    intermediate_topics: Vec<String>,
    /// Delete only these of the internal topics. By default all with the names of APPLICATION-...-changelog or -repartition are deleted
    #[arg(long, value_name = "TOPIC,...", value_delimiter = ',', value_parser = trimmed::<String>)]
    internal_topics: Vec<String>,
    #[command(flatten)]
    position: Position,
    /// Remove the group's members, which a stopped application leaves behind until their sessions expire
    #[arg(long)]
    force: bool,
    /// Only show what would be done
    #[arg(long)]
    dry_run: bool,
    /// The default; old releases of Kafka had this flag
    #[arg(long, hide = true, conflicts_with = "dry_run")]
    execute: bool,
}

#[derive(Debug, Args)]
#[group(multiple = false)]
struct Position {
    /// To the earliest offset
    #[arg(long)]
    to_earliest: bool,
    /// To the latest offset
    #[arg(long)]
    to_latest: bool,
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
    /// To the offsets in a CSV file: topic,partition,offset
    #[arg(long, value_name = "FILE")]
    from_file: Option<PathBuf>,
}

impl Position {
    fn target(&self, group: &str) -> anyhow::Result<Target> {
        Ok(if let Some(offset) = self.to_offset {
            Target::Offset(offset)
        } else if let Some(by) = self.shift_by {
            Target::ShiftBy(by)
        } else if let Some(text) = &self.to_datetime {
            Target::Time(parse_time_ms(text)?)
        } else if let Some(text) = &self.by_duration {
            Target::Time(now_ms().saturating_sub(parse_duration_ms(text)?))
        } else if let Some(file) = &self.from_file {
            Target::File(parse_plan(&read_text(file)?, Some(group))?)
        } else if self.to_latest {
            Target::Latest
        } else {
            Target::Earliest
        })
    }
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    let tool = |args: &ResetArgs| {
        let mut out = stdout();
        let outcome = block_on(reset(args, &mut out));
        out.flush()?;
        outcome
    };
    run_tool_reporting(arguments, tool, |error| eprintln!("ERROR: {error:#}"))
}

async fn reset(args: &ResetArgs, out: &mut impl Write) -> anyhow::Result<ExitCode> {
    let target = args.position.target(&args.application_id)?;
    let admin = connect_admin(Bootstrap::Servers(&args.bootstrap_server), args.command_config.as_ref()).await?;
    let topics = admin.list_topics().await?;
    let names: BTreeSet<String> = topics.iter().map(|topic| topic.name.to_string()).collect();
    let doomed = topics_to_delete(args, &names)?;
    remove_members(&admin, args, out).await?;
    if args.dry_run {
        writeln!(
            out,
            "----Dry run displays the actions which will be performed when running Streams Reset Tool----"
        )?;
    }
    let partitions_of = |wanted: &[String]| -> BTreeSet<TopicPartition> {
        let topics = topics.iter().filter(|topic| wanted.iter().any(|name| **name == *topic.name));
        let partitions = topics.flat_map(|topic| topic.partitions.iter().map(|it| TopicPartition::new(topic.name.clone(), it.index)));
        partitions.collect()
    };
    let inputs = partitions_of(&args.input_topics);
    let intermediates = &partitions_of(&args.intermediate_topics) - &inputs;
    let all_exist = announce(args, &names, out)?;
    if !inputs.is_empty() || !intermediates.is_empty() {
        let offsets = plan(&admin, &args.application_id, target, &inputs, &intermediates, out).await?;
        if !args.dry_run {
            commit(&admin, &args.application_id, &offsets).await?;
        }
        writeln!(out, "Done.")?;
    }
    let how = if args.internal_topics.is_empty() { "inferred" } else { "specified" };
    writeln!(
        out,
        "Deleting {how} internal topics [{}]",
        Vec::from_iter(doomed.iter().map(String::as_str)).join(", ")
    )?;
    if !args.dry_run {
        internal_topics::delete(&admin, &ByGroup::from([(args.application_id.clone(), doomed)])).await?;
    }
    writeln!(out, "Done.")?;
    Ok(if all_exist { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn topics_to_delete(args: &ResetArgs, names: &BTreeSet<String>) -> anyhow::Result<BTreeSet<String>> {
    let is_read = |topic: &String| args.input_topics.contains(topic) || args.intermediate_topics.contains(topic);
    let inferred = names
        .iter()
        .filter(|topic| is_generated_name(topic, &args.application_id) && !is_read(topic));
    let inferred: BTreeSet<String> = inferred.cloned().collect();
    if let Some(other) = args.internal_topics.iter().find(|topic| !inferred.contains(*topic)) {
        bail!("'{other}' is not an internal topic of the application. --dry-run without --internal-topics lists them. Nothing was changed");
    }
    Ok(if args.internal_topics.is_empty() {
        inferred
    } else {
        args.internal_topics.iter().cloned().collect()
    })
}

/// Fails if the group has members, unless they are to be removed.
async fn remove_members(admin: &Admin, args: &ResetArgs, out: &mut impl Write) -> anyhow::Result<()> {
    let id = &args.application_id;
    let group = admin.describe_any_groups(std::slice::from_ref(id)).await?.remove(id).transpose()?;
    let Some(group) = group.filter(|group| !group.description.members.is_empty()) else {
        return Ok(());
    };
    let members = &group.description.members;
    let can_remove = matches!(group.group_type, GroupType::Classic | GroupType::Consumer);
    let hint = if can_remove {
        " You can use option '--force' to remove active members from the group."
    } else {
        ""
    };
    ensure!(
        args.force && can_remove,
        "Consumer group '{id}' is still active and has following members: [{}]. Stop all instances of the application first.{hint}",
        Vec::from_iter(members.iter().map(|member| member.id.as_str())).join(", ")
    );
    writeln!(out, "Force deleting all active members in the group: {id}")?;
    if !args.dry_run {
        admin.remove_group_members(id, members).await?;
    }
    Ok(())
}

/// Names the topics whose offsets move. Returns whether all of them exist.
fn announce(args: &ResetArgs, names: &BTreeSet<String>, out: &mut impl Write) -> anyhow::Result<bool> {
    if args.input_topics.is_empty() && args.intermediate_topics.is_empty() {
        writeln!(out, "No input or intermediate topics specified. Skipping seek.")?;
    }
    let mut all_exist = true;
    for (action, kind, topics) in [
        ("Reset-offsets", "input", &args.input_topics),
        ("Seek-to-end", "intermediate", &args.intermediate_topics),
    ] {
        if !topics.is_empty() {
            writeln!(out, "{action} for {kind} topics [{}]", topics.join(", "))?;
        }
        let missing: Vec<&String> = topics.iter().filter(|topic| !names.contains(*topic)).collect();
        if !missing.is_empty() {
            all_exist = false;
            writeln!(out, "Following {kind} topics are not found, skipping them")?;
            missing.iter().try_for_each(|topic| writeln!(out, "Topic: {topic}"))?;
        }
    }
    Ok(all_exist)
}

/// Finds and prints the new offsets.
async fn plan(
    admin: &Admin,
    group: &str,
    mut target: Target,
    inputs: &BTreeSet<TopicPartition>,
    intermediates: &BTreeSet<TopicPartition>,
    out: &mut impl Write,
) -> anyhow::Result<Offsets> {
    if let Target::File(plan) = &mut target {
        let listed = plan.entry(group.to_owned()).or_default();
        listed.retain(|tp, _| inputs.contains(tp));
        if let Some(tp) = inputs.iter().find(|tp| !listed.contains_key(*tp)) {
            bail!("The file has no offset for {tp}");
        }
    }
    let committed = admin.list_group_offsets(&[group.to_owned()]).await?.remove(group);
    let committed = committed.transpose()?.unwrap_or_default();
    // Without a committed offset, a shift starts at the end.
    let positions = new_offsets(admin, group, &Target::Current, inputs, &committed, out).await?;
    let positions = positions
        .into_iter()
        .map(|(tp, offset)| (tp, OffsetAndMetadata::new(offset)))
        .collect();
    let mut offsets = new_offsets(admin, group, &target, inputs, &positions, out).await?;
    if !offsets.is_empty() {
        writeln!(out, "Following input topics offsets will be reset to (for consumer group {group})")?;
    }
    for (tp, offset) in &offsets {
        writeln!(out, "Topic: {} Partition: {} Offset: {offset}", tp.topic, tp.partition)?;
    }
    if !intermediates.is_empty() {
        writeln!(
            out,
            "Following intermediate topics offsets will be reset to end (for consumer group {group})"
        )?;
        intermediates.iter().try_for_each(|tp| writeln!(out, "Topic: {}", tp.topic))?;
        offsets.extend(new_offsets(admin, group, &Target::Latest, intermediates, &committed, out).await?);
    }
    Ok(offsets)
}
