//! S3 keys from a profile in a file such as `~/.aws/credentials`, which another program may renew.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use object_store::aws::AwsCredential;

use crate::credentials::{Source, read_file};
use crate::limits::FILE_KEYS_VALIDITY;

/// Without `Debug`: it is not for logs.
#[derive(Clone)]
pub struct S3Keys {
    pub id: String,
    pub secret: String,
    /// Of temporary keys.
    pub token: Option<String>,
}

impl S3Keys {
    /// The error is a message for the user.
    pub fn new(id: &str, secret: &str, token: Option<&str>) -> Result<S3Keys, String> {
        let token = token.map(str::trim).filter(|token| !token.is_empty());
        let (id, secret) = (id.trim(), secret.trim());
        if id.is_empty() || secret.is_empty() {
            return Err("both an access key and its secret key are needed".to_owned());
        }
        if !id
            .bytes()
            .chain(token.unwrap_or_default().bytes())
            .all(|byte| byte.is_ascii_graphic())
        {
            return Err("an access key or a session token must be ASCII without spaces".to_owned());
        }
        Ok(S3Keys {
            id: id.to_owned(),
            secret: secret.to_owned(),
            token: token.map(str::to_owned),
        })
    }

    /// Parses a credentials file.
    fn of_profile(bytes: &[u8], profile: &str) -> Result<S3Keys, String> {
        let text = dohle_text::decode(bytes).map_err(|error| error.to_string())?;
        let (mut is_within, mut values) = (false, BTreeMap::new());
        for line in text.split(['\n', '\r']).map(str::trim) {
            if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
                is_within = name.trim().trim_start_matches("profile ").trim() == profile;
            } else if let (true, Some((key, value))) = (is_within, line.split_once(['=', ':'])) {
                // A comment may follow.
                let value = value.split_whitespace().next().unwrap_or_default();
                values.insert(key.trim().to_ascii_lowercase(), value.trim_matches(['"', '\'']));
            }
        }
        let value = |key: &str| {
            values
                .get(key)
                .copied()
                .ok_or_else(|| format!("there is no {key} in profile [{profile}]"))
        };
        let indirect = ["role_arn", "credential_process", "sso_session", "sso_start_url"]
            .into_iter()
            .find(|key| values.contains_key(*key));
        if let (Some(key), Err(reason)) = (indirect, value("aws_access_key_id")) {
            return Err(format!("{reason}, and {key} is not supported"));
        }
        S3Keys::new(
            value("aws_access_key_id")?,
            value("aws_secret_access_key")?,
            value("aws_session_token").or(value("aws_security_token")).ok(),
        )
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Profile {
    pub(crate) path: PathBuf,
    pub(crate) name: String,
}

impl Profile {
    /// Blocks.
    pub(crate) fn read(&self) -> Result<S3Keys, String> {
        S3Keys::of_profile(&read_file(&self.path)?, &self.name).map_err(|reason| format!("{}: {reason}", self.path.display()))
    }
}

impl Source for Profile {
    type Credential = AwsCredential;

    async fn load(&self) -> Result<(AwsCredential, Duration), String> {
        let profile = self.clone();
        let keys = dohle_service::system::spawn_blocking(move || profile.read())
            .await
            .map_err(|error| error.to_string())??;
        Ok((
            AwsCredential {
                key_id: keys.id,
                secret_key: keys.secret,
                token: keys.token,
            },
            FILE_KEYS_VALIDITY,
        ))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn a_token_may_have_its_old_name_and_a_role_is_refused_by_name() {
        let text = b"[old]\naws_access_key_id=a\naws_secret_access_key=b\naws_security_token=c\n[role]\nrole_arn=arn:aws:iam::1:role/r";
        assert_eq!(S3Keys::of_profile(text, "old").unwrap().token.unwrap(), "c");
        assert!(
            S3Keys::of_profile(text, "role")
                .err()
                .unwrap()
                .ends_with("role_arn is not supported")
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]
        #[test]
        fn a_profile_is_found_among_others(secret in "[A-Za-z0-9/+=]{1,40}", blank in "[ \t]{0,2}", end in "\n|\r\n", other in "\\PC{0,40}") {
            let text = format!(
                "\u{feff}[profile p]{end}AWS_ACCESS_KEY_ID=\"id\" # mine{end}{blank}aws_secret_access_key{blank}={blank}{secret}{blank}{end}\
                 #aws_session_token=old{end}[q]{end}aws_session_token=q{end}{other}"
            );
            let found = S3Keys::of_profile(text.as_bytes(), "p").unwrap();
            prop_assert_eq!((found.id, found.secret, found.token), ("id".to_owned(), secret, None));
            prop_assert_eq!(S3Keys::of_profile(text.as_bytes(), "q").err().unwrap(), "there is no aws_access_key_id in profile [q]");
        }
    }
}
