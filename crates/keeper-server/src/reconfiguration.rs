//! How the leader changes the members. `/zookeeper/config` says who they are, and the Raft group is made to agree with it.
//!
//! A `reconfig` has three steps: the group gets its new voters, a transaction sets the node and answers the client, and those who leave are dismissed. So a
//! client that has its answer may stop them. If the leader ends before the transaction, the next one takes the first step back.

use std::convert::Infallible;
use std::sync::Arc;

use dohle_keeper::Code;
use dohle_keeper::messages::Reconfig;
use dohle_raft::{Group, Members, VoterChangeError};
use tokio::time::timeout;

use crate::config::{KeeperConfig, Roster};
use crate::limits;
use crate::peers::Directory;
use crate::question::Question;
use crate::service::Service;

pub(crate) struct Reconfiguration {
    pub(crate) service: Arc<Service>,
    pub(crate) config: Arc<KeeperConfig>,
    pub(crate) group: Arc<Group>,
    pub(crate) directory: Arc<Directory>,
}

impl Reconfiguration {
    /// Runs beside the leader, and is dropped when this member no longer leads.
    pub(crate) async fn run(&self) -> Infallible {
        loop {
            // Everything that was decided is applied after this.
            self.service.ask(Question::End).await;
            let Some(present) = self.service.roster().filter(|_| self.config.is_ensemble()) else {
                self.service.end_reconfig(Err(Code::Unimplemented));
                self.service.reconfig_asked.notified().await;
                continue;
            };
            let settled = self.settle(&present).await;
            if let Some(request) = self.service.reconfig() {
                let outcome = self.carry_out(&present, &request).await;
                self.service.end_reconfig(outcome.map_err(|(code, why)| {
                    tracing::warn!("a reconfig is refused: {why}");
                    code
                }));
            } else if let Err(error) = settled {
                tracing::warn!("the voters are not yet those of /zookeeper/config: {error}");
                // Either is a reason to try again.
                let _ = timeout(limits::SETTLE_RETRY, self.service.reconfig_asked.notified()).await;
            } else {
                self.service.reconfig_asked.notified().await;
            }
        }
    }

    /// Gives the group these members and no others.
    async fn settle(&self, roster: &Roster) -> Result<(), VoterChangeError> {
        let members = Members::from(roster);
        self.group.admit(&members).await?;
        self.group.dismiss_others(&members).await
    }

    /// The first step. Returns the new members, or the error for the client and the reason for the log.
    async fn carry_out(&self, present: &Roster, request: &Reconfig) -> Result<Roster, (Code, String)> {
        let next = present.changed(request, self.config.may_stand_alone);
        let next = next.map_err(|why| (Code::BadArguments, why))?;
        self.check_reach(present, &next)
            .await
            .map_err(|why| (Code::NewConfigNoQuorum, why))?;
        match self.group.admit(&Members::from(&next)).await {
            Ok(()) => Ok(next),
            Err(error @ VoterChangeError::UnderWay) => Err((Code::ReconfigInProgress, error.to_string())),
            Err(error) => Err((Code::NewConfigNoQuorum, error.to_string())),
        }
    }

    /// Most of the new voters must answer. So must each member whose address changes, or a typing error could cost the majority.
    async fn check_reach(&self, present: &Roster, next: &Roster) -> Result<(), String> {
        let (voters, mut missed) = (next.voters(), Vec::new());
        for (number, answer) in self.directory.probe(next).await {
            let Err(error) = answer else { continue };
            let before = present.members.get(&number);
            if before.is_some_and(|before| before.peers != next.members[&number].peers) {
                return Err(format!("member {number} must be started at its new address first: {error}"));
            }
            if voters.contains(&number) {
                missed.push(format!("member {number}: {error}"));
            }
        }
        if missed.len() * 2 < voters.len() {
            return Ok(());
        }
        Err(format!("no majority of the new participants answers ({})", missed.join("; ")))
    }
}
