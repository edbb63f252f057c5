//! The ACLs of one resource pattern, indexed by principal.

use std::collections::HashMap;

use dohle_protocol::acl::{Acl, HostPattern, Operation, Permission};

use super::{Operations, Requester};

#[derive(Debug, Default)]
pub(super) struct ResourceRules {
    by_principal: HashMap<Box<str>, Vec<Rule>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Rule {
    /// `None` matches no client. Kafka and earlier releases store such hosts.
    host: Option<HostPattern>,
    operation: Operation,
    permission: Permission,
}

/// What the rules found so far say.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Found {
    allowed: Operations,
    denied: Operations,
    /// Somebody has a rule about the resource.
    pub(super) any: bool,
}

impl Found {
    pub(super) fn operations(self) -> Operations {
        self.allowed.without(self.denied)
    }
}

impl ResourceRules {
    pub(super) fn is_empty(&self) -> bool {
        self.by_principal.is_empty()
    }

    pub(super) fn add(&mut self, acl: &Acl) {
        self.by_principal
            .entry(acl.principal.as_str().into())
            .or_default()
            .push(Rule::of(acl));
    }

    /// One rule goes even if others say the same: hosts have several spellings. Returns whether there was one.
    pub(super) fn remove(&mut self, acl: &Acl) -> bool {
        let Some(rules) = self.by_principal.get_mut(acl.principal.as_str()) else {
            return false;
        };
        let rule = Rule::of(acl);
        let Some(index) = rules.iter().position(|known| *known == rule) else {
            return false;
        };
        rules.swap_remove(index);
        if rules.is_empty() {
            self.by_principal.remove(acl.principal.as_str());
        }
        true
    }

    pub(super) fn look_up(&self, requester: Requester<'_>, found: &mut Found) {
        found.any = true;
        let rules = requester.principals().filter_map(|principal| self.by_principal.get(principal));
        for rule in rules
            .flatten()
            .filter(|rule| rule.host.is_some_and(|host| host.matches(requester.address)))
        {
            match rule.permission {
                Permission::Allow => found.allowed = found.allowed.with(Operations::allowed_by(rule.operation)),
                Permission::Deny | Permission::Any => found.denied = found.denied.with(Operations::denied_by(rule.operation)),
            }
        }
    }
}

impl Rule {
    fn of(acl: &Acl) -> Rule {
        Rule {
            host: acl.host.parse().ok(),
            operation: acl.operation,
            permission: acl.permission,
        }
    }
}
