//! Iceberg tables without I/O: types, metadata, manifests and Parquet files. Tables have format version 2.
//!
//! A [`Writer`] turns records into data files. It decodes a record (`dohle_schema::typed`), finds or adds the column of each field
//! (`evolution`), splits the row into columns (`shred`, `columns`), and encodes the columns of each partition (`data_file`).
//!
//! A [`Change`] adds those files and a [`Checkpoint`] to a [`TableMetadata`] in one [`Update`]. [`resume()`] says where reading continues.

mod checkpoint;
mod column_rules;
mod columns;
mod commit;
mod data_file;
mod deletes;
mod error;
mod evolution;
mod exclusion;
#[doc(hidden)]
pub mod invariants;
mod kafka_columns;
mod layout;
mod limits;
mod maintenance;
mod manifest;
mod metadata;
mod own_file;
mod partition;
mod properties;
mod renames;
mod resume;
mod retention;
mod shred;
mod types;
mod update;
mod writer;

pub use checkpoint::{Checkpoint, LastRecord, Position, Recorded, TopicSource};
pub use column_rules::{ColumnRules, shorten_comments};
pub use commit::{Base, Change, Intent};
pub use data_file::{ColumnMetrics, Content, DataFile, Merger, NewFile, read_errors, read_offsets};
pub use deletes::Deletes;
pub use dohle_schema::typed::Primitive;
pub use error::FormatError;
pub use exclusion::Exclusion;
pub use kafka_columns::Record;
pub use maintenance::{
    FOREIGN_REMOVAL, ForeignRemoval, MANIFEST_ENTRIES_MAX, allows_removal, awaits_foreign_removal, expire_snapshots, manifests_to_merge,
    merge_groups,
};
pub use manifest::{
    FieldSummary, ManifestEntry, ManifestFile, ManifestHeader, Status, read_manifest, read_manifest_list, write_manifest,
    write_manifest_list,
};
pub use metadata::{Snapshot, TableMetadata};
pub use own_file::{OwnFile, file_name};
pub use partition::{PartitionBy, PartitionField, PartitionSpec, Transform};
pub use properties::MetricsModes;
pub use resume::{Conflict, LogState, Resumed, fingerprint, may_create, resume};
pub use retention::{Age, age};
pub use types::{Field, TableSchema, Type};
pub use update::{PREVIOUS_VERSIONS_MAX, Update};
pub use writer::{OnIncompatible, Value, Writer};
