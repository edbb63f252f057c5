//! Parameters and settings that change a result: each has its effect, or gets an error.

use super::*;
use crate::Action;
use crate::Ignored;

/// A producer: it may register, but not configure.
struct Writer;

impl Access for Writer {
    fn may(&self, action: Action, _: Option<&str>) -> bool {
        action != Action::Configure
    }

    fn sees(&self, _: &str) -> bool {
        true
    }
}

fn with_property(body: Value, name: &str, value: &str) -> Value {
    with(body, "metadata", json!({"properties": {name: value}}))
}

#[test]
fn force_registers_an_incompatible_schema_for_those_who_may_change_the_level() {
    let mut node = Node::default();
    let (forced, other) = ("/subjects/s/versions?force=true", avro(&json!("int")));
    node.registered("s", &numbered(1));
    assert_eq!(code(&node.post("/subjects/s/versions?force=false", &other)), 40901);
    assert_eq!(node.call_as(&Writer, "POST", forced, &numbered(2))["version"], 2);
    assert_error(&node.call_as(&Writer, "POST", forced, &other), 40301, &["AlterConfigs"]);
    assert!(node.decide(&Unrestricted, "POST", forced, &other).unwrap().warnings[0].contains("force=true"));
    assert_eq!(node.post(forced, &other)["version"], 3);
    assert_eq!(code(&node.post(forced, &avro(&json!("nonsense")))), 42201);
}

#[test]
fn validate_fields_protects_reserved_names_in_all_formats() {
    let with_field = |name: &str| {
        [
            record("R", &json!([{"name": name, "type": "int"}])),
            json_schema(&json!({"type": "object", "properties": {name: {"type": "integer"}}})),
            protobuf(&format!("message M {{ int32 {name} = 1; }}")),
        ]
    };
    let reserving = |body: &Value, names: &str| with_property(body.clone(), "confluent:reserved", names);
    for (good, bad) in with_field("a").iter().zip(&with_field("b")) {
        let mut node = Node::default();
        node.registered("unchecked", &reserving(bad, "b"));
        let settings = json!({"validateFields": true, "compatibility": "NONE"});
        assert_eq!(node.put("/config", &settings), settings);
        node.registered("s", &reserving(good, "b, c"));
        assert_error(&node.register("s", bad), 40901, &["field b is reserved"]);
        assert_eq!(node.post("/compatibility/subjects/s/versions", bad)["is_compatible"], false);
        assert_error(&node.register("s", &reserving(good, "b")), 40901, &["reserves the field c"]);
        node.registered("s", &reserving(good, "b,c,d"));
    }
}

#[test]
fn settings_that_cannot_be_obeyed_are_ignored_and_the_others_apply() {
    for (name, value, part) in [
        ("validateRules", json!(true), Ignored::ValidateRules),
        ("aliasForDeks", json!("other"), Ignored::AliasForDeks),
    ] {
        let mut node = Node::default();
        assert_eq!(node.put("/config", &json!({name: value})), json!({}));
        let body = with(json!({"compatibility": "NONE"}), name, value);
        assert_eq!(node.ignored("PUT", "/config", &body), [part]);
        assert_eq!(node.put("/config", &body), json!({"compatibility": "NONE"}));
        assert_eq!(node.get("/config")["compatibilityLevel"], "NONE");
        assert_ne!(node.get("/config")[name], body[name]);
    }
    let defaults = json!({"compatibility": "FULL", "validateRules": false, "aliasForDeks": ""});
    assert_eq!(Node::default().ignored("PUT", "/config", &defaults), []);
}

#[test]
fn a_recursive_deletion_removes_the_modes_of_one_context() {
    let mut node = Node::default();
    let scopes = ["a", ":.c:a", ":.d:a"];
    for scope in scopes {
        node.put(&format!("/mode/{scope}"), &json!({"mode": "READONLY"}));
    }
    let mut left_after = |target: &str| {
        assert_eq!(code(&node.delete(target)), 200);
        scopes.map(|scope| code(&node.restarted().get(&format!("/mode/{scope}"))) == 200)
    };
    assert_eq!(left_after("/mode"), [true, true, true]);
    assert_eq!(left_after("/mode/:.c:?recursive=true"), [true, false, true]);
    assert_eq!(left_after("/mode?recursive=true"), [false, false, true]);
}

#[test]
fn the_version_in_the_metadata_advances_and_lookups_disregard_it() {
    let mut node = Node::default();
    let shown = |response: Value| response["metadata"]["properties"]["confluent:version"].clone();
    assert_eq!(shown(node.register("plain", &with(numbered(1), "version", json!(0)))), Value::Null);
    assert_eq!(shown(node.register("s", &with(numbered(1), "version", json!(1)))), "1");
    assert_eq!(shown(node.register("s", &numbered(2))), "2");
    let owned = with_property(numbered(3), "confluent:version", "0");
    assert_eq!([(); 2].map(|()| shown(node.register("s", &owned))), ["3", "3"]);
    assert_eq!(node.registered("s", &numbered(1)).1, 1);
    let again = with_property(numbered(1), "confluent:version", "4");
    assert_eq!([(); 2].map(|()| node.registered("s", &again).1), [4, 4]);
}

#[test]
fn filters_of_lists_have_their_effect() {
    let mut node = Node::default();
    let base = record("Base", &json!([]));
    let user = referring(record("U", &json!([{"name": "b", "type": "Base"}])), &[("Base", "base", 1)]);
    node.registered(":.prod:base", &base);
    let (id, _) = node.registered(":.prod:user", &user);
    node.registered("s", &numbered(1));
    node.registered(
        "s",
        &with(numbered(2), "ruleSet", json!({"domainRules": [{"name": "r", "type": "CEL"}]})),
    );

    assert_eq!(node.get("/contexts?contextPrefix=.p"), json!([".prod"]));
    for (query, count) in [
        ("ruleType=CEL", 1),
        ("ruleType=ENCRYPT", 0),
        ("ruleType=", 4),
        ("resourceType=topic", 0),
        ("lifecycle=NONE", 4),
    ] {
        assert_eq!(node.get(&format!("/schemas?{query}")).as_array().unwrap().len(), count, "{query}");
    }
    for (format, subject) in [("", "base"), ("qualified", ":.prod:base")] {
        let version = node.get(&format!("/subjects/:.prod:user/versions/1?referenceFormat={format}"));
        assert_eq!(version["references"][0]["subject"], subject);
    }
    node.delete("/subjects/s/versions/1");
    assert_eq!(node.get("/subjects/s/versions?deletedAsNegative=true"), json!([-1, 2]));
    node.delete("/subjects/:.prod:user");
    assert_eq!(node.get("/subjects/:.prod:base/versions/1/referencedby"), json!([]));
    assert_eq!(node.get("/subjects/:.prod:base/versions/1/referencedby?deleted=true"), json!([id]));
}

#[test]
fn tags_and_formats_count_as_ignored_only_where_they_would_change_the_result() {
    let mut node = Node::default();
    node.set_level("tagged", "NONE");
    let tagged = record("R", &json!([{"name": "f", "type": "int", "confluent:tags": ["PII"]}]));
    let propagating = |body: &Value| with(with(body.clone(), "schemaTagsToAdd", json!([])), "propagateSchemaTags", json!(true));
    node.registered("plain", &numbered(1));
    node.registered("tagged", &tagged);
    node.registered("p", &protobuf("message M { int32 a = 1; }"));
    let extended = json!({"schemaType": "PROTOBUF", "schema": "syntax = \"proto2\"; message M { extensions 5 to 9; }"});
    node.registered("e", &extended);
    let adding = with(numbered(2), "schemaTagsToAdd", json!([{"tags": ["PII"]}]));
    for (subject, body, expected) in [
        ("plain", propagating(&numbered(2)), None),
        ("tagged", propagating(&tagged), None),
        ("tagged", propagating(&numbered(1)), Some(Ignored::PropagateTags)),
        ("plain", adding.clone(), Some(Ignored::TagsToAdd)),
    ] {
        assert_eq!(
            node.ignored("POST", &format!("/subjects/{subject}/versions"), &body),
            expected.as_slice()
        );
    }
    for (subject, query, expected) in [
        ("plain", "findTags=*", None),
        ("tagged", "findTags=*", Some(Ignored::FindTags)),
        ("p", "format=ignore_extensions", None),
        ("e", "format=ignore_extensions", Some(Ignored::FormatWithoutExtensions)),
        ("p", "format=logical", Some(Ignored::LogicalFormat)),
    ] {
        let (plain, asking) = (
            format!("/subjects/{subject}/versions/1"),
            format!("/subjects/{subject}/versions/1?{query}"),
        );
        assert_eq!(node.ignored("GET", &asking, &Value::Null), expected.as_slice());
        assert_eq!(node.get(&asking), node.get(&plain));
    }
    assert_eq!(node.registered("plain", &adding).1, 2);
}

#[test]
fn a_version_does_not_lose_the_tags_that_a_rule_needs() {
    let mut node = Node::default();
    node.set_level("s", "NONE");
    let tagged = |name: &str| record("R", &json!([{"name": name, "type": "string", "confluent:tags": ["PII"]}]));
    let rules = json!({"domainRules": [{"name": "hide", "type": "ENCRYPT", "tags": ["PII"]}]});
    node.registered("s", &with(tagged("card"), "ruleSet", rules));
    for (name, value) in [
        ("propagateSchemaTags", json!(true)),
        ("schemaTagsToAdd", json!([{"tags": ["PII"]}])),
    ] {
        assert_error(&node.register("s", &with(numbered(1), name, value)), 422, &[name]);
    }
    assert_eq!(
        node.registered("s", &with(tagged("number"), "propagateSchemaTags", json!(true))).1,
        2
    );
    assert_eq!(node.get("/v1/metadata/deployment"), json!({"attributes": []}));
}
