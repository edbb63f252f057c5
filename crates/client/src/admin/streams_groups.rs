//! Describes Streams groups (KIP-1071). They commit offsets like consumer groups: see [`super::group_offsets`].

use std::collections::BTreeMap;

use dohle_protocol::ErrorCode;
use dohle_protocol::messages::streams_group_describe::{self as wire, StreamsGroupDescribeRequest};
pub use dohle_protocol::messages::streams_group_topology_description_update::TopologyDescription;
use dohle_service::host_port;

use super::Admin;
use super::groups::PerGroup;
use crate::coordinator::Coordinated;
use crate::error::ClientError;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsGroupDescription {
    /// Kafka's name of the state.
    pub state: String,
    /// The node that coordinates the group.
    pub coordinator: i32,
    /// The task assignor; `None` before Kafka 4.4.
    pub assignor: Option<String>,
    pub group_epoch: i32,
    pub target_assignment_epoch: i32,
    /// `None` while the group has no topology.
    pub topology_epoch: Option<i32>,
    pub subtopologies: Vec<Subtopology>,
    /// Sorted by member id.
    pub members: Vec<StreamsMemberDescription>,
}

/// The topics of one subtopology.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Subtopology {
    pub id: String,
    pub source_topics: Vec<String>,
    pub repartition_source_topics: Vec<String>,
    pub repartition_sink_topics: Vec<String>,
    pub changelog_topics: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsMemberDescription {
    pub id: String,
    pub epoch: i32,
    pub instance_id: Option<String>,
    pub rack: Option<String>,
    pub client_id: String,
    pub host: String,
    pub topology_epoch: i32,
    pub process_id: String,
    /// The `host:port` for interactive queries.
    pub user_endpoint: Option<String>,
    pub client_tags: BTreeMap<String, String>,
    pub assignment: TaskAssignment,
    pub target_assignment: TaskAssignment,
    pub is_classic: bool,
}

/// The sorted partitions of a member's tasks, by subtopology id.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TaskAssignment {
    pub active: BTreeMap<String, Vec<i32>>,
    pub standby: BTreeMap<String, Vec<i32>>,
    pub warmup: BTreeMap<String, Vec<i32>>,
}

impl Admin {
    /// A group that does not exist, or is of another type, has the error GROUP_ID_NOT_FOUND.
    pub async fn describe_streams_groups(&self, groups: &[String]) -> Result<PerGroup<StreamsGroupDescription>, ClientError> {
        self.ask_coordinators(Coordinated::Group, groups, |node, connection, group_ids| {
            Box::pin(async move {
                let request = StreamsGroupDescribeRequest {
                    group_ids,
                    ..Default::default()
                };
                let described = connection.call(&request).await?.groups.into_iter();
                Ok(described.map(|group| (group.group_id.clone(), read_group(group, node))).collect())
            })
        })
        .await
    }

    /// The processor graph of each group (KIP-1331); `None` if the coordinator has none. It needs Kafka 4.4 or Dohle 0.5.
    pub async fn describe_streams_topologies(&self, groups: &[String]) -> Result<PerGroup<Option<TopologyDescription>>, ClientError> {
        self.ask_coordinators(Coordinated::Group, groups, |_, connection, group_ids| {
            Box::pin(async move {
                let request = StreamsGroupDescribeRequest {
                    group_ids,
                    include_topology_description: true,
                    ..Default::default()
                };
                let described = connection.call(&request).await?.groups.into_iter();
                Ok(described.map(|group| (group.group_id.clone(), read_description(group))).collect())
            })
        })
        .await
    }
}

fn read_description(group: wire::DescribedGroup) -> Result<Option<TopologyDescription>, ClientError> {
    ClientError::check(group.error_code, group.error_message)?;
    if group.topology_description_status == wire::DESCRIPTION_ERROR {
        return Err(ClientError::Refused {
            code: ErrorCode::UnknownServerError,
            message: format!(
                "the broker cannot read the topology description of group {:?}; see its log",
                group.group_id
            ),
        });
    }
    Ok(group.topology_description)
}

fn read_group(group: wire::DescribedGroup, coordinator: i32) -> Result<StreamsGroupDescription, ClientError> {
    ClientError::check(group.error_code, group.error_message)?;
    let mut members: Vec<StreamsMemberDescription> = group.members.into_iter().map(read_member).collect();
    members.sort_unstable_by(|a, b| a.id.cmp(&b.id));
    let topology_epoch = group.topology.as_ref().map(|topology| topology.epoch);
    let subtopologies = group.topology.and_then(|topology| topology.subtopologies).unwrap_or_default();
    Ok(StreamsGroupDescription {
        state: group.group_state,
        coordinator,
        assignor: group.assignor_name,
        group_epoch: group.group_epoch,
        target_assignment_epoch: group.assignment_epoch,
        topology_epoch,
        subtopologies: subtopologies.into_iter().map(read_subtopology).collect(),
        members,
    })
}

fn read_subtopology(subtopology: wire::Subtopology) -> Subtopology {
    let names = |topics: Vec<wire::TopicInfo>| topics.into_iter().map(|topic| topic.name).collect();
    Subtopology {
        id: subtopology.subtopology_id,
        source_topics: subtopology.source_topics,
        repartition_source_topics: names(subtopology.repartition_source_topics),
        repartition_sink_topics: subtopology.repartition_sink_topics,
        changelog_topics: names(subtopology.state_changelog_topics),
    }
}

fn read_member(member: wire::Member) -> StreamsMemberDescription {
    let endpoint = member.user_endpoint;
    StreamsMemberDescription {
        id: member.member_id,
        epoch: member.member_epoch,
        instance_id: member.instance_id,
        rack: member.rack_id,
        client_id: member.client_id,
        host: member.client_host,
        topology_epoch: member.topology_epoch,
        process_id: member.process_id,
        user_endpoint: endpoint.map(|endpoint| host_port::join(&endpoint.host, endpoint.port)),
        client_tags: member.client_tags.into_iter().map(|tag| (tag.key, tag.value)).collect(),
        assignment: read_assignment(member.assignment),
        target_assignment: read_assignment(member.target_assignment),
        is_classic: member.is_classic,
    }
}

fn read_assignment(assignment: wire::Assignment) -> TaskAssignment {
    let by_subtopology = |tasks: Vec<wire::TaskIds>| {
        let sorted = |mut tasks: wire::TaskIds| {
            tasks.partitions.sort_unstable();
            (tasks.subtopology_id, tasks.partitions)
        };
        tasks.into_iter().map(sorted).collect()
    };
    TaskAssignment {
        active: by_subtopology(assignment.active_tasks),
        standby: by_subtopology(assignment.standby_tasks),
        warmup: by_subtopology(assignment.warmup_tasks),
    }
}
