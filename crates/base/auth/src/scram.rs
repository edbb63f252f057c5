//! SASL/SCRAM (RFC 5802, RFC 7677): credentials and key derivation. Both sides authenticate without sending the password.

mod client;
mod http;
mod messages;
mod server;
mod stored_user;
#[cfg(test)]
mod tests;

use std::fmt;
use std::num::NonZeroU32;

use aws_lc_rs::{digest, hmac, pbkdf2};

pub use client::ScramClient;
pub use dohle_protocol::scram_mechanism::{ScramMechanism, ScramShape};
pub use http::HttpMessage;
pub use server::ScramServer;
pub use stored_user::StoredUser;

/// What SCRAM does with one of its hash functions.
pub(crate) trait Functions {
    fn hash(self, bytes: &[u8]) -> Vec<u8>;
    fn hmac(self, key: &[u8], bytes: &[u8]) -> Vec<u8>;
}

/// What a server stores of a password: enough to recognize it, and not enough to log in elsewhere.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    pub salt: Vec<u8>,
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
    pub iterations: u32,
}

impl Functions for ScramMechanism {
    fn hash(self, bytes: &[u8]) -> Vec<u8> {
        let algorithm = match self {
            ScramMechanism::Sha256 => &digest::SHA256,
            ScramMechanism::Sha512 => &digest::SHA512,
        };
        digest::digest(algorithm, bytes).as_ref().to_vec()
    }

    fn hmac(self, key: &[u8], bytes: &[u8]) -> Vec<u8> {
        let algorithm = match self {
            ScramMechanism::Sha256 => hmac::HMAC_SHA256,
            ScramMechanism::Sha512 => hmac::HMAC_SHA512,
        };
        hmac::sign(&hmac::Key::new(algorithm, key), bytes).as_ref().to_vec()
    }
}

/// What a client makes of a password. Who has it can log in.
pub fn salted_password(mechanism: ScramMechanism, password: &str, salt: &[u8], iterations: NonZeroU32) -> Vec<u8> {
    let (algorithm, length) = match mechanism {
        ScramMechanism::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, 32),
        ScramMechanism::Sha512 => (pbkdf2::PBKDF2_HMAC_SHA512, 64),
    };
    let mut salted = vec![0; length];
    pbkdf2::derive(algorithm, iterations, salt, password.as_bytes(), &mut salted);
    salted
}

impl ScramCredential {
    /// Of a password; takes milliseconds, on purpose. `iterations` below 1 are one.
    pub fn of_password(mechanism: ScramMechanism, password: &str, salt: Vec<u8>, iterations: u32) -> ScramCredential {
        let rounds = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
        let salted = salted_password(mechanism, password, &salt, rounds);
        ScramCredential::of_salted_password(mechanism, &salted, salt, rounds.get())
    }

    /// The same for whoever has salted the password already, as Kafka's tools do.
    pub fn of_salted_password(mechanism: ScramMechanism, salted: &[u8], salt: Vec<u8>, iterations: u32) -> ScramCredential {
        ScramCredential {
            salt,
            stored_key: mechanism.hash(&client_key(mechanism, salted)),
            server_key: server_key(mechanism, salted),
            iterations,
        }
    }
}

/// With the server key one can pose as the server.
impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScramCredential")
            .field("iterations", &self.iterations)
            .finish_non_exhaustive()
    }
}

fn client_key(mechanism: ScramMechanism, salted_password: &[u8]) -> Vec<u8> {
    mechanism.hmac(salted_password, b"Client Key")
}

fn server_key(mechanism: ScramMechanism, salted_password: &[u8]) -> Vec<u8> {
    mechanism.hmac(salted_password, b"Server Key")
}

fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(one, other)| one ^ other).collect()
}
