//! Iceberg tables without I/O: types, metadata, manifests and Parquet files. Tables have format version 2.
//!
//! A [`Writer`] turns records into data files. It decodes a record (`dohle_schema::typed`), finds or adds the column of each field
//! (`evolution`), splits the row into columns (`shred`, `columns`), and encodes the columns of each partition (`data_file`).

mod columns;
mod data_file;
mod error;
mod evolution;
#[doc(hidden)]
pub mod invariants;
mod kafka_columns;
mod layout;
mod limits;
mod manifest;
mod partition;
mod shred;
mod types;
mod writer;

pub use data_file::{ColumnMetrics, Content, DataFile, Merger, NewFile, read_offsets};
pub use dohle_schema::typed::Primitive;
pub use error::FormatError;
pub use kafka_columns::Record;
pub use manifest::{
    FieldSummary, ManifestEntry, ManifestFile, ManifestHeader, Status, read_manifest, read_manifest_list, write_manifest,
    write_manifest_list,
};
pub use partition::{PartitionBy, PartitionField, PartitionSpec, Transform};
pub use types::{Field, TableSchema, Type};
pub use writer::{OnIncompatible, Value, Writer};
