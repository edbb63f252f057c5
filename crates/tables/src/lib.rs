//! Writes Kafka topics to Iceberg tables, exactly once.
