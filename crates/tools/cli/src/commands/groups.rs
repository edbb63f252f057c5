//! `dohle groups`: Kafka's GroupsCommand, which lists the groups of all types.

use std::ffi::OsString;
use std::io::{self, Write};
use std::process::ExitCode;

use clap::Parser;
use dohle_client::admin::any_groups::GroupType;
use dohle_client::admin::groups::GroupListing;
use dohle_text::columns;

use crate::arguments::{run_tool_reporting, usage};
use crate::connect::{ServerArgs, block_on};
use crate::group_tools::is_of_consumers;
use crate::listing::{FormatFlag, Listing, row};
use crate::output::stdout;
use crate::terminal;

/// List the groups of all types.
#[derive(Debug, Parser)]
#[command(name = "dohle groups", version, arg_required_else_help = true)]
struct GroupsArgs {
    #[command(flatten)]
    server: ServerArgs,
    #[command(flatten)]
    listing: FormatFlag,
    /// List the groups
    #[arg(long)]
    list: bool,
    /// Only groups of this type: classic, consumer, share or streams
    #[arg(long, value_name = "TYPE", value_parser = group_type, conflicts_with = "shorthand")]
    group_type: Option<GroupType>,
    /// Only groups with this protocol type, such as connect
    #[arg(long, conflicts_with = "shorthand")]
    protocol: Option<String>,
    /// Only consumer groups, including classic ones and those that only commit offsets
    #[arg(long, group = "shorthand")]
    consumer: bool,
    /// Only share groups
    #[arg(long, group = "shorthand")]
    share: bool,
    /// Only Streams groups
    #[arg(long, group = "shorthand")]
    streams: bool,
}

impl GroupsArgs {
    fn selects(&self, group: &GroupListing) -> bool {
        let shorthand = self
            .share
            .then_some(GroupType::Share)
            .or(self.streams.then_some(GroupType::Streams));
        self.group_type
            .or(shorthand)
            .is_none_or(|wanted| group.group_type() == Some(wanted))
            && self.protocol.as_ref().is_none_or(|wanted| group.protocol_type == *wanted)
            && (!self.consumer || is_of_consumers(group))
    }
}

fn group_type(name: &str) -> Result<GroupType, &'static str> {
    GroupType::named(name).ok_or("the valid types are classic, consumer, share and streams")
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    run_tool_reporting(arguments, groups, |error| {
        println!("Error while executing groups command : {error:#}")
    })
}

fn groups(args: &GroupsArgs) -> anyhow::Result<ExitCode> {
    if !args.list {
        return usage("Command must include exactly one action: --list.");
    }
    let mut listed = block_on(async { Ok(args.server.admin().await?.list_groups(&[], &[]).await?) })?;
    listed.retain(|group| args.selects(group));
    if let Some(format) = args.listing.format {
        let rows = listed.iter().map(|group| {
            let kind = group.group_type().map_or(group.kind.as_str(), |known| known.name());
            row![
                group.id,
                kind,
                group.protocol_type,
                Some(&group.state).filter(|state| !state.is_empty())
            ]
        });
        Listing::new(["group", "type", "protocol", "state"], rows).print(format)?;
    } else {
        let mut out = stdout();
        write_groups(&mut out, &listed)?;
        out.flush()?;
    }
    Ok(ExitCode::SUCCESS)
}

/// All columns have the same width, and a blank ends each line but the first.
fn write_groups(out: &mut impl Write, groups: &[GroupListing]) -> io::Result<()> {
    let row = |group: &GroupListing| {
        let mut kind = group.kind.clone();
        if let Some(first) = kind.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        [&group.id, &kind, &group.protocol_type].map(|text| terminal::cell(text))
    };
    let rows: Vec<[String; 3]> = groups.iter().map(row).collect();
    let width = rows.iter().flatten().map(|cell| columns::width(cell)).fold(20, usize::max);
    let padded = |cell: &str| columns::pad(cell, width);
    writeln!(out, "{}", ["GROUP", "TYPE", "PROTOCOL"].map(padded).join(" "))?;
    rows.iter()
        .try_for_each(|row| writeln!(out, "{} ", row.each_ref().map(|cell| padded(cell)).join(" ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(flags: &str) -> Result<String, clap::Error> {
        let args = GroupsArgs::try_parse_from(["groups", "--list"].into_iter().chain(flags.split_whitespace()))?;
        let all = [
            ("a", "classic", ""),
            ("b", "classic", "connect"),
            ("c", "consumer", "consumer"),
            ("d", "share", "share"),
            ("e", "streams", "streams"),
        ];
        let listed = all.map(|(id, kind, protocol)| GroupListing {
            id: id.into(),
            protocol_type: protocol.into(),
            state: "Stable".into(),
            kind: kind.into(),
        });
        Ok(listed
            .into_iter()
            .filter(|group| args.selects(group))
            .map(|group| group.id)
            .collect())
    }

    #[test]
    fn filters_select_by_type_and_protocol() {
        for (flags, expected) in [
            ("", "abcde"),
            ("--consumer", "ac"),
            ("--share", "d"),
            ("--streams", "e"),
            ("--group-type Classic", "ab"),
            ("--group-type classic --protocol connect", "b"),
        ] {
            assert_eq!(selected(flags).unwrap(), expected, "{flags}");
        }
        for flags in ["--share --streams", "--consumer --protocol connect", "--group-type queue"] {
            assert!(selected(flags).is_err(), "{flags}");
        }
    }
}
