//! The sink against a cluster that answers as it is told.

use serde_json::{Value, json};

use super::*;
use crate::delivery::deliver_to;
use crate::sinks::test_server::{Asked, Responder, batch, serve, serve_with_headers};

async fn sink(responder: Responder, pairs: &[(&str, &str)]) -> (Box<dyn Sink>, Asked) {
    let (address, asked) = serve(responder).await;
    let mut settings = Settings::of_pairs("a1.sinks.k1", &[&[("hostNames", address.as_str())], pairs].concat());
    let sink = make(&mut settings).unwrap();
    assert_eq!(settings.finish(), []);
    (sink, asked)
}

/// The answer to so many documents, of which some are not written.
fn bulk_response(statuses: &[u16]) -> String {
    let item = |status: &u16| match status {
        201 => r#"{"create":{"status":201}}"#.to_owned(),
        status => format!(r#"{{"create":{{"status":{status},"error":{{"type":"t","reason":"r"}}}}}}"#),
    };
    let items: Vec<String> = statuses.iter().map(item).collect();
    format!(
        r#"{{"errors":{},"items":[{}]}}"#,
        statuses.iter().any(|status| *status != 201),
        items.join(",")
    )
}

/// The answer to a request of which the cluster takes nothing.
fn refusal(reason: &str) -> String {
    format!(r#"{{"error":{{"type":"illegal_argument_exception","reason":"{reason}"}},"status":400}}"#)
}

#[tokio::test]
async fn each_document_is_written_once_refused_or_sent_again() {
    let responder: Responder = |number, _| match number {
        0 => (200, bulk_response(&[201, 409, 400, 429])),
        _ => (200, bulk_response(&[201])),
    };
    let pairs = [("indexName", "logs"), ("indexNameBuilder", "simple"), ("serializer", "dynamic")];
    let (mut sink, asked) = sink(responder, &pairs).await;
    let delivered = sink.deliver(&batch(&["a", "b", "c", "d"])).await.unwrap();
    assert_eq!(delivered.refused, [(2, "400 t: r".to_owned())]);
    let asked = asked.lock();
    assert!(asked[0].0.starts_with("POST /_bulk?filter_path="), "{}", asked[0].0);
    let again = "{\"create\":{\"_index\":\"logs\",\"_id\":\"events-0-3\"}}\n{\"body\":\"d\"}\n";
    assert_eq!(asked[1].1, again);
}

#[tokio::test]
async fn an_outage_is_a_failure_whatever_the_cluster_responds() {
    let responder: Responder = |number, _| match number {
        0 => (429, "too much".to_owned()),
        1 => (401, "who?".to_owned()),
        2 => (503, String::new()),
        3 => (200, "<html>".to_owned()),
        4 => (400, "<html>a proxy".to_owned()),
        5 => (400, refusal("pipeline with id [p] does not exist")),
        _ => (200, bulk_response(&[201])),
    };
    let (mut sink, _) = sink(responder, &[]).await;
    for words in ["429 Too Many Requests too much", "401", "503", "not JSON", "a proxy", "pipeline"] {
        let failure = sink.deliver(&batch(&["a"])).await.unwrap_err().to_string();
        assert!(failure.contains(words), "{failure}");
    }
    assert_eq!(sink.deliver(&batch(&["a"])).await.unwrap(), Delivered::all());
}

#[tokio::test]
async fn one_event_that_spoils_a_request_does_not_spoil_the_others() {
    let responder: Responder = |_, body| match body.matches("\n").count() / 2 {
        _ if body.contains("bad") => (400, refusal("what?")),
        count => (200, bulk_response(&vec![201; count])),
    };
    let (mut sink, _) = sink(responder, &[("serializer", "json")]).await;
    let events = batch(&["{\"a\":1}", "{\"bad\":1}", "no JSON", "{\"b\":2}", "{\"c\":3}"]);
    let mut refused = deliver_to(&mut *sink, &events).await.unwrap().refused;
    refused.sort();
    assert!(refused[0].0 == 1 && refused[0].1.contains("what?"), "{refused:?}");
    assert!(refused[1].1.contains("not a JSON object") && refused.len() == 2, "{refused:?}");
}

/// Status, type and reason.
type Rejection = (u16, &'static str, &'static str);

/// The response to a request whose documents `reject` may reject.
fn respond_with(request: &str, reject: fn(&str, &Value) -> Option<Rejection>) -> (u16, String) {
    let lines: Vec<Value> = request.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let item = |pair: &[Value]| match reject(pair[0]["create"]["_index"].as_str().unwrap(), &pair[1]) {
        Some((status, kind, reason)) => json!({"create": {"status": status, "error": {"type": kind, "reason": reason}}}),
        None => json!({"create": {"status": 201}}),
    };
    (
        200,
        json!({"errors": true, "items": lines.chunks(2).map(item).collect::<Vec<_>>()}).to_string(),
    )
}

/// Without its `@timestamp`, which it must have, and the mark that the event had no time.
fn last_document(asked: &Asked) -> Value {
    let mut document: Value = serde_json::from_str(asked.lock().last().unwrap().1.lines().last().unwrap()).unwrap();
    document.as_object_mut().unwrap().remove(TIMESTAMP).unwrap();
    assert_eq!(document.as_object_mut().unwrap().remove("timestampError").unwrap(), "missing");
    document
}

#[tokio::test]
async fn text_is_stored_where_json_has_made_the_message_an_object() {
    let responder: Responder = |_, request| {
        respond_with(request, |_, document| match &document["@message"] {
            Value::String(_) => Some((
                400,
                "mapper_parsing_exception",
                "object mapping for [@message] found a concrete value",
            )),
            message if message["a"].is_string() => Some((400, "document_parsing_exception", "field [@message.a] of type [long]")),
            _ => None,
        })
    };
    let (mut sink, asked) = sink(responder, &[]).await;
    for (body, expected) in [
        ("{\"a\":1}", json!({"@message": {"a": 1}, "@fields": {}})),
        ("text", json!({"@message_text": "text", "@fields": {}})),
        ("{\"a\":\"x\"}", json!({"@message_text": "{\"a\":\"x\"}", "@fields": {}})),
    ] {
        assert_eq!(sink.deliver(&batch(&[body])).await.unwrap(), Delivered::all());
        assert_eq!(last_document(&asked), expected);
    }
}

#[tokio::test]
async fn a_document_that_fits_in_no_layout_is_refused() {
    let responder: Responder = |_, request| respond_with(request, |_, _| Some((400, "mapper_parsing_exception", "object mapping")));
    let (mut sink, asked) = sink(responder, &[]).await;
    let mut events = batch(&["{}"]);
    events[0].event.headers.insert("h".to_owned(), "{}".to_owned());
    assert_eq!(sink.deliver(&events).await.unwrap().refused.len(), 1);
    assert_eq!(
        last_document(&asked),
        json!({"@message_text": "{}", "@fields_text": "{\"h\":\"{}\"}"})
    );
}

#[tokio::test]
async fn a_data_stream_gets_timestamps_once_it_has_asked() {
    let responder: Responder = |_, request| {
        respond_with(request, |_, document| {
            let reason = "data stream timestamp field [@timestamp] is missing";
            (!document["@timestamp"].is_string()).then_some((400, "document_parsing_exception", reason))
        })
    };
    let (mut sink, asked) = sink(responder, &[("serializer", "json")]).await;
    let delivered = sink.deliver(&batch(&["{}", "{\"@timestamp\":null}", "{}"])).await.unwrap();
    assert!(matches!(&delivered.refused[..], [(1, _)]), "{delivered:?}");
    assert_eq!(sink.deliver(&batch(&["{}"])).await.unwrap(), Delivered::all());
    assert_eq!(asked.lock().len(), 3);
}

#[tokio::test]
async fn a_blocked_index_is_an_outage_only_if_all_events_go_there() {
    let responder: Responder = |_, request| {
        let reject = |index: &str, _: &Value| match index {
            "logs-1970-01-01" | "old" => Some((
                403,
                "cluster_block_exception",
                "index [x] blocked by: [FORBIDDEN/8/index write (api)];",
            )),
            "a b" => Some((400, "invalid_index_name_exception", "Invalid index name [a b]")),
            _ => None,
        };
        respond_with(request, reject)
    };
    let mut events = batch(&["new", "late", "invalid"]);
    for (position, name, value) in [(0, "app", "new"), (1, "app", "old"), (1, "timestamp", "0"), (2, "app", "a b")] {
        events[position].event.headers.insert(name.to_owned(), value.to_owned());
    }
    let indexes = |list: &[(usize, String)]| list.iter().map(|(position, _)| *position).collect::<Vec<_>>();
    for (name, builder, refused) in [("logs", "time", vec![]), ("%{app}", "simple", vec![2])] {
        let (mut sink, _) = sink(responder, &[("indexName", name), ("indexNameBuilder", builder)]).await;
        let delivered = sink.deliver(&events).await.unwrap();
        assert_eq!((indexes(&delivered.postponed), indexes(&delivered.refused)), (vec![1], refused));
    }
    let (mut sink, _) = sink(responder, &[("indexName", "old"), ("indexNameBuilder", "simple")]).await;
    assert!(sink.deliver(&events).await.unwrap_err().to_string().contains("FORBIDDEN/8"));
}

#[tokio::test]
async fn the_name_of_a_month_in_an_index_is_in_lower_case() {
    let (mut sink, asked) = sink(|_, _| (200, bulk_response(&[201])), &[("indexNameBuilder.dateFormat", "yyyy-MMM")]).await;
    let mut events = batch(&["one"]);
    events[0].event.headers.insert("timestamp".to_owned(), "0".to_owned());
    sink.deliver(&events).await.unwrap();
    assert!(asked.lock().iter().any(|(_, body)| body.contains("\"flume-1970-jan\"")));
}

#[tokio::test]
async fn a_full_disk_postpones_only_late_events() {
    let responder: Responder = |_, request| {
        let reason = "index [x] blocked by: [TOO_MANY_REQUESTS/12/disk usage exceeded flood-stage watermark];";
        let item = json!({"create": {"status": 429, "error": {"type": "cluster_block_exception", "reason": reason}}});
        (
            200,
            json!({"errors": true, "items": vec![item; request.lines().count() / 2]}).to_string(),
        )
    };
    let (mut sink, _) = sink(responder, &[("indexName", "logs%{app}")]).await;
    let mut events = batch(&["one"]);
    events[0].event.headers.insert("app".to_owned(), "a".to_owned());
    assert!(sink.deliver(&events).await.unwrap_err().to_string().contains("flood-stage"));
    events[0].event.headers.insert("timestamp".to_owned(), "0".to_owned());
    assert_eq!(sink.deliver(&events).await.unwrap().postponed.len(), 1);
}

#[test]
fn a_batch_keeps_its_time_while_deferred_events_are_retried() {
    let (events, mut arrivals) = (batch(&["channel", "deferred", "deferred too"]), Arrivals::default());
    let attempts = [0, 0, 1, 0, 2, 0, 1].into_iter().zip(10..);
    let times: Vec<i64> = attempts
        .map(|(index, now_ms)| arrivals.time_ms(&events[index].id, now_ms))
        .collect();
    assert_eq!(times, [10, 10, 12, 10, 14, 10, 16]);
}

#[test]
fn what_cannot_work_is_reported_by_key() {
    for (pairs, words) in [
        (&[][..], "hostNames: it must name at least one server"),
        (&[("hostNames", "h"), ("indexName", "Logs")], "not contain uppercase letters"),
        (
            &[("hostNames", "h"), ("serializer", "org.example.Mine")],
            "logstash, dynamic or json",
        ),
        (&[("hostNames", "h"), ("indexNameBuilder.timeZone", "Moon")], "a time zone"),
    ] {
        let mut settings = Settings::of_pairs("a1.sinks.k1", pairs);
        make(&mut settings);
        let problems: Vec<String> = settings.finish().iter().map(ToString::to_string).collect();
        assert!(problems.iter().any(|problem| problem.contains(words)), "{problems:?}");
    }
}

/// The response of a data stream that puts into its failure store what `fits` does not accept, given the action and the document.
fn with_failure_store(request: &str, fits: fn(&Value, &Value) -> bool) -> (u16, String) {
    let lines: Vec<Value> = request.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let item = |pair: &[Value]| match pair[1][TIMESTAMP].is_string() && fits(&pair[0]["create"], &pair[1]) {
        true => json!({"create": {"status": 201}}),
        false => json!({"create": {"status": 201, "failure_store": "used"}}),
    };
    let items: Vec<Value> = lines.chunks(2).map(item).collect();
    (200, json!({"errors": false, "items": items}).to_string())
}

#[tokio::test]
async fn a_document_in_the_failure_store_is_sent_in_another_layout_or_refused() {
    let responder: Responder = |_, request| {
        with_failure_store(request, |_, document| {
            !document["body"].is_object() && !document.to_string().contains("bad")
        })
    };
    let (mut sink, asked) = sink(responder, &[("serializer", "dynamic")]).await;
    assert_eq!(sink.deliver(&batch(&["a", "b"])).await.unwrap(), Delivered::all());
    assert_eq!(last_document(&asked), json!({"body": "b"}));
    assert_eq!(sink.deliver(&batch(&["{}"])).await.unwrap(), Delivered::all());
    assert_eq!(last_document(&asked), json!({"body": "{}"}));
    let refused = deliver_to(&mut *sink, &batch(&["good", "bad"])).await.unwrap().refused;
    assert!(
        matches!(&refused[..], [(1, reason)] if reason.contains("failure store")),
        "{refused:?}"
    );
    assert!(asked.lock()[0].0.contains("items.*.failure_store"));
}

#[tokio::test]
async fn errors_may_quote_anything() {
    let responder: Responder = |number, _| match number {
        0 => (200, bulk_response(&[400]).replace("\"r\"", r#""cut \ud83d""#)),
        _ => (400, refusal(r"Validation Failed: 1: id [Content-Type \ude00] is too long")),
    };
    let (mut sink, _) = sink(responder, &[]).await;
    for words in ["cut \u{fffd}", "is too long"] {
        assert!(deliver_to(&mut *sink, &batch(&["a"])).await.unwrap().refused[0].1.contains(words));
    }
}

#[tokio::test]
async fn an_event_that_fails_whole_requests_is_only_a_suspect() {
    let responder: Responder = |_, request| match request.split_once("fails with ") {
        Some((_, status)) => (status[..3].parse().unwrap(), "<html>".to_owned()),
        None if request.contains("no room") => (200, bulk_response(&[201, 429, 201])),
        None if request == "\n" => (
            400,
            refusal("no requests added").replace("illegal_argument", "action_request_validation"),
        ),
        None => (200, bulk_response(&vec![201; request.lines().count() / 2])),
    };
    let (mut sink, asked) = sink(responder, &[]).await;
    let large = ["fails with 429", "no room"].map(|text| text.to_owned() + &" ".repeat(BULK_LARGE_BYTES));
    for body in ["fails with 200", "fails with 403", "fails with 500"] {
        let failure = sink.deliver(&batch(&["first", body, "last"])).await.unwrap_err();
        assert_eq!((failure.is_suspicious(), failure.undelivered(3)), (true, vec![0, 1, 2]));
    }
    for body in &large {
        let failure = sink.deliver(&batch(&["first", body, "last"])).await.unwrap_err();
        assert_eq!((failure.is_suspicious(), failure.undelivered(3)), (true, vec![1]));
        assert!(asked.lock().last().unwrap().1.contains("last"));
    }
    for body in ["fails with 429", "fails with 503", "fails with 401"] {
        assert!(!sink.deliver(&batch(&[body])).await.unwrap_err().is_suspicious());
    }
}

#[tokio::test]
async fn any_timestamp_makes_an_index_name() {
    let (mut sink, _) = sink(|_, _| (200, bulk_response(&[201])), &[("indexName", "%a%B%c%D%e%I%j%p%s%t%y%z")]).await;
    for time_ms in [i64::MIN, -1, i64::MAX] {
        let mut events = batch(&["a"]);
        events[0].event.headers.insert("timestamp".to_owned(), time_ms.to_string());
        assert_eq!(sink.deliver(&events).await.unwrap(), Delivered::all());
    }
}

#[tokio::test]
async fn a_time_series_gets_no_ids_and_its_conflicts_are_not_deliveries() {
    let responder: Responder = |number, request| match number {
        0 => respond_with(request, |_, _| {
            Some((400, "document_parsing_exception", "_id must be unset or set to [a]"))
        }),
        1 => (200, bulk_response(&[201, 429, 429])),
        2 => (503, String::new()),
        _ => (200, bulk_response(&[409, 409])),
    };
    let (mut sink, asked) = sink(responder, &[("indexNameBuilder", "simple")]).await;
    let mut events = batch(&["stored", "with a time", "without"]);
    events[1].event.headers.insert("timestamp".to_owned(), "7".to_owned());
    assert!(sink.deliver(&events).await.is_err());
    let Delivered { refused, postponed } = sink.deliver(&events).await.unwrap();
    assert!(
        matches!((&refused[..], &postponed[..]), ([(1, _)], [(2, _)])),
        "{refused:?} {postponed:?}"
    );
    assert!(asked.lock()[1..].iter().all(|(_, request)| !request.contains("_id")));
}

#[tokio::test]
async fn a_time_series_is_recognised_despite_a_failure_store() {
    let responder: Responder = |_, request| with_failure_store(request, |action, _| action["_id"].is_null());
    let (mut sink, asked) = sink(responder, &[("indexNameBuilder", "simple")]).await;
    for requests in [3, 6, 7] {
        assert_eq!(sink.deliver(&batch(&["a"])).await.unwrap(), Delivered::all());
        assert_eq!(last_document(&asked)["@message"], "a");
        assert_eq!(asked.lock().len(), requests);
    }
}

#[tokio::test]
async fn an_event_without_its_routing_header_does_not_hold_up_the_others() {
    let responder: Responder = |_, request| match request.contains(r#""routing":"ann""#) {
        true => (200, bulk_response(&[201])),
        false => respond_with(request, |_, _| Some((400, "routing_missing_exception", "routing is required"))),
    };
    let (mut sink, _) = sink(responder, &[("routingHeader", "user")]).await;
    let mut events = batch(&["a"]);
    assert!(sink.deliver(&events).await.unwrap().refused[0].1.contains("routingHeader"));
    events[0].event.headers.insert("user".to_owned(), "ann".to_owned());
    assert_eq!(sink.deliver(&events).await.unwrap(), Delivered::all());
}

#[tokio::test]
async fn a_stream_that_is_repaired_between_two_guesses_keeps_getting_ids() {
    let responder: Responder = |number, request| with_failure_store(request, if number < 2 { |_, _| false } else { |_, _| true });
    let (mut sink, asked) = sink(responder, &[("indexNameBuilder", "simple")]).await;
    for has_id in [false, true, true] {
        assert_eq!(sink.deliver(&batch(&["a"])).await.unwrap(), Delivered::all());
        assert_eq!(asked.lock().last().unwrap().1.contains("_id"), has_id);
    }
}

#[tokio::test]
async fn an_api_key_is_sent_encoded() {
    let (address, _, headers) = serve_with_headers(|_, _| (200, bulk_response(&[201]))).await;
    for key in ["id:key", "aWQ6a2V5"] {
        let mut sink = make(&mut Settings::of_pairs("a1.sinks.k1", &[("hostNames", &address), ("apiKey", key)])).unwrap();
        sink.deliver(&batch(&["a"])).await.unwrap();
        assert_eq!(headers.lock()["authorization"], "ApiKey aWQ6a2V5");
    }
}

#[tokio::test]
async fn a_probe_needs_authentication_and_the_privilege_to_write() {
    let responder: Responder = |number, request| match number {
        0 => (401, String::new()),
        _ if request == "\n" => (200, bulk_response(&[])),
        2 | 4 => (
            200,
            json!({"index": {"flume": {"create_doc": number == 4, "auto_configure": true}}}).to_string(),
        ),
        _ => (400, String::new()),
    };
    let (mut sink, _) = sink(responder, &[("indexNameBuilder", "simple")]).await;
    for words in ["401", "create_doc"] {
        assert!(sink.probe().await.unwrap_err().to_string().contains(words));
    }
    assert_eq!(sink.probe().await.unwrap(), "may write to flume");
    assert!(sink.probe().await.unwrap().contains("permissions are not checked"));
}

#[tokio::test]
async fn an_event_that_a_pipeline_reroutes_to_a_forbidden_index_is_only_a_suspect() {
    let responder: Responder = |_, request| {
        respond_with(request, |_, document| {
            (document["@message"] == "audit").then_some((403, "security_exception", "unauthorized"))
        })
    };
    let (mut sink, _) = sink(responder, &[("indexNameBuilder", "simple")]).await;
    let failure = sink.deliver(&batch(&["a", "audit"])).await.unwrap_err();
    assert_eq!((failure.is_suspicious(), failure.undelivered(2)), (true, vec![1]));
}

#[tokio::test]
async fn a_document_with_too_many_fields_is_refused_unless_it_can_be_deferred() {
    let responder: Responder = |_, request| {
        respond_with(request, |_, _| {
            Some((400, "illegal_argument_exception", "Limit of total fields [1000] has been exceeded"))
        })
    };
    let (mut sink, _) = sink(responder, &[("serializer", "json")]).await;
    assert_eq!(sink.deliver(&batch(&["{}"])).await.unwrap().refused.len(), 1);
    sink.expect_deferral();
    assert_eq!(sink.deliver(&batch(&["{}"])).await.unwrap().postponed.len(), 1);
}

#[test]
fn a_finished_batch_gets_a_new_time_and_an_unfinished_one_keeps_its_own() {
    let (events, mut arrivals) = (batch(&["unfinished", "finished"]), Arrivals::default());
    assert_eq!(arrivals.time_ms(&events[0].id, 10), 10);
    for now_ms in [11, 12] {
        assert_eq!(arrivals.time_ms(&events[1].id, now_ms), now_ms);
        arrivals.finish();
    }
    assert_eq!(arrivals.time_ms(&events[0].id, 13), 10);
}

#[test]
fn a_ttl_is_refused_unless_it_means_for_ever() {
    for (ttl, is_refused) in [("5d", true), ("30", true), ("0", false), ("-1", false)] {
        let mut settings = Settings::of_pairs("a1.sinks.k1", &[("hostNames", "localhost:9200"), ("ttl", ttl)]);
        make(&mut settings);
        assert_eq!(settings.has_errors(), is_refused, "{ttl}");
    }
}
