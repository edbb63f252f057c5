//! `dohle apply`: applies a cluster file. It shows a plan first, and leaves anything that is not in the file unchanged.

use std::ffi::OsString;
use std::fmt::Display;
use std::io::{self, BufRead, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::Parser;
use dohle_client::Admin;

use crate::arguments::run_tool;
use crate::cluster_file::{self, Plan, Problem, State, Wanted, collect};
use crate::connect::{ServerArgs, block_on, pipelined};
use crate::input_file;
use crate::listing::Format;
use crate::output::plain;

mod check;
mod steps;

/// What `--dry-run` exits with if something differs, as `terraform plan -detailed-exitcode` does: 1 stands for errors.
const DIFFERENT: u8 = 2;

/// Apply topics, configurations, ACLs and quotas from a file, after showing the plan.
///
/// Anything that is not in the file is left unchanged. Exits with 0 if the cluster matches the file, and with 1 on failure; with --dry-run,
/// 2 means that there are differences.
#[derive(Debug, Parser)]
#[command(name = "dohle apply", version, arg_required_else_help = true)]
struct ApplyArgs {
    /// YAML file with topics, groups, ACLs, quotas and users, as `dohle export` writes it
    file: PathBuf,
    #[command(flatten)]
    server: ServerArgs,
    /// Apply the changes without asking for confirmation
    #[arg(long)]
    yes: bool,
    /// Also apply changes that delete records, such as a shorter retention; --yes alone does not
    #[arg(long)]
    allow_record_deletion: bool,
    /// Only show what would change
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// With --dry-run: output format of the differences
    #[arg(long, value_enum, requires = "dry_run", conflicts_with = "yes")]
    format: Option<Format>,
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    run_tool(arguments, apply)
}

fn apply(args: &ApplyArgs) -> anyhow::Result<ExitCode> {
    let wanted = match cluster_file::read(&dohle_text::decode_unchecked(&input_file::read(&args.file)?)) {
        Ok(wanted) => wanted,
        Err(problems) => return Ok(refuse(&args.file, &problems)),
    };
    block_on(async {
        let admin = args
            .server
            .admin()
            .await?
            .within_permissions(crate::limits::SECURITY_STATE_TIMEOUT)
            .await;
        let state = Box::pin(state(&admin, &wanted)).await?;
        let mut plan = cluster_file::compare(&wanted, &state);
        let refused = Box::pin(check::refusals(&admin, &plan)).await?;
        plan.refusals.extend(refused);
        plan.refusals.sort();
        if !plan.refusals.is_empty() {
            return Ok(refuse(&args.file, &plan.refusals));
        }
        if !args.dry_run && !plan.acls.is_empty() {
            Box::pin(check::can_add_acls(&admin, &plan.acls)).await?;
        }
        Box::pin(super::acls::warn_of_unmatched(&admin, &plan.acls)).await;
        Box::pin(preview(&admin, &mut plan)).await?;
        match args.format {
            Some(format) => plan.listing().print(format)?,
            None => print_line(&plan),
        }
        if args.dry_run {
            return Ok(ExitCode::from(if plan.has_differences() { DIFFERENT } else { 0 }));
        }
        if !plan.has_changes() {
            print_line("Nothing to change.\n");
            return Ok(ExitCode::SUCCESS);
        }
        if !is_confirmed(args, &plan)? {
            eprintln!("Nothing was changed.");
            return Ok(ExitCode::FAILURE);
        }
        Ok(Box::pin(carry_out(&admin, &plan)).await)
    })
}

fn refuse(file: &Path, problems: &[Problem]) -> ExitCode {
    for Problem { line, what } in problems {
        eprintln!("{}:{line}: {}", file.display(), plain(what));
    }
    eprintln!("Nothing was changed.");
    ExitCode::FAILURE
}

/// Only what the file speaks of: a user who may not see more can apply it.
async fn state(admin: &Admin, wanted: &Wanted) -> anyhow::Result<State> {
    let mut state = State {
        topics: collect::topics(admin, |topic| wanted.topics.contains_key(&*topic.name)).await?,
        groups: collect::groups(admin, wanted.groups.keys()).await?,
        ..State::default()
    };
    if !wanted.acls.is_empty() {
        let acls = collect::acls(admin).await?;
        state.acls = acls.ok_or_else(|| {
            anyhow::anyhow!("The file has ACLs, but the cluster has no authorizer: authorizer.class.name is not set on its nodes")
        })?;
    }
    if !wanted.quotas.is_empty() {
        state.quotas = collect::quotas(admin).await?;
    }
    if !wanted.users.is_empty() {
        state.users = collect::users(admin).await?;
    }
    Ok(state)
}

async fn preview(admin: &Admin, plan: &mut Plan) -> anyhow::Result<()> {
    let changed = plan.altered.iter_mut().filter(|altered| !altered.configs.is_empty());
    let previews = changed.map(async |altered| {
        let preview = admin.preview_topic_configs(&altered.topic, &steps::changes(&altered.configs)).await;
        let topic = &altered.topic;
        altered.preview =
            preview.with_context(|| format!("Nothing was changed: cannot count the records that topic {topic} would lose"))?;
        anyhow::Ok(())
    });
    pipelined(previews).await.map(drop)
}

/// A reader who has gone does not keep the changes from being made.
fn print_line(text: impl Display) {
    let _ = io::stdout().write_all(text.to_string().as_bytes());
}

/// Deleting records needs a confirmation of its own, which neither `--yes` nor a habitual "y" gives.
fn is_confirmed(args: &ApplyArgs, plan: &Plan) -> io::Result<bool> {
    let deleted = plan.deleted_records();
    let needs_second = deleted > 0 && !args.allow_record_deletion;
    let can_ask = !args.yes && io::stdin().is_terminal();
    if needs_second && !can_ask {
        eprintln!("These changes permanently delete up to {deleted} records. To apply them, pass --yes --allow-record-deletion.");
        return Ok(false);
    }
    if !can_ask {
        if !args.yes {
            eprintln!("Cannot ask for confirmation without a terminal: pass --yes to apply the changes.");
        }
        return Ok(args.yes);
    }
    if !["y", "yes"].contains(&ask("Make these changes? (y/n) ")?.as_str()) {
        return Ok(false);
    }
    Ok(!needs_second
        || ask(&format!(
            "They permanently delete up to {deleted} records. Type \"delete\" to confirm: "
        ))? == "delete")
}

fn ask(prompt: &str) -> io::Result<String> {
    print_line(prompt);
    io::stdout().flush()?;
    let mut line = String::new();
    io::stdin().lock().read_line(&mut line)?;
    Ok(line.trim().to_lowercase())
}

/// Stops after the first batch with a failure: most often the next steps would fail, too.
async fn carry_out(admin: &Admin, plan: &Plan) -> ExitCode {
    let steps = steps::steps(plan);
    let (mut tried, mut done) = (0, 0);
    for batch in steps::batches(&steps) {
        for (step, outcome) in batch.iter().zip(steps::make_batch(admin, batch).await) {
            done += usize::from(outcome.is_ok());
            match outcome {
                Ok(()) => print_line(format_args!("Done: {step}\n")),
                Err(error) => eprintln!("Not done: {step}: {}", plain(&error.to_string())),
            }
        }
        tried += batch.len();
        if done < tried {
            steps[tried..].iter().for_each(|step| eprintln!("Not done: {step}"));
            eprintln!("{done} of {} changes were applied. Apply the file again to continue.", steps.len());
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}
