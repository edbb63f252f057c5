//! Who the caller is and what it may do, and what a broker has seen of tokens. For the tools and the console.
//!
//! Request and response travel as a tagged field of DescribeCluster, which needs no permission. Other servers, and releases before 0.7.0,
//! ignore the request. Add fields only with a tag.

use crate::acl::Operation;
use crate::wire::{Decoder, EncodeError, Encoder, TaggedFields};
use crate::{Message, private_tags};

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct SecurityRequest {
    /// The topics for [`SecurityState::protected_topics`].
    pub topics: Vec<String>,
    /// Also asks for the fields about the broker. They stay empty without DescribeConfigs permission on the cluster.
    pub with_broker: bool,
    /// The consumer groups for [`SecurityState::hidden_groups`] and [`SecurityState::groups_with_hidden_configs`].
    #[field(tag = 0)]
    pub group_ids: Vec<String>,
    /// The users for [`SecurityState::plain_users`].
    #[field(tag = 1)]
    pub users: Vec<String>,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct SecurityState {
    pub principal: String,
    /// The caller's groups, as `Group:NAME`.
    pub groups: Vec<String>,
    pub is_super_user: bool,
    /// The codes of the operations that the caller may perform on the cluster. Kafka's own field hides them all without Describe.
    pub cluster_operations: Vec<i8>,
    /// Those of the request that are protected, and that the caller may describe.
    pub protected_topics: Vec<String>,
    /// The groups in the tokens that the broker has accepted since it started.
    pub seen_groups: Vec<String>,
    /// The super users that such tokens have named.
    pub token_super_users: Vec<TokenSuperUser>,
    pub http_logins: Vec<HttpLogins>,
    /// Whether ACLs decide what the caller may do: there is an authorizer, and the caller is no super user.
    #[field(tag = 0)]
    pub is_subject_to_acls: bool,
    /// The request's consumer groups that the caller may not describe.
    #[field(tag = 1)]
    pub hidden_groups: Vec<String>,
    /// The request's consumer groups whose configuration the caller may not read.
    #[field(tag = 2)]
    pub groups_with_hidden_configs: Vec<String>,
    /// The request's users that have a PLAIN password in the broker's configuration. It needs Alter permission on the cluster.
    #[field(tag = 3)]
    pub plain_users: Vec<String>,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct TokenSuperUser {
    pub principal: String,
    /// Whether a user of the same name has a password, so that two accounts share the principal.
    pub has_password: bool,
    pub unknown_tagged_fields: TaggedFields,
}

/// The SASL mechanisms by which the cluster authenticates the callers of one of the broker's HTTP servers.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct HttpLogins {
    /// `console` or `schema-registry`.
    pub server: String,
    pub mechanisms: Vec<String>,
    pub unknown_tagged_fields: TaggedFields,
}

impl SecurityState {
    pub fn may_on_cluster(&self, operation: Operation) -> bool {
        self.cluster_operations.contains(&operation.code())
    }
}

/// Puts the request or the state among the tagged fields of DescribeCluster. Fails if a text or list is too long.
pub fn attach(part: &impl Message, fields: &mut TaggedFields) -> Result<(), EncodeError> {
    let mut encoder = Encoder::new();
    part.encode(&mut encoder, 0)?;
    fields.push(private_tags::SECURITY_STATE, encoder.into_bytes());
    Ok(())
}

/// `None` if there is none that can be decoded: another client or server may use the same tag.
pub fn attached<T: Message>(fields: &TaggedFields) -> Option<T> {
    let (_, content) = fields.iter().find(|(tag, _)| *tag == private_tags::SECURITY_STATE)?;
    T::decode(&mut Decoder::new(content.clone()), 0).ok()
}
