//! `dohle schemas import`: writes an exported file into a registry, with the same ids and versions.
//!
//! Its subjects are in the mode IMPORT meanwhile, and leave it after an error or a signal too. The import is not atomic, but can be repeated.

use std::collections::{HashMap, HashSet};
use std::io::Write;

use anyhow::Context;
use dohle_registry_client::{Reference, RegistryClient, SchemaSource, path_segment};
use dohle_schema::{Schema, Strictness};
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::export::VERSION_FIELDS;
use super::requests::{setting_path, unless_missing, version_of, version_path, versions};
use crate::limits::REGISTRY_REQUESTS_IN_FLIGHT;
use crate::output::stdout;
use crate::stop_signal::{Asked, stop_signal};

struct Subject<'a> {
    name: &'a str,
    config: &'a Value,
    mode: Option<&'a str>,
    versions: Vec<Version<'a>>,
}

struct Version<'a> {
    subject: &'a str,
    number: i64,
    id: i64,
    is_deleted: bool,
    source: SchemaSource,
    object: &'a Value,
}

pub(super) async fn import(registry: &RegistryClient, text: &str) -> anyhow::Result<()> {
    let document: Value = serde_json::from_str(text).context("The file is not valid JSON")?;
    let subjects = parse(&document).context("The file is not one that dohle schemas export writes")?;
    let checked = async {
        check_target(registry, &subjects).await?;
        check_references(registry, &subjects).await?;
        let all = Vec::from_iter(subjects.iter().flat_map(|subject| &subject.versions));
        for_each(&all, async |version| check_id(registry, version).await).await.map(drop)
    };
    checked.await.context("Nothing was imported")?;
    let mut switched = Vec::new();
    let outcome = tokio::select! {
        outcome = write(registry, &subjects, &document["config"], &mut switched) => outcome,
        _ = stop_signal(Asked::Once) => Err(anyhow::anyhow!("interrupted")),
    };
    let restored = for_each(&switched, async |(subject, previous)| {
        let mode = subject.mode.filter(|_| outcome.is_ok()).or(previous.as_deref());
        leave_import_mode(registry, subject.name, mode).await.inspect_err(|_| {
            eprintln!(
                "{} and the subjects after it may still be in the mode IMPORT; repeat the import",
                subject.name
            );
        })
    });
    let restored = restored.await;
    outcome.context("The import is incomplete, and can be repeated")?;
    restored?;
    let count: usize = subjects.iter().map(|subject| subject.versions.len()).sum();
    let named = subjects.iter().filter(|subject| !subject.versions.is_empty()).count();
    let global = if document["config"].is_object() {
        ", and the global configuration"
    } else {
        ""
    };
    Ok(writeln!(stdout(), "Imported {count} versions of {named} subjects{global}.")?)
}

/// Works on several items at a time. After an error no request is in flight, so none can overtake those that restore the modes.
async fn for_each<T, U>(items: &[T], work: impl AsyncFn(&T) -> anyhow::Result<U>) -> anyhow::Result<Vec<U>> {
    let mut results = Vec::with_capacity(items.len());
    for some in items.chunks(REGISTRY_REQUESTS_IN_FLIGHT) {
        for result in join_all(some.iter().map(|item| work(item))).await {
            results.push(result?);
        }
    }
    Ok(results)
}

fn parse(document: &Value) -> anyhow::Result<Vec<Subject<'_>>> {
    anyhow::ensure!(document["version"] == 1, "\"version\" must be 1");
    check_optional(document, "config", Value::is_object, "an object")?;
    let mut subjects = Vec::new();
    for (index, subject) in document["subjects"]
        .as_array()
        .context("it has no list \"subjects\"")?
        .iter()
        .enumerate()
    {
        let name = subject["subject"].as_str().filter(|name| !name.is_empty());
        let name = name.with_context(|| format!("entry {} of \"subjects\" has no \"subject\"", index + 1))?;
        check_optional(subject, "config", Value::is_object, "an object").context(name.to_owned())?;
        check_optional(subject, "mode", Value::is_string, "a string").context(name.to_owned())?;
        let mut versions = Vec::new();
        for object in subject["versions"]
            .as_array()
            .with_context(|| format!("{name} has no list \"versions\""))?
        {
            let number = |field: &str| {
                object[field]
                    .as_i64()
                    .with_context(|| format!("a version of {name} has no {field:?}"))
            };
            check_optional(object, "deleted", Value::is_boolean, "true or false").with_context(|| format!("a version of {name}"))?;
            let source = SchemaSource::from_json(object).ok();
            versions.push(Version {
                subject: name,
                number: number("version")?,
                id: number("id")?,
                is_deleted: object["deleted"] == true,
                source: source.with_context(|| format!("a version of {name} has no valid \"schema\", \"schemaType\" or \"references\""))?,
                object,
            });
        }
        versions.sort_by_key(|version| version.number);
        subjects.push(Subject {
            name,
            config: &subject["config"],
            mode: subject["mode"].as_str(),
            versions,
        });
    }
    Ok(subjects)
}

fn check_optional(object: &Value, field: &str, is_valid: fn(&Value) -> bool, allowed: &str) -> anyhow::Result<()> {
    anyhow::ensure!(object[field].is_null() || is_valid(&object[field]), "{field:?} must be {allowed}");
    Ok(())
}

/// In the mode IMPORT a registry takes a reference that leads nowhere, and the schema's records cannot be decoded then.
async fn check_references(registry: &RegistryClient, subjects: &[Subject<'_>]) -> anyhow::Result<()> {
    let all = || subjects.iter().flat_map(|subject| &subject.versions);
    let mut known: HashSet<(String, i64)> = all().map(|version| (version.subject.to_owned(), version.number)).collect();
    for version in all() {
        for reference in version.source.references.iter().filter(|reference| reference.version != -1) {
            let (target, number) = (reference.subject_from(version.subject), i64::from(reference.version));
            if known.insert((target.clone(), number)) {
                anyhow::ensure!(
                    versions(registry, &target, true).await?.contains_key(&number),
                    "version {} of {} refers to version {number} of {target}, which is neither in the file nor in the registry; \
                     import that first",
                    version.number,
                    version.subject
                );
            }
        }
    }
    Ok(())
}

/// Fails if the id is certain to stand for another schema. Where that is in doubt, the registry decides during the import.
async fn check_id(registry: &RegistryClient, version: &Version<'_>) -> anyhow::Result<()> {
    let Version {
        subject,
        number,
        id,
        source,
        ..
    } = version;
    let path = if subject.starts_with(":.") {
        format!("/schemas/ids/{id}?subject={}", path_segment(subject))
    } else {
        format!("/schemas/ids/{id}")
    };
    let present = match registry.request("GET", &path, None).await {
        Err(error) if matches!(error.status(), Some(403 | 404)) => return Ok(()),
        response => SchemaSource::from_json(&response?)?,
    };
    let printed = |source: &SchemaSource| {
        let schema = Schema::parse(source.kind, &source.text, &[], Strictness::Stored);
        schema.ok().map(|schema| schema.text().to_owned())
    };
    let has_other_text = || printed(&present).zip(printed(source)).is_some_and(|(one, other)| one != other);
    anyhow::ensure!(
        present.kind == source.kind && (present.text == source.text || !has_other_text()),
        "the id {id} of version {number} of {subject} belongs to another schema in the registry. \
         To keep both, import into a context: add /contexts/.NAME to the registry's URL"
    );
    Ok(())
}

/// The mode IMPORT would override a read-only registry, and replace versions.
async fn check_target(registry: &RegistryClient, subjects: &[Subject<'_>]) -> anyhow::Result<()> {
    let mode = registry.request("GET", "/mode?defaultToGlobal=true", None).await?;
    let mode = mode["mode"].as_str().unwrap_or_default();
    anyhow::ensure!(!mode.starts_with("READONLY"), "the registry is in the mode {mode}");
    for_each(subjects, async |subject| check_subject(registry, subject).await)
        .await
        .map(drop)
}

async fn check_subject(registry: &RegistryClient, subject: &Subject<'_>) -> anyhow::Result<()> {
    if subject.versions.is_empty() {
        return Ok(());
    }
    let present = versions(registry, subject.name, true).await?;
    for Version { subject, number, id, .. } in subject.versions.iter().filter(|version| present.contains_key(&version.number)) {
        let other = &version_of(registry, subject, *number).await?["id"];
        anyhow::ensure!(
            other == id,
            "version {number} of {subject} has id {other} in the registry, and {id} in the file"
        );
    }
    Ok(())
}

/// Adds to `switched` each subject whose mode it changes, with the mode that it had.
async fn write<'a>(
    registry: &RegistryClient,
    subjects: &'a [Subject<'a>],
    global_config: &Value,
    switched: &mut Vec<(&'a Subject<'a>, Option<String>)>,
) -> anyhow::Result<()> {
    for some in subjects.chunks(REGISTRY_REQUESTS_IN_FLIGHT) {
        let previous = for_each(some, async |subject| {
            let mode = unless_missing(registry.request("GET", &setting_path("mode", Some(subject.name)), None).await)?;
            Ok(mode.and_then(|mode| mode["mode"].as_str().map(str::to_owned)))
        });
        switched.extend(some.iter().zip(previous.await?));
        let set = for_each(some, async |subject| {
            let path = format!("{}?force=true", setting_path("mode", Some(subject.name)));
            let response = registry.request("PUT", &path, Some(&json!({"mode": "IMPORT"}))).await;
            response.with_context(|| format!("cannot set the mode of {}", subject.name))
        });
        set.await?;
    }
    let rounds = in_dependency_order(subjects);
    for round in &rounds {
        for_each(round, async |version| register(registry, version).await).await?;
    }
    for round in rounds.iter().rev() {
        let deleted = Vec::from_iter(round.iter().filter(|version| version.is_deleted));
        let deletions = for_each(&deleted, async |version| {
            let path = version_path(version.subject, version.number);
            let response = unless_missing(registry.request("DELETE", &path, None).await);
            response.with_context(|| format!("cannot soft-delete version {} of {}", version.number, version.subject))
        });
        deletions.await?;
    }
    for_each(subjects, async |subject| {
        configure(registry, Some(subject.name), subject.config).await
    })
    .await?;
    configure(registry, None, global_config).await
}

async fn register(registry: &RegistryClient, version: &Version<'_>) -> anyhow::Result<()> {
    let mut body = version.source.to_json();
    for field in VERSION_FIELDS.into_iter().filter(|field| !version.object[field].is_null()) {
        body[field] = version.object[field].clone();
    }
    let path = format!("/subjects/{}/versions", path_segment(version.subject));
    let what = || format!("cannot import version {} of {}", version.number, version.subject);
    let response = registry.request("POST", &path, Some(&body)).await.with_context(what)?;
    anyhow::ensure!(
        response["id"] == version.id,
        "{}: it got id {} instead of {}",
        what(),
        response["id"],
        version.id
    );
    Ok(())
}

/// Sets the configuration of a subject, or the global one.
async fn configure(registry: &RegistryClient, name: Option<&str>, config: &Value) -> anyhow::Result<()> {
    let Some(mut config) = config.as_object().cloned() else {
        return Ok(());
    };
    if let Some(level) = config.remove("compatibilityLevel") {
        config.insert("compatibility".to_owned(), level);
    }
    let path = setting_path("config", name);
    let mut response = registry.request("PUT", &path, Some(&config.clone().into())).await;
    // Dohle's registry ignores these two, and another one may refuse them. The import is worth more than they are.
    let optional = ["validateRules", "aliasForDeks"].into_iter().filter(|key| {
        let is_asked = config.remove(*key).is_some_and(|value| value != false && value != "");
        is_asked && !response.as_ref().is_ok_and(|echo| echo.get(*key).is_some())
    });
    let optional: Vec<&str> = optional.collect();
    if !optional.is_empty() && response.as_ref().err().is_none_or(|error| error.code() == Some(422)) {
        eprintln!(
            "WARN {} of {} is left out: the registry does not support it",
            optional.join(" and "),
            name.unwrap_or("the registry")
        );
        if config.is_empty() {
            return Ok(());
        }
        response = registry.request("PUT", &path, Some(&config.into())).await;
    }
    response.with_context(|| format!("cannot set the configuration of {}", name.unwrap_or("the registry")))?;
    Ok(())
}

async fn leave_import_mode(registry: &RegistryClient, subject: &str, mode: Option<&str>) -> anyhow::Result<()> {
    let path = setting_path("mode", Some(subject));
    match mode.filter(|mode| *mode != "IMPORT") {
        Some(mode) => drop(registry.request("PUT", &path, Some(&json!({"mode": mode}))).await?),
        None => drop(unless_missing(registry.request("DELETE", &path, None).await)?),
    }
    Ok(())
}

/// Rounds of versions. Each is in a later round than those that it refers to, and than the previous one of its subject.
fn in_dependency_order<'a>(subjects: &'a [Subject<'a>]) -> Vec<Vec<&'a Version<'a>>> {
    let all: Vec<&Version<'_>> = subjects.iter().flat_map(|subject| &subject.versions).collect();
    let mut indexes: HashMap<(String, i64), usize> = HashMap::new();
    for (index, version) in all.iter().enumerate() {
        // A reference to -1 means the latest version.
        indexes.extend([version.number, -1].map(|number| ((version.subject.to_owned(), number), index)));
    }
    let dependencies = |index: usize| {
        let version = all[index];
        let index_of = |reference: &Reference| indexes.get(&(reference.subject_from(version.subject), reference.version.into()));
        let previous = index.checked_sub(1).filter(|previous| all[*previous].subject == version.subject);
        Vec::from_iter(version.source.references.iter().filter_map(index_of).copied().chain(previous))
    };
    let mut rounds: Vec<Vec<&Version<'_>>> = Vec::new();
    // By index: how many rounds it takes to import the version; 0 until that is known.
    let (mut depths, mut is_visited) = (vec![0; all.len()], vec![false; all.len()]);
    // An entry is the index of a version, and whether its dependencies are done.
    let mut stack: Vec<(usize, bool)> = (0..all.len()).rev().map(|index| (index, false)).collect();
    while let Some((index, is_ready)) = stack.pop() {
        if is_ready {
            let round = dependencies(index).into_iter().map(|other| depths[other]).max().unwrap_or(0);
            depths[index] = round + 1;
            rounds.resize(rounds.len().max(round + 1), Vec::new());
            rounds[round].push(all[index]);
        } else if !std::mem::replace(&mut is_visited[index], true) {
            stack.push((index, true));
            stack.extend(dependencies(index).into_iter().map(|other| (other, false)));
        }
    }
    rounds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_and_earlier_versions_are_imported_first() {
        let version = |number: i32, uses: &[(&str, i32)]| {
            let references = uses
                .iter()
                .map(|(subject, version)| json!({"name": "n", "subject": subject, "version": version}));
            json!({"version": number, "id": 1, "schema": "", "references": references.collect::<Vec<_>>()})
        };
        let document = json!({"version": 1, "subjects": [
            {"subject": ":.c:a", "versions": [version(2, &[]), version(1, &[("b", 2), ("elsewhere", 1)])]},
            {"subject": ":.c:b", "versions": [version(1, &[]), version(2, &[]), version(3, &[("b", 3)])]},
        ]});
        let subjects = parse(&document).unwrap();
        let name = |version: &Version<'_>| format!("{}{}", &version.subject[4..], version.number);
        let rounds = in_dependency_order(&subjects).into_iter();
        let rounds = rounds.map(|round| Vec::from_iter(round.into_iter().map(name)).join(" "));
        assert_eq!(Vec::from_iter(rounds), ["b1", "b2", "a1 b3", "a2"]);
        assert!(parse(&json!({"version": 1, "subjects": [{"subject": "", "versions": []}]})).is_err());
    }

    #[test]
    fn a_field_of_another_type_is_not_passed_over() {
        let version = json!({"version": 1, "id": 1, "schema": "", "deleted": false});
        let subject = json!({"subject": "s", "config": {}, "mode": "READONLY", "versions": [version]});
        let document = json!({"version": 1, "config": {}, "subjects": [subject]});
        assert!(parse(&document).is_ok());
        for pointer in [
            "/config",
            "/subjects/0/config",
            "/subjects/0/mode",
            "/subjects/0/versions/0/deleted",
        ] {
            let mut changed = document.clone();
            *changed.pointer_mut(pointer).unwrap() = json!(1);
            let message = format!("{:#}", parse(&changed).err().unwrap());
            assert!(message.contains(pointer.rsplit('/').next().unwrap()), "{message}");
        }
    }
}
