//! Validates OAuth access tokens (JWT, RFC 7519) against the keys of their provider (JWKS, RFC 7517).

use aws_lc_rs::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

use crate::claim_path;
use crate::groups::Groups;
use crate::limits::TEXT_BYTES_MAX;

/// The claims that a valid token must have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenRules {
    pub issuer: String,
    /// One of them is enough.
    pub audiences: Vec<String>,
    /// The claim with the name of the user.
    pub user_claim: String,
    /// The claim with the user's groups. Without it, users have no groups.
    pub groups_claim: Option<String>,
    /// How far clocks may be apart, in seconds.
    pub clock_skew_s: i64,
}

/// The result of validating a token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    pub user: String,
    pub groups: Groups,
    /// When it expires, in seconds since 1970.
    pub ends_s: i64,
}

/// The public keys of a provider.
#[derive(Debug, Clone, Default)]
pub struct KeySet(Vec<Key>);

#[derive(Debug, Clone)]
struct Key {
    id: Option<String>,
    public: PublicKey,
}

#[derive(Debug, Clone)]
enum PublicKey {
    Rsa {
        modulus: Vec<u8>,
        exponent: Vec<u8>,
    },
    /// And the name of the algorithm that the curve is for.
    Ec(&'static str, Vec<u8>),
}

/// Why a token is not accepted. An unknown key may be a new one, for which the key set has to be read again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenError {
    Form,
    Algorithm,
    UnknownKey,
    Signature,
    Expired,
    Early,
    NotBefore,
    IssuedLater,
    Issuer,
    Audience,
    Claims,
    GroupsMalformed,
    GroupsTooLarge,
    GroupsOmitted,
    /// The key set has not been fetched yet, or has no usable key.
    NoKeys,
    ReservedUser,
}

impl TokenError {
    /// For the log of a server.
    pub fn reason(self) -> &'static str {
        match self {
            TokenError::Form => "its token is not a signed JWT",
            TokenError::Algorithm => "its token has an unsupported signature algorithm (alg) or a critical header (crit)",
            TokenError::UnknownKey => "its token is signed with a key that sasl.oauthbearer.jwks.endpoint.url does not have",
            TokenError::Signature => "the signature of its token is wrong",
            TokenError::Expired => "its token has expired",
            TokenError::Early => "its token is not valid yet",
            TokenError::NotBefore => "the claim nbf of its token is not a number",
            TokenError::IssuedLater => {
                "its token was issued in the future: the clocks of its provider and of this node are further apart than \
                 sasl.oauthbearer.clock.skew.seconds"
            }
            TokenError::Issuer => "the issuer (iss) of its token is not sasl.oauthbearer.expected.issuer",
            TokenError::Audience => "no audience (aud) of its token is in sasl.oauthbearer.expected.audience",
            TokenError::Claims => "its token lacks a required claim: iat, exp, or that of sasl.oauthbearer.sub.claim.name",
            TokenError::GroupsMalformed => "the claim of sasl.oauthbearer.groups.claim.name is neither a string nor a list of strings",
            TokenError::GroupsTooLarge => "its token has more than 1000 groups, or a group name of more than 1024 bytes",
            TokenError::GroupsOmitted => "its provider left the groups out of the token, as Entra ID does for a user with many groups",
            TokenError::NoKeys => "this node has no signing key yet: sasl.oauthbearer.jwks.endpoint.url is unreachable, or lists none",
            TokenError::ReservedUser => "its token names admin or the nodes' user, which --secure reserves for their passwords",
        }
    }
}

impl KeySet {
    /// Skips keys of unsupported types and keys for encryption. `None`: the text is not a JWKS.
    pub fn parse(json: &str) -> Option<KeySet> {
        let set: Value = serde_json::from_str(json).ok()?;
        let keys = set.get("keys")?.as_array()?.iter();
        Some(KeySet(keys.filter_map(Key::of).collect()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the key that the token names is among them.
    pub fn may_know(&self, token: &str) -> bool {
        let header = token.split_once('.').and_then(|(header, _)| object(header)).unwrap_or_default();
        let named = header.get("kid").and_then(Value::as_str);
        self.0.iter().any(|key| named.is_none() || key.id.as_deref() == named)
    }
}

impl Key {
    fn of(json: &Value) -> Option<Key> {
        let text = |name: &str| json.get(name).and_then(Value::as_str);
        // Providers also publish numbers with padding, or in the standard alphabet. Kafka accepts both.
        let bytes = |name: &str| decode(&text(name)?.replace(['=', '\r', '\n'], "").replace('+', "-").replace('/', "_"));
        let operations = json.get("key_ops").and_then(Value::as_array);
        if text("use").is_some_and(|purpose| purpose != "sig") || operations.is_some_and(|all| !all.iter().any(|it| it == "verify")) {
            return None;
        }
        let public = match (text("kty")?, text("crv")) {
            ("RSA", _) => PublicKey::Rsa {
                modulus: bytes("n")?,
                exponent: bytes("e")?,
            },
            ("EC", Some(curve)) => {
                let (algorithm, width) = match curve {
                    "P-256" => ("ES256", 32),
                    "P-384" => ("ES384", 48),
                    "P-521" => ("ES512", 66),
                    _ => return None,
                };
                PublicKey::Ec(
                    algorithm,
                    [vec![4], with_width(&bytes("x")?, width)?, with_width(&bytes("y")?, width)?].concat(),
                )
            }
            ("OKP", Some("Ed25519")) => PublicKey::Ec("EdDSA", bytes("x")?),
            _ => return None,
        };
        let id = text("kid").map(str::to_owned);
        Some(Key { id, public })
    }

    /// `None`: the key is not one for this algorithm.
    fn verify(&self, algorithm: &str, signed: &[u8], signature: &[u8]) -> Option<bool> {
        match &self.public {
            PublicKey::Rsa { modulus, exponent } => {
                let parameters: &RsaParameters = match algorithm {
                    "RS256" => &signature::RSA_PKCS1_2048_8192_SHA256,
                    "RS384" => &signature::RSA_PKCS1_2048_8192_SHA384,
                    "RS512" => &signature::RSA_PKCS1_2048_8192_SHA512,
                    "PS256" => &signature::RSA_PSS_2048_8192_SHA256,
                    "PS384" => &signature::RSA_PSS_2048_8192_SHA384,
                    "PS512" => &signature::RSA_PSS_2048_8192_SHA512,
                    _ => return None,
                };
                let key = RsaPublicKeyComponents {
                    n: without_zeros(modulus),
                    e: without_zeros(exponent),
                };
                Some(key.verify(parameters, signed, signature).is_ok())
            }
            PublicKey::Ec(its, point) if *its == algorithm => {
                let verification: &dyn VerificationAlgorithm = match algorithm {
                    "ES256" => &signature::ECDSA_P256_SHA256_FIXED,
                    "ES384" => &signature::ECDSA_P384_SHA384_FIXED,
                    "ES512" => &signature::ECDSA_P521_SHA512_FIXED,
                    _ => &signature::ED25519,
                };
                let key = UnparsedPublicKey::new(verification, point);
                Some(key.verify(signed, signature).is_ok())
            }
            PublicKey::Ec(..) => None,
        }
    }
}

impl TokenRules {
    /// `now_s` is in seconds since 1970.
    pub fn verify(&self, token: &str, keys: &KeySet, now_s: i64) -> Result<Token, TokenError> {
        let (signed, signature) = token.rsplit_once('.').ok_or(TokenError::Form)?;
        let (header, claims) = signed.split_once('.').ok_or(TokenError::Form)?;
        let header = object(header).ok_or(TokenError::Form)?;
        let signature = decode(signature).ok_or(TokenError::Form)?;
        let algorithm = header.get("alg").and_then(Value::as_str).unwrap_or("none");
        let known = [
            "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA",
        ];
        // No critical extension is supported (RFC 7515, 4.1.11).
        if !known.contains(&algorithm) || header.get("crit").is_some() {
            return Err(TokenError::Algorithm);
        }
        let id = header.get("kid").and_then(Value::as_str);
        let candidates = keys.0.iter().filter(|key| id.is_none() || key.id.as_deref() == id);
        let verified: Vec<bool> = candidates
            .filter_map(|key| key.verify(algorithm, signed.as_bytes(), &signature))
            .collect();
        match verified.as_slice() {
            [] => return Err(TokenError::UnknownKey),
            verified if !verified.contains(&true) => return Err(TokenError::Signature),
            _ => {}
        }
        self.check_claims(&object(claims).ok_or(TokenError::Form)?, now_s)
    }

    fn check_claims(&self, claims: &Value, now_s: i64) -> Result<Token, TokenError> {
        // Some providers count in fractions.
        let seconds = |name: &str| claims.get(name).and_then(Value::as_f64).map(|seconds| seconds as i64);
        let (Some(ends_s), Some(issued_s)) = (seconds("exp"), seconds("iat")) else {
            return Err(TokenError::Claims);
        };
        if now_s >= ends_s.saturating_add(self.clock_skew_s) {
            return Err(TokenError::Expired);
        }
        if now_s < issued_s.saturating_sub(self.clock_skew_s) {
            return Err(TokenError::IssuedLater);
        }
        if claims.get("nbf").is_some_and(|begins| !begins.is_number() && !begins.is_null()) {
            return Err(TokenError::NotBefore);
        }
        if seconds("nbf").is_some_and(|begins_s| now_s < begins_s.saturating_sub(self.clock_skew_s)) {
            return Err(TokenError::Early);
        }
        if claims.get("iss").and_then(Value::as_str) != Some(&self.issuer) {
            return Err(TokenError::Issuer);
        }
        if !audiences(claims).any(|audience| self.audiences.iter().any(|it| it == audience)) {
            return Err(TokenError::Audience);
        }
        let user = claim_path::find(claims, &self.user_claim).as_str();
        let user = user.filter(|user| !user.is_empty()).ok_or(TokenError::Claims)?.to_owned();
        let groups = self.groups_claim.as_ref().map(|name| Groups::from_claims(claims, name));
        let groups = groups.transpose()?.unwrap_or_default();
        Ok(Token { user, groups, ends_s })
    }
}

/// Whom a token is for. Amazon Cognito's access tokens have no `aud`, and name the app client in `client_id` instead.
pub fn audiences(claims: &Value) -> impl Iterator<Item = &str> {
    let values = match &claims["aud"] {
        Value::Array(several) => several.as_slice(),
        Value::Null if claims["token_use"] == "access" => std::slice::from_ref(&claims["client_id"]),
        one => std::slice::from_ref(one),
    };
    values.iter().filter_map(Value::as_str)
}

/// The claims of a token, or `None` if it is not a JWT. They must not be trusted until its signature has been verified.
pub fn unverified_claims(token: &str) -> Option<Value> {
    object(token.split('.').nth(1)?)
}

fn object(part: &str) -> Option<Value> {
    serde_json::from_slice(&decode(part)?).ok().filter(Value::is_object)
}

fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text).ok().filter(|bytes| bytes.len() <= TEXT_BYTES_MAX)
}

fn without_zeros(number: &[u8]) -> &[u8] {
    let zeros = number.iter().take_while(|byte| **byte == 0).count();
    &number[zeros..]
}

/// Java's `BigInteger` writes a coordinate with a leading zero too many or too few.
fn with_width(number: &[u8], width: usize) -> Option<Vec<u8>> {
    let digits = without_zeros(number);
    Some([&vec![0; width.checked_sub(digits.len())?][..], digits].concat())
}

#[cfg(test)]
mod tests;
