//! Dead letters: events that a destination rejects permanently, stored with the reason in a file or a topic. Nothing comes here because a
//! destination is away.

use std::path::PathBuf;

use dohle_service::clock::now_ms;
use futures_util::future::BoxFuture;

use crate::event::{Event, EventId, Taken};
use crate::failure::Failure;
use crate::kafka;
use crate::settings::Settings;

mod file;
mod line;
mod replay;
mod topic;

pub(crate) use file::{Batch, Claim, LetterFile};
pub(crate) use line::Line;
pub(crate) use replay::{Target, replay};
use topic::LetterTopic;
pub(crate) use topic::LetterTopics;

/// Where they go.
pub(crate) struct DeadLetters {
    store: Store,
    /// If not, the destination is retried until it accepts the event.
    is_enabled: bool,
}

/// The files and the topic of one sink or channel.
pub(crate) struct Store {
    agent: String,
    component: String,
    topic: Option<Box<LetterTopic>>,
    /// With a topic, it takes the letters that the topic refuses.
    pub(crate) file: LetterFile,
    /// Events that are not dead yet, and are retried from here.
    pub(crate) deferred: LetterFile,
    /// The default place of deferred events, if `deadLetters.file` has moved them. It may have events from before.
    pub(crate) former_deferred: Option<LetterFile>,
}

/// One event that nobody takes.
#[derive(Debug, Clone)]
pub(crate) struct Letter {
    /// Who refused it, such as `k1`.
    pub(crate) component: String,
    pub(crate) event: Event,
    /// Its place in the channel, if it has got that far.
    pub(crate) id: Option<String>,
    pub(crate) reason: String,
}

impl DeadLetters {
    /// Reads the keys that begin with `deadLetters`. Without them the letters go to the cluster of a `log` channel, or else to a file in the
    /// home directory, where Flume's files are, too.
    pub(crate) fn read(settings: &mut Settings) -> DeadLetters {
        let retries = settings.optional("deadLetters").is_some();
        settings.one_of("deadLetters", "retry", &["retry"]);
        let (file, topic) = (settings.optional("deadLetters.file"), settings.optional("deadLetters.topic"));
        if usize::from(retries) + usize::from(file.is_some()) + usize::from(topic.is_some()) > 1 {
            settings.refuse(
                "deadLetters",
                "only one of deadLetters=retry, deadLetters.file and deadLetters.topic can be set",
            );
        }
        let name = format!("{}.{}", settings.agent(), settings.name());
        let topic = match (topic, &file) {
            (Some(topic), _) => {
                let config = settings.within("deadLetters.", |settings| kafka::producer(settings, &[]));
                config.map(|config| LetterTopic::configured(&topic, config, &name))
            }
            (None, Some(_)) => None,
            (None, None) => settings.pipeline.letter_topics.as_ref().map(|topics| topics.of(settings.name())),
        };
        let topic = topic.map(Box::new);
        let local = format!("{}.{}.jsonl", settings.local_name(), settings.name());
        let at_home = deferred_folder().join(&local);
        let (file, deferred, former_deferred) = match file {
            Some(file) => (PathBuf::from(&file), format!("{file}.{name}.deferred").into(), Some(at_home)),
            None => (home().join(".flume/dead-letters").join(local), at_home, None),
        };
        let store = Store {
            agent: settings.agent().to_owned(),
            component: settings.name().to_owned(),
            topic,
            file: LetterFile::new(file),
            deferred: LetterFile::new(deferred),
            former_deferred: former_deferred.map(LetterFile::new),
        };
        DeadLetters {
            store,
            is_enabled: !retries,
        }
    }

    /// Checks their topic; `None` if they have none.
    pub(crate) fn probe(&self) -> Option<BoxFuture<'_, Result<String, Failure>>> {
        let topic = self.store()?.topic.as_ref()?;
        Some(Box::pin(topic.probe()))
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    /// `None` if no dead letters are kept.
    pub(crate) fn store(&self) -> Option<&Store> {
        self.is_enabled.then_some(&self.store)
    }

    /// The store for deferred events, which exist with any setting of `deadLetters`.
    pub(crate) fn files(&self) -> &Store {
        &self.store
    }

    /// Returns when they are durable. To be called again after a failure.
    pub(crate) async fn keep(&self, letters: Vec<Letter>) -> Result<(), Failure> {
        let store = self.store().ok_or_else(|| Failure::new("there are no dead letters"))?;
        let lines: Vec<Line> = letters.into_iter().map(|letter| store.line(letter)).collect();
        store.keep(&lines).await
    }
}

impl Store {
    pub(crate) fn line(&self, letter: Letter) -> Line {
        Line {
            time_ms: now_ms(),
            agent: Some(self.agent.clone()),
            by: letter.component,
            reason: letter.reason,
            id: letter.id,
            headers: letter.event.headers,
            body: letter.event.body.into(),
        }
    }

    /// Returns when they are durable.
    pub(crate) async fn keep(&self, lines: &[Line]) -> Result<(), Failure> {
        let failed = |failure| Failure::new(format!("dead letters cannot be written: {failure}"));
        let for_file = match &self.topic {
            Some(topic) if !lines.is_empty() => encode(topic.write(lines).await.map_err(failed)?),
            _ => encode(lines),
        };
        self.file.append(for_file).await.map_err(failed)
    }

    /// Several components may share a file or a topic.
    fn owns(&self, line: &Line) -> bool {
        line.by == self.component && line.agent.as_ref().is_none_or(|agent| *agent == self.agent)
    }
}

pub(crate) fn encode<'a>(lines: impl IntoIterator<Item = &'a Line>) -> Vec<u8> {
    let mut bytes = Vec::new();
    lines.into_iter().for_each(|line| line.encode(&mut bytes));
    bytes
}

/// The event with the id that it had. One that has never been in a channel gets a new id.
pub(crate) fn restore(line: &Line) -> Taken {
    let id = line.id.as_deref().and_then(EventId::parse);
    Taken {
        event: Event {
            headers: line.headers.clone(),
            body: line.body.clone().into(),
        },
        id: id.unwrap_or_else(|| EventId {
            channel: uuid::Uuid::new_v4().simple().to_string().into(),
            partition: 0,
            offset: 0,
            tag: None,
        }),
        leader_epoch: -1,
    }
}

pub(crate) fn deferred_folder() -> PathBuf {
    home().join(".flume/deferred-events")
}

pub(crate) fn home() -> PathBuf {
    std::env::var_os("HOME").map(PathBuf::from).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::{Value, json};

    use super::*;

    fn letters() -> Vec<Letter> {
        let letter = |body: &'static [u8]| Letter {
            component: "k1".to_owned(),
            event: Event::new(body),
            id: Some("c1-0-7".to_owned()),
            reason: "no number".to_owned(),
        };
        vec![letter(b"text"), letter(b"\xff")]
    }

    #[tokio::test]
    async fn a_file_holds_what_is_needed_to_send_them_again() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("new/letters.jsonl");
        let mut settings = Settings::of_pairs("a1.sinks.k1", &[("deadLetters.file", path.to_str().unwrap())]);
        let dead_letters = DeadLetters::read(&mut settings);
        assert!(settings.finish().is_empty());
        dead_letters.keep(letters()).await.unwrap();
        dead_letters.keep(letters()).await.unwrap();
        let text = fs::read_to_string(path).unwrap();
        let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!(lines.len(), 4);
        assert_eq!(
            (&lines[0]["body"], &lines[0]["reason"], &lines[0]["id"]),
            (&json!("text"), &json!("no number"), &json!("c1-0-7"))
        );
        assert_eq!(lines[1]["body_base64"], "/w==");
    }

    #[test]
    fn a_line_of_an_earlier_release_is_restored_with_its_id() {
        let text = br#"{"body_base64":"/w==","by":"k1","headers":{"a":"b"},"id":"a1.c1-9f-3-70","reason":"r","time":5}"#;
        let line = Line::parse(text).unwrap();
        let Taken { event, id, .. } = restore(&line);
        assert_eq!(
            (id.to_string().as_str(), id.partition, &event.body[..]),
            ("a1.c1-9f-3-70", 3, &b"\xff"[..])
        );
        assert!(DeadLetters::read(&mut Settings::of_pairs("a1.sinks.k1", &[])).files().owns(&line));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]
        #[test]
        fn a_line_is_read_back_whole_or_not_at_all(body: Vec<u8>, text: String, id: Option<String>, cut: prop::sample::Index) {
            let headers = [(text.clone(), text.clone())].into();
            let line = Line { by: text, id, headers, body, ..Line::default() };
            let bytes = encode([&line]);
            prop_assert_eq!(bytes.iter().position(|byte| *byte == b'\n'), Some(bytes.len() - 1));
            prop_assert!(Line::parse(&bytes[..cut.index(bytes.len() - 1)]).is_err());
            prop_assert_eq!(Line::parse(&bytes), Ok(line));
        }
    }

    #[test]
    fn dead_letters_have_one_destination() {
        let is_enabled = |pairs: &[(&str, &str)]| {
            let mut settings = Settings::of_pairs("a1.sinks.k1", pairs);
            let letters = DeadLetters::read(&mut settings);
            (
                letters.is_enabled(),
                settings.finish().iter().map(ToString::to_string).collect::<Vec<_>>(),
            )
        };
        assert_eq!(is_enabled(&[]), (true, Vec::new()));
        assert_eq!(is_enabled(&[("deadLetters", "Retry")]), (false, Vec::new()));
        let (_, problems) = is_enabled(&[("deadLetters", "retry"), ("deadLetters.file", "x")]);
        assert!(problems[0].contains("only one of"), "{problems:?}");
        let (_, problems) = is_enabled(&[("deadLetters.topic", "t")]);
        assert_eq!(problems, ["line 1: a1.sinks.k1.deadLetters.kafka.bootstrap.servers: it is missing"]);
    }
}
