//! AWS Signature Version 4, for a PUT without a query whose content is signed as a whole.

use std::collections::BTreeMap;

use aws_lc_rs::{digest, hmac};
use data_encoding::HEXLOWER;
use dohle_text::date_format::format_ms;

use super::credentials::Credentials;

pub(super) struct Put<'a> {
    /// As it is sent, percent-encoded.
    pub(super) path: &'a str,
    /// All that are to be signed, with `host`. Names are in lower case, and values have no blanks in a row.
    pub(super) headers: BTreeMap<&'static str, String>,
    pub(super) content: &'a [u8],
}

impl Put<'_> {
    /// The headers, with those that prove who has sent this content at that time.
    pub(super) fn sign(self, credentials: &Credentials, region: &str, now_ms: i64) -> BTreeMap<&'static str, String> {
        let Put {
            path,
            mut headers,
            content,
        } = self;
        let day = format_ms("yyyyMMdd", now_ms);
        let time = format!("{day}T{}Z", format_ms("HHmmss", now_ms));
        let content = sha256(content);
        headers.insert("x-amz-date", time.clone());
        headers.insert("x-amz-content-sha256", content.clone());
        headers.extend(credentials.token.clone().map(|token| ("x-amz-security-token", token)));
        let names = headers.keys().copied().collect::<Vec<_>>().join(";");
        let lines: String = headers.iter().flat_map(|(name, value)| [name, ":", value, "\n"]).collect();
        let request = sha256(format!("PUT\n{path}\n\n{lines}\n{names}\n{content}").as_bytes());
        let scope = format!("{day}/{region}/s3/aws4_request");
        let secret = format!("AWS4{}", credentials.secret).into_bytes();
        let key = scope.split('/').fold(secret, |key, part| mac(&key, part));
        let signature = HEXLOWER.encode(&mac(&key, &format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{request}")));
        let id = &credentials.id;
        let proof = format!("AWS4-HMAC-SHA256 Credential={id}/{scope}, SignedHeaders={names}, Signature={signature}");
        headers.insert("authorization", proof);
        headers
    }
}

fn sha256(bytes: &[u8]) -> String {
    HEXLOWER.encode(digest::digest(&digest::SHA256, bytes).as_ref())
}

fn mac(key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes())
        .as_ref()
        .to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sinks::http_client::encode_path;

    #[test]
    fn amazons_example_has_amazons_signature() {
        let credentials = Credentials::new("EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", None).unwrap();
        let headers = [
            ("date", "Fri, 24 May 2013 00:00:00 GMT"),
            ("host", "examplebucket.s3.amazonaws.com"),
            ("x-amz-storage-class", "REDUCED_REDUNDANCY"),
        ];
        let put = Put {
            path: &encode_path("/test$file.text"),
            headers: headers.map(|(name, value)| (name, value.to_owned())).into(),
            content: b"Welcome to Amazon S3.",
        };
        let signed = put.sign(&credentials, "us-east-1", 1_369_353_600_000);
        assert!(signed["authorization"].ends_with("=98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd"));
    }
}
