//! What makes a cluster as a file asks for. Nothing is ever deleted, apart from configurations of topics that say so.

use super::plan::{Alteration, Difference, Plan, QuotaChange};
use super::{Problem, State, Topic, Wanted, WantedTopic, is_brake};

pub(crate) fn compare(wanted: &Wanted, state: &State) -> Plan {
    let mut plan = Plan {
        acls: wanted.acls.difference(&state.acls).cloned().collect(),
        missing_users: wanted.users.difference(&state.users).cloned().collect(),
        same_acls: wanted.acls.intersection(&state.acls).count(),
        ..Plan::default()
    };
    for (name, topic) in &wanted.topics {
        let Some(existing) = state.topics.get(name) else {
            plan.created.push((name.clone(), topic.clone()));
            continue;
        };
        plan.refusals.extend(impossible(name, topic, existing));
        let altered = alteration(name, topic, existing);
        match altered.partitions.is_none() && altered.configs.is_empty() {
            true => plan.same_topics += 1,
            false => plan.altered.push(altered),
        }
        let kept: Vec<String> = others(topic, existing).map(|(name, value)| format!("{name}={value}")).collect();
        if !topic.resets_others && !kept.is_empty() {
            plan.kept.push((name.clone(), kept));
        }
    }
    compare_quotas(wanted, state, &mut plan);
    plan
}

fn compare_quotas(wanted: &Wanted, state: &State, plan: &mut Plan) {
    for (entity, wanted) in &wanted.quotas {
        let existing = |key: &String| state.quotas.get(entity)?.get(key).copied();
        let other = wanted.iter().filter(|(key, given)| existing(key) != Some(given.value));
        let rates: Vec<_> = other.map(|(key, given)| (key.clone(), existing(key), given.clone())).collect();
        plan.same_quotas += wanted.len() - rates.len();
        if !rates.is_empty() {
            let entity = entity.clone();
            plan.quotas.push(QuotaChange { entity, rates });
        }
    }
}

fn impossible(name: &str, wanted: &WantedTopic, existing: &Topic) -> Vec<Problem> {
    let mut refusals = Vec::new();
    let has = existing.partitions;
    if let Some(given) = wanted.partitions.as_ref().filter(|given| given.value < has) {
        let what = format!(
            "topic {name}: partitions: the topic has {has}, and none can be taken away. To begin anew without its records: dohle topics --delete --topic {name}"
        );
        refusals.push(Problem::new(given.line, what));
    }
    let has = existing.replication_factor;
    if let Some(given) = wanted.replication_factor.as_ref().filter(|given| given.value != has) {
        let what = format!(
            "topic {name}: replication-factor: the topic has {has}. Name the brokers of each partition in a plan for dohle reassign-partitions --execute --reassignment-json-file PLAN"
        );
        refusals.push(Problem::new(given.line, what));
    }
    refusals
}

fn alteration(name: &str, wanted: &WantedTopic, existing: &Topic) -> Alteration {
    let more = wanted.partitions.as_ref().filter(|given| given.value > existing.partitions);
    let set = wanted.configs.iter().filter_map(|(config, given)| {
        let from = existing.configs.get(config);
        let is_so = from.is_some_and(|from| means_the_same(from, &given.value));
        (!is_so).then(|| Difference {
            config: config.clone(),
            line: given.line,
            from: from.cloned(),
            to: Some(given.value.clone()),
        })
    });
    let mut configs: Vec<Difference> = set.collect();
    if wanted.resets_others {
        configs.extend(others(wanted, existing).map(|(config, value)| Difference {
            config: config.clone(),
            line: wanted.line,
            from: Some(value.clone()),
            to: None,
        }));
    }
    Alteration {
        topic: name.to_owned(),
        line: wanted.line,
        partitions: more.map(|given| (existing.partitions, given.value)),
        configs,
    }
}

/// Configurations that the file does not name.
fn others<'a>(wanted: &'a WantedTopic, existing: &'a Topic) -> impl Iterator<Item = (&'a String, &'a String)> {
    let all = existing.configs.iter();
    all.filter(|(config, _)| !wanted.configs.contains_key(*config) && !is_brake(config))
}

/// Servers may keep a value in another spelling.
fn means_the_same(one: &str, other: &str) -> bool {
    let parts = |text: &str| text.split(',').map(|part| part.trim().to_lowercase()).collect::<Vec<_>>();
    let number = |text: &str| text.trim().parse::<i64>().ok();
    let fraction = |text: &str| text.trim().parse::<f64>().ok();
    match (number(one), number(other)) {
        (Some(one), Some(other)) => one == other,
        _ => parts(one) == parts(other) || fraction(one).is_some_and(|one| fraction(other) == Some(one)),
    }
}

#[cfg(test)]
mod tests;
