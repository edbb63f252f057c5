//! `-Dfile.encoding`, with which Flume's search sink and `regex_filter` read bodies. All its other sinks pass the bytes on.
//!
//! Here only sources convert, and for all their sinks alike. So the option is their default if all sinks index text, and is refused where
//! that cannot give Flume's result.

use encoding_rs::UTF_8;

use super::encoding_named;
use crate::settings::Settings;

/// The web takes these for windows-1252.
const ASCII: [&str; 3] = ["ANSI_X3.4-1968", "ASCII", "US-ASCII"];

/// Unless it is UTF-8, or a subset of it.
fn name(settings: &Settings) -> Option<String> {
    let name = settings.outside().java_property("file.encoding")?;
    let is_utf_8 = encoding_named(name) == Some(UTF_8) || ASCII.iter().any(|ascii| ascii.eq_ignore_ascii_case(name));
    (!is_utf_8).then(|| name.to_owned())
}

/// What a source without `key` converts from.
pub(super) fn of_source<T>(settings: &mut Settings, key: &str, named: fn(&str) -> Option<T>) -> Option<T> {
    let name = name(settings).filter(|_| settings.optional(key).is_none())?;
    let is_pattern = |(key, value): &(String, String)| (key.ends_with(".regex") || key.ends_with(".searchPattern")) && !value.is_ascii();
    let (indexes, passes_bytes) = (settings.pipeline.indexes_text, settings.pipeline.passes_bytes);
    let needs_text = indexes || settings.peek("interceptors.").iter().any(is_pattern);
    let applied = named(&name).filter(|_| indexes && !passes_bytes);
    if applied.is_some() {
        settings.pipeline.fingerprint += "file.encoding\n";
    } else if needs_text {
        let choice = format!("set {key} to the text's encoding to convert it for all sinks, or to UTF-8 to keep the bytes");
        settings.refuse(key, format!("-Dfile.encoding={name} cannot be applied to this source; {choice}"));
    } else {
        let reason = format!("as in Flume, -Dfile.encoding={name} leaves these events as they are; to convert them, set {key}={name}");
        settings.warn(key, reason);
    }
    applied
}

/// For a sink that indexes text.
pub(crate) fn check_sink(settings: &mut Settings) {
    if let Some(name) = name(settings).filter(|_| settings.pipeline.relays) {
        let reason = format!(
            "-Dfile.encoding={name} is not applied to events from a topic or another agent; set inputCharset where they are collected, and \
             remove the option"
        );
        settings.refuse("type", reason);
    }
}

#[cfg(test)]
mod tests {
    use dohle_agent_config::Outside;

    use super::super::Charset;
    use super::*;

    #[test]
    fn the_option_converts_for_an_index_and_is_refused_with_a_sink_of_bytes() {
        for (name, indexes, passes_bytes, pairs, expected) in [
            ("MS949", true, false, &[][..], Charset::named("MS949")),
            ("MS949", true, true, &[], None),
            ("MS949", true, true, &[("inputCharset", "UTF-8")], Some(Charset::UTF_8)),
            ("MS949", false, true, &[], Some(Charset::UTF_8)),
            ("MS949", false, true, &[("interceptors.i1.regex", "비밀")], None),
            ("ANSI_X3.4-1968", true, false, &[], Some(Charset::UTF_8)),
            ("unheard-of", true, false, &[], None),
        ] {
            let outside = Outside {
                properties: [("file.encoding".to_owned(), name.to_owned())].into(),
                ..Outside::default()
            };
            let mut settings = Settings::of_pairs("a1.sources.r1", pairs).with_outside(&outside);
            (settings.pipeline.indexes_text, settings.pipeline.passes_bytes) = (indexes, passes_bytes);
            let charset = Charset::of_source(&mut settings, "charset");
            assert_eq!((!settings.has_errors()).then_some(charset), expected, "{name} {pairs:?}");
        }
    }
}
