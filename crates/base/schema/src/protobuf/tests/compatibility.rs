//! The rules of compatibility.

use super::{assert_has, parse, parse_with, proto3};
use crate::Comparison;

const OTHERS: &str = "message A {} message B {} enum E { E0 = 0; } enum F { F0 = 0; }";

/// Compares two bodies of a message. Those with `required` are proto2.
fn compare(old: &str, new: &str) -> Comparison {
    let syntax = if old.contains("required") || new.contains("required") {
        "proto2"
    } else {
        "proto3"
    };
    let [old, new] = [old, new].map(|body| parse(&format!("syntax = '{syntax}'; message M {{ {body} }} {OTHERS}")));
    new.can_read(&old)
}

#[test]
fn types_change_only_within_their_family() {
    let families = [
        "int32 int64 uint32 uint64 bool E F",
        "sint32 sint64",
        "string bytes",
        "fixed32 sfixed32",
        "fixed64 sfixed64",
        "float",
        "double",
        "A",
        "B",
        "map<int32,A> map<int64,A>",
        "map<string,A>",
        "map<int32,B>",
    ];
    let schemas = families.iter().flat_map(|family| family.split(' ').map(move |ty| (family, ty)));
    let schemas: Vec<_> = schemas
        .map(|(family, ty)| (family, parse(&proto3(&format!("message M {{ {ty} f = 1; }} {OTHERS}")))))
        .collect();
    for (old_family, old) in &schemas {
        for (new_family, new) in &schemas {
            let is_narrowing = |message: &String| message.contains("some values cannot be read");
            assert_eq!(
                new.can_read(old).incompatibilities.iter().all(is_narrowing),
                old_family == new_family,
                "{}{}",
                old.text(),
                new.text()
            );
        }
    }
}

#[test]
fn allowed_changes_pass() {
    for (old, new) in [
        ("int32 a = 1; int32 b = 2;", "int32 renamed = 1; int32 c = 3; message New {}"),
        (
            "map<string, int32> a = 1; map<string, A> gone = 2;",
            "map<string, int32> renamed = 1;",
        ),
        ("enum G { X = 0; Y = 1; } enum Gone { Z = 0; }", "enum G { W = 0; }"),
        ("int32 a = 1;", "optional int32 a = 1;"),
        ("optional string a = 1;", "repeated string a = 1;"),
        ("oneof o { int32 a = 1; }", "oneof o { int32 a = 1; int32 b = 2; }"),
        ("oneof o { int32 a = 1; int32 b = 2; }", "oneof o { int32 a = 1; } int32 b = 2;"),
        (
            "oneof o { int32 a = 1; int32 b = 2; }",
            "oneof renamed { int32 a = 1; int32 b = 2; }",
        ),
        ("oneof o { int32 a = 1; int32 b = 2; }", ""),
        ("int32 a = 1;", "oneof o { int32 a = 1; int32 b = 2; }"),
    ] {
        assert_eq!(compare(old, new).incompatibilities, [""; 0], "{old} to {new}");
    }
}

#[test]
fn a_refusal_names_the_field_and_a_way_out() {
    for (old, new, expected) in [
        (
            "int32 a = 1;",
            "string a = 1;",
            "field M.a (number 1) is string for the reader and int32 for the writer: keep the type, or reserve",
        ),
        (
            "message N {}",
            "",
            "the writer has the message M.N, and the reader does not: keep the message",
        ),
        ("required int32 a = 1;", "", "field M.a (number 1) is required by the writer"),
        ("optional string a = 1;", "required string a = 1;", "is required by the reader"),
        (
            "required int32 a = 1;",
            "optional int32 a = 1;",
            "is optional for the reader and required for the writer",
        ),
        ("optional int32 a = 1;", "repeated int32 a = 1;", "keep the label"),
        (
            "oneof o { int32 a = 1; int32 b = 2; }",
            "oneof o { int32 a = 1; }",
            "field M.b (number 2) is in the writer's oneof o",
        ),
        (
            "oneof o { int32 a = 1; int32 b = 2; }",
            "oneof p { int32 a = 1; }",
            "field M.b (number 2) is in the writer's oneof o",
        ),
        (
            "int32 a = 1; int32 b = 2;",
            "oneof o { int32 a = 1; int32 b = 2; }",
            "the writer can set both",
        ),
        (
            "oneof o { int32 a = 1; } int32 b = 2;",
            "oneof o { int32 a = 1; int32 b = 2; }",
            "the writer can set both",
        ),
    ] {
        let found = compare(old, new).incompatibilities;
        assert_eq!(found.len(), 1, "{old} to {new}: {found:?}");
        assert_has(&found[0], expected);
    }
}

#[test]
fn case_13_a_renamed_oneof_another_package_and_a_new_required_field_are_refused() {
    assert_has(
        &compare("oneof o { int32 a = 1; }", "oneof p { string a = 1; }").incompatibilities[0],
        "field M.a",
    );
    assert_has(
        &parse("package b; message M {}")
            .can_read(&parse("package a; message M {}"))
            .incompatibilities[0],
        "the package is 'b'",
    );
    assert_has(&compare("", "required int32 a = 1;").incompatibilities[0], "make it optional");
}

#[test]
fn changes_that_lose_data_are_refused() {
    assert_eq!(
        compare("int32 a = 1; string b = 2;", "int64 a = 1; bytes b = 2;").incompatibilities,
        [""; 0]
    );
    for (old, new) in [
        ("int64 a = 1;", "int32 a = 1;"),
        ("int32 a = 1;", "uint64 a = 1;"),
        ("bytes a = 1;", "string a = 1;"),
        ("repeated string a = 1;", "string a = 1;"),
    ] {
        assert_eq!(compare(old, new).incompatibilities.len(), 1, "{old}");
    }
}

#[test]
fn case_08_the_used_messages_of_references_are_compared() {
    let with = |reference| parse_with(&proto3("import 'r'; message M { R r = 1; }"), &[("r", reference)]).unwrap();
    let old = with("message R { optional R next = 1; optional int32 n = 2; } message Unused {}");
    assert_eq!(with("message R { optional R next = 1; }").can_read(&old).incompatibilities, [""; 0]);
    assert_has(
        &with("message R { optional string n = 2; }").can_read(&old).incompatibilities[0],
        "field R.n",
    );
}
