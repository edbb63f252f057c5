//! Checks a source before a mirror is created or gets new connection settings. Nothing is stored unless all checks pass.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use dohle_client_core::cluster_metadata::ClusterMetadata;
use dohle_metadata::topic_name;
use dohle_mirror::{Findings, Selection};
use dohle_protocol::ErrorCode;
use dohle_protocol::acl::Operation;
use dohle_protocol::messages::alter_mirror::{self, AlterMirrorRequest, MirrorLink, MirrorPartition, MirrorSettings, Setting, SourceTopic};
use dohle_protocol::messages::mirror::{MirrorRequest, MirrorStatus, TopicState};
use dohle_protocol::messages::offset_fetch::OffsetFetchRequest;
use dohle_service::{clock, system};

use crate::limits::{GROUPS_IN_FLIGHT, SYNC_INTERVAL_MS};
use crate::service::Host;
use crate::source::{Lookup, OFFSET_FETCH_VERSION, Source, SourceConnection};
use crate::sync::{acls, topics};
use crate::{credentials, failback};

/// Returns the warnings.
pub(crate) async fn create(host: &Host, request: &MirrorRequest) -> Result<Vec<String>> {
    let MirrorRequest { name, settings, .. } = request;
    let image = host.image();
    check_ranges(settings)?;
    let selection = Selection::new(settings)?;
    if let Some(existing) = image.mirrors().get(name).map(|it| &it.link) {
        // The same command has created a mirror without quotas in 0.4.0.
        let copies_quotas = existing.settings.copies_quotas && settings.copies_quotas;
        let mut asked = MirrorLink {
            settings: MirrorSettings {
                copies_quotas,
                ..settings.clone()
            },
            ..existing.clone()
        };
        keep_current_rules(host, &mut asked);
        ensure!(
            asked.settings == existing.settings && !existing.is_stopped,
            "Mirror {name} already exists, with other settings or stopped."
        );
        return Ok(vec![format!("Mirror {name} already exists, and is unchanged.")]);
    }
    let link = MirrorLink {
        name: name.clone(),
        created_ms: clock::now_ms(),
        settings: settings.clone(),
        ..Default::default()
    };
    let mut link = seal(host, link, request.source_config.clone().unwrap_or_default()).await?;
    let (source, metadata) = connect(host, &link).await?;
    link.source_cluster_id = source.cluster_id();
    keep_current_rules(host, &mut link);
    let settings = &link.settings;
    let reverse = check_selection(host, &source, &metadata, &link, request.is_failback).await?;

    let mut warnings = Vec::new();
    let mut change = AlterMirrorRequest {
        topics: first_topics(host, &source, &metadata, &selection, request).await?,
        ..Default::default()
    };
    if request.is_failback {
        failback::attach(&mut change.topics, &reverse)?;
        // The ids of the schemas that are set aside must stay unused here too.
        change.schema_id_floor = reverse.first().map_or(0, |mirror| mirror.schema_id_floor);
        warnings.push("Reset the groups that only this cluster has: they may be beyond the records that are set aside.".to_owned());
    }
    if change.topics.is_empty() {
        warnings.push("No topic matches so far. The source lists only the topics that the mirror may describe.".to_owned());
    }
    // The first sync reports these findings.
    let findings = &mut Findings::default();
    let theirs = acls::read(&source, findings).await;
    if theirs.is_err() && !settings.copies_acls {
        check_unlisted_groups(&source, settings, &selection).await?;
        warnings.push("The mirror may not describe the source's cluster, so it sees only the groups that it may describe.".to_owned());
    } else if let Some(mut theirs) = theirs?.filter(|_| settings.copies_acls) {
        let connection = source.any().await?;
        acls::keep_copyable(&mut theirs, host, &connection, &metadata, &selection, findings)?;
        change.acls = Some(acls::to_wire(&theirs));
    }
    host.alter(alter_mirror::CREATE, &link, change).await?;
    Ok(warnings)
}

/// A backup of this cluster has its old ACLs and quotas. Copying them would give back permissions that were revoked since.
fn keep_current_rules(host: &Host, link: &mut MirrorLink) {
    if host.image().cluster_id() == Some(link.source_cluster_id.as_str()) {
        (link.settings.copies_acls, link.settings.copies_quotas) = (false, false);
    }
}

async fn first_topics(
    host: &Host,
    source: &Source,
    metadata: &ClusterMetadata,
    selection: &Selection,
    request: &MirrorRequest,
) -> Result<Vec<SourceTopic>> {
    let mut described = topics::describe(host, source, &topics::selected(metadata, selection)).await?;
    if let Some(error) = described.errors.first() {
        bail!("{error}");
    }
    if request.start_time_ms >= 0 && !request.is_failback {
        if let Some(topic) = described.topics.iter().find(|topic| described.hides_settings(&topic.name)) {
            bail!(
                "--start-time needs DescribeConfigs permission on topic {} at the source, to see whether it is compacted.",
                topic.name
            );
        }
        set_start_offsets(source, metadata, &mut described.topics, request.start_time_ms).await?;
    }
    Ok(described.topics)
}

/// Checks that the mirror may read what it selects, and that none of it comes from here. Returns the source's mirrors of this cluster.
pub(crate) async fn check_selection(
    host: &Host,
    source: &Source,
    metadata: &ClusterMetadata,
    link: &MirrorLink,
    is_failback: bool,
) -> Result<Vec<MirrorStatus>> {
    let selection = Selection::new(&link.settings)?;
    let image = host.image();
    let own_id = image.cluster_id().unwrap_or_default();
    let mut reverse = match source.any().await?.mirrors(&source.config).await {
        // A cycle still shows as a topic that exists here.
        Err(error) if error.code() == Some(ErrorCode::ClusterAuthorizationFailed) && !is_failback => Vec::new(),
        mirrors => mirrors.context("Cannot list the source's mirrors")?.mirrors,
    };
    reverse.retain(|mirror| mirror.source_cluster_id == own_id);
    refuse_cycle(&reverse, link, &selection)?;
    check_permissions(source, metadata, &selection).await?;
    check_named_topics(source, metadata, &link.settings.topics).await?;
    Ok(reverse)
}

fn check_ranges(settings: &MirrorSettings) -> Result<()> {
    ensure!(
        SYNC_INTERVAL_MS.contains(&settings.sync_interval_ms),
        "The sync interval must be from {} to {} ms.",
        SYNC_INTERVAL_MS.start(),
        SYNC_INTERVAL_MS.end()
    );
    ensure!(settings.throttle >= 0, "The throttle must not be negative.");
    Ok(())
}

pub(crate) async fn seal(host: &Host, mut link: MirrorLink, settings: Vec<Setting>) -> Result<MirrorLink> {
    let node = Arc::clone(&host.node);
    system::spawn_blocking(move || credentials::seal(&node, &mut link, settings).map(|()| link)).await?
}

pub(crate) async fn connect(host: &Host, link: &MirrorLink) -> Result<(Source, ClusterMetadata)> {
    let source = host.open_source(link).await?;
    let metadata = source
        .metadata()
        .await
        .with_context(|| format!("Broker {} cannot connect to the source", host.node.services.me))?;
    Ok((source, metadata))
}

/// `reverse` are the source's mirrors of this cluster.
fn refuse_cycle(reverse: &[MirrorStatus], link: &MirrorLink, selection: &Selection) -> Result<()> {
    for mirror in reverse {
        let theirs = &mirror.settings;
        let ours = &link.settings;
        let has_same_filter = !mirror.is_stopped && (&theirs.topics, &theirs.excluded_topics) == (&ours.topics, &ours.excluded_topics);
        let shares_topic = mirror
            .topics
            .iter()
            .any(|it| (it.is_drill || !TopicState::from_code(it.state).is_stopped()) && selection.has_topic(&it.name));
        ensure!(
            !has_same_filter && !shares_topic,
            "This would be a cycle: the source's mirror {} copies these topics from this cluster. Promote it first, or choose other topics.",
            mirror.name
        );
    }
    Ok(())
}

/// Also shows that the address which each broker of the source advertises can be reached.
async fn check_permissions(source: &Source, metadata: &ClusterMetadata, selection: &Selection) -> Result<()> {
    for id in metadata.brokers.keys() {
        let broker = source
            .broker(*id)
            .await
            .with_context(|| format!("Cannot connect to the address that broker {id} of the source advertises"))?;
        // A coordinator may be loading, which the status reports.
        let mut groups = broker.groups().await.unwrap_or_default();
        groups.retain(|group| selection.has_group(&group.group_id));
        // A sample: the status reports any other group.
        for group in groups.into_iter().take(GROUPS_IN_FLIGHT) {
            check_group(&broker, &group.group_id).await?;
        }
    }
    for topic in source.any().await?.all_topics(true).await?.topics {
        let name = topic.name.unwrap_or_default();
        let operations = topic.topic_authorized_operations;
        let is_denied = operations != i32::MIN && operations & (1 << Operation::Read.code()) == 0;
        ensure!(
            !is_denied || topic.is_internal || !selection.has_topic(&name),
            "The mirror needs Read permission on topic {name} at the source."
        );
    }
    Ok(())
}

async fn check_group(broker: &SourceConnection, id: &str) -> Result<()> {
    let request = OffsetFetchRequest {
        group_id: id.to_owned(),
        topics: Some(Vec::new()),
        ..Default::default()
    };
    ensure!(
        broker.call(&request, OFFSET_FETCH_VERSION).await?.error_code != ErrorCode::GroupAuthorizationFailed.code(),
        "The mirror needs Describe permission on group {id} at the source, or a filter such as --groups."
    );
    Ok(())
}

/// Without Describe permission on the cluster, the source silently leaves out the groups that the mirror may not describe.
async fn check_unlisted_groups(source: &Source, settings: &MirrorSettings, selection: &Selection) -> Result<()> {
    let plain = settings
        .groups
        .iter()
        .map(String::as_str)
        .filter(|id| topic_name::validate(id).is_ok());
    let ids = Vec::from_iter(plain.chain(["*"]).filter(|id| selection.has_group(id)));
    let broker = source.any().await?;
    for id in ids {
        check_group(&broker, id).await?;
    }
    Ok(())
}

/// The source does not list a topic that the mirror may not describe. If a pattern is a plain name, asking for it shows the missing permission.
async fn check_named_topics(source: &Source, metadata: &ClusterMetadata, patterns: &[String]) -> Result<()> {
    let unlisted = patterns
        .iter()
        .filter(|name| topic_name::validate(name).is_ok() && metadata.topic(name).is_none());
    let unlisted = BTreeSet::from_iter(unlisted.cloned());
    if let Some(name) = source
        .any()
        .await?
        .topics_failing_with(&unlisted, ErrorCode::TopicAuthorizationFailed)
        .await?
        .first()
    {
        bail!("The mirror needs Read and DescribeConfigs permission on topic {name} at the source.");
    }
    Ok(())
}

/// A compacted topic is copied whole, because its old records are current state.
async fn set_start_offsets(source: &Source, metadata: &ClusterMetadata, topics: &mut [SourceTopic], time_ms: i64) -> Result<()> {
    let is_compacted = |topic: &SourceTopic| {
        topic
            .configs
            .iter()
            .any(|it| it.name == "cleanup.policy" && it.value.contains("compact"))
    };
    let mut topics = BTreeMap::from_iter(
        topics
            .iter_mut()
            .filter(|topic| !is_compacted(topic))
            .map(|topic| (Arc::<str>::from(&*topic.name), topic)),
    );
    let keys = Vec::from_iter(
        topics
            .iter()
            .flat_map(|(name, topic)| (0..topic.leader_epochs.len() as i32).map(|index| (Arc::clone(name), index))),
    );
    // The ends come first, so that a record written between the two lookups is not skipped.
    let ends = source.offsets(metadata, &keys, Lookup::LastStable).await?;
    let found = source.offsets(metadata, &keys, Lookup::Time(time_ms)).await?;
    for key in &keys {
        let start_offset = if found[key] < 0 { ends[key] } else { found[key].min(ends[key]) };
        if let Some(topic) = topics.get_mut(&key.0) {
            topic.partitions.push(MirrorPartition {
                index: key.1,
                start_offset,
                ..Default::default()
            });
        }
    }
    Ok(())
}
