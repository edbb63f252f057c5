//! Tiered storage in a broker. `dohle_tier` decides what to upload, keep and delete; this crate does it, with the replicas, the store and
//! the controller.
//!
//! [`TieredStorage`] runs one task for each tiered partition (`partition_task`, with `cleaner`), and serves the replicas' reads (`reader`). Every change of a
//! chain goes through `commit`, and nothing is written or deleted unless [`owner`] confirms that the store is this cluster's.

mod aborted;
mod bucket;
mod cleaner;
mod commit;
mod error;
mod flush;
mod limits;
mod local_retention;
mod local_start;
mod metrics;
pub mod owner;
mod pace;
mod partition_task;
pub mod pointer;
mod presence;
mod read_errors;
mod reader;
mod repair;
mod reported_starts;
mod search;
pub mod seed;
mod service;
mod set_aside;
mod slice_cache;
mod sweep;
mod upload;

pub use dohle_remote_store::Store;
pub use error::TierError;
pub use metrics::uploads::UploadTotals;
pub use service::{StoreConfigError, TieredStorage, open_store, store_settings};

use dohle_protocol::id::{PartitionIndex, TopicId};
use dohle_service::system;

type PartitionId = (TopicId, PartitionIndex);

/// Runs disk access or a long computation off the async threads.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match system::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down, and drops the caller too.
        Err(_) => std::future::pending().await,
    }
}
