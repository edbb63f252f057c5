//! Schemas that another registry has accepted.

use super::*;

fn typed(name: &str, types: &[Value]) -> Value {
    let fields = types
        .iter()
        .enumerate()
        .map(|(at, kind)| json!({"name": format!("f{at}"), "type": kind}));
    json!({"type": "record", "name": name, "fields": fields.collect::<Value>()})
}

#[test]
fn a_successor_may_keep_flaws_but_not_add_one() {
    let version = |defaults: &[Value]| {
        let fields = defaults
            .iter()
            .enumerate()
            .map(|(at, default)| json!({"name": format!("f{at}"), "type": "int", "default": default}));
        record("eu-shop.Order", &fields.collect())
    };
    let key = r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}"#;
    let mut node = Node::adopting(&[(key, with(version(&[json!("none")]), "id", json!(4)))]);
    assert_error(&node.register("s", &version(&[json!("none"), json!(null)])), 42201, &["'f1'"]);
    let successor = version(&[json!("none"), json!(0)]);
    assert_eq!(node.post("/compatibility/subjects/s/versions", &successor)["is_compatible"], true);
    assert_eq!(node.registered("s", &successor), (5, 2));
    assert_error(&node.register("new", &version(&[])), 42201, &["eu-shop"]);
    node.put("/config", &json!({"validateNewSchemas": false}));
    assert_eq!(node.restarted().registered("new", &version(&[])), (6, 1));
}

#[test]
fn an_old_flaw_does_not_hide_a_new_one() {
    let json = [json!({"minLength": "1"}), json!({"minLength": "1", "required": "id"})].map(|schema| json_schema(&schema));
    let proto = ["", "Lost b = 2;"].map(|more| protobuf(&format!("message M {{ Gone a = 1; {more} }}")));
    for [old, new] in [json, proto] {
        let key = r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}"#;
        let mut node = Node::adopting(&[(key, with(old, "id", json!(4)))]);
        assert_error(&node.register("s", &new), 42201, &["validateNewSchemas=false"]);
        node.put("/config/s", &json!({"validateNewSchemas": false}));
        assert_eq!(node.registered("s", &new), (5, 2));
    }
}

#[test]
fn referenced_schemas_may_repeat_a_record_but_not_change_it() {
    let mut node = Node::default();
    let money = |cents: &str| typed("Money", &[json!(["null", "Money", typed("Cents", &[json!(cents)])])]);
    for (event, cents) in [("Paid", "long"), ("Refunded", "long"), ("Odd", "string")] {
        node.registered(event, &avro(&typed(event, &[money(cents)])));
    }
    let union = |other| referring(avro(&json!(["Paid", other])), &[("Paid", "Paid", 1), (other, other, 1)]);
    node.registered("s", &union("Refunded"));
    node.registered("own", &referring(avro(&json!([money("long"), "Paid"])), &[("Paid", "Paid", 1)]));
    assert_error(&node.register("t", &union("Odd")), 42201, &["Cents", "different fields"]);
}

#[test]
fn one_name_for_two_schemas_is_refused() {
    let mut node = Node::default();
    for (subject, number) in [("shared", 1), ("shared", 2), ("copy", 1)] {
        node.registered(subject, &numbered(number));
    }
    node.registered("user", &referring(avro(&typed("User", &[json!("R")])), &[("R", "shared", 1)]));
    let both = |subject, version| referring(avro(&json!(["User", "R"])), &[("User", "user", 1), ("R", subject, version)]);
    assert_error(
        &node.register("s", &both("shared", 2)),
        42201,
        &["reference R", "version 1 of shared", "version 2 of shared"],
    );
    node.registered("s", &both("copy", 1));
}

#[test]
fn an_imported_message_may_move_to_another_package() {
    let mut node = Node::default();
    let mut register = |package: &str, name: &str, kind: &str| {
        let text = format!("package {package}; message {name} {{ message Unit {{ {kind} cents = 1; }} Unit unit = 1; }}");
        node.registered(package, &protobuf(&text));
        let order = protobuf(&format!(
            "import \"m.proto\"; message Order {{ map<string, {package}.{name}> totals = 1; }}"
        ));
        code(&node.register("s", &referring(order, &[("m.proto", package, 1)])))
    };
    assert_eq!([register("a.beta", "Money", "int64"), register("b", "Money", "int64")], [200, 200]);
    assert_eq!([register("c", "Money", "string"), register("d", "Cash", "int64")], [40901, 40901]);
}

#[test]
fn aliases_and_subjects_without_versions_can_be_listed() {
    let mut node = Node::default();
    node.registered("s", &numbered(1));
    node.put("/config/retry", &json!({"alias": "s"}));
    assert_eq!(node.get("/schemas?aliases=true")[0]["aliases"], json!(["retry"]));
    assert_eq!(
        [node.get("/subjects"), node.get("/subjects?configured=true")],
        [json!(["s"]), json!(["retry", "s"])]
    );
}
