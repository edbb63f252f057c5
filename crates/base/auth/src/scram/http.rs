//! Carries SCRAM messages in the HTTP headers `Authorization` and `WWW-Authenticate`, in the syntax of RFC 7804.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::ScramMechanism;

/// The value of such a header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpMessage {
    pub mechanism: ScramMechanism,
    /// The server's name for the exchange. The client's first message has none.
    pub session: Option<String>,
    pub data: Vec<u8>,
}

impl HttpMessage {
    /// `None` for other schemes, and without valid data.
    pub fn parse(header: &[u8]) -> Option<HttpMessage> {
        let (scheme, parameters) = str::from_utf8(header).ok()?.trim().split_once(' ')?;
        let parameter = |name: &str| {
            let mut pairs = parameters.split(',').filter_map(|pair| pair.trim().split_once('='));
            pairs.find_map(|(key, value)| key.eq_ignore_ascii_case(name).then(|| value.trim_matches('"')))
        };
        Some(HttpMessage {
            mechanism: ScramMechanism::from_name(&scheme.to_ascii_uppercase())?,
            session: parameter("sid").map(str::to_owned),
            data: STANDARD.decode(parameter("data")?).ok()?,
        })
    }
}

impl fmt::Display for HttpMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ", self.mechanism.name())?;
        if let Some(session) = &self.session {
            write!(f, "sid={session}, ")?;
        }
        write!(f, "data={}", STANDARD.encode(&self.data))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_messages_are_parsed() {
        let message = HttpMessage::parse(br#"scram-sha-256 realm="r", sid=AB, data="biws""#).unwrap();
        assert_eq!(message.data, b"n,,");
        assert_eq!(message.to_string(), "SCRAM-SHA-256 sid=AB, data=biws");
        for header in ["SCRAM-SHA-256", "SCRAM-SHA-256 sid=A", "SCRAM-SHA-256 data=!", "Basic data=biws"] {
            assert_eq!(HttpMessage::parse(header.as_bytes()), None, "{header}");
        }
    }
}
