//! Version 3 of the API: administration, and records as a stream. One file per subject; this is the list of its endpoints.

use serde::Deserialize;

use crate::body::RequestBody;
use crate::endpoints::endpoints;
use crate::error::RestError;
use crate::media::{JSON, Media};

mod acls;
mod batch;
mod broker_configs;
mod brokers;
mod cluster_configs;
mod clusters;
mod configs;
mod groups;
mod lags;
mod objects;
mod partitions;
mod reassignments;
mod record;
mod resource;
mod scope;
mod stream;
mod topic_configs;
mod topics;

endpoints! {
    clusters::{list, get},
    cluster_configs::{list, get, put, reset, alter},
    brokers::{list, get, partition_replicas},
    broker_configs::{list_all, list, get, put, reset, alter},
    topics::{list, create, get, update, delete},
    topic_configs::{list_all, list, get, put, reset, alter},
    partitions::{list, get, offset, replicas, replica},
    reassignments::{list_all, list, get},
    acls::{search, create, delete, create_many},
    groups::{list, get, consumers, consumer, assignments, assignment},
    lags::{summary, list, get},
    stream::{produce},
    batch::{produce},
}

/// Version 3 knows no type but plain JSON.
fn parse<'a, T: Deserialize<'a>>(body: &'a RequestBody) -> Result<T, RestError> {
    match body.media() {
        Some(Media::Json) => body.parse(),
        None if body.is_empty() => body.parse(),
        _ => Err(RestError::unsupported_media(JSON)),
    }
}
