//! The keys that connect a node to an identity provider's users: the console's OpenID Connect client, and the groups in tokens.

use dohle_metadata::config::key::ConfigKind::{List, Password, String as Text};
use dohle_metadata::config::key::{ConfigKey, ConfigKind};
use dohle_protocol::acl::GROUPS_CLAIM_KEY;

use super::NodeConfig;

/// In the order of their names.
pub(super) const IDENTITY_KEYS: &[ConfigKey] = &[
    ConfigKey::new(
        "console.oidc.client.id",
        Text,
        None,
        "The console's client id at an OpenID Connect provider. It enables single sign-on (docs/operating/single-sign-on.md).",
    ),
    ConfigKey::new(
        "console.oidc.client.secret",
        Password,
        None,
        "The secret for that client id. Without it, the console is a public client.",
    ),
    ConfigKey::new(
        "console.oidc.issuer",
        Text,
        None,
        "Issuer URL of the OpenID Connect provider; by default sasl.oauthbearer.expected.issuer, or Entra ID's v2.0 issuer if that \
         is sts.windows.net.",
    ),
    ConfigKey::new(
        "console.oidc.parameters",
        List,
        None,
        "Additional NAME=VALUE parameters of the authorization request, such as audience or resource.",
    ),
    ConfigKey::new(
        "console.oidc.redirect.url",
        Text,
        None,
        "The URL at which browsers open this console. It must be registered as a redirect URI at the provider.",
    ),
    ConfigKey::new(
        "console.oidc.scopes",
        List,
        None,
        "Scopes that the console requests in addition to openid.",
    ),
    ConfigKey::new(
        "console.oidc.session.max.ms",
        ConfigKind::long_from(1),
        None,
        "Users of the console must sign in again after this time; by default 12 hours.",
    ),
    ConfigKey::new(
        GROUPS_CLAIM_KEY,
        Text,
        None,
        "The token claim that lists the user's groups, such as groups, realm_access.roles or $.groups. \
         ACLs for Group:NAME match only if it is set. It takes no listener prefix, and \
         must be the same on all brokers and controllers.",
    ),
];

impl NodeConfig {
    /// The claim with a user's groups, or `None` if ACLs for groups are disabled.
    pub fn groups_claim(&self) -> Option<&str> {
        self.values.optional(GROUPS_CLAIM_KEY)
    }
}
