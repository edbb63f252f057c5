//! Serves the Mirror API. An operation changes the metadata in single steps that the brokers finish on their own, so it can be cut off and
//! repeated at any point.

use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use dohle_metadata::controller::Refusal;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::Offset;
use dohle_protocol::messages::alter_mirror::{self, AlterMirrorRequest};
use dohle_protocol::messages::mirror::{self, MirrorRequest, MirrorResponse, MirrorStatus, TopicState};
use futures_util::future::{BoxFuture, join_all};

use crate::link::Link;
use crate::{Mirrors, create, limits, offsets, status, switch, verify};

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
                Ok(vec![MirrorStatus {
                    warnings,
                    ..status::describe(&*self.link(&request.name)?, None).await
                }])
            }
            mirror::DELETE => {
                let change = AlterMirrorRequest {
                    accepts_loss: request.accepts_loss,
                    ..Default::default()
                };
                self.host
                    .alter(alter_mirror::DELETE, &self.link(&request.name)?.config, change)
                    .await?;
                Ok(Vec::new())
            }
            _ => Ok(vec![self.on_topics(&*self.link(&request.name)?, request).await?]),
        }
    }

    async fn on_topics(&self, link: &Link, request: &MirrorRequest) -> Result<MirrorStatus> {
        let (image, name) = (self.host.node.quorum.image(), &request.name);
        let changes_flow = matches!(request.operation, mirror::PAUSE | mirror::RESUME);
        ensure!(
            !changes_flow || image.mirrors().get(name).is_some_and(|it| !it.link.is_stopped),
            "Mirror {name} was promoted or failed over, which is final."
        );
        for topic in request.topics.iter().flatten() {
            ensure!(
                image.mirrors().topic(topic).is_some_and(|it| it.mirror == *name),
                "Mirror {name} has no topic {topic}."
            );
        }
        let names = request.topics.clone().unwrap_or_default();
        match request.operation {
            mirror::DESCRIBE => {}
            mirror::PAUSE => set_state(link, request, names, TopicState::Paused).await?,
            mirror::RESUME => {
                Box::pin(create::reconfigure(link, request)).await?;
                set_state(link, request, names, TopicState::Mirroring).await?;
            }
            mirror::VERIFY => return Ok(status::merge(link, request.topics.as_deref(), on_all_brokers(link, request).await)),
            mirror::PROMOTE => return Box::pin(switch::promote(link, request)).await,
            mirror::FAILOVER => return Box::pin(switch::fail_over(link, request)).await,
            unknown => bail!("Unknown mirror operation {unknown}."),
        }
        Ok(status::describe(&*self.link(name)?, request.topics.clone()).await)
    }
}

pub(crate) async fn set_state(link: &Link, request: &MirrorRequest, topic_names: Vec<String>, state: TopicState) -> Result<()> {
    let change = AlterMirrorRequest {
        topic_names,
        is_whole: request.topics.is_none(),
        state: state as i8,
        accepts_loss: request.accepts_loss,
        ..Default::default()
    };
    link.host.alter(alter_mirror::SET_STATE, &link.config, change).await.map(drop)
}

pub(crate) async fn on_all_brokers(link: &Link, request: &MirrorRequest) -> Vec<Result<MirrorStatus>> {
    let (mut parts, own) = tokio::join!(
        status::ask_peers(&link.host, request, millis(request.timeout_ms)),
        local_part(link, request)
    );
    parts.push(own);
    parts
}

async fn local_part(link: &Link, request: &MirrorRequest) -> Result<MirrorStatus> {
    let topics = request.topics.as_deref();
    match request.operation {
        mirror::DESCRIBE => Ok(status::local(link, topics)),
        mirror::VERIFY => Box::pin(verify::verify(link, topics)).await,
        mirror::COPY_OFFSETS => {
            let metadata = link.source().await?.metadata().await?;
            Ok(MirrorStatus {
                warnings: Box::pin(offsets::copy(link, &metadata, topics)).await?,
                ..Default::default()
            })
        }
        unknown => bail!("Unknown mirror operation {unknown} between brokers."),
    }
}
