//! Turns records into data files: one row for each record, and one open file for each partition of the table.
//!
//! A row is completed apart from its file and then appended whole, so a record that fails half way leaves nothing behind.

mod excluding;
mod keys;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use dohle_schema::connect::{ConnectSchema, Envelope};
use dohle_schema::typed::{self, Primitive, Shape, Typed};
use dohle_schema::{DataError, Schema};

use crate::column_rules::ColumnRules;
use crate::columns::Column;
use crate::data_file::{FileBuilder, NewFile};
use crate::error::{FormatError, Result};
use crate::evolution::{Binding, SecondColumns};
use crate::exclusion::{Cut, Exclusion, NameSet};
use crate::kafka_columns::{self, Findings, Record};
use crate::layout::Layout;
use crate::limits::{PLAN_TEXTS_BYTES_MAX, PLANS_MAX, ROW_GROUP_BYTES, ROW_GROWTH_BYTES_MAX};
use crate::partition::PartitionSpec;
use crate::shred::{Source, shred};
use crate::types::TableSchema;
use keys::Key;

const NOT_TEXT: &str = "the value is not UTF-8; binary values need value.format=bytes or a schema";

/// How to read the value or the key of a [`Record`]. It is ignored if that is null.
#[derive(Debug, Clone, Copy)]
pub enum Value<'a> {
    /// As UTF-8, into the column `value`.
    Text,
    /// Unchanged, into the column `value`.
    Bytes,
    /// `payload` is what follows the schema id. The writer recognises a schema by the address of its `Arc`.
    Encoded { schema: &'a Arc<Schema>, payload: &'a [u8] },
    /// As the JSON of Kafka Connect, which has its schema in it.
    ConnectJson,
    /// The value cannot be read, for this reason.
    Undecodable(&'a str),
}

/// What happens to a record whose schema needs another type than a column has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnIncompatible {
    Stop,
    ErrorRow,
    /// The field gets a second column, which is named after the new type.
    NewColumn,
}

/// Writes the data files of one table into memory.
pub struct Writer {
    schema: TableSchema,
    last_column_id: i32,
    spec: PartitionSpec,
    target_file_bytes: usize,
    on_incompatible: OnIncompatible,
    layout: Arc<Layout>,
    /// The index of the column that the table is partitioned by, and the length of a partition in its unit.
    partition_source: Option<(usize, i64)>,
    kafka_bindings: Vec<Binding>,
    plans: BTreeMap<PlanKey, Arc<Plan>>,
    exclusion: Exclusion,
    /// The excluded names that any record has had. `None` before the first value is decoded.
    names_found: Option<NameSet>,
    /// The `kafka_warning` of the last row.
    warning: Option<String>,
    /// Whether the last row has a time that its column cannot hold.
    has_duration: bool,
    row: Vec<Column>,
    rows_written: u64,
    column_rules: ColumnRules,
    /// By partition. All have the current layout.
    open: BTreeMap<Option<i32>, OpenFile>,
    open_bytes: usize,
    finished: Vec<NewFile>,
    finished_bytes: usize,
}

struct OpenFile {
    builder: FileBuilder,
    /// The writer's `rows_written` at the file's last row.
    last_used: u64,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum PlanKey {
    Text,
    Bytes,
    /// The address of a schema, and the indexes of a Protobuf message.
    Encoded(usize, Vec<u8>),
    /// The text of the schema in a record.
    Connect(String),
}

/// How the records of one schema become rows.
struct Plan {
    shape: std::result::Result<Shape, DataError>,
    /// Set if the table leaves out fields.
    cut: Option<Cut>,
    type_name: Option<String>,
    /// Set by the first record that can be decoded. Bytes that only happen to begin like a schema id must not change the table.
    bindings: OnceLock<Result<Vec<Binding>>>,
    /// Replaces `bindings` from the first record on that has a duration in a field for a time of day.
    duration_bindings: OnceLock<Result<Vec<Binding>>>,
    key_bindings: OnceLock<Result<Vec<Binding>>>,
    /// Keeps the address in the key from being reused.
    _schema: Option<Arc<Schema>>,
}

impl PlanKey {
    fn text_bytes(&self) -> usize {
        if let Self::Connect(text) = self { text.len() } else { 0 }
    }
}

impl Plan {
    fn new(key: &PlanKey, value: Value<'_>, exclusion: &Exclusion) -> Self {
        let (shape, type_name, schema) = match (key, value) {
            (PlanKey::Connect(text), _) => match ConnectSchema::parse(text) {
                Ok(schema) => (Ok(schema.shape), schema.name, None),
                Err(error) => (Err(error), None, None),
            },
            (_, Value::Encoded { schema, payload }) => (schema.shape(Some(payload)), schema.type_name(payload), Some(Arc::clone(schema))),
            (_, Value::Text) => (Ok(Shape::Primitive(Primitive::String)), None, None),
            _ => (Ok(Shape::Primitive(Primitive::Binary)), None, None),
        };
        Self {
            cut: shape
                .as_ref()
                .ok()
                .filter(|_| exclusion.has_fields())
                .map(|shape| exclusion.cut(shape).with_schema(schema.as_ref())),
            shape,
            type_name,
            bindings: OnceLock::new(),
            duration_bindings: OnceLock::new(),
            key_bindings: OnceLock::new(),
            _schema: schema,
        }
    }

    /// The type of a value in a union is that of its branch.
    fn record_type(&self, value: &typed::Value<'_>) -> Option<&str> {
        match (&self.shape, value) {
            (Ok(Shape::Union(union)), typed::Value::Parts(parts)) => {
                let branch = parts.iter().position(|part| *part != typed::Value::Null)?;
                Some(&union.members[branch].name)
            }
            _ => self.type_name.as_deref(),
        }
    }
}

/// A key or value that fits its schema.
struct Decoded<'a> {
    plan: Arc<Plan>,
    typed: Typed<'a>,
    /// The excluded names that it had.
    found: NameSet,
}

impl Decoded<'_> {
    fn whole_shape(&self) -> &Shape {
        self.plan.shape.as_ref().expect("the data was read with the shape")
    }

    /// Without the excluded fields.
    fn shape(&self) -> &Shape {
        self.plan.cut.as_ref().map_or(self.whole_shape(), |cut| &cut.shape)
    }
}

/// Why a record has not become an ordinary row.
enum Failure {
    Record(String),
    Table(FormatError),
}

impl Writer {
    /// Adds the `kafka_` columns that `schema` lacks.
    pub fn new(
        mut schema: TableSchema,
        mut last_column_id: i32,
        spec: PartitionSpec,
        target_file_bytes: usize,
        on_incompatible: OnIncompatible,
    ) -> Result<Self> {
        let kafka_bindings = schema.bind_kafka(&mut last_column_id)?;
        let layout = Arc::new(Layout::new(&schema)?);
        Ok(Self {
            partition_source: partition_source(&spec, &layout)?,
            row: vec![Column::default(); layout.leaves.len()],
            schema,
            last_column_id,
            spec,
            target_file_bytes,
            on_incompatible,
            layout,
            kafka_bindings,
            plans: BTreeMap::new(),
            exclusion: Exclusion::default(),
            names_found: None,
            warning: None,
            has_duration: false,
            rows_written: 0,
            column_rules: ColumnRules::default(),
            open: BTreeMap::new(),
            open_bytes: 0,
            finished: Vec::new(),
            finished_bytes: 0,
        })
    }

    pub fn with_column_rules(self, column_rules: ColumnRules) -> Self {
        Self { column_rules, ..self }
    }

    /// The table's schema with the changes that the rows need. It must be committed together with their files.
    pub fn schema(&self) -> &TableSchema {
        &self.schema
    }

    pub fn last_column_id(&self) -> i32 {
        self.last_column_id
    }

    /// The bytes that open files take, and finished files until they are taken.
    pub fn memory(&self) -> usize {
        self.open_bytes + self.finished_bytes
    }

    /// The `kafka_warning` of the last row.
    pub fn warning(&self) -> Option<&str> {
        self.warning.as_deref()
    }

    /// Like [`Self::append_with_key`], for a key of unknown format.
    pub fn append(&mut self, record: &Record<'_>, value: Value<'_>) -> Result<Option<String>> {
        self.append_with_key(record, None, value)
    }

    /// Writes exactly one row, and returns its `kafka_error`. A key that is [`Value::Bytes`] gets no second column.
    ///
    /// After [`FormatError::Incompatible`] and [`FormatError::UnknownField`] no row was written, and the earlier ones are intact.
    /// After any other error, drop the writer.
    pub fn append_with_key(&mut self, record: &Record<'_>, key: Option<Value<'_>>, value: Value<'_>) -> Result<Option<String>> {
        let mut key = self.read_key(record, key);
        let value = record.value.map(|bytes| self.decode(bytes, value)).transpose();
        self.check_names(key.decoded.as_ref(), value.as_ref().ok().and_then(Option::as_ref))?;
        self.bind_key(&mut key)?;
        let build = |writer: &mut Self, key: &Key<'_>| match &value {
            Ok(value) => writer.build_row(record, key, value.as_ref()),
            Err(reason) => Err(Failure::Record(reason.clone())),
        };
        let mut built = build(self, &key);
        if built.is_err() && self.drop_unfit_key(record, &mut key) {
            built = build(self, &key);
        }
        let error = match built {
            Ok(()) => None,
            Err(Failure::Record(reason)) => Some(reason),
            Err(Failure::Table(FormatError::Incompatible(reason))) if self.on_incompatible == OnIncompatible::ErrorRow => Some(reason),
            Err(Failure::Table(error)) => return Err(error),
        };
        if error.is_some() {
            let findings = Findings {
                error: error.as_deref(),
                keeps_raw: true,
                ..Findings::default()
            };
            self.shred(record, &key, findings, Source::default(), usize::MAX)
                .map_err(FormatError::Incompatible)?;
        }
        self.store_row()?;
        Ok(error)
    }

    /// Compresses large buffers, and then finishes files until the open ones take at most `bytes`. Zero finishes all.
    pub fn shrink_to(&mut self, bytes: usize) -> Result<()> {
        for OpenFile { builder, .. } in self.open.values_mut() {
            if bytes > 0 && self.open_bytes > bytes && builder.buffered_bytes() > bytes / 8 {
                self.open_bytes -= builder.memory();
                builder.flush()?;
                self.open_bytes += builder.memory();
            }
        }
        if self.open_bytes <= bytes {
            return Ok(());
        }
        // A backfill moves through time, so the partition that has been idle longest is the least likely to get more rows.
        let mut by_age = BTreeMap::new();
        by_age.extend(self.open.iter().map(|(partition, file)| (file.last_used, *partition)));
        while self.open_bytes > bytes
            && let Some((_, partition)) = by_age.pop_first()
        {
            self.finish(partition)?;
        }
        Ok(())
    }

    pub fn take_finished(&mut self) -> Vec<NewFile> {
        self.finished_bytes = 0;
        std::mem::take(&mut self.finished)
    }

    /// The error is a reason that the table may show.
    fn decode<'a>(&mut self, bytes: &'a [u8], how: Value<'a>) -> std::result::Result<Decoded<'a>, String> {
        self.read(bytes, how).map_err(|error| self.reason(how, &error))
    }

    fn read<'a>(&mut self, bytes: &'a [u8], value: Value<'a>) -> std::result::Result<Decoded<'a>, DataError> {
        let envelope = matches!(value, Value::ConnectJson).then(|| Envelope::parse(bytes)).transpose()?;
        let plan = self.plan(value, envelope.as_ref())?;
        let shape = plan.shape.as_ref().map_err(DataError::clone)?;
        let whole = |value| Typed { value, is_partial: false };
        let mut typed = match (value, &envelope) {
            (_, Some(envelope)) => envelope.read(shape)?,
            (Value::Encoded { schema, payload }, _) => schema.read(shape, payload)?,
            (Value::Text, _) => whole(typed::Value::Text(
                str::from_utf8(bytes).map_err(|_| DataError::new(NOT_TEXT))?.into(),
            )),
            _ => whole(typed::Value::Bytes(bytes.into())),
        };
        let found = plan
            .cut
            .as_ref()
            .map_or(Ok(0), |cut| self.exclusion.remove(cut, &mut typed.value))?;
        Ok(Decoded { plan, typed, found })
    }

    fn build_row(&mut self, record: &Record<'_>, key: &Key<'_>, value: Option<&Decoded<'_>>) -> std::result::Result<(), Failure> {
        let Some(value) = value else {
            return self.shred_key_alone(record, key).map_err(Failure::Record);
        };
        let (plan, shape, decoded) = (&value.plan, value.shape(), &value.typed);
        // Without space or a name for the second columns, the duration stays in `kafka_raw`.
        let with_durations = plan.duration_bindings.get().filter(|bindings| bindings.is_ok());
        let bindings = with_durations.unwrap_or_else(|| plan.bindings.get_or_init(|| self.bind(shape, false)));
        let bindings = bindings.as_ref().map_err(|error| Failure::Table(error.clone()))?;
        let parts = match (shape, &decoded.value) {
            (Shape::Struct(_), typed::Value::Parts(parts)) => parts.as_slice(),
            (_, value) => std::slice::from_ref(value),
        };
        let findings = Findings {
            keeps_raw: decoded.is_partial,
            record_type: plan.record_type(&decoded.value),
            ..Findings::default()
        };
        self.shred(record, key, findings, Source { bindings, parts }, row_bytes_max(record))
            .map_err(Failure::Record)?;
        if self.has_duration && plan.duration_bindings.get().is_none() {
            match plan.duration_bindings.get_or_init(|| self.bind(shape, true)) {
                Ok(_) | Err(FormatError::Incompatible(_)) => return self.build_row(record, key, Some(value)),
                Err(error) => return Err(Failure::Table(error.clone())),
            }
        }
        Ok(())
    }

    fn plan(&mut self, value: Value<'_>, envelope: Option<&Envelope<'_>>) -> std::result::Result<Arc<Plan>, DataError> {
        let key = match value {
            Value::Text => PlanKey::Text,
            Value::Bytes => PlanKey::Bytes,
            Value::Encoded { schema, payload } => PlanKey::Encoded(Arc::as_ptr(schema).addr(), schema.message_indexes(payload)?.to_vec()),
            Value::ConnectJson => PlanKey::Connect(envelope.expect("the caller has parsed the value").schema_text()),
            Value::Undecodable(reason) => return Err(DataError::new(reason)),
        };
        if let Some(plan) = self.plans.get(&key) {
            return Ok(Arc::clone(plan));
        }
        if self.plans.len() == PLANS_MAX || self.plans.keys().map(PlanKey::text_bytes).sum::<usize>() > PLAN_TEXTS_BYTES_MAX {
            self.plans.clear();
        }
        let plan = Arc::new(Plan::new(&key, value, &self.exclusion));
        self.plans.insert(key, Arc::clone(&plan));
        Ok(plan)
    }

    fn bind(&mut self, shape: &Shape, for_durations: bool) -> Result<Vec<Binding>> {
        let before = self.schema.clone();
        let partition_field = self.spec.field.as_ref().map(|field| field.name.as_str());
        let seconds = SecondColumns {
            for_conflicts: self.on_incompatible == OnIncompatible::NewColumn,
            for_durations,
        };
        let bindings = self.schema.bind_value(&mut self.last_column_id, shape, partition_field, seconds)?;
        self.follow_schema(&before)?;
        Ok(bindings)
    }

    /// A file has one schema, so a change of the columns finishes all open files.
    fn follow_schema(&mut self, before: &TableSchema) -> Result<()> {
        if self.schema != *before {
            self.column_rules.apply(&mut self.schema, before.highest_field_id());
            self.shrink_to(0)?;
            self.layout = Arc::new(Layout::new(&self.schema)?);
            self.partition_source = partition_source(&self.spec, &self.layout)?;
            self.row = vec![Column::default(); self.layout.leaves.len()];
        }
        Ok(())
    }

    /// Fills `row`. What its cells lose shows only then, so such a row is filled again, with the warning and the raw value.
    fn shred(
        &mut self,
        record: &Record<'_>,
        key: &Key<'_>,
        findings: Findings<'_>,
        value: Source<'_>,
        bytes_max: usize,
    ) -> std::result::Result<(), String> {
        // All bytes that reach a row undecoded pass here.
        let headers = self.exclusion.headers(record.headers, !key.is_withheld);
        let record = &Record {
            key: record.key.filter(|_| !key.is_withheld),
            headers: headers.as_deref().unwrap_or(record.headers),
            ..*record
        };
        let mut fill = |mut findings: Findings<'_>| {
            findings.keeps_raw &= !self.exclusion.has_fields();
            let kafka = Source {
                bindings: &self.kafka_bindings,
                parts: &kafka_columns::values(record, findings),
            };
            shred(&self.layout, [kafka, key.source(), value], bytes_max, &mut self.row)
        };
        let mut losses = fill(findings)?;
        self.has_duration = losses.has_duration;
        losses.warnings.extend(record.timestamp_warning());
        losses.warnings.extend(key.warning.clone());
        self.warning = (!losses.warnings.is_empty()).then(|| losses.warnings.join("; "));
        if losses.is_partial || self.warning.is_some() {
            fill(Findings {
                keeps_raw: findings.keeps_raw || losses.is_partial,
                warning: self.warning.as_deref(),
                ..findings
            })?;
        }
        Ok(())
    }

    fn store_row(&mut self) -> Result<()> {
        let partition = self.partition_source.and_then(|(index, divisor)| {
            let (_, value) = self.row[index].cells(&self.layout.leaves[index]).next()?;
            Some((value?.integer() as i64).div_euclid(divisor) as i32)
        });
        let file = self.open.entry(partition).or_insert_with(|| {
            let builder = FileBuilder::new(Arc::clone(&self.layout), partition);
            self.open_bytes += builder.memory();
            OpenFile { builder, last_used: 0 }
        });
        self.rows_written += 1;
        file.last_used = self.rows_written;
        self.open_bytes -= file.builder.memory();
        file.builder.append(&self.row, 1);
        if file.builder.buffered_bytes() >= self.target_file_bytes.min(ROW_GROUP_BYTES) {
            file.builder.flush()?;
        }
        self.open_bytes += file.builder.memory();
        if file.builder.encoded_bytes() >= self.target_file_bytes {
            self.finish(partition)?;
        }
        Ok(())
    }

    fn finish(&mut self, partition: Option<i32>) -> Result<()> {
        let builder = self.open.remove(&partition).expect("the partition has an open file").builder;
        self.open_bytes -= builder.memory();
        let new = builder.finish()?;
        self.finished_bytes += new.bytes.len() + new.file.memory();
        self.finished.push(new);
        Ok(())
    }
}

/// A key may be in a row twice.
fn row_bytes_max(record: &Record<'_>) -> usize {
    2 * record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len) + ROW_GROWTH_BYTES_MAX
}

fn partition_source(spec: &PartitionSpec, layout: &Layout) -> Result<Option<(usize, i64)>> {
    let Some(field) = &spec.field else { return Ok(None) };
    let index = layout
        .leaves
        .iter()
        .position(|leaf| leaf.id == field.source_id && leaf.levels.repetition == 0);
    match index.and_then(|index| Some((index, field.transform.divisor(layout.leaves[index].primitive)?))) {
        None => Err(FormatError::Invalid(format!(
            "the partition field {:?} has no date or timestamp as its source",
            field.name
        ))),
        source => Ok(source),
    }
}
