//! Checks a source before a mirror is created or gets new connection settings. Nothing is stored unless all checks pass.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use dohle_client_core::cluster_metadata::ClusterMetadata;
use dohle_metadata::config::resource::ConfigResource;
use dohle_metadata::topic_name;
use dohle_mirror::Selection;
use dohle_protocol::ErrorCode;
use dohle_protocol::acl::Operation;
use dohle_protocol::messages::alter_mirror::{
    self, AlterMirrorRequest, MirrorAcl, MirrorLink, MirrorPartition, MirrorSettings, Setting, SourceTopic,
};
use dohle_protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use dohle_protocol::messages::list_groups::ListGroupsRequest;
use dohle_protocol::messages::mirror::{MirrorRequest, MirrorStatus, TopicState};
use dohle_protocol::messages::offset_fetch::OffsetFetchRequest;
use dohle_service::{clock, system};

use crate::limits::{GROUPS_IN_FLIGHT, MESSAGES_MAX, SYNC_INTERVAL_MS};
use crate::link::Link;
use crate::offsets::OFFSET_FETCH_VERSION;
use crate::service::Host;
use crate::source::{Lookup, Source, SourceConnection};
use crate::{credentials, failback, topics};

/// Returns the warnings.
pub(crate) async fn create(host: &Host, request: &MirrorRequest) -> Result<Vec<String>> {
    let (name, settings, image) = (&request.name, &request.settings, host.node.quorum.image());
    check_ranges(settings)?;
    let selection = Selection::new(settings).map_err(anyhow::Error::msg)?;
    if let Some(existing) = image.mirrors().get(name) {
        ensure!(
            existing.link.settings == *settings && !existing.link.is_stopped,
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
    let own_id = image.cluster_id().unwrap_or_default();
    ensure!(
        link.source_cluster_id != own_id,
        "A cluster cannot mirror itself: {} has this cluster's id, {own_id}.",
        settings.source
    );
    let mut reverse = match source.any().await?.mirrors(&source.config).await {
        // A cycle still shows as a topic that exists here.
        Err(error) if error.code() == Some(ErrorCode::ClusterAuthorizationFailed) && !request.is_failback => Vec::new(),
        mirrors => mirrors.context("Cannot list the source's mirrors")?,
    };
    reverse.retain(|mirror| mirror.source_cluster_id == own_id);
    refuse_cycle(&reverse, &link, &selection)?;
    check_permissions(&source, &metadata, &selection).await?;
    check_named_topics(&source, &metadata, &settings.topics).await?;
    let mut described = topics::describe(host, &source, &topics::selected(&metadata, &selection)).await?;
    topics::fail_with_first(&described.errors)?;
    if request.is_failback {
        failback::attach(&mut described.topics, &reverse)?;
    } else if request.start_time_ms >= 0 {
        set_start_offsets(&source, &metadata, &mut described.topics, request.start_time_ms).await?;
    }
    let mut warnings = Vec::from_iter(described.warnings.into_values().flatten());
    let acls = match topics::read_acls(host, &source, &metadata, &selection).await {
        Err(_) if !settings.copies_acls => {
            check_unlisted_groups(&source, settings, &selection).await?;
            warnings.push("The mirror may not describe the source's cluster, so it sees only the groups that it may describe.".to_owned());
            None
        }
        acls => acls?.filter(|_| settings.copies_acls),
    };
    if request.is_failback {
        warnings.push("Reset the groups that only this cluster has: they may be beyond the records that are set aside.".to_owned());
    }
    if described.topics.is_empty() {
        warnings.push("No topic matches so far. The source lists only the topics that the mirror may describe.".to_owned());
    }
    warnings.extend(acls.as_ref().and_then(|acls| acl_warning(host, acls, &selection, &metadata)));
    let mut change = AlterMirrorRequest::default();
    (change.topics, change.acls) = (described.topics, acls);
    host.alter(alter_mirror::CREATE, &link, change).await?;
    Ok(warnings)
}

fn acl_warning(host: &Host, theirs: &[MirrorAcl], selection: &Selection, metadata: &ClusterMetadata) -> Option<String> {
    if host.node.config.values.optional("authorizer.class.name").is_none_or(str::is_empty) {
        return Some("The source enforces ACLs, but this cluster has no authorizer: every client here can read the copies.".to_owned());
    }
    let (theirs, image) = (
        BTreeSet::from_iter(theirs.iter().filter_map(MirrorAcl::to_acl)),
        host.node.quorum.image(),
    );
    let own = image
        .acls()
        .iter()
        .filter(|acl| !theirs.contains(*acl) && selection.has_acl(acl, metadata.topics.keys().map(|name| &**name)));
    let principals = Vec::from_iter(
        BTreeSet::from_iter(own.map(|acl| acl.principal.as_str()))
            .into_iter()
            .take(MESSAGES_MAX),
    );
    (!principals.is_empty()).then(|| format!("ACLs that the source lacks stay in force here, for {}.", principals.join(", ")))
}

/// Applies the address, the client settings, the exclusions and the throttle of a request to resume, if it has any.
pub(crate) async fn reconfigure(link: &Link, request: &MirrorRequest) -> Result<()> {
    let mut changed = link.config.clone();
    if !request.settings.source.is_empty() {
        // Otherwise an administrator could have the stored password sent to any server.
        ensure!(
            changed.sealed_config.is_empty() || request.source_config.is_some(),
            "A new --source needs --source-config again."
        );
        changed.settings.source.clone_from(&request.settings.source);
    }
    if let Some(settings) = &request.source_config {
        changed = seal(&link.host, changed, settings.clone()).await?;
    }
    if changed != link.config {
        connect(&link.host, &changed).await?;
    }
    let (own, given) = (&mut changed.settings, &request.settings);
    for (patterns, more) in [
        (&mut own.excluded_topics, &given.excluded_topics),
        (&mut own.excluded_groups, &given.excluded_groups),
    ] {
        patterns.retain(|pattern| !more.contains(pattern));
        patterns.extend_from_slice(more);
    }
    let (selection, image) = (Selection::new(own).map_err(anyhow::Error::msg)?, link.host.node.quorum.image());
    if let Some(topic) = image
        .mirrors()
        .topics_of(&changed.name)
        .find(|it| it.state().follows() && !selection.has_topic(&it.name))
    {
        bail!(
            "Topic {} is being mirrored. To exclude it, pause the mirror and delete the topic here first.",
            topic.name
        );
    }
    if request.throttle >= 0 {
        changed.settings.throttle = request.throttle;
    }
    if changed != link.config {
        link.host
            .alter(alter_mirror::RECONFIGURE, &changed, AlterMirrorRequest::default())
            .await?;
    }
    Ok(())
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

async fn seal(host: &Host, mut link: MirrorLink, settings: Vec<Setting>) -> Result<MirrorLink> {
    let node = Arc::clone(&host.node);
    system::spawn_blocking(move || credentials::seal(&node, &mut link, settings).map(|()| link)).await?
}

async fn connect(host: &Host, link: &MirrorLink) -> Result<(Source, ClusterMetadata)> {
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
        let (theirs, ours) = (&mirror.settings, &link.settings);
        let has_same_filter = !mirror.is_stopped && (&theirs.topics, &theirs.excluded_topics) == (&ours.topics, &ours.excluded_topics);
        let shares_topic = mirror
            .topics
            .iter()
            .any(|it| !TopicState::from_code(it.state).is_stopped() && selection.has_topic(&it.name));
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
        let mut groups = broker.call(&ListGroupsRequest::default(), i16::MAX).await?.groups;
        groups.retain(|group| selection.has_group(&group.group_id));
        // A sample: the status reports any other group.
        for group in groups.into_iter().take(GROUPS_IN_FLIGHT) {
            check_group(&broker, &group.group_id).await?;
        }
    }
    for topic in source.any().await?.all_topics(true).await?.topics {
        let (name, operations) = (topic.name.unwrap_or_default(), topic.topic_authorized_operations);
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
    let resources = Vec::from_iter(unlisted.map(|name| DescribeConfigsResource {
        resource_type: ConfigResource::TOPIC,
        resource_name: name.clone(),
        ..Default::default()
    }));
    let request = DescribeConfigsRequest {
        resources,
        ..Default::default()
    };
    for result in source.any().await?.call(&request, i16::MAX).await?.results {
        ensure!(
            result.error_code != ErrorCode::TopicAuthorizationFailed.code(),
            "The mirror needs Read and DescribeConfigs permission on topic {} at the source.",
            result.resource_name
        );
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
