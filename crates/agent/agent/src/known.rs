//! Looks up component types under all their names, and explains the Flume types that are not supported.

use dohle_text::nearest::nearest;

use crate::settings::{Settings, is_secret};

pub(crate) mod replacement;

use replacement::{Class, Replacement};

/// A type that can be made.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Known<Make> {
    /// What `type` may say, in any case of letters: the usual name first, then others, such as the name of Flume's class.
    pub(crate) names: &'static [&'static str],
    pub(crate) make: Make,
}

/// A type of Flume's that this agent has not.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Absent {
    pub(crate) names: &'static [&'static str],
    /// What to do without it.
    pub(crate) instead: &'static str,
}

/// Finds what the key `type` names, or notes why it cannot be had. `replace` guesses what does the job of a user's own class.
pub(crate) fn find<Make: Copy>(
    settings: &mut Settings,
    known: &[Known<Make>],
    absent: &[Absent],
    replace: impl FnOnce(&Class) -> Option<Replacement>,
) -> Option<Make> {
    let wanted = settings.text("type");
    if let Some(found) = known.iter().find(|known| is_meant(known.names, &wanted)) {
        return Some(found.make);
    }
    // Nobody will read the other keys; they are not unknown for that.
    settings.group("");
    if wanted.is_empty() {
        return None;
    }
    if let Some(absent) = absent.iter().find(|absent| is_meant(absent.names, &wanted)) {
        settings.refuse("type", format!("this type is not supported; {}", absent.instead));
        return None;
    }
    let usual = known.iter().filter_map(|known| known.names.first().copied());
    let reason = match nearest(&wanted, usual.clone()) {
        Some(near) => format!("unknown type; did you mean {near}?"),
        None if wanted.contains(['.', '$']) => {
            let mut keys = settings.peek("");
            keys.retain(|(key, value)| !is_secret(key, value));
            let has_exec = usual.clone().any(|name| name == "exec");
            refuse_class(settings, replace(&Class::new(&wanted, keys)), has_exec);
            return None;
        }
        None => format!("unknown type; the types are {}", usual.collect::<Vec<_>>().join(", ")),
    };
    settings.refuse("type", reason);
    None
}

/// The first name of the type that `wanted` names.
pub(crate) fn usual_name<Make>(known: &[Known<Make>], wanted: &str) -> Option<&'static str> {
    known.iter().find(|known| is_meant(known.names, wanted))?.names.first().copied()
}

fn is_meant(names: &[&str], wanted: &str) -> bool {
    names.iter().any(|name| name.eq_ignore_ascii_case(wanted) || is_moved(name, wanted))
}

/// Whether both name the same class of Flume's. Version 2 has moved many to other packages.
fn is_moved(known: &str, wanted: &str) -> bool {
    let [known, wanted] = [known, wanted].map(|name| name.strip_prefix("org.apache.flume.")?.rsplit('.').next());
    known.is_some() && known == wanted
}

fn refuse_class(settings: &mut Settings, guess: Option<Replacement>, has_exec: bool) {
    // Lines without a type replace an interceptor by keys of its source.
    let is_of_part = guess.as_ref().is_none_or(|guess| guess.lines.iter().any(|(key, _)| key == "type"));
    let action = if is_of_part { "adapt" } else { "remove it and adapt" };
    let (advice, lines) = match guess {
        Some(Replacement { purpose, lines }) if has_exec => (
            format!("With type=exec, a program of yours can take its place. If it only {purpose}, {action} these lines:"),
            lines,
        ),
        Some(Replacement { purpose, lines }) => (format!("If it {purpose}, {action} these lines:"), lines),
        None if has_exec => {
            let lines = [("type", "exec"), ("command", "/PATH/OF/PROGRAM")].map(|(key, value)| (key.to_owned(), value.to_owned()));
            let advice = "Leave it to a Flume agent that shares a topic with this one, or run a program of yours in its place:";
            (advice.to_owned(), lines.to_vec())
        }
        None => ("Leave it to a Flume agent that shares a topic with this one".to_owned(), Vec::new()),
    };
    settings.refuse_and_suggest(
        "type",
        format!("it is a Java class, which cannot run here. {advice}"),
        &lines,
        is_of_part,
    );
}
