//! Checks `exclude.fields` against a table and its other settings, and warns where it does not do what the user may expect.
//!
//! An Avro alias counts as a field's name. Lists, maps and unions add nothing to a path, so in JSON text `a.b` removes every `b` below `a`.
//! A Protobuf field also goes by its `json_name`. Excluding `kafka_key` also excludes Debezium's headers with the old and new key.

use std::sync::Once;

use dohle_table::{Exclusion, TableSchema, Writer};

use crate::error::{Error, Result};
use crate::settings::ValueFormat;
use crate::table::Table;

/// The guards that let a process log each of a table's warnings only once.
pub(crate) struct Warnings {
    old_column: Once,
    withheld_keys: Once,
    unused_names: Once,
}

impl Default for Warnings {
    fn default() -> Self {
        Self {
            old_column: Once::new(),
            withheld_keys: Once::new(),
            unused_names: Once::new(),
        }
    }
}

impl Table {
    pub(crate) fn excludes_fields(&self) -> bool {
        self.settings.exclusion.as_ref().is_some_and(Exclusion::has_fields)
    }

    pub(crate) fn check_exclusion(&self, columns: &TableSchema) -> Result<()> {
        let setting = format!("table.{}.exclude.fields", self.name());
        match &self.settings.exclusion {
            None if columns.is_excluding() => Err(Error::Stopped(format!(
                "the table leaves out fields, but exclude.fields is not set. Set it again. To write all fields from now on, set \
                 {setting}=none"
            ))),
            _ if self.excludes_fields() && matches!(self.settings.format, ValueFormat::Text | ValueFormat::Bytes) => {
                Err(Error::Stopped(format!(
                    "exclude.fields needs a schema, since text and bytes have no fields. Pass --schema or --schema-registry, or set \
                     value.format=connect-json. If this table has nothing to leave out, set {setting}=none"
                )))
            }
            exclusion => {
                if let Some(column) = exclusion.as_ref().and_then(|exclusion| exclusion.column_in(columns)) {
                    self.exclusion_warnings.old_column.call_once(|| {
                        self.warn(&format!(
                            "exclude.fields applies only to new rows: earlier ones keep their values in the column {column}"
                        ));
                    });
                }
                Ok(())
            }
        }
    }

    /// Warns once that keys of unknown format are not written, because they may contain excluded fields.
    pub(crate) fn warn_of_withheld_keys(&self) {
        if self.excludes_fields() {
            self.exclusion_warnings.withheld_keys.call_once(|| {
                self.warn(
                    "keys are left out, because they name no schema and may have excluded fields. To keep them, set key.format or \
                     key.schema.file. To leave them out without this warning, add kafka_key to exclude.fields",
                );
            });
        }
    }

    /// Warns once about names in `exclude.fields` that no record has had, since they may be misspelt. Only an optional name, which has a
    /// question mark, can be unused.
    pub(crate) fn warn_of_unused_names(&self, writer: &Writer) {
        let Some(names) = writer.unused_names() else { return };
        self.exclusion_warnings.unused_names.call_once(|| {
            if !names.is_empty() {
                self.warn(&format!(
                    "exclude.fields names {}, which no record since the start has had. Check the spelling",
                    names.join(", ")
                ));
            }
        });
    }
}
