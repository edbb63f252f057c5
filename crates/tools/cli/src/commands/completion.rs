//! `dohle completion`: prints a shell completion script, which calls this tool again for the names of profiles, topics and groups.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{Arg, Command, Parser};
use clap_complete::Shell;

use crate::arguments::run_tool;
use crate::manual::command_line;
use crate::output::print_and_exit;
use crate::profiles::takes_profile;

mod names;
mod typed;

/// Print a shell completion script.
#[derive(Debug, Parser)]
#[command(
    name = "dohle completion",
    version,
    after_help = "For the current bash session: source <(dohle completion bash)"
)]
struct CompletionArgs {
    /// The shell to print the script for
    shell: Shell,
    /// The command line up to the cursor. Prints the names that fit there, or exits with 1 if no name belongs there
    #[arg(long, hide = true, allow_hyphen_values = true)]
    before: Option<String>,
    /// The rest of that line
    #[arg(long, hide = true, allow_hyphen_values = true, default_value = "")]
    after: String,
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    run_tool(arguments, |args: &CompletionArgs| match &args.before {
        Some(before) => Ok(print_names(args.shell, before, &args.after)),
        None => Ok(print_and_exit(&script(args.shell)?)),
    })
}

fn print_names(shell: Shell, before: &str, after: &str) -> ExitCode {
    let (words, current) = typed::split(before);
    let (mut later, last) = typed::split(after);
    later.push(last.text);
    let Some(names) = names::fitting(&words, &current.text, &later) else {
        return ExitCode::FAILURE;
    };
    // The other shells quote what they insert.
    let line = |name: String| (if shell == Shell::Bash { current.for_bash(&name) } else { name }) + "\n";
    print_and_exit(&String::from_iter(names.into_iter().map(line)))
}

fn script(shell: Shell) -> anyhow::Result<String> {
    let mut dohle = command_line()?.mut_subcommands(|tool| if takes_profile(&tool) { with_profile_flag(tool) } else { tool });
    // The library panics if it cannot write.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut dohle, "dohle", &mut script);
    let script = String::from_utf8(script)?;
    Ok(match shell {
        Shell::Bash => script + include_str!("completion/names.bash"),
        Shell::Fish => script + &include_str!("completion/names.fish").replace("NAMING_FLAGS", &names::naming_flags()),
        // The script's last lines call or register `_dohle`.
        Shell::Zsh => script.replacen(
            "\n_dohle() {",
            concat!("\n", include_str!("completion/names.zsh"), "\n_dohle_flags() {"),
            1,
        ),
        _ => script,
    })
}

/// The tools do not declare this flag to their parsers.
fn with_profile_flag(tool: Command) -> Command {
    let flag = Arg::new("profile").long("profile").value_name("NAME").global(true);
    tool.arg(flag.help("The saved server and credentials to use"))
}
