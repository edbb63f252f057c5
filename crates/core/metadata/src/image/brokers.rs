//! The registered brokers.

use std::sync::Arc;

use dohle_protocol::id::BrokerId;
use uuid::Uuid;

use super::directories::DirectoryHistory;
use super::shared_map::SharedMap;
use crate::record::{BrokerChangeRecord, BrokerEndpoint, BrokerMarksRecord, MetadataRecord, RegisterBrokerRecord, UnregisterBrokerRecord};

#[derive(Debug, Clone, Default, PartialEq)]
pub struct BrokersImage {
    by_id: SharedMap<BrokerId, Arc<BrokerImage>>,
    /// The last epochs of unregistered brokers, so that a new registration of the same id gets a higher one.
    unregistered: SharedMap<BrokerId, i64>,
    /// The drain and maintenance flags. They are separate from the registration, because an unregistered broker can still be drained.
    marks: SharedMap<BrokerId, Marks>,
}

/// The drain and maintenance flags that an operator has set on a broker.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Marks {
    /// Whether the balancer moves the broker's replicas to other brokers.
    pub is_draining: bool,
    /// In maintenance, a broker leads only where no other replica can, and its replicas are not replaced while it is down.
    pub in_maintenance: bool,
}

impl Marks {
    pub(crate) fn to_record(self, id: BrokerId) -> BrokerMarksRecord {
        BrokerMarksRecord {
            broker_id: id.0,
            is_draining: self.is_draining,
            in_maintenance: self.in_maintenance,
            ..Default::default()
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct BrokerImage {
    pub id: BrokerId,
    /// A random id that the broker process generates when it starts.
    pub incarnation_id: Uuid,
    /// The broker epoch, which increases with each registration of the id.
    pub epoch: i64,
    /// The latest epoch in which the broker was unfenced, and so may have acknowledged records; 0 if none is known.
    pub unfenced_epoch: i64,
    pub endpoints: Vec<BrokerEndpoint>,
    pub rack: Option<String>,
    /// Whether the broker is fenced: it is registered, but not ready or without a session, and must not lead.
    pub fenced: bool,
    /// Whether the other replicas have synced all that this fenced broker can have fetched, so that unclean recovery need not wait for it.
    pub is_redundant: bool,
    pub in_controlled_shutdown: bool,
    pub runs_schema_registry: bool,
    pub directories: DirectoryHistory,
}

impl BrokerImage {
    /// Whether the broker may lead and be in sync.
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }

    /// Whether the broker is fenced, and may have fetched records that no other replica has synced.
    pub fn awaits_syncs(&self) -> bool {
        self.fenced && !self.is_redundant
    }

    pub fn endpoint(&self, listener: &str) -> Option<&BrokerEndpoint> {
        self.endpoints.iter().find(|endpoint| endpoint.name == listener)
    }
}

impl BrokersImage {
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub fn get(&self, id: BrokerId) -> Option<&Arc<BrokerImage>> {
        self.by_id.get(&id)
    }

    pub fn is_active(&self, id: BrokerId) -> bool {
        self.get(id).is_some_and(|broker| broker.is_active())
    }

    pub fn is_fenced(&self, id: BrokerId) -> bool {
        self.get(id).is_some_and(|broker| broker.fenced)
    }

    /// The epoch of the id's last registration, even if it has been unregistered since.
    pub fn last_epoch(&self, id: BrokerId) -> Option<i64> {
        let registered = self.get(id).map(|broker| broker.epoch);
        registered.or_else(|| self.unregistered.get(&id).copied())
    }

    pub fn iter(&self) -> impl Iterator<Item = &Arc<BrokerImage>> {
        self.by_id.values()
    }

    pub fn marks(&self, id: BrokerId) -> Marks {
        self.marks.get(&id).copied().unwrap_or_default()
    }

    pub fn marked(&self) -> impl Iterator<Item = (BrokerId, Marks)> {
        self.marks.iter().map(|(id, marks)| (*id, *marks))
    }

    pub(super) fn mark(&mut self, record: &BrokerMarksRecord) {
        let id = BrokerId(record.broker_id);
        let is_draining = record.is_draining;
        let in_maintenance = record.in_maintenance;
        if is_draining || in_maintenance {
            self.marks.insert(
                id,
                Marks {
                    is_draining,
                    in_maintenance,
                },
            );
        } else {
            self.marks.remove(&id);
        }
    }

    pub(crate) fn without(&self, ids: impl Iterator<Item = BrokerId>) -> BrokersImage {
        let mut rest = self.clone();
        ids.for_each(|id| drop(rest.by_id.remove(&id)));
        rest
    }

    pub(crate) fn by_id(&self) -> &SharedMap<BrokerId, Arc<BrokerImage>> {
        &self.by_id
    }

    pub(super) fn register(&mut self, record: &RegisterBrokerRecord) {
        let id = BrokerId(record.broker_id);
        let earlier = self.get(id).map_or(record.unfenced_epoch, |previous| previous.unfenced_epoch);
        let broker = BrokerImage {
            id,
            incarnation_id: record.incarnation_id,
            epoch: record.broker_epoch,
            unfenced_epoch: if record.fenced { earlier } else { record.broker_epoch },
            endpoints: record.endpoints.clone(),
            rack: record.rack.clone(),
            fenced: record.fenced,
            is_redundant: record.fenced && self.get(id).map_or(record.is_redundant, |previous| previous.is_redundant),
            in_controlled_shutdown: record.in_controlled_shutdown,
            runs_schema_registry: record.runs_schema_registry,
            directories: DirectoryHistory(record.directories.clone()),
        };
        self.unregistered.remove(&broker.id);
        self.by_id.insert(broker.id, Arc::new(broker));
    }

    pub(super) fn change(&mut self, record: &BrokerChangeRecord) {
        let broker = self
            .by_id
            .get_mut(&BrokerId(record.broker_id))
            .expect("only a registered broker changes");
        let broker = Arc::make_mut(broker);
        assert_eq!(
            broker.epoch, record.broker_epoch,
            "a change of broker {} is of another registration",
            record.broker_id
        );
        match record.fenced {
            0 => {}
            change => broker.fenced = change > 0,
        }
        if !broker.fenced {
            broker.unfenced_epoch = broker.epoch;
        }
        broker.is_redundant = broker.fenced && (broker.is_redundant || record.is_redundant);
        broker.in_controlled_shutdown |= record.in_controlled_shutdown > 0;
    }

    pub(super) fn unregister(&mut self, record: &UnregisterBrokerRecord) {
        let broker = self.by_id.remove(&BrokerId(record.broker_id));
        let broker = broker.expect("only a registered broker is unregistered");
        assert_eq!(
            broker.epoch, record.broker_epoch,
            "broker {} was registered again",
            record.broker_id
        );
        self.marks.remove(&broker.id);
        self.unregistered.insert(BrokerId(record.broker_id), record.broker_epoch);
    }

    pub(super) fn write(&self, records: &mut Vec<MetadataRecord>) {
        records.extend(self.iter().map(|broker| {
            let record = RegisterBrokerRecord {
                broker_id: broker.id.0,
                incarnation_id: broker.incarnation_id,
                broker_epoch: broker.epoch,
                endpoints: broker.endpoints.clone(),
                rack: broker.rack.clone(),
                fenced: broker.fenced,
                is_redundant: broker.is_redundant,
                in_controlled_shutdown: broker.in_controlled_shutdown,
                runs_schema_registry: broker.runs_schema_registry,
                unfenced_epoch: if broker.fenced { broker.unfenced_epoch } else { 0 },
                directories: broker.directories.0.clone(),
                ..Default::default()
            };
            record.into()
        }));
        for (id, epoch) in self.unregistered.iter() {
            let (broker_id, broker_epoch) = (id.0, *epoch);
            let come = RegisterBrokerRecord {
                broker_id,
                broker_epoch,
                ..Default::default()
            };
            let gone = UnregisterBrokerRecord {
                broker_id,
                broker_epoch,
                ..Default::default()
            };
            records.extend([come.into(), gone.into()]);
        }
        records.extend(self.marked().map(|(id, marks)| marks.to_record(id).into()));
    }
}
