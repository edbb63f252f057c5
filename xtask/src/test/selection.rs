//! Which parts a run has, and which of their tests.

use super::parts::{self, PARTS, SUITES};
use crate::schedule::Job;
use anyhow::{Result, bail};
use std::collections::{BTreeMap, BTreeSet};

/// For each part the tests to run; an empty set means all.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Selection(BTreeMap<&'static str, BTreeSet<String>>);

impl Selection {
    pub(super) fn all() -> Selection {
        Selection(PARTS.iter().map(|part| (part.name, BTreeSet::new())).collect())
    }

    /// `names` are parts and suites, with commas between them.
    pub(super) fn named(names: &str) -> Result<Selection> {
        let mut selection = Selection::default();
        for name in names.split(',') {
            if let Some(part) = parts::find(name) {
                selection.add(part.name);
            } else if SUITES.contains(&name) {
                selection.add_test("python", &format!("tests/{name}"));
            } else {
                let parts = Vec::from_iter(PARTS.iter().map(|part| part.name)).join(", ");
                bail!("`{name}` is neither a part ({parts}) nor a suite ({})", SUITES.join(", "));
            }
        }
        Ok(selection)
    }

    /// With all its tests.
    pub(super) fn add(&mut self, part: &'static str) {
        self.0.insert(part, BTreeSet::new());
        needs(part).iter().for_each(|needed| self.add(needed));
    }

    pub(super) fn add_test(&mut self, part: &'static str, test: &str) {
        if !self.0.get(part).is_some_and(BTreeSet::is_empty) {
            self.0.entry(part).or_default().insert(test.to_owned());
        }
        for needed in needs(part) {
            match *needed {
                "build" => self.add_test(needed, test),
                "package" if !test.starts_with("tests/packages") => {}
                _ => self.add(needed),
            }
        }
    }

    /// `None` for a part that is not selected.
    pub(super) fn tests(&self, part: &str) -> Option<&BTreeSet<String>> {
        self.0.get(part)
    }

    pub(super) fn jobs(&self) -> Vec<Job> {
        let strings = |names: &[&str]| Vec::from_iter(names.iter().map(|name| (*name).to_owned()));
        Vec::from_iter(PARTS.iter().filter_map(|part| {
            Some(Job {
                name: part.name.to_owned(),
                arguments: Vec::from_iter(self.tests(part.name)?.iter().cloned()),
                needs: strings(part.needs),
                after: strings(part.after),
                niceness: part.niceness,
                pool: None,
            })
        }))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

fn needs(part: &str) -> &'static [&'static str] {
    parts::find(part).expect("callers name parts that exist").needs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suite_brings_what_it_needs_and_nothing_else() {
        let selection = Selection::named("keeper,agent").unwrap();
        assert_eq!(Vec::from_iter(selection.0.keys().copied()), ["binary", "python", "setup", "system"]);
        assert_eq!(Vec::from_iter(selection.tests("python").unwrap()), ["tests/agent", "tests/keeper"]);
        assert!(Selection::named("packages").unwrap().tests("package").is_some());
    }

    #[test]
    fn a_whole_part_stays_whole() {
        for names in ["python,keeper", "keeper,python"] {
            assert_eq!(Selection::named(names).unwrap(), Selection::named("python").unwrap());
        }
    }

    #[test]
    fn an_unknown_name_is_refused_with_the_known_ones() {
        let error = Selection::named("rust,kepper").unwrap_err().to_string();
        assert!(
            error.contains("`kepper`") && error.contains("keeper") && error.contains("lints"),
            "{error}"
        );
    }
}
