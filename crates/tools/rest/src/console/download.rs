//! The console's download: all matches of a search in one streamed response.
//!
//! The last line of the response is not part of the file. It is a JSON object that says what was saved and what is lacking, so a response
//! without it was cut off.

use std::convert::Infallible;

use axum::body::Body;
use axum::http::{HeaderValue, header};
use axum::response::Response;
use dohle_records::bounds::Located;
use dohle_records::line::LineFormat;
use dohle_records::missing::{Cause, Missing, sentences};
use dohle_records::printer::Printer;
use dohle_records::reader::{Chunk, Outcome, Selection, read};
use futures_util::future::{BoxFuture, join};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::mpsc::{self, Receiver, Sender};

use super::decoding::decoder;
use super::messages::Query;
use super::scan::{Extent, admit};
use crate::body::RequestBody;
use crate::caller::Caller;
use crate::limits::CONSOLE_DOWNLOAD_BYTES_MAX;
use crate::response::RestResult;

/// The page looks for the last line in the last 64 KiB, and a warning may list thousands of partitions.
const WARNINGS_MAX: usize = 10;
const WARNING_CHARACTERS_MAX: usize = 1000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Download {
    query: Query,
    format: LineFormat,
}

pub(super) async fn stream(caller: Caller, body: RequestBody) -> RestResult {
    let Download { query, format } = body.parse()?;
    let printer = Printer {
        decoder: decoder(&caller),
        formats: [query.key_format, query.value_format],
        filter: query.filter()?,
        line_format: format,
        escape: None,
        needs_registry: false,
    };
    let (topic, stretches, offline) = query.locate(&caller).await?;
    let (origin, permits) = admit(&caller, &topic, &stretches, query.isolation(), Extent::All).await?;
    let missing = offline.into_iter().map(|partition| Missing {
        partition,
        offsets: None,
        cause: Cause::Offline,
    });
    let bounds = query.bounds();
    let mut located = match query.uncommitted {
        true => Located {
            stretches,
            missing: Vec::new(),
        },
        // This also finds the committed records that an open transaction holds back.
        false => Box::pin(bounds.locate(&origin, &Vec::from_iter(stretches.into_keys()))).await,
    };
    located.missing.extend(missing);
    let selection = Selection {
        bounds,
        ..Selection::default()
    };
    let ((lines, chunks), (out, mut pending)) = (mpsc::channel(1), mpsc::channel(1));
    let reading = read(origin, located, selection, printer, lines);
    tokio::spawn(async move {
        let _permits = permits;
        tokio::select! {
            () = send(&caller, format, reading, chunks, &out) => {}
            () = out.closed() => {}
            () = caller.proxy.closing.cancelled() => {}
        }
    });
    let body = futures_util::stream::poll_fn(move |context| pending.poll_recv(context).map(|text| text.map(Ok::<_, Infallible>)));
    let mut response = Response::new(Body::from_stream(body));
    let content_type = HeaderValue::from_static("application/octet-stream");
    response.headers_mut().insert(header::CONTENT_TYPE, content_type);
    Ok(response)
}

async fn send(caller: &Caller, format: LineFormat, reading: BoxFuture<'_, Outcome>, mut chunks: Receiver<Chunk>, out: &Sender<Vec<u8>>) {
    _ = out.send(format.head().into()).await;
    // The lines that were sent, and why not all. The reader stops when this drops the receiver.
    let forwarding = async move {
        let (mut saved, mut bytes, mut reason) = (0, 0, None);
        while let Some(chunk) = chunks.recv().await {
            if let Err(error) = caller.confirm().await {
                reason = Some(error.message().to_owned());
            } else if bytes >= CONSOLE_DOWNLOAD_BYTES_MAX && chunk.lines > 0 {
                reason = Some(format!(
                    "A download ends after {} GiB. Use dohle consume.",
                    CONSOLE_DOWNLOAD_BYTES_MAX >> 30
                ));
            }
            if reason.is_some() {
                break;
            }
            if chunk.lines > 0 {
                (saved, bytes) = (saved + chunk.lines, bytes + chunk.text.len());
                _ = out.send(chunk.text).await;
            }
        }
        (saved, reason)
    };
    let (outcome, (saved, reason)) = join(reading, forwarding).await;
    let lacks = reason.into_iter().chain(sentences(&outcome.missing));
    let warnings = lacks.map(|sentence| format!("The file is incomplete. {sentence}"));
    let warnings = warnings.chain(outcome.undecoded.sentences());
    let warnings = warnings.map(|text| text.chars().take(WARNING_CHARACTERS_MAX).collect::<String>());
    let summary = json!({"saved": saved, "warnings": Vec::from_iter(warnings.take(WARNINGS_MAX))});
    _ = out.send(format!("\n{summary}").into()).await;
}
