//! `search_replace`: changes the body wherever a pattern is found. Bytes that are no text stay as they are.

use std::borrow::Cow;

use bytes::Bytes;
use dohle_regex::{LimitExceeded, Replacement};
use encoding_rs::{Encoding, UTF_8};

use super::Interceptor;
use crate::charset::OnInvalid;
use crate::event::Event;
use crate::pattern::Pattern;
use crate::placeholders::{with_placeholders, without_placeholders};
use crate::settings::Settings;

struct Replacer {
    pattern: Pattern,
    replacement: Replacement,
    /// Of the bodies, unless they are UTF-8.
    encoding: Option<&'static Encoding>,
}

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Interceptor>> {
    let pattern = Pattern::read(settings, "searchPattern", None, Pattern::anywhere);
    let encoding = settings.parsed(
        "charset",
        UTF_8,
        "an encoding such as UTF-8, ISO-8859-1 or GBK, but not UTF-16",
        encoding_named,
    );
    let text = settings.text_or("replaceString", "");
    let (_, _, is_unmappable) = encoding.encode(&text);
    if is_unmappable {
        settings.refuse("replaceString", format!("it has a character that {} lacks", encoding.name()));
    }
    let pattern = pattern?;
    let replacement = Replacement::parse(&text, &pattern.regex);
    let replacement = replacement.inspect_err(|error| settings.refuse("replaceString", error)).ok()?;
    Some(Box::new(Replacer {
        pattern,
        replacement,
        encoding: (encoding != UTF_8).then_some(encoding),
    }))
}

fn encoding_named(name: &str) -> Option<&'static Encoding> {
    let name = if name.eq_ignore_ascii_case("US-ASCII") { "UTF-8" } else { name };
    crate::charset::encoding_named(name).filter(|encoding| encoding.is_ascii_compatible())
}

impl Replacer {
    fn replace<'t>(&self, text: &'t str) -> Result<Cow<'t, str>, LimitExceeded> {
        // The replacement may be masking a secret, so the event must not pass unchanged.
        let replaced = self.pattern.regex.replace_all(text, &self.replacement);
        replaced.inspect_err(|_| self.pattern.log_failure("search_replace drops the event"))
    }
}

impl Interceptor for Replacer {
    fn intercept(&self, event: &mut Event) -> Result<bool, LimitExceeded> {
        if let Some(encoding) = self.encoding {
            let (text, has_errors) = encoding.decode_without_bom_handling(&event.body);
            if let Cow::Owned(replaced) = self.replace(&text)? {
                if has_errors {
                    OnInvalid::Replace.mark(&mut event.headers);
                }
                // Bytes that are invalid in the encoding become question marks, as in Java.
                event.body = Bytes::from(encoding.encode(&replaced.replace('\u{fffd}', "?")).0.into_owned());
            }
            return Ok(true);
        }
        let (text, invalid) = with_placeholders(&event.body);
        if let Cow::Owned(replaced) = self.replace(&text)? {
            event.body = without_placeholders(replaced, &invalid);
        }
        Ok(true)
    }
}
