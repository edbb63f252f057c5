//! Validates produced records against the registry.
//!
//! An append sees only the ids that its topic has accepted before. If a batch has another one, the append fails, the handler looks the id
//! up ([`TopicValidator::look_up`]), and appends again. A record is never refused from stale knowledge: a lookup that fails first catches
//! up. An id whose version was deleted is accepted until the next revalidation, which a topic's traffic triggers.

use std::cell::RefCell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Weak};

use arc_swap::{ArcSwap, Guard};
use dohle_metadata::config::schema_validation::{SchemaValidation, SubjectStrategy};
use dohle_metadata::image::ClusterImage;
use dohle_protocol::record::RecordView;
use dohle_protocol::schema_ids::SchemaIds;
use dohle_registry::{Registry, SubjectName};
use dohle_schema::framing::{self, KEY_HEADER, SchemaId, VALUE_HEADER};
use dohle_schema::{Schema, SpareSteps};
use dohle_service::system;
use dohle_storage::batch_validator::{RecordRejection, RejectionReason};
use dohle_storage::record_check::{CheckOutcome, RecordCheck};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use crate::limits::{KNOWN_ID_WAIT_MAX, LOOKUP_TIMEOUT, LOOKUPS_PER_BATCH_MAX, REVALIDATION_INTERVAL_MS};
use crate::store::Store;

/// The parts of a record, by the index that they have here: their names, and their headers.
const PARTS: [(&str, &str); 2] = [("key", KEY_HEADER), ("value", VALUE_HEADER)];

/// The index of a part, and the schema that it names.
type Named = (usize, SchemaId);

/// The topics that validate their records.
pub struct Validators {
    store: Arc<Store>,
    /// Spares a cluster without such a topic the lookup.
    has_any: AtomicBool,
    by_topic: ArcSwap<HashMap<Arc<str>, Arc<TopicValidator>>>,
}

pub struct TopicValidator {
    store: Arc<Store>,
    settings: SchemaValidation,
    /// For each part that is validated.
    subjects: [Option<SubjectName>; 2],
    accepted: ArcSwap<Accepted>,
    /// Held while `accepted` is replaced. The registry and the offset at which all of it was last checked.
    checked_at: Mutex<(Weak<Registry>, i64)>,
    revalidated_ms: AtomicI64,
}

#[derive(Debug, Clone, Default)]
struct Accepted {
    /// With the schema if the data is checked.
    schemas: BTreeMap<Named, Option<Arc<Schema>>>,
    /// The numeric ids among them, for the fast path.
    ids: [Vec<i32>; 2],
}

/// What is known about the schemas of one batch beyond those that its topic accepts.
#[derive(Debug, Default)]
pub struct Lookup {
    unknown: BTreeSet<Named>,
    refused: BTreeMap<Named, String>,
}

/// Checks the records of one append.
pub struct BatchCheck<'a> {
    topic: &'a TopicValidator,
    accepted: Guard<Arc<Accepted>>,
    lookup: RefCell<Lookup>,
    spare: RefCell<SpareSteps>,
}

impl Validators {
    pub(crate) fn new(store: Arc<Store>) -> Validators {
        Validators {
            store,
            has_any: AtomicBool::new(false),
            by_topic: ArcSwap::default(),
        }
    }

    #[inline]
    pub fn of_topic(&self, topic: &str) -> Option<Arc<TopicValidator>> {
        if self.has_any.load(Ordering::Acquire) {
            self.by_topic.load().get(topic).cloned()
        } else {
            None
        }
    }

    /// Applies the settings of these topics, which are new, changed or deleted. Calls must not overlap.
    pub fn update<'a>(&self, image: &ClusterImage, topics: impl Iterator<Item = &'a Arc<str>>) {
        let (before, mut after) = (self.by_topic.load(), None);
        for topic in topics {
            let settings = SchemaValidation::of_topic(image.topic_config(topic));
            if settings == before.get(topic).map(|validator| validator.settings) {
                continue;
            }
            let by_topic = after.get_or_insert_with(|| HashMap::clone(&before));
            match settings {
                Some(settings) => by_topic.insert(Arc::clone(topic), Arc::new(TopicValidator::new(&self.store, topic, settings))),
                None => by_topic.remove(topic),
            };
        }
        if let Some(after) = after {
            let has_any = !after.is_empty();
            self.by_topic.store(Arc::new(after));
            self.has_any.store(has_any, Ordering::Release);
        }
    }
}

impl TopicValidator {
    fn new(store: &Arc<Store>, topic: &str, settings: SchemaValidation) -> TopicValidator {
        let subject = |part: &str, strategy| match strategy {
            SubjectStrategy::Topic => SubjectName::Exactly(format!("{topic}-{part}")),
            SubjectStrategy::Record => SubjectName::RecordAfter(String::new()),
            SubjectStrategy::TopicRecord => SubjectName::RecordAfter(format!("{topic}-")),
        };
        TopicValidator {
            store: Arc::clone(store),
            settings,
            subjects: [
                settings.key.map(|it| subject("key", it)),
                settings.value.map(|it| subject("value", it)),
            ],
            accepted: ArcSwap::default(),
            checked_at: Mutex::default(),
            revalidated_ms: AtomicI64::new(0),
        }
    }

    /// `lookup` is empty at the first attempt to append a batch.
    pub fn check(self: &Arc<TopicValidator>, lookup: Lookup, now_ms: i64) -> BatchCheck<'_> {
        let last = self.revalidated_ms.load(Ordering::Relaxed);
        let is_due = !(-REVALIDATION_INTERVAL_MS..REVALIDATION_INTERVAL_MS).contains(&(now_ms - last));
        if is_due && self.revalidated_ms.swap(now_ms, Ordering::Relaxed) == last {
            let topic = Arc::clone(self);
            tokio::spawn(async move {
                if topic.store.catch_up().await.is_ok() {
                    topic.accept(BTreeSet::new()).await;
                }
            });
        }
        BatchCheck {
            topic: self,
            accepted: self.accepted.load(),
            lookup: RefCell::new(lookup),
            spare: RefCell::default(),
        }
    }

    /// Looks up the ids that an append did not know. They stay unknown if the registry is unavailable.
    pub fn look_up(self: &Arc<TopicValidator>, lookup: Lookup, began: Instant) -> BoxFuture<'_, Lookup> {
        Box::pin(async move {
            let is_current = matches!(timeout_at(began + KNOWN_ID_WAIT_MAX, self.store.catch_up()).await, Ok(Ok(())));
            let mut refused = self.accept(lookup.unknown).await;
            if !is_current && !refused.is_empty() {
                refused = match self.store.catch_up_by(began + LOOKUP_TIMEOUT).await {
                    Ok(()) => self.accept(refused.into_keys().collect()).await,
                    Err(_) => BTreeMap::new(),
                };
            }
            Lookup {
                unknown: BTreeSet::new(),
                refused,
            }
        })
    }

    pub fn count_rejected(&self, records: &[RecordRejection]) {
        let of_schemas = records.iter().filter(|record| matches!(record.reason, RejectionReason::Schema(_)));
        self.store.metrics.rejected_records.inc_by(of_schemas.count() as u64);
    }

    /// Adds those of `new` that are valid to the accepted ids, and drops those that no longer are. Returns the others of `new`.
    async fn accept(self: &Arc<TopicValidator>, new: BTreeSet<Named>) -> BTreeMap<Named, String> {
        let topic = Arc::clone(self);
        system::spawn_blocking(move || topic.accept_now(new)).await.unwrap_or_default()
    }

    fn accept_now(&self, new: BTreeSet<Named>) -> BTreeMap<Named, String> {
        let mut checked_at = self.checked_at.lock();
        let position = self.store.position();
        let validate = |(part, id): Named, needs_schema| match &self.subjects[part] {
            Some(subject) => position.registry.validate_id(id, subject, needs_schema),
            None => Ok(None),
        };
        let (mut schemas, mut refused) = (self.accepted.load().schemas.clone(), BTreeMap::new());
        if !checked_at.0.ptr_eq(&Arc::downgrade(&position.registry)) {
            // In a log that was loaded again, an id may stand for another schema.
            schemas.clear();
        } else if checked_at.1 != position.offset {
            schemas.retain(|named, _| validate(*named, false).is_ok());
        }
        *checked_at = (Arc::downgrade(&position.registry), position.offset);
        for named in new {
            if let Entry::Vacant(entry) = schemas.entry(named) {
                match validate(named, self.settings.checks_data) {
                    Ok(schema) => _ = entry.insert(schema.map(Arc::new)),
                    Err(reason) => drop(refused.insert(named, reason)),
                }
            }
        }
        let ids = [0, 1].map(|wanted| {
            let numeric = schemas.keys().filter_map(|named| match named {
                (part, SchemaId::Id(id)) if *part == wanted => Some(*id),
                _ => None,
            });
            numeric.collect()
        });
        self.accepted.store(Arc::new(Accepted { schemas, ids }));
        refused
    }
}

impl BatchCheck<'_> {
    /// With the ids that the append did not know.
    pub fn into_lookup(self) -> Lookup {
        self.lookup.into_inner()
    }

    fn check_part(&self, part: usize, data: &[u8], record: &RecordView<'_>) -> CheckOutcome {
        let (name, header) = PARTS[part];
        let header = record.headers().filter(|(key, _)| *key == header.as_bytes()).last();
        let Some((id, payload)) = framing::split(data, header.and_then(|(_, value)| value)) else {
            return CheckOutcome::Invalid(format!(
                "the {name} has no schema id: this topic accepts only what a registry's serializer writes"
            ));
        };
        let mut lookup = self.lookup.borrow_mut();
        if let Some(reason) = lookup.refused.get(&(part, id)) {
            return CheckOutcome::Invalid(format!("the {name}'s {reason}"));
        }
        let validate = |schema: &Arc<Schema>| schema.validate_in_batch(&payload, &mut self.spare.borrow_mut());
        match self.accepted.schemas.get(&(part, id)) {
            Some(schema) => match schema.as_ref().map_or(Ok(()), validate) {
                Ok(()) => CheckOutcome::Valid,
                Err(error) => CheckOutcome::Invalid(format!("the {name} does not match schema {id}: {error}")),
            },
            // Another record gets this batch rejected, so the lookup is not needed.
            None if !lookup.refused.is_empty() => CheckOutcome::Valid,
            None => {
                if lookup.unknown.len() < LOOKUPS_PER_BATCH_MAX {
                    lookup.unknown.insert((part, id));
                }
                CheckOutcome::Unknown
            }
        }
    }
}

impl RecordCheck for BatchCheck<'_> {
    fn valid_ids(&self) -> Option<SchemaIds<'_>> {
        let of = |part: usize| self.topic.subjects[part].as_ref().map(|_| self.accepted.ids[part].as_slice());
        (!self.topic.settings.checks_data).then(|| SchemaIds { key: of(0), value: of(1) })
    }

    fn check(&self, record: &RecordView<'_>) -> CheckOutcome {
        let mut outcome = CheckOutcome::Valid;
        for (part, data) in [record.key, record.value].into_iter().enumerate() {
            match data
                .filter(|_| self.topic.subjects[part].is_some())
                .map(|data| self.check_part(part, data, record))
            {
                None | Some(CheckOutcome::Valid) => {}
                Some(CheckOutcome::Unknown) => outcome = CheckOutcome::Unknown,
                Some(invalid) => return invalid,
            }
        }
        outcome
    }
}

impl fmt::Debug for BatchCheck<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BatchCheck")
            .field("subjects", &self.topic.subjects)
            .finish_non_exhaustive()
    }
}
