//! Promote and failover. Both end in one change of the metadata, after which the leaders seal their partitions without this request.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context, Error, Result, bail, ensure};
use dohle_metadata::topic_name::CONSUMER_OFFSETS;
use dohle_mirror::promotion::{self, Offsets};
use dohle_mirror::summary;
use dohle_protocol::messages::mirror::{self, MirrorRequest, MirrorStatus, TopicState};
use tokio::time::{Instant, sleep, timeout};

use crate::link::Link;
use crate::operations::{millis, on_all_brokers, set_state};
use crate::source::{Lookup, Route};
use crate::topics::{self, TopicSync};
use crate::{limits, status};

pub(crate) async fn promote(link: &Link, request: &MirrorRequest) -> Result<MirrorStatus> {
    let (deadline, mut warnings) = (Instant::now() + millis(request.timeout_ms), Vec::new());
    let is_running = link
        .host
        .node
        .quorum
        .image()
        .mirrors()
        .get(&request.name)
        .is_some_and(|it| !it.link.is_stopped);
    if is_running && (request.topics.is_none() || !names(link, request, TopicState::follows).is_empty()) {
        let names = prepare(link, request, deadline, &mut warnings)
            .await
            .context("Nothing was promoted")?;
        set_state(link, request, names, TopicState::Promoting).await?;
    }
    let mut status = finish(link, request, deadline).await?;
    status.warnings.extend(warnings);
    Ok(status)
}

pub(crate) async fn fail_over(link: &Link, request: &MirrorRequest) -> Result<MirrorStatus> {
    let deadline = Instant::now() + millis(request.timeout_ms);
    // Tells which topics and groups could not be copied.
    let before = status::describe(link, Some(Vec::new())).await;
    set_state(link, request, request.topics.clone().unwrap_or_default(), TopicState::FailingOver).await?;
    let mut status = finish(link, request, deadline).await?;
    let messages = before.errors.iter().chain(&before.warnings);
    status
        .warnings
        .extend(messages.map(|message| format!("Before the failover: {message}")));
    Ok(status)
}

/// The request's topics that are in certain states.
fn names(link: &Link, request: &MirrorRequest, is_wanted: fn(TopicState) -> bool) -> Vec<String> {
    let (image, named) = (link.host.node.quorum.image(), request.topics.as_ref().map(BTreeSet::from_iter));
    let topics = image
        .mirrors()
        .topics_of(&request.name)
        .filter(|it| named.as_ref().is_none_or(|named| named.contains(&it.name)));
    topics.filter(|it| is_wanted(it.state())).map(|it| it.name.clone()).collect()
}

/// Returns the topics once everything of them is here, and the source has not been written since the beginning.
async fn prepare(link: &Link, request: &MirrorRequest, deadline: Instant, warnings: &mut Vec<String>) -> Result<Vec<String>> {
    let is_paused = link
        .host
        .node
        .quorum
        .image()
        .mirrors()
        .get(&request.name)
        .is_some_and(|it| it.link.is_paused);
    ensure!(!is_paused || request.topics.is_some(), "the mirror is paused. Resume it first.");
    let metadata = link
        .source()
        .await?
        .metadata()
        .await
        .context("it needs the source (use failover if that is lost)")?;
    let (mut selected, named) = (
        topics::selected(&metadata, link.selection().await?),
        request.topics.as_ref().map(BTreeSet::from_iter),
    );
    selected.retain(|topic| named.as_ref().is_none_or(|named| named.contains(&topic.name.to_string())));
    warnings.extend(TopicSync::default().copy(link, &metadata, selected).await?);
    let names = names(link, request, TopicState::follows);
    let ends = read_source(link, &names, Lookup::HighWatermark).await?;
    let (quiet_until, mut backoff) = (Instant::now() + millis(request.quiet_ms), limits::RETRY);
    loop {
        let mut pending = promotion::pending(&status::describe(link, Some(names.clone())).await.topics, &ends).map_err(Error::msg)?;
        if pending.is_none() && Instant::now() < quiet_until {
            pending = Some("the source has not been quiet for long enough".to_owned());
        } else if pending.is_none() {
            pending = copy_offsets(link, request, &names)
                .await
                .map(|more| warnings.extend(more))
                .err()
                .map(|error| format!("{error:#}"));
        }
        let stable = read_source(link, &names, Lookup::LastStable).await?;
        promotion::check_source(&ends, &read_source(link, &names, Lookup::HighWatermark).await?, &stable).map_err(Error::msg)?;
        let Some(pending) = pending else { break };
        ensure!(Instant::now() < deadline, "{pending}");
        sleep(backoff.next_delay().min(limits::TICK / 2)).await;
    }
    if request.topics.is_none() {
        let (metadata, image) = (link.source().await?.metadata().await?, link.host.node.quorum.image());
        for topic in topics::selected(&metadata, link.selection().await?) {
            let name = &topic.name;
            ensure!(
                image.mirrors().topic(name).is_some(),
                "topic {name} has just been created at the source. Run promote again."
            );
        }
    }
    Ok(names)
}

/// Has every group coordinator copy its offsets. Returns the warnings.
async fn copy_offsets(link: &Link, request: &MirrorRequest, names: &[String]) -> Result<Vec<String>> {
    let coordinators = || {
        link.host
            .node
            .quorum
            .image()
            .topic(CONSUMER_OFFSETS)
            .map(|topic| Vec::from_iter(topic.partitions.values().map(|it| it.leader_epoch)))
    };
    let before = (source_coordinators(link).await?, coordinators());
    let request = MirrorRequest {
        operation: mirror::COPY_OFFSETS,
        topics: Some(names.to_vec()),
        ..request.clone()
    };
    let parts: Vec<MirrorStatus> = on_all_brokers(link, &request).await.into_iter().collect::<Result<_>>()?;
    // Two brokers may each have left a group to the other.
    let after = (source_coordinators(link).await?, coordinators());
    ensure!(before == after, "group coordinators are moving");
    Ok(parts.into_iter().flat_map(|part| part.warnings).collect())
}

/// The leader epochs of the source's offsets topic, if the mirror may see it. A source does not list a group that has no coordinator.
async fn source_coordinators(link: &Link) -> Result<Vec<i32>> {
    let metadata = link.source().await?.metadata().await?;
    let count = metadata.topic(CONSUMER_OFFSETS).map_or(0, |topic| topic.partitions.len() as i32);
    let epochs = (0..count).map(|index| Route::find(&metadata, &(CONSUMER_OFFSETS.into(), index)).map(|route| route.leader_epoch));
    epochs
        .collect::<Result<_>>()
        .context("some groups have no coordinator at the source")
}

/// An offset of every partition that the source has of these topics now.
async fn read_source(link: &Link, names: &[String], lookup: Lookup) -> Result<Offsets> {
    let source = link.source().await?;
    let (metadata, image, mut keys) = (source.metadata().await?, link.host.node.quorum.image(), Vec::new());
    for name in names {
        let topic = metadata
            .topic(name)
            .with_context(|| format!("the source does not list topic {name}"))?;
        let is_same = image
            .mirrors()
            .topic(name)
            .is_some_and(|it| it.source_id.is_nil() || it.source_id == topic.id);
        ensure!(is_same, "topic {name} was recreated at the source");
        let count = topic
            .partitions
            .len()
            .max(image.topic(name).map_or(0, |local| local.partitions.len()));
        keys.extend((0..count as i32).map(|index| (Arc::clone(&topic.name), index)));
    }
    source.offsets(&metadata, &keys, lookup).await
}

/// Waits until the topics accept writes, and reports what the source has beyond them.
async fn finish(link: &Link, request: &MirrorRequest, deadline: Instant) -> Result<MirrorStatus> {
    while let Some(waiting) = names(link, request, TopicState::is_stopping).first() {
        if Instant::now() >= deadline {
            let problems = summary::problems(&status::describe(link, request.topics.clone()).await).join("; ");
            bail!("Topic {waiting} is still stopping. It accepts writes as soon as all its partitions have enough replicas. {problems}");
        }
        sleep(limits::POLL).await;
    }
    link.host.applied_image().await;
    let mut status = status::describe(link, request.topics.clone()).await;
    status.warnings.clear();
    let ends = timeout(limits::PEER_TIMEOUT, readable_ends(link, &status)).await;
    let (ends, mut unread) = (ends.ok().and_then(Result::ok).unwrap_or_default(), Vec::new());
    for topic in &mut status.topics {
        let name = Arc::<str>::from(&*topic.name);
        for it in &mut topic.partitions {
            match ends.get(&(Arc::clone(&name), it.stored.index)) {
                Some(end) => it.source_end = *end,
                None if TopicState::from_code(topic.state) == TopicState::FailedOver => unread.push(format!("{name}-{}", it.stored.index)),
                None => {}
            }
        }
    }
    if let [first, rest @ ..] = &unread[..] {
        status.warnings.push(format!(
            "The source's offsets cannot be read ({first} and {} more). Records written there since the last contact may be lost too.",
            rest.len()
        ));
    }
    Ok(status)
}

async fn readable_ends(link: &Link, status: &MirrorStatus) -> Result<Offsets> {
    let source = link.source().await?;
    let (metadata, mut keys) = (source.metadata().await?, Vec::new());
    for ours in &status.topics {
        if let Some(theirs) = metadata
            .topic(&ours.name)
            .filter(|it| ours.source_id.is_nil() || ours.source_id == it.id)
        {
            keys.extend(ours.partitions.iter().map(|it| (Arc::clone(&theirs.name), it.stored.index)));
        }
    }
    Ok(source.some_offsets(&metadata, &keys, Lookup::HighWatermark).await.0)
}
