//! Bounds on the work that a file or a peer's certificates can cause.

/// BER elements within each other.
pub(crate) const BER_DEPTH_MAX: usize = 32;

/// Iterations of a key derivation. Java has the same limit.
pub(crate) const ITERATIONS_MAX: u32 = 5_000_000;

/// The work of scrypt: 128 * N * r * p bytes.
pub(crate) const SCRYPT_BYTES_MAX: u64 = 1 << 30;

/// An object identifier that is printed before its certificate is trusted. Printing takes quadratic time.
pub(crate) const OBJECT_IDENTIFIER_BYTES_MAX: usize = 128;

/// Certificates that a peer may present beside its own.
pub(crate) const INTERMEDIATES_MAX: usize = 32;

/// Certificates of a path, without the trusted one. Java has the same limit.
pub(crate) const PATH_LENGTH_MAX: usize = 10;

/// Signatures that are verified while a path is searched.
pub(crate) const SIGNATURES_MAX: usize = 100;

/// Names of a certificate times the name constraints of one of its issuers.
pub(crate) const NAME_COMPARISONS_MAX: usize = 250_000;
