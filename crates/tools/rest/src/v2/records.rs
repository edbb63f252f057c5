//! Fetches records from a consumer instance.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::http::Method;
use serde::Deserialize;

use super::renderer::{Include, Renderer};
use crate::caller::Caller;
use crate::error::RestError;
use crate::limits::READ_TIMEOUT_MAX;
use crate::media::Accepted;
use crate::reader::ReadWish;
use crate::receipt::Unflushed;
use crate::response::{Parameters, RestResult, Segments, no_content, records};

#[derive(Deserialize)]
pub(super) struct ReadParameters {
    /// Milliseconds; negative: as the instance or the server has it.
    timeout: Option<i64>,
    max_bytes: Option<i64>,
    include: Option<String>,
}

#[cfg_attr(test, utoipa::path(
    get,
    operation_id = "read_records",
    path = "/consumers/{group}/instances/{instance}/records",
    tag = "consumers",
    params(("group" = String, Path), ("instance" = String, Path), ("timeout" = Option<i64>, Query), ("max_bytes" = Option<i64>, Query), ("include" = Option<String>, Query)),
    responses((status = 200, description = "The next records", body = Vec<Object>), (status = "default", description = "An error", body = crate::error::ErrorBody))
))]
pub(super) async fn read(
    caller: Caller,
    Segments((group, id)): Segments<(String, String)>,
    Parameters(parameters): Parameters<ReadParameters>,
    Extension(accepted): Extension<Arc<Accepted>>,
    Extension(unflushed): Extension<Unflushed>,
    method: Method,
) -> RestResult {
    let instance = caller.instance(&group, &id)?;
    let settings = &instance.settings;
    let content_type = accepted.records(settings.format).ok_or_else(RestError::format_mismatch)?;
    let include = Include::of(parameters.include.as_deref().unwrap_or_default())?;
    if method == Method::HEAD {
        // The records would be lost with the body that it does not have.
        return Ok(no_content());
    }
    let wish = wish(&caller, settings.request_timeout, settings.fetch_bytes_min, &parameters);
    let read = caller.proxy.begin_read()?;
    let mut visit = instance.visit().await?;
    let reader = visit.acknowledge();
    if reader.is_response_pending() {
        // Later records must not overtake those that may have to be sent again.
        return Ok(records(b"[]".to_vec(), content_type, ()));
    }
    instance.unless_closed(reader.read(&wish)).await?;
    let renderer = Renderer::new(&caller, settings.key_format, settings.format, include);
    let rendering = renderer.render(reader.deliverable(wish.bytes_max), &caller.proxy.response_budget, wish.bytes_max);
    let rendered = instance.unless_closed(rendering).await?;
    let receipt = unflushed.after_body(reader.deliver(rendered.count));
    caller.proxy.metrics.consumed.inc_by(rendered.count as u64);
    Ok(records(rendered.body, content_type, (read, rendered.permit, receipt)))
}

fn wish(caller: &Caller, own_timeout: Option<Duration>, bytes_min: usize, parameters: &ReadParameters) -> ReadWish {
    let asked = parameters.timeout.and_then(|ms| u64::try_from(ms).ok()).map(Duration::from_millis);
    let default = own_timeout.unwrap_or(caller.proxy.config.request_timeout).min(READ_TIMEOUT_MAX);
    ReadWish {
        timeout: asked.map(|asked| asked.min(own_timeout.unwrap_or(READ_TIMEOUT_MAX)).min(READ_TIMEOUT_MAX)),
        timeout_default: default,
        bytes_min,
        bytes_max: parameters
            .max_bytes
            .and_then(|bytes| usize::try_from(bytes).ok())
            .map_or(caller.proxy.config.read_bytes_max, |bytes| {
                bytes.min(caller.proxy.config.read_bytes_max)
            }),
    }
}
