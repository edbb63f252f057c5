//! Checks a producer's id and epoch against its transactional id: current or fenced.

use dohle_protocol::id::{ProducerEpoch, ProducerId};

use crate::machine::Producer;

/// The highest epoch that a client gets, which leaves one more for ending its transaction.
pub(crate) const CLIENT_EPOCH_MAX: i16 = i16::MAX - 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) current: Producer,
    /// The previous producer id, if its epochs were exhausted, or some may have been lost.
    pub(crate) previous_id: ProducerId,
    /// The id and epoch that the current producer got when it took over the transactional id. If they differ from `current`, the previous
    /// epoch also belonged to this producer, like Kafka's `lastProducerEpoch`.
    pub(crate) owner: Producer,
}

/// How a request's producer id and epoch compare with the current ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProducerMatch {
    Current,
    /// The epoch before the current one, or the last epoch of the previous id: the request may be a retry.
    Previous,
    OtherEpoch,
    OtherId,
}

impl Identity {
    pub(crate) fn new(first: Producer) -> Identity {
        Identity {
            current: first,
            previous_id: ProducerId::NONE,
            owner: first,
        }
    }

    pub(crate) fn match_producer(&self, producer: Producer) -> ProducerMatch {
        let current = self.current;
        let is_rotated = current.epoch.0 == 0 && producer.id == self.previous_id && producer.epoch.0 == CLIENT_EPOCH_MAX;
        if producer == current {
            ProducerMatch::Current
        } else if producer.id == current.id && producer.epoch.0.checked_add(1) == Some(current.epoch.0) {
            ProducerMatch::Previous
        } else if producer.id == current.id {
            ProducerMatch::OtherEpoch
        } else if is_rotated && !producer.id.is_none() {
            ProducerMatch::Previous
        } else {
            ProducerMatch::OtherId
        }
    }

    /// Whether `producer` has the previous epoch, and no other producer has taken over since.
    pub(crate) fn was_last_used_by(&self, producer: Producer) -> bool {
        self.match_producer(producer) == ProducerMatch::Previous && self.owner != self.current
    }

    /// Whether the current epoch is too high to give to a client, so that a new producer id is needed.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.current.epoch.0 > CLIENT_EPOCH_MAX
    }

    pub(crate) fn bumped(mut self) -> Identity {
        self.current.epoch = ProducerEpoch(self.current.epoch.0.saturating_add(1));
        self
    }

    pub(crate) fn rotated(self, fresh: ProducerId) -> Identity {
        Identity {
            current: Producer {
                id: fresh,
                epoch: ProducerEpoch(0),
            },
            previous_id: self.current.id,
            owner: self.owner,
        }
    }

    pub(crate) fn taken_over(self) -> Identity {
        Identity {
            owner: self.current,
            ..self
        }
    }
}
