//! The console's limits on a scan: how many run at once, what they fetch, and for how long.

use std::time::Duration;

use dohle_client::cluster_metadata::Topic;
use dohle_client::config::IsolationLevel;
use dohle_client::{ConsumerConfig, ConsumerRecord};
use dohle_records::limits::FETCH_BYTES_MAX;
use dohle_records::missing::Cause;
use dohle_records::scan::{Origin, Pace, Scan, Stretches};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use crate::caller::Caller;
use crate::error::RestError;
use crate::limits::{CONSOLE_LATE_POLLS_MAX, CONSOLE_PARTITION_BYTES};

/// How much of its stretches a scan is likely to read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    /// A page of records of each partition at most.
    Page,
    All,
}

/// The origin of a scan, and the permits that count it.
pub(super) async fn admit(
    caller: &Caller,
    topic: &Topic,
    stretches: &Stretches,
    isolation: IsolationLevel,
    extent: Extent,
) -> Result<(Origin, Vec<OwnedSemaphorePermit>), RestError> {
    let mut permits = vec![caller.proxy.begin_read()?];
    let partitions = stretches.values().filter(|stretch| !stretch.is_empty()).count();
    // A live tail to which nothing has come reads nothing.
    if partitions > 0 {
        permits.push(caller.proxy.begin_scan().await?);
    }
    let share = if extent == Extent::All {
        FETCH_BYTES_MAX / partitions.max(1)
    } else {
        0
    };
    let share = share.clamp(*CONSOLE_PARTITION_BYTES.start(), *CONSOLE_PARTITION_BYTES.end());
    let mut properties = caller.clients().consumer_properties();
    properties.set("max.partition.fetch.bytes", share.to_string());
    let config = ConsumerConfig::from_properties(&properties).map_err(RestError::kafka)?;
    let origin = Origin {
        cluster: caller.clients().consumer_cluster().await?,
        config: ConsumerConfig { isolation, ..config },
        topic: topic.clone(),
    };
    Ok((origin, permits))
}

pub(super) struct TimedScan {
    scan: Scan,
    /// What was to be read.
    wanted: Stretches,
    deadline: Instant,
    /// What silent partitions get after the deadline: polls and not time, of which a machine that has stood still has none left.
    late_polls: u32,
    _permits: Vec<OwnedSemaphorePermit>,
}

impl TimedScan {
    pub(super) async fn begin(
        caller: &Caller,
        topic: &Topic,
        stretches: Stretches,
        isolation: IsolationLevel,
        extent: Extent,
        time_max: Duration,
    ) -> Result<TimedScan, RestError> {
        let (origin, permits) = admit(caller, topic, &stretches, isolation, extent).await?;
        let pace = if extent == Extent::All { Pace::Ahead } else { Pace::OnDemand };
        Ok(TimedScan {
            scan: Scan::begin(&origin, stretches.clone(), pace).await?,
            wanted: stretches,
            deadline: Instant::now() + time_max,
            late_polls: CONSOLE_LATE_POLLS_MAX,
            _permits: permits,
        })
    }

    /// More records, in order within each partition; `None` when all are read, or the time is up.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<ConsumerRecord>>, RestError> {
        let is_late = Instant::now() >= self.deadline;
        // A page without a partition of which nothing is read yet would not be in the order of time.
        let is_any_silent = |scan: &Self| scan.left().iter().any(|(index, left)| *left == scan.wanted[index]);
        if self.left().is_empty() || is_late && (self.late_polls == 0 || !is_any_silent(self)) {
            return Ok(None);
        }
        self.late_polls -= u32::from(is_late);
        let records = self.scan.next().await?;
        // Retention may take the start of a stretch away.
        match self.scan.take_missing().iter().find(|missing| missing.cause != Cause::Deleted) {
            Some(missing) => Err(RestError::unavailable(format!("The search cannot go on: {}.", missing.cause))),
            None => Ok(Some(records)),
        }
    }

    /// Reads no more of these partitions.
    pub(super) fn give_up(&mut self, partitions: &[i32]) {
        partitions.iter().for_each(|index| _ = self.scan.give_up(*index));
    }

    /// What is neither read nor given up.
    pub(super) fn left(&self) -> &Stretches {
        self.scan.left()
    }
}
