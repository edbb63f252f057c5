//! Conditions on the fields of JSON values, such as `customer.id = 42 && total > 9.5`.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use dohle_schema::Schema;
use dohle_schema::json::{Document, Item, Kind, compare_numbers};

use crate::limits::FIELD_FILTER_BYTES_MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operator {
    Equal,
    NotEqual,
    Less,
    AtMost,
    Greater,
    AtLeast,
    Contains,
}

const JOINS: [&str; 2] = ["&&", "||"];

/// The longer ones come first.
const OPERATORS: [(&str, Operator); 8] = [
    ("==", Operator::Equal),
    ("!=", Operator::NotEqual),
    ("<=", Operator::AtMost),
    (">=", Operator::AtLeast),
    ("=", Operator::Equal),
    ("<", Operator::Less),
    (">", Operator::Greater),
    ("~", Operator::Contains),
];

#[derive(Debug)]
struct Condition {
    /// Names and array indexes, joined by dots. A name may contain dots too.
    path: String,
    operator: Operator,
    operand: String,
    /// The operand as JSON spells it, if it is a number and not in quotes.
    number: Option<String>,
    /// The operand is `null` without quotes.
    is_null: bool,
    /// Whether any value so far has had the field.
    is_seen: AtomicBool,
}

/// The names of a schema that a filter may use instead of those in the JSON, or leave out.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DeclaredNames {
    /// The declared names of Protobuf fields, by their names in JSON.
    fields: BTreeMap<String, Vec<String>>,
    /// The types that the value of an Avro union may be wrapped in.
    branches: BTreeSet<String>,
}

impl DeclaredNames {
    pub(crate) fn of(schema: &Schema) -> DeclaredNames {
        let mut names = DeclaredNames::default();
        for (in_json, declared) in schema.renamed_fields() {
            names.fields.entry(in_json.to_owned()).or_default().push(declared.to_owned());
        }
        names.branches.extend(schema.branch_names().into_iter().map(str::to_owned));
        names
    }

    /// Whether `test` holds for any value at the path. Without an index, the path leads into every element of an array.
    fn any_at(&self, value: Item<'_>, path: &str, test: &dyn Fn(Item<'_>) -> bool) -> bool {
        match value.kind {
            Kind::Array => {
                let (first, rest) = path.split_once('.').unwrap_or((path, ""));
                match first.parse::<usize>() {
                    Ok(index) => value.items().nth(index).is_some_and(|item| self.any_at(item, rest, test)),
                    Err(_) => value.items().any(|item| self.any_at(item, path, test)),
                }
            }
            _ if path.is_empty() => self
                .unwrapped(value)
                .map_or_else(|| test(value), |inner| self.any_at(inner, "", test)),
            Kind::Object => {
                let in_member = value.members().any(|(key, field)| {
                    let key = key.text();
                    let mut spellings = self.fields.get(&*key).into_iter().flatten().map(String::as_str).chain([&*key]);
                    spellings.any(|name| match path.strip_prefix(name) {
                        Some("") => self.any_at(field, "", test),
                        Some(rest) => rest.strip_prefix('.').is_some_and(|rest| self.any_at(field, rest, test)),
                        None => false,
                    })
                });
                in_member || self.unwrapped(value).is_some_and(|inner| self.any_at(inner, path, test))
            }
            _ => false,
        }
    }

    /// The value inside the wrapper that names a union's branch.
    fn unwrapped<'a>(&self, value: Item<'a>) -> Option<Item<'a>> {
        let mut members = value.members();
        let (name, inner) = members.next()?;
        (self.branches.contains(&*name.text()) && members.next().is_none()).then_some(inner)
    }
}

/// Alternatives, joined by `||`, of conditions that are joined by `&&`.
#[derive(Debug)]
pub(crate) struct FieldFilter(Vec<Vec<Condition>>);

impl FieldFilter {
    pub(crate) fn parse(mut text: &str) -> Result<FieldFilter, String> {
        if text.len() > FIELD_FILTER_BYTES_MAX {
            return Err(format!("A field filter has at most {FIELD_FILTER_BYTES_MAX} bytes."));
        }
        let (mut alternatives, mut conditions) = (Vec::new(), Vec::new());
        loop {
            let (condition, rest) = Condition::parse(text).ok_or_else(|| {
                format!(
                    "Invalid field filter at `{}`. Write FIELD = VALUE, with =, !=, <, <=, >, >= or ~, and join conditions by && or ||, \
                     without parentheses.",
                    text.trim()
                )
            })?;
            conditions.push(condition);
            if !rest.starts_with("&&") {
                alternatives.push(std::mem::take(&mut conditions));
            }
            match rest.get(2..) {
                Some(rest) => text = rest,
                None => return Ok(FieldFilter(alternatives)),
            }
        }
    }

    /// Bytes that are not JSON have no fields.
    pub(crate) fn matches(&self, bytes: &[u8], names: &DeclaredNames) -> bool {
        let Some(document) = str::from_utf8(bytes).ok().and_then(|text| Document::parse(text, usize::MAX).ok()) else {
            return false;
        };
        let root = document.root();
        for condition in self.0.iter().flatten().filter(|condition| !condition.is_seen.load(Relaxed)) {
            condition.is_seen.store(condition.any_value(root, names, &|_| true), Relaxed);
        }
        let holds = |condition: &Condition| condition.any_value(root, names, &|value| condition.compare(value));
        self.0.iter().any(|conditions| conditions.iter().all(holds))
    }

    /// The fields that no value so far has had.
    pub(crate) fn unseen_paths(&self) -> BTreeSet<&str> {
        let unseen = self.0.iter().flatten().filter(|condition| !condition.is_seen.load(Relaxed));
        unseen.map(|condition| condition.path.as_str()).collect()
    }
}

impl Condition {
    /// Also returns the rest, which is empty or starts with `&&` or `||`.
    fn parse(text: &str) -> Option<(Condition, &str)> {
        let (path, rest) = text.split_at(text.find(['=', '!', '<', '>', '~'])?);
        let (rest, operator) = OPERATORS
            .iter()
            .find_map(|(sign, operator)| Some((rest.strip_prefix(sign)?, *operator)))?;
        let (path, rest) = (path.trim().to_owned(), rest.trim_start());
        let is_quoted = rest.starts_with('"');
        let (operand, rest) = if is_quoted {
            let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
            (strings.next()?.ok()?, rest[strings.byte_offset()..].trim_start())
        } else {
            let (operand, rest) = rest.split_at(JOINS.iter().filter_map(|join| rest.find(join)).min().unwrap_or(rest.len()));
            // As in `a = b and c ~ d`. A path such as `~/logs` is a value.
            let has_contains = operand.contains('~') && operand.trim().contains(' ');
            let is_plain = !operand.trim().is_empty() && !operand.contains(['=', '<', '>', '\'', '|']) && !has_contains;
            (is_plain.then(|| operand.trim().to_owned())?, rest)
        };
        let is_ended = rest.is_empty() || JOINS.iter().any(|join| rest.starts_with(join));
        let is_named = !path.is_empty() && !path.starts_with('(') && !JOINS.iter().any(|join| path.contains(join));
        let condition = Condition {
            path,
            operator,
            number: number(&operand).filter(|_| !is_quoted),
            is_null: !is_quoted && operand == "null",
            is_seen: AtomicBool::new(false),
            operand,
        };
        let orders_null = condition.is_null && !matches!(operator, Operator::Equal | Operator::NotEqual | Operator::Contains);
        (is_named && is_ended && !orders_null).then_some((condition, rest))
    }

    /// A missing field matches no condition. A path may begin as in JSONPath or jq.
    fn any_value(&self, root: Item<'_>, names: &DeclaredNames, test: &dyn Fn(Item<'_>) -> bool) -> bool {
        let unrooted = self.path.strip_prefix("$.").or_else(|| self.path.strip_prefix('.'));
        names.any_at(root, &self.path, test) || unrooted.is_some_and(|path| names.any_at(root, path, test))
    }

    fn compare(&self, value: Item<'_>) -> bool {
        let text = value.text();
        let order = match (value.kind, &self.number) {
            (Kind::Null, _) => self.is_null.then_some(Ordering::Equal),
            _ if self.is_null => None,
            // Protobuf's JSON writes 64-bit numbers as strings.
            (_, Some(operand)) => number(&text).and_then(|text| compare_numbers(&text, operand)),
            (Kind::String, None) => Some(Ord::cmp(&*text, self.operand.as_str())),
            // Only strings have an alphabetical order.
            (_, None) => (text == self.operand && matches!(self.operator, Operator::Equal | Operator::NotEqual)).then_some(Ordering::Equal),
        };
        match self.operator {
            Operator::Equal => order.is_some_and(Ordering::is_eq),
            Operator::NotEqual => order.is_none_or(Ordering::is_ne),
            Operator::Less => order.is_some_and(Ordering::is_lt),
            Operator::AtMost => order.is_some_and(Ordering::is_le),
            Operator::Greater => order.is_some_and(Ordering::is_gt),
            Operator::AtLeast => order.is_some_and(Ordering::is_ge),
            Operator::Contains => value.kind != Kind::Null && text.contains(&self.operand),
        }
    }
}

/// People also write `+5` and `.5`.
fn number(text: &str) -> Option<String> {
    let (sign, digits) = text.split_at(usize::from(text.starts_with(['+', '-'])));
    let spelt = format!("{}0{digits}", sign.trim_start_matches('+'));
    let has_digit = digits.strip_prefix('.').unwrap_or(digits).starts_with(|c: char| c.is_ascii_digit());
    (has_digit && compare_numbers(&spelt, "0").is_some()).then_some(spelt)
}

#[cfg(test)]
mod model;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    const ORDER: &[u8] = br#"{"id":9007199254740993,"total":"10.50","paid":true,"note":null,"host.name":"a && b",
        "customer":{"name":"Zoe","zip":"007"},"lines":[{"sku":"x","count":2},{"sku":"y","count":10}]}"#;

    fn matches(filter: &str) -> bool {
        FieldFilter::parse(filter).unwrap().matches(ORDER, &DeclaredNames::default())
    }

    #[test]
    fn conditions_compare_numbers_and_text_at_any_depth() {
        for filter in [
            "id = 9007199254740993",
            "total > 9.5 && total <= 10.5",
            "paid==true&&note = null",
            r#"host.name = "a && b" && customer.name ~ oe"#,
            "customer.name != 3",
            "lines.sku = y",
            "paid = true || id = 1 && id = 2",
            r#"id = 1 && paid = true||note = "a || b" || total > 1"#,
            "lines.0.count < 10",
            "$.customer.name = Zoe && .paid = true",
            "note != shipped && paid != null",
        ] {
            assert!(matches(filter), "{filter}");
        }
        for filter in [
            "id = 9007199254740992",
            r#"customer.zip = "7""#,
            "customer.name > 3",
            "missing != 1",
            "note >= 2027-01-01",
            "note ~ ul",
            r#"note = "null""#,
            "customer > a",
            "id = 1 || paid = true && id = 2",
            "lines.0.sku = y",
            "paid = true && total < 1",
        ] {
            assert!(!matches(filter), "{filter}");
        }
        assert!(
            !FieldFilter::parse("a != 1")
                .unwrap()
                .matches(b"not JSON", &DeclaredNames::default())
        );
    }

    #[test]
    fn numbers_keep_all_their_digits() {
        let json = br#"{"amount":12345678901234567.89,"id":123456789012345678901,"price":1.50,"huge":1e999,"rate":-0.5,"code":"e5"}"#;
        for (filter, expected) in [
            ("amount = 12345678901234567.890", true),
            ("amount = 12345678901234567.88", false),
            ("amount > 12345678901234567.88", true),
            ("id = 123456789012345678901", true),
            ("id = 123456789012345678900", false),
            ("price ~ .50 && price = +1.5", true),
            ("huge > 1e998", true),
            ("rate = -.5", true),
            ("code = 0", false),
            ("code = e5", true),
        ] {
            assert_eq!(
                FieldFilter::parse(filter).unwrap().matches(json, &DeclaredNames::default()),
                expected,
                "{filter}"
            );
        }
    }

    #[test]
    fn the_branch_of_a_union_may_be_named_or_left_out() {
        let names = DeclaredNames {
            branches: ["shop.Refund", "long"].map(str::to_owned).into(),
            ..DeclaredNames::default()
        };
        for (filter, expected) in [
            ("id = 7", true),
            ("shop.Refund.id.long > 6", true),
            ("shop.Order.id = 7", false),
            ("id != 7", false),
        ] {
            let json = br#"{"shop.Refund":{"id":{"long":7}}}"#;
            assert_eq!(FieldFilter::parse(filter).unwrap().matches(json, &names), expected, "{filter}");
        }
    }

    #[test]
    fn a_mistake_is_named() {
        for filter in [
            "id",
            "= 1",
            "id =",
            "id ! 1",
            "a && b = 1",
            "a = 1 &&",
            "a = 1 ||",
            "a = 1 | b = 2",
            "(a = 1 || b = 2) && c = 3",
            r#"a = "1" b"#,
            "a = 1 and b = 2",
            "a = 'x'",
            "a = b and c ~ d",
            "a > null",
        ] {
            assert!(FieldFilter::parse(filter).unwrap_err().contains("FIELD = VALUE"), "{filter}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]
        #[test]
        fn any_quoted_text_finds_itself(text in ".{0,20}", noise in "[a.=!<>~&|\" \\\\é0]{0,12}") {
            let filter = FieldFilter::parse(&format!("a = {}", serde_json::Value::from(text.as_str()))).unwrap();
            let value = serde_json::json!({"a": text}).to_string();
            prop_assert!(filter.matches(value.as_bytes(), &DeclaredNames::default()));
            let _ = FieldFilter::parse(&noise).map(|filter| filter.matches(ORDER, &DeclaredNames::default()));
        }
    }
}
