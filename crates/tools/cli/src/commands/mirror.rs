//! `dohle mirror`: makes this cluster follow another one, and switches over.

mod args;
mod report;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use dohle_client::{Admin, Properties};
use dohle_mirror::Filter;
use dohle_protocol::messages::alter_mirror::{MirrorSettings, Setting};
use dohle_protocol::messages::mirror::{self, MirrorRequest};

use crate::arguments::run_tool;
use crate::connect::block_on;
use crate::profiles::Target;
use args::{Action, Create, Filters, MirrorArgs, Resume};
pub(crate) use report::headline;

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    run_tool(arguments, |MirrorArgs { action }: &MirrorArgs| {
        let (mut request, (common, patterns)) = (request(action)?, action.common());
        block_on(async {
            let admin = common.server.admin().await?;
            if !patterns.is_empty() {
                request.topics = Some(matching_topics(&admin, &request.name, patterns).await?);
            }
            report::print(action, &admin.mirror(&request).await?)
        })
    })
}

fn of(operation: i8, name: &str) -> MirrorRequest {
    MirrorRequest {
        operation,
        name: name.to_owned(),
        ..Default::default()
    }
}

fn request(action: &Action) -> Result<MirrorRequest> {
    Ok(match action {
        Action::Create(create) => create_request(create)?,
        Action::List(_) => MirrorRequest::default(),
        Action::Describe { name, .. } => of(mirror::DESCRIBE, name.as_deref().unwrap_or_default()),
        Action::Pause(target) => of(mirror::PAUSE, &target.name),
        Action::Resume(resume) => resume_request(resume)?,
        Action::Add(filters) => add_request(filters),
        Action::Remove { filters, delete_topics } => MirrorRequest {
            settings: exclusions(&filters.topics, &filters.groups),
            accepts_loss: *delete_topics,
            ..of(mirror::REMOVE, &filters.name)
        },
        // It takes as long as reading the topics does.
        Action::Verify { target, .. } => MirrorRequest {
            timeout_ms: i32::MAX,
            ..of(mirror::VERIFY, &target.name)
        },
        Action::Promote {
            target,
            dry_run,
            risks,
            quiet_ms,
            timeout,
        } => MirrorRequest {
            accepted_risks: risks.accept.clone(),
            quiet_ms: *quiet_ms,
            timeout_ms: timeout.timeout_ms.saturating_add(*quiet_ms),
            ..of(if *dry_run { mirror::CHECK_PROMOTE } else { mirror::PROMOTE }, &target.name)
        },
        Action::Failover { target, timeout } => MirrorRequest {
            timeout_ms: timeout.timeout_ms,
            ..of(mirror::FAILOVER, &target.name)
        },
        Action::Drill {
            target,
            undo,
            allow_tiered,
            timeout,
        } => MirrorRequest {
            accepts_loss: *allow_tiered,
            timeout_ms: timeout.timeout_ms,
            ..of(if *undo { mirror::UNDO_DRILL } else { mirror::START_DRILL }, &target.name)
        },
        Action::Delete { name, delete_topics, .. } => MirrorRequest {
            accepts_loss: *delete_topics,
            ..of(mirror::DELETE, name)
        },
    })
}

fn create_request(create: &Create) -> Result<MirrorRequest> {
    let (source, source_config) = source_of(&create.source, create.source_config.as_deref())?;
    Ok(MirrorRequest {
        settings: settings(create, source),
        source_config,
        start_time_ms: create.start_time.map_or(-1, |ms| ms.max(0)),
        is_failback: create.failback,
        timeout_ms: create.timeout.timeout_ms,
        ..of(mirror::CREATE, &create.name)
    })
}

fn resume_request(resume: &Resume) -> Result<MirrorRequest> {
    let (source, source_config) = source_of(resume.source.as_deref().unwrap_or_default(), resume.source_config.as_deref())?;
    Ok(MirrorRequest {
        settings: MirrorSettings {
            source,
            ..exclusions(&resume.exclude_topics, &resume.exclude_groups)
        },
        source_config,
        throttle: resume.throttle.unwrap_or(-1),
        accepts_loss: resume.skip_holes,
        ..of(mirror::RESUME, &resume.target.name)
    })
}

fn add_request(filters: &Filters) -> MirrorRequest {
    MirrorRequest {
        settings: MirrorSettings {
            topics: patterns(&filters.topics),
            groups: patterns(&filters.groups),
            ..Default::default()
        },
        ..of(mirror::ADD, &filters.name)
    }
}

fn exclusions(topics: &[String], groups: &[String]) -> MirrorSettings {
    MirrorSettings {
        excluded_topics: patterns(topics),
        excluded_groups: patterns(groups),
        ..Default::default()
    }
}

fn settings(create: &Create, source: String) -> MirrorSettings {
    MirrorSettings {
        source,
        topics: patterns(&create.topics),
        excluded_topics: patterns(&create.exclude_topics),
        groups: patterns(&create.groups),
        excluded_groups: patterns(&create.exclude_groups),
        copies_acls: !create.no_acls,
        copies_quotas: !create.no_quotas,
        replication_factor: create.replication_factor.unwrap_or(-1),
        topic_config: create.topic_config.clone(),
        throttle: create.throttle,
        sync_interval_ms: create.sync_interval_ms,
        ..Default::default()
    }
}

fn patterns(lists: &[String]) -> Vec<String> {
    lists.iter().flat_map(|list| split_patterns(list)).collect()
}

/// Splits at the commas that are not within brackets, as the one in `a{1,2}` is.
fn split_patterns(list: &str) -> Vec<String> {
    let mut depth = 0;
    let parts = list.split(|character| {
        depth += i32::from("{[(".contains(character)) - i32::from("}])".contains(character));
        character == ',' && depth == 0
    });
    parts.map(|part| part.trim().to_owned()).collect()
}

/// The address and the client settings of `--source` and `--source-config`. A source without a port is a profile.
fn source_of(source: &str, config: Option<&Path>) -> Result<(String, Option<Vec<Setting>>)> {
    if source.is_empty() || source.contains(':') {
        let properties = config.map(Properties::from_file).transpose()?;
        return Ok((source.to_owned(), properties.map(source_settings).transpose()?));
    }
    let target = Target::of_profile(source).context("--source takes HOST:PORT or a profile")?;
    ensure!(
        config.is_none(),
        "The {} supplies the credentials: omit --source-config.",
        target.source
    );
    Ok((target.servers, Some(source_settings(target.kafka)?)))
}

/// The brokers open the key stores, so a PEM trust store that is on this machine is sent as text.
fn source_settings(mut properties: Properties) -> Result<Vec<Setting>> {
    let trusted = properties
        .get("ssl.truststore.location")
        .and_then(|file| std::fs::read_to_string(file.trim()).ok());
    if let Some(text) = trusted.filter(|text| text.contains("BEGIN CERTIFICATE") && !text.contains("PRIVATE KEY")) {
        properties.remove("ssl.truststore.location");
        properties.set("ssl.truststore.type", "PEM");
        properties.set("ssl.truststore.certificates", text);
    }
    for key in ["ssl.truststore.location", "ssl.keystore.location"] {
        if let Some(file) = properties.remove(key).filter(|file| !file.trim().is_empty()) {
            properties.set(key, std::path::absolute(file.trim()).context(key)?.to_string_lossy());
        }
    }
    Ok(properties
        .keys()
        .map(|key| Setting::new(key, properties.get(key).unwrap_or_default()))
        .collect())
}

/// Every pattern has to match, so that a typing error cannot switch half of an application.
async fn matching_topics(admin: &Admin, name: &str, patterns: &[String]) -> Result<Vec<String>> {
    let mirrors = admin
        .mirror(&MirrorRequest {
            name: name.to_owned(),
            ..Default::default()
        })
        .await?;
    let (all, mut topics) = (
        Vec::from_iter(mirrors.iter().flat_map(|it| &it.topics).map(|it| &it.name)),
        Vec::new(),
    );
    for pattern in patterns.iter().flat_map(|list| split_patterns(list)) {
        // The dot in a topic's name is not meant as a wildcard.
        if all.contains(&&pattern) {
            topics.push(pattern);
            continue;
        }
        let (filter, before) = (Filter::new(std::slice::from_ref(&pattern), &[])?, topics.len());
        topics.extend(all.iter().filter(|topic| filter.matches(topic)).map(|topic| (*topic).clone()));
        ensure!(topics.len() > before, "No topic of mirror {name} matches '{pattern}'.");
    }
    Ok(topics)
}
