//! All ACLs of a cluster, indexed by resource.

use std::collections::{BTreeMap, HashMap};
use std::ops::Bound;

use dohle_protocol::acl::{Acl, Operation, PatternType, ResourceType, WILDCARD};

use super::grants::Grants;
use super::resource_rules::{Found, ResourceRules};
use super::{Operations, Requester};

/// All rules of a cluster.
#[derive(Debug, Default)]
pub struct Rules {
    by_type: HashMap<ResourceType, OfType>,
}

/// The rules about resources of one type.
#[derive(Debug, Default)]
struct OfType {
    literal: HashMap<Box<str>, ResourceRules>,
    prefixed: BTreeMap<Box<str>, ResourceRules>,
    grants: Grants,
}

impl Rules {
    pub fn add(&mut self, acl: &Acl) {
        let of_type = self.by_type.entry(acl.resource_type).or_default();
        of_type.grants.add(acl);
        let name = acl.resource_name.as_str().into();
        match acl.pattern_type {
            PatternType::Prefixed => of_type.prefixed.entry(name).or_default().add(acl),
            _ => of_type.literal.entry(name).or_default().add(acl),
        }
    }

    pub fn remove(&mut self, acl: &Acl) {
        let Some(of_type) = self.by_type.get_mut(&acl.resource_type) else {
            return;
        };
        let name = acl.resource_name.as_str();
        let rules = match acl.pattern_type {
            PatternType::Prefixed => of_type.prefixed.get_mut(name),
            _ => of_type.literal.get_mut(name),
        };
        let Some(rules) = rules else { return };
        if rules.remove(acl) {
            of_type.grants.remove(acl);
        }
        if rules.is_empty() {
            match acl.pattern_type {
                PatternType::Prefixed => drop(of_type.prefixed.remove(name)),
                _ => drop(of_type.literal.remove(name)),
            }
        }
    }

    /// What the asker may do with the resource; `None`: there is no rule about it.
    pub fn operations(&self, requester: Requester<'_>, resource_type: ResourceType, name: &str) -> Option<Operations> {
        let found = self.by_type.get(&resource_type)?.look_up(requester, Some(name), name);
        found.any.then(|| found.operations())
    }

    /// Whether there may be a resource of the type with which the asker may do this: rules allow it for a name or a prefix, and none denies it
    /// for all of those names.
    pub fn allow_somewhere(&self, requester: Requester<'_>, resource_type: ResourceType, operation: Operation) -> bool {
        let Some(of_type) = self.by_type.get(&resource_type) else {
            return false;
        };
        of_type.grants.patterns(requester, operation).any(|pattern| {
            let name = &*pattern.name;
            // All names have no beginning in common.
            let beginnings = if name == WILDCARD && !pattern.is_prefix { "" } else { name };
            let found = of_type.look_up(requester, (!pattern.is_prefix).then_some(name), beginnings);
            found.operations().contains(operation)
        })
    }
}

impl OfType {
    /// What is said of one name, of the beginnings of another, and of all.
    fn look_up(&self, requester: Requester<'_>, literal: Option<&str>, name: &str) -> Found {
        let mut found = Found::default();
        let literals = literal.filter(|name| *name != WILDCARD).into_iter().chain([WILDCARD]);
        for rules in literals.filter_map(|name| self.literal.get(name)) {
            rules.look_up(requester, &mut found);
        }
        let mut bound = Bound::Included(name);
        // Every prefix of the name is also one of whatever stands between them, so that this passes over all others.
        while let Some((prefix, rules)) = self.prefixed.range::<str, _>((Bound::Unbounded, bound)).next_back() {
            let common = common_length(prefix, name);
            bound = if common == prefix.len() {
                rules.look_up(requester, &mut found);
                Bound::Excluded(&name[..common])
            } else {
                Bound::Included(&name[..name.floor_char_boundary(common)])
            };
        }
        found
    }
}

/// How many bytes two names have in common from the beginning.
fn common_length(one: &str, other: &str) -> usize {
    one.bytes().zip(other.bytes()).take_while(|(one, other)| one == other).count()
}
