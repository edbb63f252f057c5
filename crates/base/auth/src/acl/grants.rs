//! The resource patterns on which each principal is allowed something.

use std::collections::HashMap;

use dohle_protocol::acl::{Acl, Operation, PatternType, Permission};

use super::{Operations, Requester};

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Pattern {
    pub(super) name: Box<str>,
    pub(super) is_prefix: bool,
}

/// Patterns, with the number of rules for each.
type Patterns = HashMap<Pattern, usize>;

#[derive(Debug, Default)]
pub(super) struct Grants {
    by_principal: HashMap<Box<str>, HashMap<Operations, Patterns>>,
}

impl Grants {
    pub(super) fn add(&mut self, acl: &Acl) {
        let Some((allowed, pattern)) = granted_by(acl) else { return };
        let of_principal = self.by_principal.entry(acl.principal.as_str().into()).or_default();
        *of_principal.entry(allowed).or_default().entry(pattern).or_default() += 1;
    }

    /// The rule must have been added.
    pub(super) fn remove(&mut self, acl: &Acl) {
        let Some((allowed, pattern)) = granted_by(acl) else { return };
        let of_principal = self.by_principal.get_mut(acl.principal.as_str()).expect("the rule was added");
        let patterns = of_principal.get_mut(&allowed).expect("the rule was added");
        if let Some((pattern, count @ 2..)) = patterns.remove_entry(&pattern) {
            patterns.insert(pattern, count - 1);
        }
        of_principal.retain(|_, patterns| !patterns.is_empty());
        if of_principal.is_empty() {
            self.by_principal.remove(acl.principal.as_str());
        }
    }

    /// The patterns with a rule that allows the operation to one of the requester's principals, from whatever host.
    pub(super) fn patterns<'a>(&'a self, requester: Requester<'a>, operation: Operation) -> impl Iterator<Item = &'a Pattern> {
        let grants = requester.principals().filter_map(|principal| self.by_principal.get(principal));
        let matching = grants.flatten().filter(move |(allowed, _)| allowed.contains(operation));
        matching.flat_map(|(_, patterns)| patterns.keys())
    }
}

fn granted_by(acl: &Acl) -> Option<(Operations, Pattern)> {
    (acl.permission == Permission::Allow).then(|| {
        let pattern = Pattern {
            name: acl.resource_name.as_str().into(),
            is_prefix: acl.pattern_type == PatternType::Prefixed,
        };
        (Operations::allowed_by(acl.operation), pattern)
    })
}
