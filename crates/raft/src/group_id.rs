//! The identity of a group.

/// The identity of one replicated log, the same on all its nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupId {
    /// The group that a message is for. Never changed or reused. Messages of group 0 do not contain it, because 0.1.0 had no other group.
    pub number: u16,
    /// Used in errors and log messages, as in "the metadata log".
    pub name: &'static str,
    /// Whether a [`Registrar`](crate::Registrar) names the members. If so, a node that loses its vote gets the log until the registrar
    /// dismisses it. Otherwise it leaves the group at once. The log does not record this, and any leader may have to complete a change.
    pub has_registrar: bool,
}
