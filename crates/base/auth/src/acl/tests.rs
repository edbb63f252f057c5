//! Compares the ACL index with a linear scan of the same ACLs.

use dohle_protocol::acl::{Acl, PatternType, Permission, WILDCARD};

use super::*;

const OPERATIONS: [Operation; 7] = [
    Operation::Read,
    Operation::Write,
    Operation::Describe,
    Operation::Delete,
    Operation::AlterConfigs,
    Operation::DescribeConfigs,
    Operation::All,
];
const PATTERNS: [(PatternType, &str); 7] = [
    (PatternType::Literal, "orders"),
    (PatternType::Literal, "*"),
    (PatternType::Literal, "or"),
    (PatternType::Prefixed, "or"),
    (PatternType::Prefixed, "orders"),
    (PatternType::Prefixed, "orders-é"),
    (PatternType::Prefixed, "os"),
];
const NAMES: [&str; 6] = ["orders", "orders-é-1", "orders-è", "or", "o", "other"];
const PRINCIPALS: [&str; 3] = ["User:alice", "User:bob", "User:*"];
const HOSTS: [&str; 3] = ["*", "10.0.0.1", "0:0:0:0:0:0:0:1"];
const PERMISSIONS: [Permission; 2] = [Permission::Allow, Permission::Deny];

/// Every rule that the words above make.
fn all_rules() -> Vec<Acl> {
    let mut rules = Vec::new();
    for operation in OPERATIONS {
        for (pattern_type, resource_name) in PATTERNS {
            for principal in PRINCIPALS {
                for host in HOSTS {
                    rules.extend(PERMISSIONS.map(|permission| Acl {
                        resource_type: ResourceType::Topic,
                        resource_name: resource_name.to_owned(),
                        pattern_type,
                        principal: principal.to_owned(),
                        host: host.to_owned(),
                        operation,
                        permission,
                    }));
                }
            }
        }
    }
    rules
}

/// Kafka's manual, sentence by sentence. `None`: no rule is about the resource.
fn may(rules: &[Acl], (principal, address): (&str, &str), name: &str, operation: Operation) -> Option<bool> {
    let about: Vec<&Acl> = rules
        .iter()
        .filter(|rule| match rule.pattern_type {
            PatternType::Prefixed => name.starts_with(&rule.resource_name),
            _ => rule.resource_name == name || rule.resource_name == WILDCARD,
        })
        .collect();
    if about.is_empty() {
        return None;
    }
    let concerns = |rule: &&&Acl| {
        let host: Option<IpAddr> = rule.host.parse().ok();
        (rule.principal == principal || rule.principal == "User:*") && (rule.host == "*" || host == address.parse().ok())
    };
    let is_denied = about
        .iter()
        .filter(concerns)
        .any(|rule| rule.permission == Permission::Deny && [operation, Operation::All].contains(&rule.operation));
    let is_allowed = about.iter().filter(concerns).any(|rule| {
        let implies = match operation {
            Operation::Describe => "Read Write Delete Alter",
            Operation::DescribeConfigs => "AlterConfigs",
            _ => "",
        };
        let is_implied = implies.split(' ').any(|word| word == rule.operation.title());
        rule.permission == Permission::Allow && (is_implied || [operation, Operation::All].contains(&rule.operation))
    });
    Some(is_allowed && !is_denied)
}

/// Few rules at a time, so that each decides something.
fn pick(all: &[Acl], seed: u64) -> Vec<Acl> {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut next = |limit: usize| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        (state >> 11) as usize % limit
    };
    let count = 1 + next(5);
    (0..count).map(|_| all[next(all.len())].clone()).collect()
}

#[test]
fn lookups_agree_with_the_rules() {
    let all = all_rules();
    let (mut decisions, mut allowed) = (0, 0);
    for seed in 0..600 {
        let picked = pick(&all, seed);
        let mut rules = Rules::default();
        picked.iter().for_each(|rule| rules.add(rule));
        for name in NAMES {
            for (principal, address) in [("User:alice", "10.0.0.1"), ("User:bob", "::1"), ("User:carol", "10.0.0.2")] {
                let requester = Requester {
                    groups: &[],
                    principal,
                    address: address.parse().unwrap(),
                };
                let found = rules.operations(requester, ResourceType::Topic, name);
                for operation in OPERATIONS.into_iter().filter(|operation| *operation != Operation::All) {
                    let expected = may(&picked, (principal, address), name, operation);
                    let context = || format!("seed {seed}: {principal} at {address}, {operation} {name}\n{picked:#?}");
                    assert_eq!(found.map(|operations| operations.contains(operation)), expected, "{}", context());
                    decisions += 1;
                    allowed += usize::from(expected == Some(true));
                }
            }
        }
    }
    assert!(
        allowed > decisions / 50 && allowed < decisions / 2,
        "{allowed} of {decisions} tell both answers apart"
    );
}

#[test]
fn rules_that_are_removed_have_no_effect() {
    let all = all_rules();
    let mut rules = Rules::default();
    all.iter().for_each(|rule| rules.add(rule));
    // Another spelling of the same address is a rule of its own.
    let again = Acl {
        host: "::1".to_owned(),
        ..all.iter().find(|rule| rule.host.contains(':')).unwrap().clone()
    };
    rules.add(&again);
    all.iter().for_each(|rule| rules.remove(rule));
    let requester = Requester {
        groups: &[],
        principal: "User:alice",
        address: "::1".parse().unwrap(),
    };
    assert!(rules.operations(requester, ResourceType::Topic, &again.resource_name).is_some());
    rules.remove(&again);
    rules.remove(&again);
    for name in NAMES {
        assert_eq!(rules.operations(requester, ResourceType::Topic, name), None);
    }
}

#[test]
fn somebody_may_write_somewhere_unless_all_of_it_is_denied() {
    let rule = |permission, pattern_type, name: &str| Acl {
        resource_type: ResourceType::Topic,
        resource_name: name.to_owned(),
        pattern_type,
        principal: "User:a".to_owned(),
        host: "*".to_owned(),
        operation: Operation::Write,
        permission,
    };
    use PatternType::{Literal, Prefixed};
    use Permission::{Allow, Deny};
    let table = [
        (vec![], false),
        (vec![rule(Allow, Literal, "t")], true),
        (vec![rule(Allow, Literal, "t"), rule(Deny, Literal, "t")], false),
        (vec![rule(Allow, Literal, "t"), rule(Deny, Literal, "u")], true),
        (vec![rule(Allow, Literal, "tt"), rule(Deny, Prefixed, "t")], false),
        (vec![rule(Allow, Prefixed, "t"), rule(Deny, Literal, "t")], true),
        (vec![rule(Allow, Prefixed, "t"), rule(Deny, Prefixed, "tt")], true),
        (vec![rule(Allow, Prefixed, "tt"), rule(Deny, Prefixed, "t")], false),
        (vec![rule(Allow, Literal, "*"), rule(Deny, Prefixed, "t")], true),
        (vec![rule(Allow, Literal, "*"), rule(Deny, Literal, "*")], false),
    ];
    let requester = Requester {
        groups: &[],
        principal: "User:a",
        address: "10.0.0.1".parse().unwrap(),
    };
    for (picked, expected) in table {
        let mut rules = Rules::default();
        picked.iter().for_each(|rule| rules.add(rule));
        assert_eq!(
            rules.allow_somewhere(requester, ResourceType::Topic, Operation::Write),
            expected,
            "{picked:?}"
        );
        assert!(!rules.allow_somewhere(requester, ResourceType::Topic, Operation::Read));
        assert!(!rules.allow_somewhere(requester, ResourceType::Group, Operation::Write));
    }
}

#[test]
fn authorized_operations_are_a_bit_field() {
    assert_eq!(Operations::EVERY.bits(ResourceType::Topic), 0b1101_1111_1000);
    assert_eq!(Operations::EVERY.bits(ResourceType::Group), 0b1101_0100_1000);
    assert_eq!(Operations::EVERY.bits(ResourceType::Cluster), 0b1_1111_1010_0000);
    assert_eq!(Operations::NONE.bits(ResourceType::Topic), 0);
}

#[test]
fn the_rules_of_a_user_and_of_its_groups_add_up_and_any_deny_wins() {
    let mut rules = Rules::default();
    for (principal, permission, operation) in [
        ("Group:readers", Permission::Allow, Operation::Read),
        ("User:ann", Permission::Allow, Operation::Write),
        ("Group:interns", Permission::Deny, Operation::Write),
        ("User:eve", Permission::Deny, Operation::Read),
    ] {
        rules.add(&Acl {
            resource_type: ResourceType::Topic,
            resource_name: "t".to_owned(),
            pattern_type: PatternType::Literal,
            principal: principal.to_owned(),
            host: "*".to_owned(),
            operation,
            permission,
        });
    }
    let may_read_and_write = |principal: &str, groups: &[&str]| {
        let groups = Vec::from_iter(groups.iter().map(|name| format!("Group:{name}")));
        let requester = Requester {
            principal,
            groups: &groups,
            address: [127, 0, 0, 1].into(),
        };
        let operations = rules.operations(requester, ResourceType::Topic, "t").unwrap();
        [Operation::Read, Operation::Write].map(|operation| operations.contains(operation))
    };
    assert_eq!(may_read_and_write("User:ann", &["readers"]), [true, true]);
    assert_eq!(may_read_and_write("User:ann", &["readers", "interns"]), [true, false]);
    assert_eq!(may_read_and_write("User:eve", &["readers"]), [false, false]);
    assert_eq!(may_read_and_write("User:readers", &["ann", "Readers"]), [false, false]);
}

#[test]
fn somewhere_agrees_with_a_search_of_all_names_also_after_removals() {
    let all = all_rules();
    let requester = Requester {
        groups: &[],
        principal: "User:alice",
        address: "10.0.0.1".parse().unwrap(),
    };
    // Each pattern, and a name below each prefix that no other rule is about.
    let names = PATTERNS.iter().flat_map(|(_, name)| [(*name).to_owned(), format!("{name}~")]);
    let names = Vec::from_iter(names);
    for seed in 0..2000 {
        let (retained, removed) = (pick(&all, seed), pick(&all, seed / 2));
        let mut rules = Rules::default();
        removed.iter().chain(&retained).for_each(|rule| rules.add(rule));
        removed.iter().for_each(|rule| rules.remove(rule));
        for operation in [Operation::Write, Operation::Describe] {
            let is_allowed = |name: &String| may(&retained, ("User:alice", "10.0.0.1"), name, operation) == Some(true);
            let found = rules.allow_somewhere(requester, ResourceType::Topic, operation);
            assert_eq!(found, names.iter().any(is_allowed), "seed {seed}: {operation}\n{retained:#?}");
        }
    }
}

#[test]
fn somewhere_considers_only_the_requesters_rules_for_the_operation() {
    let mut grants = grants::Grants::default();
    let template = all_rules().swap_remove(0);
    for number in 0..1000 {
        for (principal, operation) in [(format!("User:{number}"), Operation::Write), ("User:*".to_owned(), Operation::Read)] {
            grants.add(&Acl {
                resource_name: format!("topic-{number}"),
                principal,
                operation,
                ..template.clone()
            });
        }
    }
    let requester = Requester {
        groups: &[],
        principal: "User:7",
        address: "10.0.0.1".parse().unwrap(),
    };
    let considered = grants.patterns(requester, Operation::Write).map(|pattern| &*pattern.name);
    assert_eq!(Vec::from_iter(considered), ["topic-7"]);
}
