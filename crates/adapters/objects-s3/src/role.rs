//! Temporary credentials for a role, from a service whose address the operator has configured.
//!
//! With an incomplete configuration, `object_store` would contact AWS or a metadata address. So an incomplete role is
//! refused, and a role's connection reaches only the configured service.
//!
//! Credentials are refreshed five minutes before they expire, and the token file is reread each time. `AWS_CA_BUNDLE`
//! also applies to the credential service. Requests for `container` and `instance` roles bypass any proxy.

use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_objects::ObjectError;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider};
use object_store::{CredentialProvider, RetryConfig};
use reqwest::Url;

use crate::connection::{ProxyMode, S3HttpClients};
use crate::failure::{ServerInfo, refused};
use crate::variables::{EnvironmentVariables, URL_FORM, plain_url};

pub(crate) struct AssumeRoleSettings<'a> {
    service: Url,
    route: ProxyMode,
    /// The configuration key of `object_store` for the service's address.
    service_key: Key,
    config: Vec<(Key, &'a str)>,
}

impl<'a> AssumeRoleSettings<'a> {
    /// Reads the role settings. Returns `None` unless `AWS_CREDENTIAL_SOURCE` selects a role: the other variables
    /// aren't enough, because platforms set them automatically.
    pub(crate) fn read(variables: &'a EnvironmentVariables) -> Result<Option<Self>, ObjectError> {
        let source = variables.choice(SOURCE, &["keys", "web-identity", "container", "instance"])?.unwrap_or("keys");
        let need = |name: &str| {
            variables.get(name).ok_or_else(|| refused(format!("{SOURCE}={source} has no default for {name}: set it")))
        };
        let (name, service_key, route, config) = match source {
            "web-identity" => {
                let config = vec![
                    (Key::RoleArn, need(ARN)?),
                    (Key::WebIdentityTokenFile, need(IDENTITY_FILE)?),
                    (Key::RoleSessionName, variables.get(SESSION).unwrap_or("blockraft")),
                ];
                (STS, Key::StsEndpoint, ProxyMode::Proxied, config)
            }
            "container" => {
                // Default to an empty authorization token file: `object_store` accepts a container credentials URI only
                // together with a token file, and ECS provides none.
                let file = (Key::ContainerAuthorizationTokenFile, variables.get(CONTAINER_FILE).unwrap_or("/dev/null"));
                (CONTAINER, Key::ContainerCredentialsFullUri, ProxyMode::Direct, vec![file])
            }
            "instance" => (INSTANCE, Key::MetadataEndpoint, ProxyMode::Direct, Vec::new()),
            _ => return Ok(None),
        };
        let service = plain_url(need(name)?).ok_or_else(|| refused(format!("write {name} as {URL_FORM}")))?;
        Ok(Some(Self { service, route, service_key, config }))
    }

    pub(crate) fn provider(
        self,
        ca_bundle: Option<&Path>,
        retry: RetryConfig,
    ) -> Result<AwsCredentialProvider, ObjectError> {
        // Error messages show only the service's origin, because the path of a container credentials URI is secret.
        let server = ServerInfo::new(self.service.origin().ascii_serialization());
        let base = self.service.as_str().trim_end_matches('/');
        // The credential providers of `object_store` are private, so a client is built just to get its provider.
        let builder = AmazonS3Builder::new()
            .with_http_connector(S3HttpClients::new(&self.service, self.route, ca_bundle, server.clone())?)
            .with_config(self.service_key, self.service.as_str())
            .with_metadata_endpoint(base)
            .with_endpoint(base)
            .with_bucket_name("unused")
            .with_retry(retry);
        let client = self.config.into_iter().fold(builder, |builder, (key, value)| builder.with_config(key, value));
        let client = client.build().map_err(|error| server.explain_role(&error))?;
        Ok(Arc::new(RoleCredentialProvider { inner: Arc::clone(client.credentials()), server }))
    }
}

/// Wraps the credential provider of `object_store`, whose failures would otherwise look like responses from the bucket.
#[derive(Debug)]
struct RoleCredentialProvider {
    inner: AwsCredentialProvider,
    server: ServerInfo,
}

#[async_trait]
impl CredentialProvider for RoleCredentialProvider {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let explain =
            |error| object_store::Error::Generic { store: "S3", source: self.server.explain_role(&error).into() };
        self.inner.get_credential().await.map_err(explain)
    }
}

pub(crate) const VARIABLES: [&str; 8] = [SOURCE, STS, ARN, IDENTITY_FILE, SESSION, CONTAINER, CONTAINER_FILE, INSTANCE];

const SOURCE: &str = "AWS_CREDENTIAL_SOURCE";
const STS: &str = "AWS_ENDPOINT_URL_STS";
const ARN: &str = "AWS_ROLE_ARN";
const IDENTITY_FILE: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";
const SESSION: &str = "AWS_ROLE_SESSION_NAME";
const CONTAINER: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const CONTAINER_FILE: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";
const INSTANCE: &str = "AWS_EC2_METADATA_SERVICE_ENDPOINT";
