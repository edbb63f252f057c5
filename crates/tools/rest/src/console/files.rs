//! The files of the page, which are part of the binary.

use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::http::header;
use axum::routing::get;

use crate::proxy::Proxy;

macro_rules! modules {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../../page/", $name, ".js")))),*]
    };
}

/// Name and text, each behind those that it imports.
const MODULES: &[(&str, &str)] = modules![
    "dom",
    "format",
    "api",
    "timefield",
    "bytes",
    "chart",
    "command",
    "table",
    "attempt",
    "plan",
    "change",
    "offsets",
    "diagnosis",
    "diff",
    "encoding",
    "produce",
    "register",
    "schemas",
    "records",
    "download",
    "message",
    "messages",
    "poison",
    "validation",
    "security",
    "traffic",
    "transactions",
    "uploads",
    "jobs",
    "balancer",
    "configs",
    "groups",
    "rebalances",
    "group",
    "keys",
    "oidc",
    "login",
    "mirrors",
    "nodes",
    "topic",
    "topics",
    "overview",
    "main",
];

/// A browser takes longer to ask for twenty files than to run them, so it gets one.
static SCRIPT: LazyLock<String> = LazyLock::new(|| MODULES.iter().map(|(name, text)| enclose(name, text)).collect());

pub(super) fn routes() -> Router<Arc<Proxy>> {
    let file = |content_type: &'static str, text: fn() -> &'static str| get(async move || ([(header::CONTENT_TYPE, content_type)], text()));
    Router::new()
        .route("/", file("text/html; charset=utf-8", || include_str!("../../page/index.html")))
        .route(
            "/console.css",
            file("text/css; charset=utf-8", || include_str!("../../page/console.css")),
        )
        .route("/console.js", file("text/javascript; charset=utf-8", || &SCRIPT))
        .route("/icon.svg", file("image/svg+xml", || include_str!("../../page/icon.svg")))
}

/// Gives a module a scope of its own. `$name` holds what it exports.
fn enclose(name: &str, text: &str) -> String {
    let (mut script, mut exports) = (format!("export const ${name} = (() => {{\n"), Vec::new());
    for line in text.lines() {
        if let Some((names, module)) = import(line) {
            script += &format!("const {names} = ${module};");
        } else if let Some((declaration, name)) = export(line) {
            script += declaration;
            exports.push(name);
        } else {
            script += line;
        }
        script.push('\n');
    }
    script + &format!("return {{ {} }};\n}})();\n", exports.join(", "))
}

/// The braces and the module of `import { a, b } from "./module.js";`.
fn import(line: &str) -> Option<(&str, &str)> {
    line.strip_prefix("import ")?.strip_suffix(".js\";")?.split_once(" from \"./")
}

/// The declaration of an exported constant or function, and its name.
fn export(line: &str) -> Option<(&str, &str)> {
    let declaration = line.strip_prefix("export ")?;
    let mut keywords = ["const ", "function ", "async function "].into_iter();
    let named = keywords.find_map(|keyword| declaration.strip_prefix(keyword))?;
    Some((declaration, named.split([' ', '(']).next()?))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_module_becomes_a_scope_that_returns_its_exports() {
        let text = "import { h } from \"./dom.js\";\nconst own = 1;\nexport const A = 2;\nexport async function b(c) {}\n";
        let enclosed = "const { h } = $dom;\nconst own = 1;\nconst A = 2;\nasync function b(c) {}\nreturn { A, b };\n";
        assert_eq!(enclose("m", text), format!("export const $m = (() => {{\n{enclosed}}})();\n"));
    }

    /// A browser would refuse such an import at once. Of the joined script it would only say so when the name is used.
    #[test]
    fn whatever_is_imported_is_exported_by_an_earlier_module() {
        let mut exported: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (name, text) in MODULES {
            for line in text
                .lines()
                .filter(|line| line.starts_with("import ") || line.starts_with("export "))
            {
                if let Some((_, own)) = export(line) {
                    exported.entry(name).or_default().push(own);
                    continue;
                }
                let (names, module) = import(line).unwrap_or_else(|| panic!("{name}.js: this form is not understood: {line}"));
                for wanted in names.trim_matches(['{', '}', ' ']).split(", ") {
                    let exists = exported.get(module).is_some_and(|names| names.contains(&wanted));
                    assert!(exists, "{name}.js: no {module}.js before it exports {wanted}");
                }
            }
        }
    }
}
