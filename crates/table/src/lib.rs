//! Iceberg tables without I/O: types, metadata, manifests and Parquet files.
