//! Checks the filter against an evaluator that shares no code with it, and follows the manual: on generated records and conditions.

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use super::{DeclaredNames, FieldFilter};

const NAMES: &[&str] = &["a", "b"];
const STEPS: &[&str] = &["a", "b", "a", "b", "0", "1"];
const TEXTS: &[&str] = &["", "null", "true", "10", "9.5", "2027-01-01", "2026-12-31", "é \"x\" && y"];
const OPERATORS: &[&str] = &["=", "!=", "<", "<=", ">", ">=", "~"];

/// A path, an operator and an operand.
type Comparison = (Vec<&'static str>, &'static str, Value);

fn scalar() -> impl Strategy<Value = Value> {
    prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        select(vec![json!(-1), json!(0), json!(9.5), json!(10), json!(2027)]),
        select(TEXTS).prop_map(Value::from),
    ]
}

fn record() -> impl Strategy<Value = Value> {
    let object = |inner: BoxedStrategy<Value>| btree_map(select(NAMES), inner, 1..3).prop_map(|members| json!(members));
    let field = scalar().prop_recursive(2, 6, 2, move |inner| {
        prop_oneof![vec(inner.clone(), 0..3).prop_map(Value::Array), object(inner)]
    });
    object(field.boxed())
}

/// The value itself, or all that its arrays hold.
fn elements(value: &Value) -> Vec<&Value> {
    value
        .as_array()
        .map_or(vec![value], |items| items.iter().flat_map(elements).collect())
}

fn values_at<'a>(record: &'a Value, path: &[&str]) -> Vec<&'a Value> {
    let mut found = vec![record];
    for step in path {
        found = match step.parse::<usize>() {
            Ok(index) => found.into_iter().filter_map(|value| value.get(index)).collect(),
            Err(_) => found.into_iter().flat_map(elements).filter_map(|value| value.get(*step)).collect(),
        };
    }
    found.into_iter().flat_map(elements).collect()
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn is_true(value: &Value, operator: &str, operand: &Value) -> bool {
    let number = |value: &Value| text(value).parse::<f64>().ok();
    match (operator, value, operand) {
        ("!=", ..) => !is_true(value, "=", operand),
        (">", ..) => is_true(value, ">=", operand) && !is_true(value, "=", operand),
        ("<", ..) => is_true(value, "<=", operand) && !is_true(value, "=", operand),
        ("=", Value::Null, _) | ("=", _, Value::Null) => value == operand,
        (_, Value::Null, _) => false,
        ("~", ..) => text(value).contains(&text(operand)),
        ("=", _, Value::Number(_)) => number(value) == number(operand),
        (">=", _, Value::Number(_)) => number(value).is_some() && number(value) >= number(operand),
        ("<=", _, Value::Number(_)) => number(value).is_some() && number(value) <= number(operand),
        ("=", ..) => text(value) == text(operand),
        (">=", Value::String(string), _) => *string >= text(operand),
        ("<=", Value::String(string), _) => *string <= text(operand),
        _ => false,
    }
}

fn comparison() -> impl Strategy<Value = Comparison> {
    let path = (select(NAMES), vec(select(STEPS), 0..2)).prop_map(|(first, rest)| [vec![first], rest].concat());
    let is_allowed = |(_, operator, operand): &Comparison| !operand.is_null() || !operator.starts_with(['<', '>']);
    (path, select(OPERATORS), scalar()).prop_filter("null has no order", is_allowed)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn the_filter_agrees_with_the_model(records in vec(record(), 10), alternatives in vec(vec(comparison(), 1..3), 1..3)) {
        let written = |(path, operator, operand): &Comparison| format!("{} {operator} {operand}", path.join("."));
        let query = Vec::from_iter(alternatives.iter().map(|all| Vec::from_iter(all.iter().map(written)).join(" && "))).join(" || ");
        let filter = FieldFilter::parse(&query).unwrap();
        for record in records {
            let holds = |(path, operator, operand): &Comparison| {
                values_at(&record, path).into_iter().any(|value| is_true(value, operator, operand))
            };
            let expected = alternatives.iter().any(|all| all.iter().all(holds));
            let json = serde_json::to_vec_pretty(&record).unwrap();
            prop_assert_eq!(filter.matches(&json, &DeclaredNames::default()), expected, "{} on {}", query, record);
        }
    }
}
