//! Evaluates ACLs: the operations that a principal may perform on a resource. Deny takes precedence over allow.
//!
//! [`Rules`] finds those of one resource at once, however many there are about others.

mod grants;
mod resource_rules;
mod rules;
#[cfg(test)]
mod tests;

use std::net::IpAddr;

use dohle_protocol::acl::{Operation, ResourceType};

pub use rules::Rules;

/// Who asks, and from where.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Requester<'a> {
    /// `User:name`.
    pub principal: &'a str,
    /// The user's groups, as `Group:name`.
    pub groups: &'a [String],
    pub address: IpAddr,
}

impl<'a> Requester<'a> {
    /// The principals whose rules apply: the user, everybody, and the user's groups.
    fn principals(self) -> impl Iterator<Item = &'a str> {
        [self.principal, "User:*"].into_iter().chain(self.groups.iter().map(String::as_str))
    }
}

/// A set of operations.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Operations(u32);

impl Operations {
    pub const NONE: Operations = Operations(0);
    pub const CLUSTER_ACTION: Operations = Operations(1 << Operation::ClusterAction as u32);
    /// Those that one can ask for: [`Operation::Any`] and [`Operation::All`] are only words for others.
    pub const EVERY: Operations = Operations(u32::MAX << Operation::Read as u32);

    pub fn contains(self, operation: Operation) -> bool {
        self.0 & 1 << operation as u32 != 0
    }

    /// As requests have it for a resource of this type: one bit for the number of each operation.
    pub fn bits(self, resource_type: ResourceType) -> i32 {
        let supported = resource_type.operations().iter().filter(|operation| self.contains(**operation));
        supported.fold(0, |bits, operation| bits | 1 << *operation as i32)
    }

    #[must_use]
    pub fn with(self, other: Operations) -> Operations {
        Operations(self.0 | other.0)
    }

    fn without(self, other: Operations) -> Operations {
        Operations(self.0 & !other.0)
    }

    /// What a rule about an operation denies.
    fn denied_by(operation: Operation) -> Operations {
        match operation {
            Operation::All => Operations::EVERY,
            _ => Operations(1 << operation as u32),
        }
    }

    /// What a rule about an operation allows: who may do something with a resource may know of it.
    fn allowed_by(operation: Operation) -> Operations {
        let implied = match operation {
            Operation::Read | Operation::Write | Operation::Delete | Operation::Alter => Operations::denied_by(Operation::Describe),
            Operation::AlterConfigs => Operations::denied_by(Operation::DescribeConfigs),
            _ => Operations::NONE,
        };
        Operations::denied_by(operation).with(implied)
    }
}
