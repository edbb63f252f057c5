//! Who may log in at a listener, and how: the settings `sasl.*`. Each may stand behind the name of a listener, and behind that of a mechanism as well,
//! as in `listener.name.internal.plain.sasl.jaas.config`.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use dohle_auth::jaas::LoginModule;
use dohle_auth::{Mechanism, TokenRules};
use dohle_lean::CollectTree;
use dohle_tls::{ClientTls, TlsSettings};
use uuid::Uuid;

use super::token_keys::TokenKeys;
use super::{StaticValues, list, security};

const JAAS: &str = "sasl.jaas.config";

/// What a listener knows of logins.
pub(crate) struct LoginRules {
    /// After so much time, if any, a client has to log in again.
    pub(crate) mechanisms: BTreeMap<Mechanism, Option<Duration>>,
    /// By user, for PLAIN.
    pub(crate) passwords: BTreeMap<String, String>,
    /// For OAUTHBEARER.
    pub(crate) tokens: Option<Tokens>,
    pub(crate) token_bytes_max: i32,
    /// How long a client waits that is refused.
    pub(crate) refusal_delay: Duration,
    /// Of this process alone; see [`dohle_auth::Users::secret`].
    pub(crate) secret: [u8; 16],
}

/// Which tokens are good, and by whose keys.
#[derive(Debug)]
pub(crate) struct Tokens {
    pub(crate) rules: TokenRules,
    pub(crate) keys: TokenKeys,
}

impl LoginRules {
    /// The sentence says what is wrong, and repeats no secret.
    pub(super) fn resolve(values: &StaticValues, listener: &str) -> Result<LoginRules, String> {
        const MECHANISMS: &str = "sasl.enabled.mechanisms";
        let setting = |key: &str| security::setting(values, listener, key).filter(|text| !text.is_empty());
        let names = setting(MECHANISMS).ok_or_else(|| format!("{MECHANISMS} is not set: it must be one or more of {}", known()))?;
        let mut mechanisms = BTreeMap::new();
        for name in list(&names) {
            let mechanism = Mechanism::named(name).ok_or_else(|| format!("{MECHANISMS}: {name} is not supported; {} are", known()))?;
            mechanisms.insert(mechanism, session_max(values, listener, mechanism)?);
        }
        let passwords = match mechanisms.contains_key(&Mechanism::Plain) {
            true => passwords(&module(values, listener, Mechanism::Plain)?),
            false => BTreeMap::new(),
        };
        let tokens = mechanisms
            .contains_key(&Mechanism::OAuthBearer)
            .then(|| Tokens::resolve(values, listener));
        let number = |key: &str| {
            let text = setting(key).unwrap_or_else(|| values.text(key).to_string());
            text.parse().map_err(|_| format!("{key}={text} is no number of the expected size"))
        };
        let delay_ms: i32 = number("connection.failed.authentication.delay.ms")?;
        Ok(LoginRules {
            mechanisms,
            passwords,
            tokens: tokens.transpose()?,
            token_bytes_max: number("sasl.server.max.receive.size")?,
            refusal_delay: Duration::from_millis(u64::try_from(delay_ms).unwrap_or_default()),
            secret: Uuid::new_v4().into_bytes(),
        })
    }
}

/// Passwords are for nobody's eyes.
impl fmt::Debug for LoginRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LoginRules")
            .field("mechanisms", &self.mechanisms)
            .finish_non_exhaustive()
    }
}

impl Tokens {
    /// Without an issuer and an audience, tokens for other services would be good here.
    fn resolve(values: &StaticValues, listener: &str) -> Result<Tokens, String> {
        let setting = |key: &str| of_mechanism(values, listener, Mechanism::OAuthBearer, key);
        let needed = |key: &str, what: &str| setting(key).ok_or_else(|| format!("{key} is not set: {what}"));
        let number = |key: &str, default: u32| match setting(key) {
            Some(text) => text
                .parse::<u32>()
                .map_err(|_| format!("{key}={text} is no number of the expected size")),
            None => Ok(default),
        };
        let audiences = needed("sasl.oauthbearer.expected.audience", "it names whom the tokens must be for")?;
        let rules = TokenRules {
            issuer: needed("sasl.oauthbearer.expected.issuer", "it names who must have made the tokens")?,
            audiences: list(&audiences).map(str::to_string).collect(),
            user_claim: setting("sasl.oauthbearer.sub.claim.name").unwrap_or_else(|| "sub".to_string()),
            clock_skew_s: number("sasl.oauthbearer.clock.skew.seconds", 30)?.into(),
        };
        let url = needed(
            "sasl.oauthbearer.jwks.endpoint.url",
            "it leads to the keys that sign the tokens, as https:// or file://",
        )?;
        let tls = || {
            let settings = TlsSettings::read(&mut |key| security::setting(values, listener, key));
            settings.and_then(ClientTls::new).map(Arc::new).map_err(|error| error.to_string())
        };
        let refresh_ms = number("sasl.oauthbearer.jwks.endpoint.refresh.ms", 3_600_000)?;
        let keys = TokenKeys::new(&url, tls, Duration::from_millis(refresh_ms.into()))?;
        Ok(Tokens { rules, keys })
    }
}

/// What a client's setting is for this node at the listener of another. `mechanism_key` names the one with the mechanism.
pub(super) fn of_client(values: &StaticValues, listener: &str, mechanism_key: &str, key: &str) -> Option<String> {
    let mechanism = values.optional(mechanism_key)?;
    match (key, Mechanism::named(mechanism)) {
        ("sasl.mechanism", _) => Some(mechanism.to_string()),
        (_, Some(mechanism)) => of_mechanism(values, listener, mechanism, key),
        (_, None) => None,
    }
}

fn module(values: &StaticValues, listener: &str, mechanism: Mechanism) -> Result<LoginModule, String> {
    let text = of_mechanism(values, listener, mechanism, JAAS);
    let text = text.ok_or_else(|| {
        let (listener, mechanism) = (listener.to_lowercase(), mechanism.name().to_lowercase());
        format!("listener.name.{listener}.{mechanism}.{JAAS} is not set: it says who may log in")
    })?;
    LoginModule::parse(&text).map_err(|error| format!("{JAAS}: {error}"))
}

fn session_max(values: &StaticValues, listener: &str, mechanism: Mechanism) -> Result<Option<Duration>, String> {
    const KEY: &str = "connections.max.reauth.ms";
    let text = of_mechanism(values, listener, mechanism, KEY).unwrap_or_else(|| "0".to_string());
    let ms: i64 = text.parse().map_err(|_| format!("{KEY}={text} is no number of milliseconds"))?;
    Ok(u64::try_from(ms).ok().filter(|ms| *ms > 0).map(Duration::from_millis))
}

/// The setting of this mechanism at this listener, or else that of the listener, or that of all.
fn of_mechanism(values: &StaticValues, listener: &str, mechanism: Mechanism, key: &str) -> Option<String> {
    let own = format!("{}.{key}", mechanism.name().to_lowercase());
    let own = security::setting(values, listener, &own);
    own.or_else(|| security::setting(values, listener, key))
        .filter(|text| !text.is_empty())
}

/// As Kafka's `PlainLoginModule` has them.
fn passwords(module: &LoginModule) -> BTreeMap<String, String> {
    let users = module
        .options
        .iter()
        .filter_map(|(name, password)| Some((name.strip_prefix("user_")?, password)));
    users.map(|(user, password)| (user.to_string(), password.clone())).collect_tree()
}

fn known() -> String {
    Mechanism::ALL.map(Mechanism::name).join(", ")
}
