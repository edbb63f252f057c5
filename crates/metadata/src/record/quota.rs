//! The record of a client quota.

use dohle_protocol::Message;
use dohle_protocol::quota::{QuotaEntity, QuotaKey};
use dohle_protocol::wire::TaggedFields;

/// An entity has this quota from here on, or no more. The words are those of [`dohle_protocol::quota`].
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0-0", flexible = "0+")]
pub struct ClientQuotaRecord {
    pub entity: Vec<QuotaEntityPart>,
    pub key: String,
    pub value: f64,
    pub remove: bool,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct QuotaEntityPart {
    pub entity_type: String,
    /// `None`: the default of the type.
    pub name: Option<String>,
    pub unknown_tagged_fields: TaggedFields,
}

impl ClientQuotaRecord {
    /// Without a value the quota is removed.
    pub fn new(entity: &QuotaEntity, key: QuotaKey, value: Option<f64>) -> ClientQuotaRecord {
        let parts = entity.parts().map(|(entity_type, name)| QuotaEntityPart {
            entity_type: entity_type.name().to_owned(),
            name: name.map(str::to_owned),
            ..Default::default()
        });
        ClientQuotaRecord {
            entity: parts.collect(),
            key: key.name().to_owned(),
            value: value.unwrap_or_default(),
            remove: value.is_none(),
            ..Default::default()
        }
    }

    /// `None`: a newer release knows more words.
    pub(crate) fn subject(&self) -> Option<(QuotaEntity, QuotaKey)> {
        let parts = self.entity.iter().map(|part| (part.entity_type.as_str(), part.name.as_deref()));
        Some((QuotaEntity::parse(parts).ok()?, QuotaKey::from_name(&self.key)?))
    }
}
