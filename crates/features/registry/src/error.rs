//! Errors of the REST API: Confluent's code, and a message.

use std::fmt;

use dohle_schema::SchemaError;
use serde_json::json;

use crate::limits::EXCERPT_CHARS_MAX;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiError {
    /// An HTTP status, or one followed by two digits.
    pub code: u32,
    pub message: String,
}

impl ApiError {
    pub const BAD_REQUEST: u32 = 400;
    pub const FORBIDDEN: u32 = 40301;
    pub const NO_ROUTE: u32 = 404;
    pub const NO_SUBJECT: u32 = 40401;
    pub const NO_VERSION: u32 = 40402;
    pub const NO_SCHEMA: u32 = 40403;
    pub const SUBJECT_SOFT_DELETED: u32 = 40404;
    pub const SUBJECT_NOT_SOFT_DELETED: u32 = 40405;
    pub const VERSION_SOFT_DELETED: u32 = 40406;
    pub const VERSION_NOT_SOFT_DELETED: u32 = 40407;
    pub const NO_LEVEL: u32 = 40408;
    pub const NO_MODE: u32 = 40409;
    pub const METHOD_NOT_ALLOWED: u32 = 405;
    pub const INCOMPATIBLE: u32 = 40901;
    pub const UNPROCESSABLE: u32 = 422;
    pub const INVALID_SCHEMA: u32 = 42201;
    pub const INVALID_VERSION: u32 = 42202;
    pub const INVALID_LEVEL: u32 = 42203;
    pub const INVALID_MODE: u32 = 42204;
    pub const NOT_PERMITTED: u32 = 42205;
    pub const REFERENCED: u32 = 42206;
    pub const ID_MISMATCH: u32 = 42207;
    pub const INVALID_SUBJECT: u32 = 42208;
    pub const TOO_LARGE: u32 = 42209;
    pub const INVALID_RULE_SET: u32 = 42210;
    pub const STORE: u32 = 50001;
    pub const TIMEOUT: u32 = 50002;

    pub fn new(code: u32, message: impl Into<String>) -> ApiError {
        ApiError {
            code,
            message: message.into(),
        }
    }

    pub fn status(&self) -> u16 {
        let status = if self.code > 999 { self.code / 100 } else { self.code };
        u16::try_from(status).unwrap_or(500)
    }

    /// Two fields and no more: old Java clients fail on a third.
    pub fn body(&self) -> String {
        json!({"error_code": self.code, "message": self.message}).to_string()
    }

    pub(crate) fn no_subject(subject: &str) -> ApiError {
        ApiError::new(ApiError::NO_SUBJECT, format!("Subject '{subject}' not found."))
    }

    pub(crate) fn invalid_schema(reason: impl fmt::Display) -> ApiError {
        ApiError::new(ApiError::INVALID_SCHEMA, format!("Invalid schema: {reason}"))
    }

    /// A field of the body has the wrong type or value.
    pub(crate) fn field(name: &str, allowed: &str) -> ApiError {
        ApiError::new(ApiError::UNPROCESSABLE, format!("The field {name} must be {allowed}."))
    }
}

impl From<SchemaError> for ApiError {
    fn from(error: SchemaError) -> ApiError {
        if error.is_too_large() {
            ApiError::new(ApiError::TOO_LARGE, format!("The schema is too large: {error}"))
        } else {
            ApiError::invalid_schema(error)
        }
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for ApiError {}

/// The start of a client's text, without control characters.
pub(crate) fn excerpt(text: &str) -> String {
    text.escape_debug().take(EXCERPT_CHARS_MAX).collect()
}
