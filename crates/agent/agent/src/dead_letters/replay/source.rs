//! The rest of a source's pipeline as the destination of its dead letters: they are decoded again, and pass its interceptors and selector.
//!
//! A `log` channel gets its share as usual. Other channels belong to the running agent, so their shares go straight to one of their sinks.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;

use super::{Component, Target};
use crate::delivery::deliver_to;
use crate::event::{Event, EventId, Taken};
use crate::failure::Failure;
use crate::interceptors::Chain;
use crate::selector::{Selector, Share};
use crate::sink::{Delivered, Sink};
use crate::source::LetterDecoder;

pub(super) struct SourceSink<'a> {
    pub(super) decoder: Box<dyn LetterDecoder>,
    pub(super) interceptors: &'a Chain,
    pub(super) selector: &'a Selector,
    /// The source's channels, as the selector numbers them.
    pub(super) channels: &'a [String],
    /// By channel, who can take its events, the preferred one first.
    pub(super) outlets: &'a BTreeMap<String, Vec<Component>>,
    pub(super) targets: &'a mut BTreeMap<Component, Target>,
}

impl SourceSink<'_> {
    /// The inner error says why the letter stays.
    async fn shares(&mut self, event: Event) -> Result<Result<Vec<Share>, String>, Failure> {
        let (events, dropped) = self.interceptors.intercept(vec![event]).await?;
        Ok(if dropped.has_failures() {
            Err("an interceptor's regular expression exceeds its backtracking limit".to_owned())
        } else if !self.selector.unmapped(&events).is_empty() {
            Err("its header is not mapped to a channel, and selector.default is not set".to_owned())
        } else {
            Ok(self.selector.share_out(events))
        })
    }

    async fn deliver_share(&mut self, channel: &str, events: &[Taken]) -> Result<Delivered, Failure> {
        let mut failure = Failure::new(format!("channel {channel} has no sink, and only the running agent can open it"));
        for outlet in self.outlets.get(channel).into_iter().flatten() {
            let target = self.targets.get_mut(outlet).expect("an outlet is a target");
            match deliver_to(&mut *target.sink, events).await {
                Ok(delivered) => return Ok(delivered),
                // Its indexes are not those of the letters.
                Err(cause) => failure = Failure::new(format!("{} {}: {cause}", outlet.0, outlet.1)),
            }
        }
        Err(failure)
    }
}

impl Sink for SourceSink<'_> {
    fn deliver<'a>(&'a mut self, batch: &'a [Taken]) -> BoxFuture<'a, Result<Delivered, Failure>> {
        Box::pin(async move {
            let mut refused = BTreeMap::new();
            // By channel: the events, and the index of each one's letter.
            let mut by_channel = BTreeMap::<usize, (Vec<Taken>, Vec<usize>)>::new();
            let decoded = self.decoder.decode(batch).await?;
            for (index, event) in decoded.into_iter().enumerate() {
                let shares = match event {
                    Ok(event) => self.shares(event).await?,
                    Err(reason) => Err(reason),
                };
                for share in shares.map_err(|reason| refused.insert(index, reason)).unwrap_or_default() {
                    let (events, letters) = by_channel.entry(share.channel).or_default();
                    // An interceptor may make several events of one. Their ids are the same in each attempt.
                    for (offset, event) in (0..).zip(share.events) {
                        let id = EventId {
                            offset,
                            ..batch[index].id.clone()
                        };
                        events.push(Taken {
                            event,
                            id,
                            leader_epoch: -1,
                        });
                        letters.push(index);
                    }
                }
            }
            let channels = self.channels;
            for (channel, (events, letters)) in by_channel {
                let delivered = self.deliver_share(&channels[channel], &events).await?;
                let rejected = delivered.refused.into_iter().chain(delivered.postponed);
                refused.extend(rejected.map(|(index, reason)| (letters[index], reason)));
            }
            Ok(Delivered::except(refused.into_iter().collect()))
        })
    }
}
