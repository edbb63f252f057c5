//! The finalized feature levels of the cluster.

use std::sync::Arc;

use super::shared_map::SharedMap;
use crate::controller::{DEFAULT_MIN_ISR_LEVEL, ELR_RELEASE_LEVEL, METADATA_FEATURE};
use crate::record::{FeatureLevelRecord, MetadataRecord};

#[derive(Debug, Clone, Default, PartialEq)]
pub struct FeaturesImage {
    levels: SharedMap<Arc<str>, i16>,
}

impl FeaturesImage {
    /// The finalized level of a feature; 0 means disabled.
    pub fn level(&self, name: &str) -> i16 {
        self.levels.get(name).copied().unwrap_or(0)
    }

    /// Whether every leader releases the ELR before it commits. A leader of 0.7.0 does not, so until then the lists may be stale.
    pub fn leaders_release_elr(&self) -> bool {
        self.level(METADATA_FEATURE) >= ELR_RELEASE_LEVEL
    }

    /// Whether new topics get the higher default of `min.insync.replicas`. A leader of 0.7.0 would not enforce it.
    pub(crate) fn raises_min_isr(&self) -> bool {
        self.level(METADATA_FEATURE) >= DEFAULT_MIN_ISR_LEVEL
    }

    /// The enabled features and their levels, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, i16)> {
        self.levels.iter().map(|(name, level)| (&**name, *level))
    }

    pub(super) fn set(&mut self, record: &FeatureLevelRecord) {
        match record.level {
            0 => self.levels.remove(record.name.as_str()),
            level => self.levels.insert(record.name.as_str().into(), level),
        };
    }

    pub(super) fn write(&self, records: &mut Vec<MetadataRecord>) {
        let to_record = |(name, level): (&str, i16)| {
            FeatureLevelRecord {
                name: name.to_owned(),
                level,
                ..Default::default()
            }
            .into()
        };
        records.extend(self.iter().map(to_record));
    }
}
