//! The endpoint of a bucket, PutObject requests, and the classification of their responses.

use aws_lc_rs::digest;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use dohle_remote_store::{Environment, S3Keys};
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use hyper::{Method, StatusCode};
use percent_encoding::percent_decode_str;

use super::credentials::Origin;
use crate::failure::Failure;
use crate::limits::OBJECT_KEY_BYTES_MAX;
use crate::settings::Settings;
use crate::sinks::http_client::{Answer, HttpClient, encode_path};

/// Keys of the configuration, and the headers that carry their values.
const HEADERS: [(&str, &str); 3] = [
    ("storageClass", "x-amz-storage-class"),
    ("serverSideEncryption", "x-amz-server-side-encryption"),
    ("kmsKeyId", "x-amz-server-side-encryption-aws-kms-key-id"),
];

/// Errors that are about the name of an object. All others are retried, though many have the status 400, such as `ExpiredToken`.
const BAD_NAMES: [&str; 4] = [
    "KeyTooLongError",
    "InvalidObjectName",
    "XMinioInvalidObjectName",
    "XMinioInvalidResourceName",
];

const CONTENT_TYPE: &str = "application/octet-stream";

pub(super) struct Bucket {
    client: HttpClient,
    region: String,
    origin: Origin,
    headers: HeaderMap,
    /// A bucket with Object Lock has asked for one. Not every store knows the header.
    wants_checksum: bool,
}

pub(super) enum Stored {
    Yes,
    /// Not under this name, for this reason.
    Never(String),
}

/// What `s3a://[KEY:SECRET@]BUCKET/FOLDER` says.
#[derive(Default)]
pub(super) struct Location {
    credentials: Option<S3Keys>,
    bucket: String,
    pub(super) folder: String,
}

/// Whether it has one of the schemes that Hadoop has had for S3.
pub(in crate::sinks) fn is_path(path: &str) -> bool {
    let scheme = path.split_once("://").map(|(scheme, _)| scheme.to_ascii_lowercase());
    matches!(scheme.as_deref(), Some("s3" | "s3a" | "s3n"))
}

impl Location {
    pub(super) fn parse(path: &str) -> Result<Location, String> {
        let (_, mut rest) = path
            .split_once("://")
            .filter(|_| is_path(path))
            .ok_or("it must be of the form s3://BUCKET/FOLDER")?;
        let mut credentials = None;
        // A secret may have slashes.
        if let Some((id, behind)) = rest.split_once(':').filter(|(id, _)| !id.contains('/'))
            && let Some((secret, behind)) = behind.split_once('@')
        {
            credentials = Some(S3Keys::new(id, &percent_decode_str(secret).decode_utf8_lossy(), None)?);
            rest = behind;
        }
        let (bucket, folder) = rest.split_once('/').unwrap_or((rest, ""));
        if bucket.len() < 3 || !is_name(bucket) {
            return Err("a bucket name has three or more letters, digits, dots and dashes; set the server with endpoint".to_owned());
        }
        Ok(Location {
            credentials,
            bucket: bucket.to_owned(),
            folder: folder.to_owned(),
        })
    }
}

fn is_name(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
}

/// The address below which the objects of a bucket are, and its region.
fn read_address(settings: &mut Settings, bucket: &str, environment: Environment<'_>) -> (String, String) {
    let mut given = |key, variables: [&str; 2]| settings.optional(key).or_else(|| variables.into_iter().find_map(environment));
    let endpoint = given("endpoint", ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]);
    let region = given("region", ["AWS_REGION", "AWS_DEFAULT_REGION"]);
    // Without either, events for a store of one's own would be sent to Amazon.
    if endpoint.is_none() && region.is_none() {
        let reason =
            "it is missing, and so is AWS_REGION; for a store that is not Amazon's, give endpoint. Hadoop's core-site.xml is not read";
        settings.refuse("region", reason);
    }
    if region.as_ref().is_some_and(|region| !is_name(region)) {
        settings.refuse("region", "it must be the name of a region, such as eu-central-1");
    }
    let region = region.filter(|region| is_name(region)).unwrap_or_else(|| "us-east-1".to_owned());
    // Amazon's certificates cover one more label.
    let is_label = !bucket.contains(|letter: char| matches!(letter, '.' | '_' | 'A'..='Z'));
    let is_in_path = settings.flag("pathStyleAccess", endpoint.is_some() || !is_label);
    let country = if region.starts_with("cn-") { ".cn" } else { "" };
    let endpoint = endpoint.unwrap_or_else(|| format!("s3.{region}.amazonaws.com{country}"));
    let (scheme, server) = endpoint.split_once("://").unwrap_or(("https", &endpoint));
    let server = server.trim_end_matches('/');
    let address = if is_in_path {
        format!("{scheme}://{server}/{bucket}")
    } else {
        format!("{scheme}://{bucket}.{server}")
    };
    (address, region)
}

impl Bucket {
    pub(super) fn read(settings: &mut Settings, location: &Location, environment: Environment<'_>) -> Bucket {
        let (address, region) = read_address(settings, &location.bucket, environment);
        let mut headers = HeaderMap::new();
        headers.insert("content-type", HeaderValue::from_static(CONTENT_TYPE));
        for (key, header) in HEADERS {
            let word = |value: &str| {
                let is_word = value.bytes().all(|byte| byte.is_ascii_graphic());
                let value = HeaderValue::try_from(value).ok().filter(|_| is_word)?;
                Some(Some((HeaderName::from_static(header), value)))
            };
            headers.extend(settings.parsed(key, None, "ASCII without spaces", word));
        }
        Bucket {
            client: HttpClient::of_names(settings, "endpoint", &[address], 80, 120_000),
            origin: Origin::read(settings, location.credentials.clone(), &region, environment),
            region,
            headers,
            wants_checksum: false,
        }
    }

    /// `key` has a slash in front. The store checks the content against its signed hash before it responds.
    pub(super) async fn put(&mut self, key: &str, content: Bytes) -> Result<Stored, Failure> {
        if key.len() > 1 + OBJECT_KEY_BYTES_MAX {
            return Ok(Stored::Never(format!("an object key has at most {OBJECT_KEY_BYTES_MAX} bytes")));
        }
        let keys = self.origin.current().await?;
        let (key, mut headers) = (encode_path(key), self.headers.clone());
        if self.wants_checksum {
            let checksum = STANDARD.encode(digest::digest(&digest::SHA256, &content));
            headers.insert("x-amz-checksum-sha256", HeaderValue::try_from(checksum)?);
        }
        self.client.headers = keys.sign_put(&self.client.server().url(&key), headers, content.clone(), &self.region)?;
        let answer = self.client.send(&Method::PUT, &key, CONTENT_TYPE, content).await?;
        self.wants_checksum |= answer.status == StatusCode::BAD_REQUEST && String::from_utf8_lossy(&answer.body).contains("Object Lock");
        judge(&answer)
    }
}

fn judge(answer: &Answer) -> Result<Stored, Failure> {
    // A page with the status 200 comes from another server, such as the web console of a store.
    if answer.status == StatusCode::OK && answer.body.trim_ascii().is_empty() {
        return Ok(Stored::Yes);
    }
    let text = String::from_utf8_lossy(&answer.body);
    let element = |name: &str| Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    // Other elements repeat the request, with its token.
    let said: Vec<&str> = ["Code", "Message", "Endpoint"].into_iter().filter_map(element).collect();
    let Some(code) = said.first() else {
        return Err(Failure::new(format!("the response is not from an S3 server: {}", answer.summary())));
    };
    let reason = format!(
        "PutObject failed with {}: {:.300}",
        answer.status,
        said.join(": ").replace(char::is_control, " ")
    );
    if BAD_NAMES.contains(code) {
        Ok(Stored::Never(reason))
    } else {
        Err(Failure::new(reason))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sinks::test_server::serve;

    #[tokio::test]
    async fn a_bucket_with_object_lock_gets_the_checksum_that_it_asks_for() {
        const ASKS: &str = "<Error><Code>InvalidRequest</Code><Message>Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object \
                            requests with Object Lock parameters</Message></Error>";
        let (address, _) = serve(|number, _| {
            if number == 0 {
                (400, ASKS.to_owned())
            } else {
                (200, String::new())
            }
        })
        .await;
        let mut settings = Settings::of_pairs("a1.sinks.k1", &[("endpoint", &format!("http://{address}"))]);
        let mut bucket = Bucket::read(&mut settings, &Location::parse("s3://me:secret@logs").unwrap(), &|_| None);
        assert!(bucket.put("/a", Bytes::new()).await.is_err() && !bucket.client.headers.contains_key("x-amz-checksum-sha256"));
        assert!(matches!(bucket.put("/a", Bytes::new()).await, Ok(Stored::Yes)));
        let sent = &bucket.client.headers;
        assert_eq!(sent["x-amz-checksum-sha256"], "47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=");
        assert!(sent["authorization"].to_str().unwrap().contains("x-amz-checksum-sha256"));
    }

    #[test]
    fn a_bucket_is_in_the_host_at_amazon_and_in_the_path_elsewhere() {
        let address = |bucket, pairs: &[(&str, &str)]| {
            let mut settings = Settings::of_pairs("a1.sinks.k1", pairs);
            let (address, _) = read_address(&mut settings, bucket, &|_| None);
            (!settings.has_errors()).then_some(address)
        };
        assert_eq!(
            address("logs", &[("region", "eu-west-1")]).unwrap(),
            "https://logs.s3.eu-west-1.amazonaws.com"
        );
        assert_eq!(
            address("a.b", &[("region", "cn-north-1")]).unwrap(),
            "https://s3.cn-north-1.amazonaws.com.cn/a.b"
        );
        assert_eq!(
            address("logs", &[("endpoint", "http://store:9000/")]).unwrap(),
            "http://store:9000/logs"
        );
        assert_eq!(
            address("logs", &[("endpoint", "store"), ("pathStyleAccess", "false")]).unwrap(),
            "https://logs.store"
        );
        assert_eq!(address("logs", &[]), None);
        assert_eq!(address("logs", &[("region", "EU (Frankfurt)")]), None);
    }

    #[test]
    fn paths_are_those_of_hadoop() {
        let found = Location::parse("S3N://id:a/b%2Fc+@logs/%H:%M/x@y").unwrap();
        assert_eq!(
            [found.credentials.unwrap().secret, found.bucket, found.folder],
            ["a/b/c+", "logs", "%H:%M/x@y"]
        );
        assert!(Location::parse("s3a://logs/%H:%M/x@y").unwrap().credentials.is_none());
        for wrong in [
            "",
            "logs/x",
            "gs://logs",
            "s3://",
            "s3://store:9000/logs",
            "s3://%{host}/x",
            "s3://id:@logs",
        ] {
            assert!(Location::parse(wrong).is_err(), "{wrong}");
        }
    }
}
