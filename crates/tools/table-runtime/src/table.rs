//! The state of one table that its writer, its maintenance and its group member share within a process.

use std::sync::{Arc, Once};

use dohle_client::Cluster;
use dohle_registry_client::Part;
use dohle_table::{Checkpoint, Conflict, PartitionBy, PartitionSpec, Recorded, TableMetadata, TableSchema, Transform, fingerprint};
use parking_lot::Mutex;
use uuid::Uuid;

use crate::catalog::{Catalog, Flavor, Version};
use crate::error::{Error, Result};
use crate::files::Files;
use crate::limits::{ATTEMPTS_MAX, BACKOFF};
use crate::service::Process;
use crate::settings::{Partitioning, TableSettings, ValueFormat};
use crate::status::Status;
use crate::values::first_connect_shape;

pub(crate) struct Table {
    pub(crate) process: Arc<Process>,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) settings: TableSettings,
    pub(crate) status: Arc<Mutex<Status>>,
    /// The lock for each attempt to commit. It is fair, so frequent appends cannot starve maintenance.
    pub(crate) committing: tokio::sync::Mutex<()>,
    /// Guards the warning that values have schema ids but no registry is used.
    pub(crate) framing_warning: Once,
    /// Guards the warning that the store allows no listings.
    pub(crate) listing_warning: Once,
    pub(crate) exclusion_warnings: crate::exclusion::Warnings,
}

pub(crate) struct Retries<'a> {
    table: &'a Table,
    /// Whether to wait for the end of an outage, and to report that the table waits.
    is_endless: bool,
    failures: u32,
}

impl Table {
    pub(crate) fn new(process: &Arc<Process>, cluster: &Arc<Cluster>, settings: TableSettings) -> Table {
        Table {
            process: Arc::clone(process),
            cluster: Arc::clone(cluster),
            settings,
            status: Arc::default(),
            committing: tokio::sync::Mutex::default(),
            framing_warning: Once::new(),
            listing_warning: Once::new(),
            exclusion_warnings: crate::exclusion::Warnings::default(),
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.settings.name
    }

    pub(crate) fn files(&self) -> &Files {
        &self.process.settings.files
    }

    pub(crate) fn catalog(&self) -> &dyn Catalog {
        &*self.process.settings.catalog
    }

    pub(crate) fn group_id(&self) -> String {
        let prefix = self.process.settings.consumer.group.as_ref().map_or("", |group| &group.id);
        format!("{prefix}-{}-{:08x}", self.name(), fingerprint(&self.catalog().identity()))
    }

    pub(crate) fn target_file_bytes(&self) -> usize {
        self.process.budget.file_bytes_max().min(self.settings.target_file_bytes as usize)
    }

    pub(crate) fn retries(&self, is_endless: bool) -> Retries<'_> {
        Retries {
            table: self,
            is_endless,
            failures: 0,
        }
    }

    pub(crate) fn info(&self, message: &str) {
        tracing::info!("table {}: {message}", self.name());
    }

    pub(crate) fn warn(&self, message: &str) {
        tracing::warn!("table {}: {}", self.name(), crate::error::printable(message));
    }

    /// Sets why the table makes no progress, and logs each change.
    pub(crate) fn set_error(&self, error: Option<&Error>) {
        let before = std::mem::replace(&mut self.status.lock().error, error.cloned());
        match error {
            _ if before.as_ref() == error => {}
            Some(error @ Error::Stopped(_)) => tracing::error!("table {} is stopped: {error}", self.name()),
            Some(error) => tracing::warn!("table {} is waiting: {error}", self.name()),
            None => self.info("resumed"),
        }
    }

    pub(crate) fn stopped_by(&self, conflict: &Conflict) -> Error {
        Error::Stopped(conflict.explain(&format!("table.{}.resume", self.name())))
    }

    /// The checkpoint from which the table continues, if it has one.
    pub(crate) fn checkpoint(&self, metadata: &TableMetadata) -> Result<Option<Checkpoint>> {
        let checkpoint = Recorded::of(metadata)?.checkpoint(&metadata.uuid, &self.settings.resolutions);
        let checkpoint = checkpoint.map_err(|conflict| self.stopped_by(&conflict))?;
        let mut status = self.status.lock();
        status.checkpoint.clone_from(&checkpoint);
        status.data_files = metadata.total("total-data-files");
        Ok(checkpoint)
    }

    pub(crate) async fn load(&self) -> Result<Option<Version>> {
        self.catalog().load_to_write(self.name()).await
    }

    pub(crate) async fn load_or_create(&self) -> Result<Version> {
        if let Some(version) = self.load().await? {
            self.check_catalog(&version.metadata)?;
            self.check_partitioning(&version.metadata)?;
            self.check_format(&version.metadata.schema_without_replaced_columns())?;
            self.check_exclusion(&version.metadata.schema)?;
            if let Some(note) = Recorded::of(&version.metadata)?.rollback_note(&version.metadata) {
                self.catalog().commit(self.name(), &version, &note).await?;
            }
            self.review(&version.metadata);
            return Box::pin(crate::folder::claim(self, version)).await;
        }
        let reached = Box::pin(crate::group::reached_offsets(self)).await?;
        dohle_table::may_create(&reached, &self.settings.resolutions).map_err(|conflict| self.stopped_by(&conflict))?;
        self.status.lock().checkpoint = None;
        let schema = Box::pin(self.first_schema()).await?;
        self.catalog().create(self.name(), &schema, &self.spec(&schema)?).await?;
        let created = self.load().await?;
        let created = created.ok_or_else(|| Error::Unavailable("the catalog does not show the new table".to_owned()))?;
        self.check_catalog(&created.metadata)?;
        Box::pin(crate::folder::claim(self, created)).await
    }

    /// Fails if the writer has no access to the table's store, or if another topic already uses the table's name in the catalog. This runs
    /// before any record is read.
    fn check_catalog(&self, metadata: &TableMetadata) -> Result<()> {
        if let Err(error) = self.files().locate(&metadata.location) {
            return Err(Error::Stopped(format!(
                "{error}. The writer needs its own access to {}: it does not use credentials or signatures from the catalog",
                metadata.location
            )));
        }
        let flavor = self.catalog().flavor();
        let name = flavor.table_name(self.name());
        match Recorded::of(metadata)? {
            Recorded::Agreed(Checkpoint { source, .. })
                if *source.topic != *self.settings.topic
                    && flavor == Flavor::S3Tables
                    && [&*source.topic, &*self.settings.topic].map(|topic| flavor.table_name(topic) == name) == [true; 2] =>
            {
                Err(Error::Stopped(format!(
                    "its name in the catalog is {name}, and that table has topic {}. Choose another name with table.NAME.topic={}",
                    source.topic, self.settings.topic
                )))
            }
            _ => Ok(()),
        }
    }

    fn spec(&self, schema: &TableSchema) -> Result<PartitionSpec> {
        let by = match &self.settings.partitioning {
            Partitioning::Unspecified => Some(PartitionBy {
                transform: Transform::Day,
                column: "kafka_timestamp".to_owned(),
            }),
            Partitioning::None => None,
            Partitioning::By(by) => Some(by.clone()),
        };
        PartitionSpec::new(by.as_ref(), schema).map_err(|error| Error::Stopped(format!("partition.by: {error}")))
    }

    pub(crate) fn check_partitioning(&self, metadata: &TableMetadata) -> Result<()> {
        if self.settings.partition_retention_ms.is_some() && metadata.spec.field.is_none() {
            return Err(Error::Stopped(
                "the table has no partitions. Remove partition.retention.ms, or write to another table".to_owned(),
            ));
        }
        let meaning = |spec: &PartitionSpec| spec.field.as_ref().map(|field| (field.source_id, field.transform));
        if self.settings.partitioning == Partitioning::Unspecified || meaning(&self.spec(&metadata.schema)?) == meaning(&metadata.spec) {
            return Ok(());
        }
        Err(Error::Stopped(
            "partition.by differs from the table's partitioning. Remove the setting, or write to another table".to_owned(),
        ))
    }

    /// Fails if the table has the columns of a schema, but none is configured. A forgotten `--schema` would leave those columns null for
    /// good.
    fn check_format(&self, schema: &TableSchema) -> Result<()> {
        let is_text_by_default = matches!(self.settings.format, ValueFormat::Text) && !self.settings.is_format_set;
        if is_text_by_default && schema.has_columns_of_a_schema() {
            return Err(Error::Stopped(
                "the table has the columns of a schema, but no schema is set. Pass --schema or --schema-registry, or set \
                 value.format=connect-json. To write the values to a new text column instead, set value.format=string"
                    .to_owned(),
            ));
        }
        Ok(())
    }

    /// The schema of a new table. Columns are normally added as records bring them, but the partition column must exist from the start.
    async fn first_schema(&self) -> Result<TableSchema> {
        let mut schema = TableSchema::kafka();
        self.check_exclusion(&schema)?;
        let shape = match (&self.settings.format, &self.process.settings.registry) {
            // With `exclude.fields`, add the columns now only if the partitioning needs them: only a record shows whether the excluded
            // names are right.
            (ValueFormat::Fixed(source), _) if !self.excludes_fields() || self.spec(&schema).is_err() => source.shape(None),
            (ValueFormat::Registry, Some(registry)) if self.spec(&schema).is_err() => {
                let topic = &self.settings.topic;
                let latest = registry.latest(topic, Part::Value).await;
                let latest =
                    latest.map_err(|error| Error::Unavailable(format!("partition.by needs the subject {topic}-value: {error}")))?;
                latest.shape(None)
            }
            (ValueFormat::ConnectJson, _) if self.spec(&schema).is_err() => Ok(first_connect_shape(self).await?),
            _ => return Ok(schema),
        };
        let mut last_column_id = schema.highest_field_id();
        let shape = shape.map_err(|error| Error::Stopped(error.to_string()))?;
        schema.evolve_to(&mut last_column_id, shape, self.settings.exclusion.as_ref())?;
        self.catalog().flavor().column_rules().apply(&mut schema, 0);
        Ok(schema)
    }
}

impl Retries<'_> {
    /// Waits before the next attempt, or returns `error` if it is permanent or no attempts are left.
    pub(crate) async fn after(&mut self, error: Error) -> Result<()> {
        self.failures = self.failures.saturating_add(1);
        if matches!(error, Error::Stopped(_)) || (!self.is_endless && self.failures >= ATTEMPTS_MAX) {
            return Err(error);
        }
        if self.is_endless && self.failures > 1 {
            self.table.set_error(Some(&error));
        }
        tokio::time::sleep(BACKOFF.delay_after(self.failures)).await;
        Ok(())
    }
}

/// 64 random bits, for the names of files and the ids of snapshots.
pub(crate) fn random() -> u64 {
    let (high, low) = Uuid::new_v4().as_u64_pair();
    high ^ low
}
