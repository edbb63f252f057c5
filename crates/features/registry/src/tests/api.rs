//! Levels, deletion, modes, contexts, metadata, authorization and validation.

use dohle_schema::framing::SchemaId;

use super::*;
use crate::{Action, SubjectName};

#[test]
fn each_level_compares_in_its_directions_and_as_far_back_as_it_specifies() {
    let field = |kind: &str| record("R", &json!([{"name": "a", "type": kind}]));
    let levels = [
        "NONE",
        "BACKWARD",
        "BACKWARD_TRANSITIVE",
        "FORWARD",
        "FORWARD_TRANSITIVE",
        "FULL",
        "FULL_TRANSITIVE",
    ];
    let nullable = record("R", &json!([{"name": "a", "type": ["null", "long"]}]));
    let documented = record("R", &json!([{"name": "a", "type": "long", "doc": "d"}]));
    for (new, accepted) in [(nullable, "++-----"), (field("int"), "+--+---"), (documented, "++-+-+-")] {
        for (level, wanted) in levels.into_iter().zip(accepted.chars()) {
            let mut node = Node::default();
            node.set_level("s", "NONE");
            node.registered("s", &field("string"));
            node.registered("s", &field("long"));
            node.set_level("s", level);
            assert_eq!(
                node.post("/compatibility/subjects/s/versions", &new),
                json!({"is_compatible": wanted == '+'})
            );
            assert_eq!(
                node.post("/compatibility/subjects/s/versions/1", &new)["is_compatible"],
                level == "NONE"
            );
            assert_eq!(
                code(&node.register("s", &new)),
                if wanted == '+' { 200 } else { 40901 },
                "{level} {new}"
            );
            assert_eq!(node.registered("s", &field("string")), (1, 1));
        }
    }
}

#[test]
fn tests_of_compatibility_with_what_is_missing_invalid_or_of_another_type() {
    let mut node = Node::default();
    assert_eq!(
        node.post("/compatibility/subjects/s/versions/latest", &numbered(1))["is_compatible"],
        true
    );
    node.registered("s", &numbered(1));
    assert_eq!(code(&node.post("/compatibility/subjects/s/versions/2", &numbered(1))), 40402);
    assert_eq!(
        code(&node.post("/compatibility/subjects/s/versions/1", &avro(&json!("Nothing")))),
        42201
    );
    assert_error(&node.register("s", &json_schema(&json!({}))), 40901, &["type AVRO", "NONE"]);
}

#[test]
fn deletion_is_soft_first_and_keeps_ids_until_it_is_permanent() {
    let mut node = Node::default();
    (1..=3).for_each(|number| _ = node.registered("s", &numbered(number)));
    node.set_level("s", "FULL");
    assert_eq!(code(&node.delete("/subjects/s/versions/3?permanent=true")), 40407);
    assert_eq!(node.delete("/subjects/s/versions/latest"), 3);
    assert_eq!(
        [node.delete("/subjects/s/versions/3"), node.get("/subjects/s/versions/3")].map(|it| code(&it)),
        [40406, 40402]
    );
    assert_eq!(node.get("/subjects/s/versions/3?deleted=true")["deleted"], true);
    assert_eq!(node.post("/subjects/s?deleted=true", &numbered(3))["version"], 3);
    assert_eq!(node.get("/subjects/s/versions/-1")["version"], 2);
    assert_eq!(node.get("/subjects/s/versions?deletedOnly=true"), json!([3]));
    assert_eq!(node.get("/subjects/s/versions?deleted=true&offset=1&limit=1"), json!([2]));
    assert_eq!(node.get("/schemas?latestOnly=true")[0]["version"], 2);
    assert_eq!(code(&node.delete("/subjects/s?permanent=true")), 40405);
    assert_eq!(node.delete("/subjects/s"), json!([1, 2]));
    assert_eq!(
        [node.delete("/subjects/s"), node.get("/subjects/s/versions")].map(|it| code(&it)),
        [40404, 40401]
    );
    assert_eq!(
        (code(&node.get("/schemas/ids/1")), node.get("/schemas/ids/1/versions")),
        (200, json!([]))
    );
    assert_eq!(
        node.get("/schemas/ids/1/versions?deleted=true"),
        json!([{"subject": "s", "version": 1}])
    );
    assert_eq!(node.delete("/subjects/s?permanent=true"), json!([1, 2, 3]));
    assert_eq!(
        [node.get("/schemas/ids/1"), node.get("/config/s")].map(|it| code(&it)),
        [40403, 40408]
    );
}

#[test]
fn read_only_refuses_changes_and_serves_what_exists() {
    let mut node = Node::default();
    node.registered("s", &numbered(1));
    node.put("/mode", &json!({"mode": "READONLY"}));
    let refused = [
        node.register("s", &numbered(2)),
        node.delete("/subjects/s"),
        node.put("/config", &json!({"normalize": true})),
    ];
    assert_eq!(
        (refused.map(|it| code(&it)), node.registered("s", &numbered(1))),
        ([42205; 3], (1, 1))
    );
    assert_eq!(
        (code(&node.get("/mode/s")), &node.get("/mode/s?defaultToGlobal=true")["mode"]),
        (40409, &json!("READONLY"))
    );
    node.put("/mode/s", &json!({"mode": "READWRITE"}));
    assert_eq!(node.registered("s", &numbered(2)), (2, 2));
    node.put("/mode", &json!({"mode": "READONLY_OVERRIDE"}));
    assert_eq!(code(&node.register("s", &numbered(3))), 42205);
    node.delete("/mode");
    assert_eq!(
        (node.delete("/mode/s"), node.get("/mode")),
        (json!({"mode": "READWRITE"}), json!({"mode": "READWRITE"}))
    );
}

#[test]
fn a_context_has_its_own_ids_settings_and_references() {
    let mut node = Node::default();
    node.registered(":.:s", &avro(&json!("int")));
    assert_eq!(node.registered(":.c:base", &numbered(1)), (1, 1));
    let user = referring(record("User", &json!([{"name": "r", "type": "R"}])), &[("R", "base", 1)]);
    assert_eq!(node.post("/contexts/.c/subjects/user/versions", &user)["subject"], ":.c:user");
    assert_eq!(
        (node.get("/contexts"), node.get("/subjects")),
        (json!([".", ".c"]), json!([":.c:base", ":.c:user", "s"]))
    );
    assert_eq!(
        (node.get("/subjects?subjectPrefix="), node.get("/subjects?subjectPrefix=:.c:u")),
        (json!(["s"]), json!([":.c:user"]))
    );
    assert_eq!(node.get("/schemas/ids/1?subject=other")["schema"], r#""int""#);
    for target in [
        "/schemas/ids/1?subject=:.c:",
        "/schemas/ids/1?subject=base",
        "/contexts/.c/schemas/ids/1",
    ] {
        assert_eq!(node.get(target), node.get("/schemas/ids/1?subject=:.c:base"));
    }
    assert_eq!(node.get("/schemas/ids/2?subject=user")["subject"], ":.c:user");
    assert_eq!(
        [node.get("/schemas/ids/2"), node.delete("/subjects/:.c:base")].map(|it| code(&it)),
        [40403, 42206]
    );
    node.set_level("", "FULL");
    node.set_level(":.c:", "NONE");
    for (subject, level) in [("s", "FULL"), (":.c:user", "NONE"), (":.d:user", "FULL")] {
        assert_eq!(
            node.get(&format!("/config/{subject}?defaultToGlobal=true"))["compatibilityLevel"],
            level
        );
    }
}

#[test]
fn a_guid_is_the_md5_of_the_stored_text() {
    let mut node = Node::default();
    let guid = "095d71cf-1255-6b9d-5e33-0ad575b3df5d";
    assert_eq!(node.register("s", &avro(&json!({"type": "string"})))["guid"], guid);
    assert_eq!(node.get(&format!("/schemas/guids/{guid}/ids")), json!([{"context": ".", "id": 1}]));
    assert_eq!(code(&node.get("/schemas/guids/095d")), 40403);
}

#[test]
fn metadata_and_rules_belong_to_the_id_and_are_inherited_and_merged() {
    let mut node = Node::default();
    let major = |number: &str| json!({"properties": {"major": number}});
    node.put(
        "/config/s",
        &json!({"compatibilityGroup": "major", "overrideMetadata": {"properties": {"owner": "o"}}}),
    );
    let first = with(numbered(1), "metadata", major("1"));
    assert_eq!([(); 2].map(|()| node.registered("s", &first)), [(1, 1); 2]);
    assert_eq!(
        (node.registered("s", &numbered(1)), node.registered("t", &numbered(1))),
        ((1, 1), (2, 1))
    );
    assert_eq!(
        node.register("s", &numbered(2))["metadata"],
        json!({"properties": {"major": "1", "owner": "o"}})
    );
    let rules = json!({"domainRules": [{"name": "r", "type": "CEL", "kind": "CONDITION", "mode": "WRITE", "expr": "true"}]});
    let ruled = node.register("s", &json!({"ruleSet": rules}));
    assert_eq!((&ruled["version"], &ruled["ruleSet"]), (&json!(3), &rules));
    assert_eq!(code(&node.register("s", &avro(&json!("int")))), 40901);
    assert_eq!(node.registered("s", &with(avro(&json!("int")), "metadata", major("2"))).1, 4);
    assert_eq!(node.restarted().get("/subjects/s/metadata?key=major&value=1"), ruled);
}

#[test]
fn bad_requests_report_what_is_allowed() {
    let mut node = Node::default();
    assert_error(&node.get("/subjects/s/versions/0"), 42202, &["latest"]);
    assert_error(&node.get("/subjects/a%00b/versions"), 42208, &["control character"]);
    assert_error(&node.get("/subjects/%ff/versions"), 400, &["UTF-8"]);
    assert_error(&node.get("/subjects?limit=all"), 400, &["limit=all"]);
    assert_error(
        &node.put("/config", &json!({"compatibility": "MOSTLY"})),
        42203,
        &["FULL_TRANSITIVE"],
    );
    assert_error(&node.put("/config", &json!({"level": "FULL"})), 42203, &["compatibility"]);
    assert_error(&node.put("/mode", &json!({})), 42204, &["READONLY"]);
    assert_error(&node.register(":.c:", &numbered(1)), 42208, &["empty"]);
    assert_error(&node.register("s", &json!([])), 400, &["JSON object"]);
    assert_error(
        &node.register("s", &json!({"schema": {"type": "int"}})),
        42201,
        &["must be a string"],
    );
    assert_error(
        &node.register("s", &with(numbered(1), "schemaType", json!("XML"))),
        42201,
        &["PROTOBUF"],
    );
    assert_error(
        &node.register("s", &with(numbered(1), "version", json!(4))),
        42201,
        &["is 1, not 4"],
    );
    assert_error(
        &node.register("s", &with(numbered(1), "metadata", json!({"tags": 1}))),
        422,
        &["metadata"],
    );
    assert_error(
        &node.register("s", &with(numbered(1), "ruleSet", json!({"domainRules": [{}]}))),
        42210,
        &["name"],
    );
    assert_error(
        &node.register("s", &referring(numbered(1), &[("A", "a", 1)])),
        42201,
        &["register that first"],
    );
    assert!(node.log.is_empty());
}

/// May read and register for one topic.
struct Producer(&'static str);

impl Access for Producer {
    fn may(&self, action: Action, topic: Option<&str>) -> bool {
        topic == Some(self.0) && matches!(action, Action::Read | Action::Register)
    }

    fn sees(&self, topic: &str) -> bool {
        topic == self.0
    }
}

#[test]
fn no_route_shows_or_changes_the_subjects_of_another_topic() {
    let mut node = Node::default();
    let guid = node.register(":.c:secret-value", &numbered(1))["guid"].as_str().unwrap().to_owned();
    node.registered("secret-value", &numbered(1));
    node.put("/config/own-key", &json!({"alias": "secret-value"}));
    assert_eq!(node.get("/subjects/own-key/versions/1")["subject"], "secret-value");
    let (mut call, body) = (
        |method, target: &str, body: &Value| node.call_as(&Producer("own"), method, target, body),
        numbered(1),
    );
    for (method, targets) in [
        (
            "GET",
            "/schemas/ids/1 /schemas/ids/1/schema /schemas/ids/1/subjects /subjects/own-key/versions/1 /config/secret-value",
        ),
        (
            "GET",
            &format!("/schemas/guids/{guid} /subjects/secret-value/versions /subjects/secret-value/metadata /mode/secret-value"),
        ),
        (
            "POST",
            "/subjects/secret-value /subjects/secret-value/versions /compatibility/subjects/secret-value/versions",
        ),
        ("PUT", "/config /config/own-value /config/:.c: /mode /mode/own-value"),
        ("DELETE", "/subjects/own-value /subjects/own-value/versions/1 /config /mode"),
    ] {
        targets
            .split(' ')
            .for_each(|target| assert_eq!(code(&call(method, target, &body)), 40301, "{method} {target}"));
    }
    let referrer = referring(avro(&json!(["R"])), &[("R", "secret-value", 1)]);
    assert_error(
        &call("POST", "/subjects/own-value/versions", &referrer),
        40301,
        &["Describe on the topic secret"],
    );
    assert_eq!(
        ["/subjects", "/schemas", "/contexts"].map(|target| call("GET", target, &body)),
        [json!([]), json!([]), json!(["."])]
    );
    assert_eq!(call("POST", "/subjects/own-value/versions", &body)["id"], 1);
    assert_eq!(call("GET", "/schemas/ids/1/subjects", &body), json!(["own-value"]));
}

#[test]
fn an_id_is_valid_only_under_the_subject_of_the_strategy_and_while_it_is_not_deleted() {
    let mut node = Node::default();
    node.registered("t-value", &numbered(1));
    node.registered("t-R", &numbered(2));
    let file = "package p; message First {} message Second { required int32 a = 1; }";
    node.registered("p.Second", &json!({"schemaType": "PROTOBUF", "schema": file}));
    let names = [
        SubjectName::Exactly("t-value".to_owned()),
        SubjectName::RecordAfter("t-".to_owned()),
        SubjectName::RecordAfter(String::new()),
    ];
    let valid =
        |node: &Node, name| Vec::from_iter((0..5).filter(|id| node.registry.validate_id(SchemaId::Id(*id), name, None, true).is_ok()));
    assert_eq!(names.each_ref().map(|name| valid(&node, name)), [[1], [2], [3]]);
    node.delete("/subjects/t-value");
    assert_eq!(valid(&node, &names[0]), [0; 0]);
}

#[test]
fn a_subject_with_two_contexts_cannot_replace_a_version() {
    let mut node = Node::default();
    node.registered("s", &numbered(1));
    node.put("/config/alias", &json!({"alias": ":.:s"}));
    for subject in [":.::.:s", ":.::.:"] {
        assert_error(&node.register(subject, &avro(&json!("int"))), 42208, &["more than one context"]);
    }
    assert_eq!(code(&node.put("/config/alias", &json!({"alias": ":.::.:s"}))), 42208);
    assert_eq!(node.get("/subjects/alias/versions/1")["id"], 1);
}

struct Owner(&'static str);

impl Access for Owner {
    fn may(&self, _: Action, topic: Option<&str>) -> bool {
        topic == Some(self.0)
    }

    fn sees(&self, topic: &str) -> bool {
        topic == self.0
    }
}

#[test]
fn the_owner_of_a_topic_cannot_choose_ids() {
    let mut node = Node::default();
    let mut set_mode = |mode: &str| node.call_as(&Owner("own"), "PUT", "/mode/own-value", &json!({"mode": mode}));
    assert_error(&set_mode("IMPORT"), 40301, &["AlterConfigs on the cluster"]);
    assert_eq!(set_mode("READONLY"), json!({"mode": "READONLY"}));
}
