//! Requests on which other registries have gone wrong.

use super::*;

#[test]
fn case_01_other_spellings_of_a_schema_have_its_id() {
    let mut node = Node::default();
    assert_eq!(node.register("s", &avro(&json!({"type": "string"})))["schema"], r#""string""#);
    let plain = r#"{"type":"record","name":"A","namespace":"n","fields":[{"name":"b","type":{"type":"record","name":"B","fields":[]}}]}"#;
    let other = r#"{ "fields": [{"type": {"name": "B", "namespace": "n", "fields": [], "type": "record"}, "name": "b"}],
        "name": "n.A", "type": "record" }"#;
    let other = json!({"schema": other});
    assert_eq!(node.registered("a", &json!({"schema": plain})), (2, 1));
    assert_eq!((node.registered("a", &other), node.registered("b", &other)), ((2, 1), (2, 1)));
    assert_eq!(node.post("/subjects/a", &other)["schema"], plain);
}

#[test]
fn case_02_what_is_served_is_found_with_and_without_normalize() {
    let bodies = [
        json!({"schema": r#"{"type":"record","name":"A","z":1,"a":2,"fields":[]}"#}),
        json!({"schemaType": "JSON", "schema": r#"{"type": "object", "properties": {"z": {}, "a": {}}}"#}),
        protobuf("package p; message A { B z = 2; int32 a = 1; } message B {}"),
    ];
    for (body, registered_as) in bodies.iter().flat_map(|body| [(body, "false"), (body, "true")]) {
        let mut node = Node::default();
        assert_eq!(node.post(&format!("/subjects/s/versions?normalize={registered_as}"), body)["id"], 1);
        let served = node.get("/schemas/ids/1");
        for query in ["normalize=false", "normalize=true"] {
            assert_eq!(node.post(&format!("/subjects/s?{query}"), &served)["version"], 1, "{served}");
        }
        assert_eq!(node.register("other", &served)["id"], 1, "{served}");
    }
}

#[test]
fn case_03_a_doc_default_logical_type_or_attribute_makes_a_new_version() {
    let mut node = Node::default();
    let fields = [
        json!({"name": "a", "type": "long"}),
        json!({"name": "a", "type": "long", "doc": "d"}),
        json!({"name": "a", "type": "long", "default": 1}),
        json!({"name": "a", "type": {"type": "long", "logicalType": "timestamp-millis"}}),
        json!({"name": "a", "type": "long", "owner": "o"}),
    ];
    for (number, field) in (1..).zip(fields) {
        assert_eq!(node.registered("s", &record("R", &json!([field]))), (number, number));
    }
}

#[test]
fn case_04_errors_have_two_fields_and_the_codes_that_serializers_expect() {
    let mut node = Node::default();
    assert_eq!(
        node.get("/dek-registry/v1/keks"),
        json!({"error_code": 404, "message": "HTTP 404 Not Found"})
    );
    assert_eq!(node.get("/associations/resources/-/orders?resourceType=topic"), json!([]));
    assert_eq!(code(&node.post("/subjects/s", &numbered(1))), 40401);
    node.registered("s", &numbered(1));
    assert_eq!(code(&node.post("/subjects/s", &numbered(2))), 40403);
    assert_eq!(code(&node.delete("/schemas/ids/1")), 405);
}

#[test]
fn case_05_nulls_and_unknown_fields_are_taken_and_responses_name_type_and_references() {
    let mut node = Node::default();
    let body = json!({"schema": "\"int\"", "schemaType": null, "references": [], "metadata": null, "id": -1, "version": 0, "new": {}});
    assert_eq!(node.registered("plain", &body), (1, 1));
    node.registered("base", &json_schema(&json!({"type": "string"})));
    let body = referring(json_schema(&json!({"$ref": "base.json"})), &[("base.json", "base", 1)]);
    let guid = node.register("s", &body)["guid"].as_str().unwrap().to_owned();
    let responses = [
        node.register("s", &body),
        node.post("/subjects/s", &body),
        node.get("/subjects/s/versions/latest"),
        node.get("/schemas/ids/3"),
        node.get(&format!("/schemas/guids/{guid}")),
        node.get("/schemas?subjectPrefix=s")[0].clone(),
    ];
    for response in responses {
        assert_eq!(
            (&response["schemaType"], &response["references"]),
            (&body["schemaType"], &body["references"])
        );
    }
}

#[test]
fn case_06_a_serialized_descriptor_has_the_id_of_its_text() {
    let mut node = Node::default();
    node.registered("base", &protobuf("package p; message Base { int32 a = 1; }"));
    let text = protobuf("package p; import \"base.proto\"; message A { .p.Base base = 1; }");
    let text = referring(text, &[("base.proto", "base", 1)]);
    assert_eq!(node.registered("s", &text), (2, 1));
    let serialized = node.get("/schemas/ids/2?format=serialized");
    assert!(!serialized["schema"].as_str().unwrap().contains(' '), "{serialized}");
    assert_eq!(node.get("/subjects/s/versions/1/schema?format=serialized"), serialized["schema"]);
    assert_eq!(
        (node.registered("s", &serialized), node.registered("t", &serialized)),
        ((2, 1), (2, 1))
    );
    assert!(node.get("/subjects/t/versions/1/schema").as_str().unwrap().contains("message A {"));
}

#[test]
fn case_07_well_known_imports_need_no_reference_and_may_have_one() {
    let mut node = Node::default();
    let user = protobuf("import \"google/protobuf/timestamp.proto\"; message A { google.protobuf.Timestamp at = 1; }");
    assert_eq!(node.registered("s", &user), (1, 1));
    let subject = "google%2Fprotobuf%2Ftimestamp.proto";
    node.registered(
        subject,
        &protobuf("package google.protobuf; message Timestamp { int64 seconds = 1; int32 nanos = 2; }"),
    );
    let path = "google/protobuf/timestamp.proto";
    assert_eq!(node.registered("t", &referring(user, &[(path, path, 1)])), (3, 1));
}

#[test]
fn case_08_references_nest_meet_and_protect_what_they_name() {
    let mut node = Node::default();
    node.registered("lib%2Fbase", &record("Base", &json!([])));
    for name in ["Left", "Right"] {
        let body = record(name, &json!([{"name": "base", "type": "Base"}]));
        node.registered(name, &referring(body, &[("Base", "lib/base", -1)]));
    }
    let union = referring(avro(&json!(["Left", "Right"])), &[("Left", "Left", 1), ("Right", "Right", 1)]);
    assert_eq!(node.register("union", &union)["schema"], r#"["Left","Right"]"#);
    assert_eq!(
        node.get("/schemas/ids/2")["references"],
        json!([{"name": "Base", "subject": "lib/base", "version": 1}])
    );
    assert_eq!(node.get("/subjects/lib%2Fbase/versions/1/referencedby"), json!([2, 3]));
    assert_error(&node.delete("/subjects/Left"), 42206, &["version 1 of subject 'union'"]);
    assert_eq!(code(&node.delete("/subjects/Left/versions/1")), 42206);
    assert_eq!(
        (node.delete("/subjects/union"), node.delete("/subjects/Left")),
        (json!([1]), json!([1]))
    );
    assert_error(&node.register("again", &union), 42201, &["version 1 of subject Left"]);
    assert_eq!(code(&node.delete("/subjects/Left?permanent=true")), 42206);
    node.delete("/subjects/union?permanent=true");
    assert_eq!(node.delete("/subjects/Left?permanent=true"), json!([1]));
}

#[test]
fn case_09_a_soft_deleted_schema_returns_with_its_id_and_a_new_version() {
    let mut node = Node::default();
    node.registered("s", &numbered(1));
    node.registered("s", &numbered(2));
    assert_eq!(node.delete("/subjects/s"), json!([1, 2]));
    assert_eq!(node.registered("s", &numbered(1)), (1, 3));
    for mut node in [node.restarted(), node] {
        assert_eq!(
            (node.get("/subjects"), node.get("/subjects/s/versions")),
            (json!(["s"]), json!([3]))
        );
    }
}

#[test]
fn case_10_an_import_can_be_repeated_and_new_ids_lie_above_it() {
    let mut node = Node::default();
    let imported = |number, id, version| with(with(numbered(number), "id", json!(id)), "version", json!(version));
    assert_error(&node.register("s", &imported(1, 70, 5)), 42205, &["not in import mode"]);
    node.put("/mode", &json!({"mode": "IMPORT"}));
    assert_eq!([(); 2].map(|()| node.registered("s", &imported(1, 70, 5))), [(70, 5); 2]);
    assert_eq!(node.log.len(), 2);
    assert_eq!(
        node.get("/schemas/ids/70")["schema"],
        numbered(1)["schema"],
        "the text is not printed again"
    );
    assert_error(&node.register("t", &imported(2, 70, 1)), 42205, &["id 70"]);
    assert_eq!(code(&node.register("s", &imported(2, 71, 5))), 42207);
    assert_error(&node.register("s", &numbered(2)), 42205, &["needs an id"]);
    assert_eq!(node.registered("s", &imported(2, 9, 2)), (9, 2));
    node.put("/mode", &json!({"mode": "READWRITE"}));
    assert_eq!(
        (node.registered("s", &numbered(1)), node.registered("s", &numbered(3))),
        ((70, 5), (71, 6))
    );
    assert_error(&node.put("/mode/s", &json!({"mode": "IMPORT"})), 42205, &["force=true"]);
    assert_eq!(code(&node.put("/mode/s?force=true", &json!({"mode": "import"}))), 200);
    assert_eq!(code(&node.put("/mode/t", &json!({"mode": "IMPORT"}))), 200);
}

#[test]
fn case_11_enums_and_aliases_are_checked_in_the_direction_of_the_level() {
    let mut node = Node::default();
    let symbols = |symbols: &[&str]| avro(&json!({"type": "enum", "name": "E", "symbols": symbols}));
    node.set_level("e", "FORWARD");
    node.registered("e", &symbols(&["A"]));
    assert_error(
        &node.register("e", &symbols(&["A", "NEW"])),
        40901,
        &["FORWARD", "Version 1 cannot read", "NEW"],
    );
    node.set_level("e", "BACKWARD");
    assert_eq!(node.registered("e", &symbols(&["A", "NEW"])).1, 2);
    node.registered("r", &record("n.Old", &json!([{"name": "a", "type": "int"}])));
    let renamed = |alias| {
        let field = json!({"name": "b", "type": "int", "aliases": ["a"]});
        avro(&json!({"type": "record", "name": "m.New", "aliases": [alias], "fields": [field]}))
    };
    assert_eq!(code(&node.register("r", &renamed("Old"))), 40901);
    assert_eq!(node.registered("r", &renamed("n.Old")).1, 2);
}

#[test]
fn case_12_a_stored_schema_with_a_wrong_default_is_served_found_and_succeeded() {
    let lax = record("R", &json!([{"name": "a", "type": "int", "default": "none"}]));
    let key = r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}"#;
    let mut node = Node::adopting(&[(key, with(lax.clone(), "id", json!(4)))]);
    assert_eq!(node.get("/schemas/ids/4")["schema"], lax["schema"]);
    assert_eq!((node.registered("s", &lax), code(&node.register("new", &lax))), ((4, 1), 42201));
    assert_eq!(node.registered("s", &record("R", &json!([{"name": "a", "type": "long"}]))), (5, 2));
}

#[test]
fn case_13_a_renamed_oneof_does_not_hide_a_change_of_type() {
    let mut node = Node::default();
    node.registered("s", &protobuf("message A { oneof old { int32 amount = 1; } }"));
    assert_error(
        &node.register("s", &protobuf("message A { oneof new { string amount = 1; } }")),
        40901,
        &["amount"],
    );
    assert_eq!(
        code(&node.register("s", &protobuf("package p; message A { oneof old { int32 amount = 1; } }"))),
        40901
    );
}

#[test]
fn case_14_recursive_deep_huge_and_remote_schemas_get_a_response() {
    let mut node = Node::default();
    let tree = |doc| json_schema(&json!({"title": doc, "type": "object", "properties": {"child": {"$ref": "#"}}}));
    assert_eq!((node.registered("s", &tree("a")).1, node.registered("s", &tree("b")).1), (1, 2));
    for target in ["http://schemas.invalid/a.json", "file:///a.json"] {
        assert_eq!(code(&node.register("t", &json_schema(&json!({"$ref": target})))), 42201);
    }
    let deep = format!("{}{{}}{}", r#"{"oneOf":["#.repeat(20_000), "]}".repeat(20_000));
    for kind in ["AVRO", "JSON"] {
        assert_eq!(code(&node.register("t", &json!({"schemaType": kind, "schema": deep}))) / 100, 422);
    }
    let huge = format!("\"{}\"", " ".repeat(dohle_schema::limits::SCHEMA_BYTES_MAX));
    assert_error(&node.register("t", &json!({"schema": huge})), 42209, &["at most 4194304"]);
}

#[test]
fn case_15_the_message_about_an_open_object_reports_what_to_do() {
    let mut node = Node::default();
    let object = |properties| json_schema(&json!({"type": "object", "properties": properties}));
    node.registered("s", &object(json!({})));
    let grown = object(json!({"email": {"type": "string"}}));
    assert_error(&node.register("s", &grown), 40901, &["email", "additionalProperties", "LENIENT"]);
    node.put("/config/s", &json!({"compatibilityPolicy": "LENIENT"}));
    assert_eq!(node.registered("s", &grown).1, 2);
}

#[test]
fn case_21_a_changed_decimal_scale_needs_force_or_an_import() {
    let mut node = Node::default();
    let decimal = |scale| json!({"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": scale});
    let priced = |scale| record("R", &json!([{"name": "price", "type": decimal(scale)}]));
    node.registered("s", &priced(2));
    let tested = node.post("/compatibility/subjects/s/versions/latest", &priced(3));
    assert_eq!(tested["is_compatible"], false);
    assert_error(&node.register("s", &priced(3)), 40901, &["price", "scale 2"]);
    assert_eq!(node.post("/subjects/s/versions?force=true", &priced(3))["version"], 2);
    assert_eq!((node.registered("s", &priced(2)).1, node.registered("s", &priced(3)).1), (1, 2));
    node.put("/mode/imported", &json!({"mode": "IMPORT"}));
    for scale in [4, 5] {
        let mut body = priced(scale);
        body["id"] = json!(10 + scale);
        assert_eq!(node.registered("imported", &body).0, 10 + scale);
    }
}
