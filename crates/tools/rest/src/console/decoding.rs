//! What the console may spend on decoding, and its checks of whether a topic's consumers can read a record.

use std::sync::Arc;
use std::time::Duration;

use dohle_client::ConsumerRecord;
use dohle_records::decoding::{Budget, Decoded, Decoder, Format, Part, Source};
use dohle_records::subjects;
use dohle_registry_client::RegistryClient;
use dohle_schema::SchemaType;
use dohle_schema::limits::validation_bytes;
use dohle_service::bulk;
use tokio::time::Instant;

use crate::caller::Caller;
use crate::limits::{
    CONSOLE_DECODED_BYTES_MAX, CONSOLE_PROBE_TIMEOUT, CONSOLE_SCHEMA_LOOKUPS_MAX, CONSOLE_SCHEMA_TIMEOUT, CONSOLE_STEP_TIME,
};
use crate::proxy::Proxy;

struct NodeBudget(Arc<Proxy>);

impl Budget for NodeBudget {
    fn lookups_max(&self) -> usize {
        CONSOLE_SCHEMA_LOOKUPS_MAX
    }

    fn lookup_timeout(&self) -> Duration {
        CONSOLE_SCHEMA_TIMEOUT
    }

    /// With memory from the node's budget, and without holding up other connections.
    fn run(&self, bytes: usize, work: &mut dyn FnMut()) -> Result<(), String> {
        if bytes > CONSOLE_DECODED_BYTES_MAX {
            return Err(format!(
                "The console decodes up to {} MiB. Download larger data.",
                CONSOLE_DECODED_BYTES_MAX >> 20
            ));
        }
        let memory = self.0.response_budget.take(validation_bytes(bytes));
        let _memory = memory.map_err(|_| "The node has no memory to spare for decoding. Try again.")?;
        bulk::run(bytes / 16, work);
        Ok(())
    }
}

/// For one request about one topic.
pub(super) fn decoder(caller: &Caller) -> Decoder {
    let budget = NodeBudget(Arc::clone(&caller.proxy));
    Decoder::new(caller.proxy.registry_for(caller), Some(Box::new(budget)))
}

/// A decoder that also finds what would stop the topic's consumers.
pub(super) struct Checker {
    decoder: Decoder,
    registry: Option<RegistryClient>,
    /// The subjects of the topic's keys and values, once they have been looked up.
    subjects: [Option<Option<String>>; 2],
    validation_time: Duration,
}

impl Checker {
    pub(super) fn new(caller: &Caller) -> Checker {
        Checker {
            decoder: decoder(caller),
            registry: caller.proxy.registry_for(caller),
            subjects: [None, None],
            validation_time: Duration::ZERO,
        }
    }

    pub(super) fn decoder(&self) -> &Decoder {
        &self.decoder
    }

    /// Data without a schema id is invalid in a topic that has a subject.
    pub(super) async fn decode(&mut self, record: &ConsumerRecord, part: Part, format: Format) -> Decoded {
        let decoded = self.decoder.decode(record, part, format).await;
        let is_guessed = match &decoded {
            Decoded::Json { source, .. } => *source == Source::MessagePack,
            other => *other == Decoded::Raw && part.of(record).is_some() && part.framed(record).is_none(),
        };
        if format == Format::Auto
            && is_guessed
            && let Some(subject) = self.subject(&record.topic, part).await
        {
            return Decoded::Invalid(format!(
                "This has no schema id, so consumers that expect {subject} cannot decode it."
            ));
        }
        decoded
    }

    /// The subject that is named after the topic, if the registry is known to have one.
    async fn subject(&mut self, topic: &str, part: Part) -> Option<&str> {
        let known = &mut self.subjects[part as usize];
        if known.is_none() {
            let (registry, name) = (self.registry.as_ref()?, part.subject(topic));
            let latest = tokio::time::timeout(CONSOLE_PROBE_TIMEOUT, Box::pin(subjects::latest(registry, &name))).await;
            *known = Some(matches!(latest, Ok(Ok(Some(_)))).then_some(name));
        }
        known.as_ref()?.as_deref()
    }

    /// How data that was decoded with a JSON Schema violates it. The error says why it stays unchecked.
    pub(super) fn violation(&mut self, record: &ConsumerRecord, part: Part, decoded: &Decoded) -> Result<Option<String>, String> {
        let (Some(_), Some((id, payload))) = (decoded.json(), part.framed(record)) else {
            return Ok(None);
        };
        let Some(schema) = self.decoder.schema(part, id).filter(|schema| schema.kind() == SchemaType::Json) else {
            return Ok(None);
        };
        if self.validation_time > CONSOLE_STEP_TIME {
            return Err(format!(
                "There was no time to check all messages against schema {id}. Narrow the search."
            ));
        }
        let began = Instant::now();
        // Always off the worker: the schema can make a small record expensive.
        let validate = || bulk::run_long(|| schema.validate(&payload));
        let outcome = self.decoder.within_budget(payload.len(), validate)?;
        self.validation_time += began.elapsed();
        match outcome {
            Err(error) if error.is_limit() => Err(format!("A message cannot be checked against schema {id}: {error}")),
            outcome => Ok(outcome.err().map(|error| format!("This does not match schema {id}: {error}"))),
        }
    }
}
