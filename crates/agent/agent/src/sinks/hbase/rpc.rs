//! Writes rows to HBase's region servers.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use dohle_hbase_client::{Batch, Nonce, Outcome, Row, Table};
use futures_util::future::BoxFuture;
use uuid::Uuid;

use super::cluster;
use super::row::{Form, Rows};
use crate::event::{EventId, Taken};
use crate::failure::Failure;
use crate::file_watch::read_config;
use crate::settings::Settings;
use crate::sink::{Delivered, Sink, probe_name};

struct RpcSink {
    table: Table,
    rows: Rows,
    counter: Option<Counter>,
    skips_wal: bool,
    batch_size: usize,
    /// The confirmed events of the batch that failed last. Writing them at every retry would pile up versions of their cells.
    stored: BTreeSet<EventId>,
}

/// The cell in which Flume's simple serializer counts events.
struct Counter {
    row: String,
    column: String,
    nonce_group: u64,
}

pub(super) fn make(settings: &mut Settings, table: String, batch_size: usize) -> Option<Box<dyn Sink>> {
    for key in ["table", "columnFamily"] {
        if settings.optional(key).is_some_and(|name| name.is_empty()) {
            settings.refuse(key, "it must not be empty");
        }
    }
    let config = cluster::read(settings, table, &read_config);
    let skips_wal = !settings.flag("enableWal", true);
    if skips_wal {
        settings.warn("enableWal", "a region server that crashes loses events that it has acknowledged");
    }
    let rows = Rows::read(settings)?;
    let counter = settings.within("serializer.", |settings| Counter::read(settings, &rows.form));
    Some(Box::new(RpcSink {
        table: Table::new(config?),
        rows,
        counter,
        skips_wal,
        batch_size,
        stored: BTreeSet::new(),
    }))
}

impl Counter {
    /// Unlike in Flume, there is none by default: it cannot be exact across crashes, as the rows are.
    fn read(settings: &mut Settings, form: &Form) -> Option<Counter> {
        let Form::Simple { .. } = form else { return None };
        let [row, column] = ["incrementRow", "incrementColumn"].map(|key| settings.non_empty(key));
        (row.is_some() || column.is_some()).then(|| Counter {
            row: row.unwrap_or_else(|| "incRow".to_owned()),
            column: column.unwrap_or_else(|| "iCol".to_owned()),
            nonce_group: Uuid::new_v4().as_u64_pair().1,
        })
    }
}

impl RpcSink {
    /// Adds the indexes of the confirmed events to `stored`, also on failure. Returns the refused ones.
    async fn put(&mut self, events: &[Taken], stored: &mut Vec<usize>) -> Result<Vec<(usize, String)>, Failure> {
        let (mut batch, mut row) = (Batch::new(&self.rows.family, self.skips_wal), Row::default());
        let (mut indexes, mut refused) = (Vec::with_capacity(events.len()), Vec::new());
        for (index, taken) in events.iter().enumerate() {
            if self.stored.contains(&taken.id) {
                stored.push(index);
            } else if let Err(reason) = self.rows.fill(taken, &mut row) {
                refused.push((index, reason));
            } else {
                batch.put(&row);
                indexes.push(index);
            }
        }
        let result = self.table.write(&mut batch).await;
        for (index, outcome) in indexes.into_iter().zip(batch.outcomes()) {
            match outcome {
                Outcome::Stored => stored.push(index),
                Outcome::Rejected(reason) => refused.push((index, reason.clone())),
                Outcome::Pending => assert!(result.is_err()),
            }
        }
        result?;
        refused.sort_unstable();
        Ok(refused)
    }

    /// A retry of the same events has the same nonce, so the region server does not count them again.
    async fn count(&mut self, events: &[Taken], amount: usize) -> Result<(), Failure> {
        let Some(counter) = self.counter.as_ref().filter(|_| amount > 0) else {
            return Ok(());
        };
        let mut hasher = DefaultHasher::new();
        events.iter().for_each(|taken| taken.id.hash(&mut hasher));
        let nonce = Nonce {
            group: counter.nonce_group,
            number: hasher.finish().max(1),
        };
        let mut batch = Batch::new(&self.rows.family, self.skips_wal);
        batch.increment(counter.row.as_bytes(), counter.column.as_bytes(), amount as i64, nonce);
        let reason = match (self.table.write(&mut batch).await, batch.outcomes()) {
            (Err(error), _) => error.to_string(),
            (_, [Outcome::Rejected(reason)]) => reason.clone(),
            _ => return Ok(()),
        };
        Err(Failure::new(format!("cannot increment the counter {}: {reason}", counter.column)))
    }
}

impl Sink for RpcSink {
    fn time_header(&self) -> Option<&str> {
        self.rows.timestamp_header.as_deref()
    }

    fn probe(&mut self) -> BoxFuture<'_, Result<String, Failure>> {
        Box::pin(async move {
            // Deleting a cell takes the same permission as writing it.
            let mut batch = Batch::new(&self.rows.family, self.skips_wal);
            batch.delete(format!("{}{}", self.rows.key_prefix, probe_name()).as_bytes(), b"probe");
            self.table.write(&mut batch).await?;
            match batch.outcomes() {
                [Outcome::Rejected(reason)] => Err(Failure::new(reason)),
                _ => Ok(format!("may write to column family {}", self.rows.family)),
            }
        })
    }

    fn deliver<'a>(&'a mut self, batch: &'a [Taken]) -> BoxFuture<'a, Result<Delivered, Failure>> {
        Box::pin(async move {
            let mut stored = Vec::with_capacity(batch.len());
            let mut result = self.put(batch, &mut stored).await;
            if result.is_ok() {
                result = self.count(batch, stored.len()).await.and(result);
            }
            self.stored.clear();
            if result.is_err() {
                self.stored.extend(stored.iter().map(|index| batch[*index].id.clone()));
            }
            result.map(Delivered::except)
        })
    }

    fn batch_size(&self) -> usize {
        self.batch_size
    }
}
