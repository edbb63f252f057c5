//! Signs requests to other services of AWS with the credentials that a store in S3 would use.

use std::collections::BTreeMap;

use bytes::Bytes;
use dohle_client_core::aws::Provider;
use hyper::Request;
use object_store::aws::AwsAuthorizer;
use object_store::client::HttpRequestBody;

use crate::backend;
use crate::credentials::Source;
use crate::s3_crypto::S3Crypto;
use crate::settings::StoreSettings;
use crate::store::variable;

/// Adds the headers of Signature Version 4.
#[derive(Debug)]
pub struct AwsSigner {
    provider: Provider,
    service: String,
    region: String,
}

impl AwsSigner {
    /// `options` are those of a store, and must yield a region. Sends no request. The error is a message for the user.
    pub fn new(service: &str, options: &BTreeMap<String, String>) -> Result<AwsSigner, String> {
        let (provider, region) = backend::aws_identity(&StoreSettings::new("s3://unused", options)?, &variable)?;
        Ok(AwsSigner {
            provider,
            service: service.to_owned(),
            region,
        })
    }

    pub async fn sign(&self, request: &mut Request<Bytes>) -> Result<(), String> {
        let (credential, _) = self.provider.load().await?;
        let mut signed = request.clone().map(HttpRequestBody::from);
        let authorizer = AwsAuthorizer::new(&credential, &self.service, &self.region).with_crypto(&S3Crypto);
        authorizer.try_authorize(&mut signed, None).map_err(|error| error.to_string())?;
        std::mem::swap(request.headers_mut(), signed.headers_mut());
        Ok(())
    }
}
