//! Serves the Mirror API. An operation changes the metadata in single steps that the brokers finish on their own, so it can be cut off and
//! repeated at any point.

use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use dohle_metadata::controller::Refusal;
use dohle_metadata::topic_name::CONSUMER_OFFSETS;
use dohle_mirror::{Findings, Risk, completeness};
use dohle_protocol::ErrorCode;
use dohle_protocol::id::Offset;
use dohle_protocol::messages::alter_mirror::{self, AlterMirrorRequest};
use dohle_protocol::messages::mirror::{self, MirrorRequest, MirrorResponse, MirrorStatus, TopicState};
use futures_util::future::{BoxFuture, join_all};

use crate::groups::{self, Purpose};
use crate::link::Link;
use crate::sync::{self, Depth};
use crate::{Mirrors, create, drill, limits, promote, reconfigure, status, switch, verify};

pub(crate) fn millis(ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or_default())
}

impl Mirrors {
    pub fn serve<'a>(&'a self, request: &'a MirrorRequest) -> BoxFuture<'a, MirrorResponse> {
        Box::pin(async move {
            // An operation that waits for something has time to say for what.
            let served = tokio::time::timeout(
                millis(request.timeout_ms) + limits::PEER_TIMEOUT * 2,
                Box::pin(self.dispatch(request)),
            )
            .await;
            match served.unwrap_or_else(|_| Err(anyhow!("The operation timed out. It can be repeated."))) {
                Ok(mirrors) => MirrorResponse {
                    mirrors,
                    incarnation_id: self.host.incarnation_id(),
                    ..Default::default()
                },
                Err(error) => {
                    let code = error
                        .downcast_ref::<Refusal>()
                        .map_or(ErrorCode::InvalidRequest, |refusal| refusal.code);
                    MirrorResponse {
                        error_code: code.code(),
                        error_message: Some(Refusal::new(code, format!("{error:#}")).message),
                        ..Default::default()
                    }
                }
            }
        })
    }

    async fn dispatch(&self, request: &MirrorRequest) -> Result<Vec<MirrorStatus>> {
        if request.is_local {
            self.host.controller.applied_offset.reaches(Offset(request.metadata_offset)).await;
            return Ok(vec![local_part(&*self.link(&request.name)?, request).await?]);
        }
        match request.operation {
            mirror::DESCRIBE if request.name.is_empty() => {
                self.update_links();
                let links = self.links();
                let described = Vec::from_iter(links.iter().map(|link| status::describe(link, None)));
                Ok(join_all(described).await)
            }
            mirror::CREATE => {
                let warnings = Box::pin(create::create(&self.host, request)).await?;
                Ok(vec![
                    self.compare_now(
                        &request.name,
                        Findings {
                            warnings,
                            ..Findings::default()
                        },
                    )
                    .await?,
                ])
            }
            mirror::DELETE => {
                let change = AlterMirrorRequest {
                    accepts_loss: request.accepts_loss,
                    ..Default::default()
                };
                self.link(&request.name)?.alter(alter_mirror::DELETE, change).await?;
                Ok(Vec::new())
            }
            _ => Ok(vec![self.on_mirror(&*self.link(&request.name)?, request).await?]),
        }
    }

    /// Runs an operation that returns the status of an existing mirror. A change of its settings replaces `link`.
    async fn on_mirror(&self, link: &Link, request: &MirrorRequest) -> Result<MirrorStatus> {
        check_request(link, request)?;
        let topics = request.topics.as_deref();
        let names = request.topics.clone().unwrap_or_default();
        match request.operation {
            mirror::DESCRIBE => {}
            mirror::PAUSE => set_state(link, request, names, TopicState::Paused).await?,
            mirror::RESUME => {
                Box::pin(reconfigure::resume(link, request)).await?;
                set_state(link, request, names, TopicState::Mirroring).await?;
            }
            mirror::ADD => {
                let findings = Box::pin(reconfigure::add(self, link, &request.settings)).await?;
                return self.compare_now(&request.name, findings).await;
            }
            mirror::REMOVE => Box::pin(reconfigure::remove(link, request)).await?,
            mirror::VERIFY => {
                let parts = on_all_brokers(link, request).await;
                let status = status::merge(link, status::with_schemas(topics).as_deref(), parts);
                return Ok(completeness::assess(status, Findings::default(), topics));
            }
            mirror::CHECK_PROMOTE => return Box::pin(promote::dry_run(link, request)).await,
            mirror::PROMOTE => return Box::pin(promote::promote(link, request)).await,
            mirror::FAILOVER => return Box::pin(switch::fail_over(link, request)).await,
            mirror::START_DRILL => return Box::pin(drill::start(link, request)).await,
            mirror::UNDO_DRILL => return Box::pin(drill::undo(link, request)).await,
            unknown => bail!("Unknown mirror operation {unknown}."),
        }
        Ok(status::describe(&*self.link(&request.name)?, topics).await)
    }

    /// The status of a mirror whose jobs have only just started.
    async fn compare_now(&self, name: &str, mut findings: Findings) -> Result<MirrorStatus> {
        let link = self.link(name)?;
        let compared = async {
            let metadata = link.source().await?.metadata().await?;
            Box::pin(sync::round(&link, &metadata, Depth::Full(None))).await
        };
        // The change is stored, so a slow source must not make it look failed.
        if let Ok(compared) = tokio::time::timeout(limits::OPTIONAL_SOURCE_TIMEOUT, compared).await {
            findings.merge(compared.unwrap_or_else(Findings::from_error));
        }
        let mut status = status::without_findings(&link, None).await;
        findings.add_to(&mut status);
        Ok(status)
    }
}

fn check_request(link: &Link, request: &MirrorRequest) -> Result<()> {
    let name = &request.name;
    let needs_running = matches!(
        request.operation,
        mirror::PAUSE | mirror::RESUME | mirror::ADD | mirror::START_DRILL
    );
    ensure!(
        !needs_running || !link.is_stopped(),
        "Mirror {name} was promoted or failed over, which is final."
    );
    let image = link.host.image();
    for topic in request.topics.iter().flatten() {
        ensure!(
            image.mirrors().topic(topic).is_some_and(|it| it.mirror == *name),
            "Mirror {name} has no topic {topic}."
        );
    }
    let risks = Risk::ALL.map(Risk::name);
    for risk in &request.accepted_risks {
        ensure!(
            risks.contains(&risk.as_str()),
            "There is no risk '{risk}'. The risks are {}.",
            risks.join(", ")
        );
    }
    Ok(())
}

pub(crate) async fn set_state(link: &Link, request: &MirrorRequest, topic_names: Vec<String>, state: TopicState) -> Result<()> {
    let change = AlterMirrorRequest {
        topic_names,
        is_whole: request.topics.is_none(),
        state: state as i8,
        accepts_loss: request.accepts_loss,
        ..Default::default()
    };
    link.alter(alter_mirror::SET_STATE, change).await.map(drop)
}

async fn on_all_brokers(link: &Link, request: &MirrorRequest) -> Vec<Result<MirrorStatus>> {
    let peers = status::ask_peers(&link.host, request, millis(request.timeout_ms));
    let (mut parts, own) = tokio::join!(peers, local_part(link, request));
    parts.push(own);
    parts
}

/// Has every broker run an operation on the groups that it coordinates.
pub(crate) async fn on_all_coordinators(link: &Link, request: &MirrorRequest, operation: i8, topics: &[String]) -> Findings {
    let request = MirrorRequest {
        operation,
        topics: Some(topics.to_vec()),
        ..request.clone()
    };
    let epochs = || {
        let image = link.host.image();
        image
            .topic(CONSUMER_OFFSETS)
            .map(|topic| Vec::from_iter(topic.partitions.values().map(|it| it.leader_epoch)))
    };
    let before = epochs();
    let mut findings = Findings::default();
    for part in Box::pin(on_all_brokers(link, &request)).await {
        findings.merge(part.map_or_else(Findings::from_error, |mut part| Findings::take_from(&mut part)));
    }
    if epochs() != before {
        // Two brokers may each have left a group to the other.
        findings.errors.push("group coordinators are moving".to_owned());
    }
    findings
}

async fn local_part(link: &Link, request: &MirrorRequest) -> Result<MirrorStatus> {
    let topics = request.topics.as_deref();
    let findings = match request.operation {
        mirror::DESCRIBE => return Ok(status::local(link, topics)),
        mirror::VERIFY => return Box::pin(verify::verify(link, topics)).await,
        mirror::COPY_OFFSETS => {
            let metadata = link.source().await?.metadata().await?;
            Box::pin(groups::copy(link, &metadata, topics.unwrap_or_default(), Purpose::Promote)).await?
        }
        mirror::RESET_GROUPS => Box::pin(groups::reset_after_drill(link, topics.unwrap_or_default())).await?,
        unknown => bail!("Unknown mirror operation {unknown} between brokers."),
    };
    let mut status = MirrorStatus::default();
    findings.add_to(&mut status);
    Ok(status)
}
