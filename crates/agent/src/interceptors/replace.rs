//! `search_replace`: changes the body wherever a pattern is found. Bytes that are no text stay as they are.

use std::borrow::Cow;

use bytes::Bytes;
use dohle_regex::{LimitExceeded, Replacement};

use super::Interceptor;
use crate::event::Event;
use crate::pattern::Pattern;
use crate::settings::Settings;

struct Replacer {
    pattern: Pattern,
    replacement: Replacement,
}

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Interceptor>> {
    let pattern = Pattern::read(settings, "searchPattern", None, Pattern::anywhere);
    settings.one_of("charset", "UTF-8", &["UTF-8", "US-ASCII"]);
    let text = settings.text_or("replaceString", "");
    let pattern = pattern?;
    let replacement = Replacement::parse(&text, &pattern.regex);
    let replacement = replacement.inspect_err(|error| settings.refuse("replaceString", error)).ok()?;
    Some(Box::new(Replacer { pattern, replacement }))
}

impl Interceptor for Replacer {
    fn intercept(&self, event: &mut Event) -> Result<bool, LimitExceeded> {
        let mut changed = Vec::new();
        let mut is_changed = false;
        for chunk in event.body.utf8_chunks() {
            // The replacement may be masking a secret, so the event must not pass unchanged.
            let replaced = self.pattern.regex.replace_all(chunk.valid(), &self.replacement);
            let replaced = replaced.inspect_err(|_| self.pattern.log_failure("search_replace drops the event"))?;
            is_changed |= matches!(replaced, Cow::Owned(_));
            changed.extend_from_slice(replaced.as_bytes());
            changed.extend_from_slice(chunk.invalid());
        }
        if is_changed {
            event.body = Bytes::from(changed);
        }
        Ok(true)
    }
}
