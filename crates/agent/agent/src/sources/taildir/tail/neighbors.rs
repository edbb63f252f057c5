//! Tells a rotated file that was never seen under the name of its log from another program's log with such a name, as `app.2.log` may be.
//!
//! A file that has the identity or the content of a followed text never gets here.

use super::Tail;
use super::copies::Families;
use crate::sources::taildir::content::Format;
use crate::sources::taildir::names;
use crate::sources::taildir::tailed::{Name, Serial, Stage, epoch_ms};

impl Tail {
    /// Whether a new file must not be read although it is named like a rotated one. If that is in doubt, it is recorded as a possible loss.
    pub(super) fn is_neighbor(&self, serial: Serial, families: &Families) -> bool {
        let file = &self.files[&serial];
        if file.name != Name::Rotated || file.format != Format::Text || file.position.is_ignored {
            return false;
        }
        let log = &file.position.path;
        let texts = || {
            let family = families.get(log).into_iter().flatten().map(|other| &self.files[other]);
            family.filter(|other| other.position.path == *log && !other.position.is_ignored)
        };
        // A rotation ends the log's text, so its file is older than the text that the log has now.
        let listed = texts().find(|other| other.name == Name::Listed);
        let since_ms = listed.and_then(|other| other.position.text_since_ms);
        let is_younger = since_ms
            .zip(file.modified())
            .is_some_and(|(since_ms, modified)| epoch_ms(modified) > since_ms);
        let rotations = || texts().filter(|other| other.stage == Stage::Followed && other.name != Name::Listed);
        let has_scheme = rotations().any(|other| names::is_same_scheme(&other.path, &file.path));
        if !is_younger && (has_scheme || !names::may_be_live(&file.path)) {
            return false;
        }
        let path = file.path.display();
        // A writer may go on in a file after its rotation, so a younger one is in doubt if the log is rotated to such names.
        if !has_scheme && (is_younger || rotations().next().is_some()) {
            tracing::info!("{path} is not read: it is no rotated file of {}", log.display());
        } else {
            let reason = format!("{path} may be a rotated file of this log, and is not read: nothing proves that it continues the log");
            self.record(log, None, reason);
        }
        true
    }
}
