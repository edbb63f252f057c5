//! The path to a claim of a token: names between dots, or the part of JSONPath that selects one claim, as Strimzi's settings have it.

use serde_json::Value;

/// What [`parse`] accepts, for error messages.
pub const SYNTAX: &str = "one claim, written like groups, realm_access.roles, $.groups or $['my.claim'].roles";

/// The names from the root to the claim; at least one. `None` for a query or a typing error, which would match no token.
pub fn parse(text: &str) -> Option<Vec<&str>> {
    let mut rest = text.strip_suffix("[*]").or(text.strip_suffix(".*")).unwrap_or(text);
    if let Some(path) = rest.strip_prefix('$') {
        rest = after_separator(path)?;
    }
    let mut names = Vec::new();
    loop {
        let (name, after) = quoted_name(rest).or_else(|| bare_name(rest))?;
        names.push(name);
        if after.is_empty() {
            // A leading slash is a JSON Pointer.
            return (!text.starts_with('/')).then_some(names);
        }
        rest = after_separator(after)?;
    }
}

/// The claim that has exactly this name, or else the one at this path. Null if there is none.
pub fn find<'a>(claims: &'a Value, name: &str) -> &'a Value {
    let nested = || parse(name)?.into_iter().try_fold(claims, |parent, key| parent.get(key));
    claims.get(name).or_else(nested).unwrap_or(&Value::Null)
}

fn after_separator(text: &str) -> Option<&str> {
    text.strip_prefix('.').or(text.starts_with('[').then_some(text))
}

fn quoted_name(text: &str) -> Option<(&str, &str)> {
    let mut brackets = [("['", "']"), ("[\"", "\"]")].into_iter();
    let (name, after) = brackets.find_map(|(open, close)| text.strip_prefix(open)?.split_once(close))?;
    (!name.is_empty() && !name.contains(['\'', '"', '\\'])).then_some((name, after))
}

fn bare_name(text: &str) -> Option<(&str, &str)> {
    let (name, after) = text.split_at(text.find(['.', '[']).unwrap_or(text.len()));
    let is_name = !name.is_empty() && name.chars().all(|it| it.is_alphanumeric() || "_-:/".contains(it));
    is_name.then_some((name, after))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_to_one_claim_is_understood() {
        for text in [
            "a.b-c",
            "$.a.b-c",
            "$.a.b-c[*]",
            "$.a.b-c.*",
            "$['a'][\"b-c\"]",
            "$.['a'].['b-c']",
            "['a'].b-c",
        ] {
            assert_eq!(parse(text), Some(vec!["a", "b-c"]), "{text}");
        }
        assert_eq!(parse("$['member of.x']"), Some(vec!["member of.x"]));
        assert_eq!(parse("cognito:groups"), Some(vec!["cognito:groups"]));
    }

    #[test]
    fn what_would_match_no_token_is_refused() {
        let queries = [
            "$",
            "$..a",
            "$.*.a",
            "$.a[0]",
            "$.a[?(@.b)]",
            "$['a','b']",
            "$a",
            "@.a",
            "[a]",
            "/a/b",
        ];
        for text in queries
            .into_iter()
            .chain(["", "a.", ".a", "a,b", "a # groups", "\"a\"", "“a”", "${a}", "a\u{200b}"])
        {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
