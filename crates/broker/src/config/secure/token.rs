//! What a node needs to join a cluster that protects itself, as one line of text.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dohle_tls::Authority;

use super::secrets::{Secrets, is_plain};
use crate::config::{Voters, parse_voters};

/// Names the format.
pub(super) const PREFIX: &str = "dohle-join-1:";

/// Behind all, so that a token that is cut off anywhere is noticed.
const END: &str = "end";

/// Who has it may do everything in the cluster.
pub(super) struct JoinToken {
    /// The controllers when it was written.
    pub(super) voters: Voters,
    pub(super) secrets: Secrets,
}

impl JoinToken {
    pub(super) fn text(voters: &Voters, secrets: &Secrets) -> String {
        let voters: Vec<String> = voters.iter().map(|(id, address)| format!("{id}@{address}")).collect();
        let lines = [
            &voters.join(","),
            &secrets.node_user,
            &secrets.node_password,
            &secrets.admin_password,
            &secrets.authority.to_pem(),
            END,
        ];
        format!("{PREFIX}{}\n", STANDARD.encode(lines.join("\n")))
    }

    /// Takes it as editors and terminals leave it: in any usual encoding, and broken into lines.
    pub(super) fn parse(bytes: &[u8]) -> Option<JoinToken> {
        let text: String = dohle_text::decode(bytes).ok()?.split_whitespace().collect();
        let text = String::from_utf8(STANDARD.decode(text.strip_prefix(PREFIX)?).ok()?).ok()?;
        let mut lines = text.strip_suffix(END)?.strip_suffix('\n')?.splitn(5, '\n');
        let voters = parse_voters(lines.next()?).filter(|voters| !voters.is_empty())?;
        let mut word = || lines.next().filter(|word| is_plain(word)).map(str::to_owned);
        let (node_user, node_password, admin_password) = (word()?, word()?, word()?);
        let secrets = Secrets {
            authority: Authority::from_pem(lines.next()?).ok()?,
            admin_password,
            node_user,
            node_password,
        };
        Some(JoinToken { voters, secrets })
    }
}
