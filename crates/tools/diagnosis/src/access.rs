//! Finds ACLs, users and subjects that never match or have no effect, for `dohle security report` and the console.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dohle_client::Admin;
use dohle_protocol::acl::{
    Acl, CLUSTER_NAME, GROUP_PREFIX, GROUPS_CLAIM_KEY, HostPattern, Operation, PatternType, Permission, ResourceType, WILDCARD,
};
use dohle_protocol::security_state::{SecurityRequest, SecurityState};
use dohle_text::nearest::nearest;
use futures_util::future::join_all;

/// The [`Finding::kind`] of an ACL that no request can match.
pub const NEVER_MATCHES: &str = "acl_never_matches";

/// A broker's configuration, as DescribeConfigs returns it.
pub type Settings = BTreeMap<String, String>;

pub struct Finding {
    /// For programs.
    pub kind: &'static str,
    /// Otherwise a note, which does not change the exit status.
    pub is_problem: bool,
    pub subject: String,
    pub text: String,
}

/// At most one finding for each ACL. Those that can never count are problems; the others may be meant.
/// Without `nodes`, the checks that need their settings are left out.
pub fn check_acls(acls: &[Acl], nodes: &[&Settings], topics: &BTreeSet<String>) -> Vec<Finding> {
    let denials: Vec<&Acl> = acls.iter().filter(|acl| acl.permission == Permission::Deny).collect();
    let has_groups = nodes
        .iter()
        .all(|node| node.get(GROUPS_CLAIM_KEY).is_some_and(|claim| !claim.trim().is_empty()));
    let finding = |acl: &Acl| {
        let allows = acl.permission == Permission::Allow;
        let (kind, is_problem, text) = if let Some(reason) = why_never(acl, has_groups) {
            (NEVER_MATCHES, true, reason)
        } else if let Some(reason) = why_misleading(principal_name(acl)).or(why_misleading(&acl.resource_name)) {
            ("acl_name_misleading", true, reason.to_owned())
        } else if !nodes.is_empty() && nodes.iter().all(|node| is_super_user(node, &acl.principal)) {
            ("acl_of_super_user", !allows, "ACLs do not apply to super users".to_owned())
        } else if allows && let Some(denial) = denials.iter().find(|denial| covers(denial, acl)) {
            ("acl_overruled", false, format!("{} overrides it", shown(denial)))
        } else if lacks_topic(acl, topics) {
            ("acl_without_topic", false, "it matches none of the listed topics".to_owned())
        } else {
            return None;
        };
        Some(Finding {
            kind,
            is_problem,
            subject: shown(acl),
            text,
        })
    };
    acls.iter().filter_map(finding).collect()
}

pub fn is_super_user(node: &Settings, principal: &str) -> bool {
    node.get("super.users")
        .is_some_and(|users| users.split(';').any(|user| user.trim() == principal))
}

fn principal_name(acl: &Acl) -> &str {
    acl.principal.split_once(':').map_or("", |(_, name)| name)
}

/// Why the name of a user, resource or subject differs from the one that people read in it.
pub fn why_misleading(name: &str) -> Option<&'static str> {
    let is_invisible = |character: char| character.is_control() || matches!(character, '\u{200b}' | '\u{2060}' | '\u{feff}');
    if name.trim() != name {
        Some("the name begins or ends with white space")
    } else {
        name.contains(is_invisible).then_some("the name contains an invisible character")
    }
}

/// Why a user with a password may be unable to log in.
pub fn check_user(name: &str) -> Option<Finding> {
    let colon = "the name contains a colon, so the user cannot log in to the console, the REST proxy or the schema registry";
    Some(Finding {
        kind: "user_name_unusable",
        is_problem: false,
        subject: format!("user {name:?}"),
        text: why_misleading(name).or(name.contains(':').then_some(colon))?.to_owned(),
    })
}

fn why_never(acl: &Acl, has_groups: bool) -> Option<String> {
    let is_of_topics = |character: char| character.is_ascii_alphanumeric() || matches!(character, '.' | '_' | '-');
    let reason = if let Err(reason) = acl.check_enforceable_with(has_groups) {
        return Some(reason.to_string());
    } else if acl.operation != Operation::All && !acl.resource_type.operations().contains(&acl.operation) {
        return Some(format!(
            "a {} does not support the operation {}",
            acl.resource_type.title(),
            acl.operation.title()
        ));
    } else if acl.resource_type == ResourceType::Topic && !is_for_all(acl) && !acl.resource_name.chars().all(is_of_topics) {
        "this is not a valid topic name; a prefix needs --resource-pattern-type prefixed, and no *"
    } else if acl.resource_type == ResourceType::Cluster && !matches(acl, CLUSTER_NAME) {
        "the cluster resource is always named kafka-cluster"
    } else {
        return None;
    };
    Some(reason.to_owned())
}

/// Whether `denial` matches every request that `acl` names.
fn covers(denial: &Acl, acl: &Acl) -> bool {
    let is_as_wide = denial.pattern_type == PatternType::Prefixed || acl.pattern_type == PatternType::Literal;
    denial.resource_type == acl.resource_type
        && [acl.principal.as_str(), "User:*"].contains(&denial.principal.as_str())
        && [acl.operation, Operation::All].contains(&denial.operation)
        && covers_host(denial, acl)
        && (is_for_all(denial) || !is_for_all(acl) && is_as_wide && matches(denial, &acl.resource_name))
}

fn lacks_topic(acl: &Acl, topics: &BTreeSet<String>) -> bool {
    // Names with a prefix follow it at once.
    let nearest = topics.range::<String, _>(&acl.resource_name..).next();
    acl.resource_type == ResourceType::Topic && !is_for_all(acl) && nearest.is_none_or(|topic| !matches(acl, topic))
}

fn matches(acl: &Acl, name: &str) -> bool {
    is_for_all(acl) || name == acl.resource_name || acl.pattern_type == PatternType::Prefixed && name.starts_with(&acl.resource_name)
}

fn is_for_all(acl: &Acl) -> bool {
    acl.pattern_type == PatternType::Literal && acl.resource_name == WILDCARD
}

fn covers_host(denial: &Acl, acl: &Acl) -> bool {
    match (denial.host.parse::<HostPattern>(), acl.host.parse::<HostPattern>()) {
        (Ok(HostPattern::Any), _) => true,
        (Ok(denied), Ok(HostPattern::Address(address))) => denied.matches(address),
        (Ok(HostPattern::Network(denied)), Ok(HostPattern::Network(network))) => denied.contains(&network),
        _ => false,
    }
}

pub fn shown(acl: &Acl) -> String {
    let Acl {
        resource_type,
        resource_name,
        pattern_type,
        principal,
        host,
        operation,
        permission,
    } = acl;
    format!("ACL ({permission} {principal} from {host} {operation} on {resource_type}:{pattern_type}:{resource_name})")
}

/// `seen` are the groups in the tokens that the brokers have accepted. A group without a near miss is only a note: its members may not
/// have connected yet.
pub fn check_groups(acls: &[Acl], seen: &BTreeSet<String>) -> Vec<Finding> {
    let finding = |acl: &Acl| {
        let name = acl
            .principal
            .strip_prefix(GROUP_PREFIX)
            .filter(|_| !seen.contains(&acl.principal))?;
        let names = || seen.iter().filter_map(|group| group.strip_prefix(GROUP_PREFIX));
        let same = names().find(|other| short_name(other).eq_ignore_ascii_case(short_name(name)));
        let text = match same.or_else(|| nearest(name, names())) {
            Some(near) => format!("no token has had this group since the brokers started, but some have had {GROUP_PREFIX}{near}"),
            None if acl.permission == Permission::Deny || !seen.is_empty() => {
                "no token has had this group since the brokers started. `dohle security whoami` shows a member's groups".to_owned()
            }
            None => return None,
        };
        Some(Finding {
            kind: "acl_group_not_seen",
            is_problem: same.is_some(),
            subject: shown(acl),
            text,
        })
    };
    acls.iter().filter_map(finding).collect()
}

/// A group's name without its path (`/staff/NAME`), its domain (`CORP\NAME`, `NAME@corp`) or the rest of its LDAP name (`CN=NAME,OU=x`).
fn short_name(group: &str) -> &str {
    let first = group.split([',', '@']).next().unwrap_or(group);
    first.rsplit(['/', '\\', '=']).next().unwrap_or(first)
}

/// The state of each broker that tells it in time.
pub async fn broker_states(admin: &Admin, wanted: &SecurityRequest, timeout: Duration) -> Vec<(i32, SecurityState)> {
    let ids = Vec::from_iter(admin.cluster().metadata().brokers.keys().copied());
    let requests: Vec<_> = ids.into_iter().map(|id| broker_state(admin, id, wanted, timeout)).collect();
    join_all(requests).await.into_iter().flatten().collect()
}

async fn broker_state(admin: &Admin, id: i32, wanted: &SecurityRequest, timeout: Duration) -> Option<(i32, SecurityState)> {
    let state = tokio::time::timeout(timeout, Box::pin(admin.security_state(Some(id), wanted))).await;
    Some((id, state.ok()?.ok()??))
}

pub fn seen_groups(states: &[(i32, SecurityState)]) -> BTreeSet<String> {
    states.iter().flat_map(|(_, state)| state.seen_groups.iter().cloned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acl(text: &str) -> Acl {
        let words: Vec<&str> = text.split(' ').collect();
        Acl {
            permission: Permission::from_name(words[0]).unwrap(),
            principal: words[1].into(),
            host: words[2].into(),
            operation: Operation::from_name(words[3]).unwrap(),
            resource_type: ResourceType::from_name(words[4]).unwrap(),
            pattern_type: PatternType::from_name(words[5]).unwrap(),
            resource_name: words[6].into(),
        }
    }

    fn node(setting: &str) -> Settings {
        Settings::from_iter(setting.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned())))
    }

    /// The last word of the finding if it is a problem.
    fn near_miss(findings: &[Finding]) -> &str {
        match findings {
            [] => "",
            [finding] if finding.is_problem => finding.text.rsplit(' ').next().unwrap(),
            _ => "note",
        }
    }

    #[test]
    fn names_that_only_look_right_are_found() {
        for name in ["carol ", "\u{a0}carol", "car\u{200b}ol", "carol\n", "svc:app"] {
            assert!(check_user(name).is_some(), "{name:?}");
        }
        for name in ["carol", "Carol King", "carol@example.org", "jürgen"] {
            assert!(check_user(name).is_none(), "{name:?}");
        }
        let mut padded = acl("Deny User:carol * Read Group Literal billing");
        assert!(check_acls(std::slice::from_ref(&padded), &[], &BTreeSet::new()).is_empty());
        padded.principal.push(' ');
        assert_eq!(check_acls(&[padded], &[], &BTreeSet::new())[0].kind, "acl_name_misleading");
    }

    #[test]
    fn a_group_that_no_token_has_had_gets_its_near_miss() {
        let seen = ["/contractors", "/staff/Billing", "CN=ops,OU=x", "team-a"]
            .map(|name| format!("Group:{name}"))
            .into();
        for (group, expected) in [
            ("/contractors", ""),
            ("contractors", "Group:/contractors"),
            ("billing", "Group:/staff/Billing"),
            ("ops", "Group:CN=ops,OU=x"),
            ("/team-a", "Group:team-a"),
            ("team-b", "note"),
        ] {
            let denial = acl(&format!("Deny Group:{group} * Read Topic Literal t"));
            assert_eq!(near_miss(&check_groups(&[denial], &seen)), expected, "{group}");
        }
    }

    #[test]
    fn an_acl_for_a_group_counts_only_if_all_nodes_read_groups() {
        let (with, without) = (format!("{GROUPS_CLAIM_KEY}=groups"), "super.users=User:root");
        let findings = |text: &str, other: &str| check_acls(&[acl(text)], &[&node(&with), &node(other)], &BTreeSet::new()).len();
        assert_eq!(findings("Deny Group:a * Read Topic Literal *", &with), 0);
        assert_eq!(findings("Deny Group:a * Read Topic Literal *", without), 1);
        assert_eq!(findings("Deny Group:* * Read Topic Literal *", &with), 1);
    }

    #[test]
    fn each_acl_without_effect_is_found_and_no_other() {
        let topics = ["orders", "secrets"].map(String::from).into();
        let denials = [
            "Deny User:* * Write Topic Prefixed sec",
            "Deny User:b ::/64 All Topic Literal orders",
        ];
        for (text, expected) in [
            ("Allow User:a * Read Topic Prefixed ord", ""),
            ("Allow User:a * Write Topic Literal *", ""),
            ("Allow User:a * Read Group Literal a*", ""),
            ("Allow user:a * Read Topic Literal orders", "acl_never_matches"),
            ("Deny User:a one.example Read Topic Literal orders", "acl_never_matches"),
            ("Allow User:a * Create Group Literal g", "acl_never_matches"),
            ("Allow User:a * Read Topic Literal ord*", "acl_never_matches"),
            ("Allow User:a * Read Topic Prefixed *", "acl_never_matches"),
            ("Allow User:a * Alter Cluster Literal mine", "acl_never_matches"),
            ("Deny User:root * Read Topic Literal orders", "acl_of_super_user"),
            ("Allow User:a * Read Topic Literal ord", "acl_without_topic"),
            ("Allow User:a * Write Topic Prefixed secret", "acl_overruled"),
            ("Allow User:a * Write Topic Prefixed se", ""),
            ("Allow User:a * All Topic Literal secrets", ""),
            ("Allow User:b 0::1 Read Topic Literal orders", "acl_overruled"),
            ("Allow User:b ::/96 Read Topic Literal orders", "acl_overruled"),
            ("Allow User:b ::/32 Read Topic Literal orders", ""),
            ("Allow User:b * Read Topic Literal orders", ""),
            ("Allow User:b ::1 Read Topic Prefixed orders", ""),
        ] {
            let found = check_acls(&[text, denials[0], denials[1]].map(acl), &[&node("super.users=User:root")], &topics);
            assert_eq!(found.iter().map(|finding| finding.kind).collect::<String>(), expected, "{text}");
        }
    }
}
