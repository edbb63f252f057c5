//! Finds the protected entries that match nothing, and warns the tools that add such entries or ACLs for groups.

use std::collections::BTreeSet;

use dohle_client::Admin;
use dohle_diagnosis::access::{self, check_groups, seen_groups};
use dohle_metadata::config::policy::{PROTECTED, covers};
use dohle_protocol::acl::{Acl, Permission};
use dohle_protocol::security_state::{SecurityRequest, SecurityState};
use dohle_text::nearest::nearest;

use super::report::Finding;
use crate::limits::SECURITY_STATE_TIMEOUT;
use crate::output::plain;

/// It is a problem if only the syntax, the case or the punctuation is wrong. Any other entry may be meant for future topics.
pub(super) fn check_protected(entries: &str, topics: &BTreeSet<String>) -> Vec<Finding> {
    let matches = |entry: &str| topics.iter().any(|topic| covers(entry, topic));
    let finding = |entry: &str| {
        let stem = entry.trim_end_matches(['*', '.']);
        let star = if entry.ends_with('*') { "*" } else { "" };
        let prefixes = topics.iter().map(|topic| {
            if star.is_empty() {
                topic
            } else {
                topic.get(..stem.len()).unwrap_or(topic)
            }
        });
        let as_prefix = Some(format!("{stem}*")).filter(|prefix| matches(prefix));
        let near = nearest(stem, prefixes);
        let is_regex = entry.ends_with(".*") && !stem.ends_with(char::is_alphanumeric);
        let is_problem = as_prefix.is_some() || is_regex || near.is_some_and(|near| letters(near) == letters(stem));
        let meant = as_prefix
            .or_else(|| Some(format!("{}{star}", near?)))
            .or(is_regex.then(|| format!("{stem}*")));
        Finding {
            kind: "protection_without_topic",
            is_problem,
            subject: format!("the entry {entry} of {PROTECTED}"),
            text: match meant {
                Some(meant) => format!("it matches no topic. Entries are names, or prefixes that end in *; the nearest is {meant}"),
                None => "it matches no topic yet".to_owned(),
            },
        }
    };
    let entries = entries.split(',').map(str::trim);
    entries
        .filter(|entry| !["", "*"].contains(entry) && !matches(entry))
        .map(finding)
        .collect()
}

fn letters(name: &str) -> String {
    name.replace(['-', '_', '.'], "").to_ascii_lowercase()
}

/// The state of each broker that responds in time.
pub(super) async fn broker_states(admin: &Admin) -> Vec<(i32, SecurityState)> {
    let wanted = SecurityRequest {
        with_broker: true,
        ..SecurityRequest::default()
    };
    access::broker_states(admin, &wanted, SECURITY_STATE_TIMEOUT).await
}

/// For a tool that has set `policy.topic.protected`.
pub(crate) async fn warn_of_protected(admin: &Admin, entries: &str) {
    if !admin.cluster().config().to_controllers
        && let Ok(topics) = admin.list_topics().await
    {
        warn(&check_protected(
            entries,
            &topics.iter().map(|topic| topic.name.to_string()).collect(),
        ));
    }
}

/// For a tool that adds ACLs for groups. An Allow for an unknown group is ordinary, and shows by itself if it is wrong.
pub(crate) async fn warn_of_groups(admin: &Admin, acls: &[Acl]) {
    let states = broker_states(admin).await;
    if states.is_empty() {
        return;
    }
    let seen = seen_groups(&states);
    for acl in acls {
        let mut findings = check_groups(std::slice::from_ref(acl), &seen);
        findings.retain(|finding| finding.is_problem || acl.permission == Permission::Deny);
        warn(&findings);
    }
}

fn warn(findings: &[Finding]) {
    for finding in findings {
        eprintln!("Warning: {}: {}.", plain(&finding.subject), plain(&finding.text));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The last word of the finding if it is a problem.
    fn near_miss(findings: &[Finding]) -> &str {
        match findings {
            [] => "",
            [finding] if finding.is_problem => finding.text.rsplit(' ').next().unwrap(),
            _ => "note",
        }
    }

    #[test]
    fn a_protected_entry_without_a_topic_gets_its_near_miss() {
        let topics = ["billing-events", "sales.orders"].map(String::from).into();
        for (entry, expected) in [
            ("billing-*", ""),
            ("sales.*", ""),
            ("*", ""),
            ("billing-.*", "billing-*"),
            ("billing.*", "billing*"),
            ("billing-", "billing-*"),
            ("Billing-*", "billing-*"),
            ("billing_events", "billing-events"),
            ("future-.*", "future-*"),
            ("future-*", "note"),
            ("billing-events2", "note"),
        ] {
            assert_eq!(near_miss(&check_protected(entry, &topics)), expected, "{entry}");
        }
    }
}
