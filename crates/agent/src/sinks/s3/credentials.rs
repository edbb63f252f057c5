//! AWS credentials from the configuration, the environment, a credentials file or an IAM role. A metadata service is contacted only on request.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;

use dohle_remote_store::{Environment, S3Keys, S3Role};

use crate::failure::Failure;
use crate::file_watch::read_config;
use crate::settings::Settings;

/// Where credentials come from.
pub(super) enum Origin {
    Given(S3Keys),
    /// Read for each object: whoever renews keys writes them there.
    File {
        path: PathBuf,
        profile: String,
        /// Used while the file does not exist. A mistake in its variables shows only then, since a file that works must keep working.
        role: Result<Option<S3Role>, String>,
    },
}

impl Origin {
    /// The configuration counts before the environment, that before the usual file, and the file before a role.
    pub(super) fn read(settings: &mut Settings, in_path: Option<S3Keys>, region: &str, environment: Environment<'_>) -> Origin {
        let mut keys = ["accessKey", "secretKey", "sessionToken"].map(|key| settings.optional(key));
        let (file, profile) = (settings.optional("credentialsFile"), settings.optional("profile"));
        let is_file_named = file.is_some() || profile.is_some();
        let options = role_options(settings, region);
        let mut place = "";
        if keys.iter().all(Option::is_none) && !is_file_named {
            if let Some(credentials) = in_path {
                return Origin::Given(credentials);
            }
            keys = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"].map(environment);
            place = " (AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment)";
        }
        if keys.iter().any(Option::is_some) {
            let [id, secret, token] = keys.map(Option::unwrap_or_default);
            match S3Keys::new(&id, &secret, Some(&token)) {
                Ok(_) if file.is_some() => settings.refuse("credentialsFile", "either this or accessKey can be given"),
                Ok(credentials) => return Origin::Given(credentials),
                Err(reason) => settings.refuse("accessKey", format!("{reason}{place}")),
            }
        }
        let file = file.or_else(|| environment("AWS_SHARED_CREDENTIALS_FILE"));
        let file = file.as_deref().unwrap_or("~/.aws/credentials");
        let at_home = |rest| PathBuf::from(environment("HOME").unwrap_or_default()).join(rest);
        Origin::File {
            path: file.strip_prefix("~/").map_or_else(|| file.into(), at_home),
            profile: profile
                .or_else(|| environment("AWS_PROFILE"))
                .unwrap_or_else(|| "default".to_owned()),
            role: if is_file_named {
                Ok(None)
            } else {
                S3Role::find(&options, environment)
            },
        }
    }

    pub(super) async fn current(&self) -> Result<S3Keys, Failure> {
        let (path, profile, role) = match self {
            Origin::Given(credentials) => return Ok(credentials.clone()),
            Origin::File { path, profile, role } => (path, profile, role),
        };
        let file = path.clone();
        let read = tokio::task::spawn_blocking(move || read_config(&file)).await?;
        if read
            .as_ref()
            .is_err_and(|error| matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied))
            && let Some(role) = role.as_ref().map_err(Failure::new)?
        {
            return Ok(role.keys().await?);
        }
        let parsed = match read {
            Ok(bytes) => S3Keys::of_profile(&bytes, profile),
            Err(error) => Err(format!(
                "{error}; credentials come from this file, accessKey, AWS_ACCESS_KEY_ID, a web identity, or instanceRole=true"
            )),
        };
        parsed.map_err(|reason| Failure::new(format!("no credentials in {}: {reason}", path.display())))
    }
}

fn role_options(settings: &mut Settings, region: &str) -> BTreeMap<String, String> {
    let options = [
        ("region", region.to_owned()),
        ("instance.role", settings.flag("instanceRole", false).to_string()),
        ("metadata.endpoint", settings.text_or("metadataEndpoint", "")),
    ];
    options.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_configuration_counts_before_the_environment() {
        let origin = |pairs: &[(&str, &str)], environment: Environment<'_>| {
            let mut settings = Settings::of_pairs("a1.sinks.k1", pairs);
            match Origin::read(&mut settings, None, "us-east-1", environment) {
                _ if settings.has_errors() => "refused".to_owned(),
                Origin::Given(credentials) => format!("{} {:?}", credentials.id, credentials.token),
                Origin::File { path, profile, .. } => format!("{} {profile}", path.display()),
            }
        };
        let all = |name: &str| Some(name.to_owned());
        assert_eq!(origin(&[("accessKey", "a"), ("secretKey", "b")], &all), "a None");
        assert_eq!(origin(&[("accessKey", "a")], &all), "refused");
        assert_eq!(origin(&[("credentialsFile", "~/keys")], &all), "HOME/keys AWS_PROFILE");
        assert_eq!(origin(&[], &all), "AWS_ACCESS_KEY_ID Some(\"AWS_SESSION_TOKEN\")");
        assert_eq!(
            origin(&[], &|name| all(name).filter(|_| name == "HOME")),
            "HOME/.aws/credentials default"
        );
    }
}
