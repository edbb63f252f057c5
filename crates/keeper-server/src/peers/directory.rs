//! Where the other members are, and who is let in.

use std::io;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use dohle_raft::Group;
use futures_util::future::join_all;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::hello::{Hello, Purpose};
use super::link::Link;
use super::{EnsembleName, pass_on};
use crate::config::{KeeperConfig, MemberAddresses, Roster};
use crate::limits;

/// With `reconfigEnabled` the log says where a member is, and otherwise the file. Each fills in for the other.
pub(crate) struct Directory {
    pub(super) own: u64,
    config: Arc<KeeperConfig>,
    group: OnceLock<Weak<Group>>,
    pub(crate) ensemble: EnsembleName,
}

impl Directory {
    pub(crate) fn new(config: Arc<KeeperConfig>, ensemble: EnsembleName) -> Directory {
        Directory {
            own: config.member,
            config,
            group: OnceLock::new(),
            ensemble,
        }
    }

    /// The group has started.
    pub(crate) fn attach(&self, group: &Arc<Group>) {
        self.group.get_or_init(|| Arc::downgrade(group));
    }

    /// The value of `server.N` according to the log.
    pub(super) fn logged(&self, number: u64) -> Option<String> {
        self.group.get()?.upgrade()?.address_of(number)
    }

    fn find(&self, number: u64) -> Option<MemberAddresses> {
        let stated = self.config.roster.members.get(&number).cloned();
        let logged = self.logged(number).and_then(|text| MemberAddresses::parse(&text).ok());
        if self.config.machine.reconfig {
            logged.or(stated)
        } else {
            stated.or(logged)
        }
    }

    /// Why this member does not speak with the one that has introduced itself, if it does not.
    pub(super) fn check(&self, hello: &Hello) -> Result<(), String> {
        hello.check(self.own, self.ensemble.get().copied())?;
        let is_other = hello.from != self.own;
        let is_welcome = match hello.purpose {
            Purpose::Probe => true,
            // The leader may have joined while this member was away.
            Purpose::Raft => is_other && (self.config.machine.reconfig || self.find(hello.from).is_some()),
            Purpose::Leader => is_other && self.logged(hello.from).is_some(),
        };
        if is_welcome {
            return Ok(());
        }
        Err(format!(
            "member {} knows no other member {}: look at the server.N lines of both, or stop it if it has left",
            self.own, hello.from
        ))
    }

    fn hello(&self, to: u64, purpose: Purpose) -> Hello {
        Hello {
            purpose,
            ensemble: self.ensemble.get().copied(),
            from: self.own,
            to,
        }
    }

    pub(super) async fn open<W: Send + 'static>(
        &self,
        to: u64,
        purpose: Purpose,
        answer: impl Fn(W, Option<Bytes>) + Send + Sync + 'static,
    ) -> io::Result<Link<W>> {
        let member = self.find(to).ok_or_else(|| io::Error::other(format!("there is no server.{to}")))?;
        Link::open(&member.peers, &self.hello(to, purpose), answer).await
    }

    /// Asks each of these members whether it belongs to an ensemble that has had a leader.
    pub(crate) async fn probe(&self, roster: &Roster) -> Vec<(u64, io::Result<bool>)> {
        let each = roster.members.iter().map(|(number, member)| async move {
            let answer = timeout(limits::PROBE_TIMEOUT, self.probe_one(*number, member)).await;
            (*number, answer.unwrap_or_else(|late| Err(late.into())))
        });
        join_all(each.collect::<Vec<_>>()).await
    }

    async fn probe_one(&self, number: u64, member: &MemberAddresses) -> io::Result<bool> {
        let link = Link::open(&member.peers, &self.hello(number, Purpose::Probe), pass_on).await?;
        let (sender, answer) = oneshot::channel();
        link.call(sender, |_| {}).map_err(|_| io::ErrorKind::UnexpectedEof)?;
        let answer = answer.await.map_err(|_| io::ErrorKind::UnexpectedEof)?;
        Ok(answer.first() == Some(&1))
    }
}
