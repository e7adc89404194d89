//! The endpoint and credentials for accessing an S3 bucket.

use std::fmt;
use std::panic::RefUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blockraft_input::value;
use blockraft_objects::ObjectError;
use object_store::aws::AwsCredential;
use reqwest::Url;

use crate::failure::refused;
use crate::options::{self, RequestOptions};
use crate::role::{self, AssumeRoleSettings};
use crate::variables::{EnvironmentVariables, URL_FORM, header, plain_url};

/// How to reach an S3 server. An endpoint is required, and keys or a role. `Debug` shows no key or token.
#[derive(Clone, Default)]
#[must_use]
pub struct S3Settings {
    endpoint: Option<String>,
    key_id: Option<String>,
    secret: Option<String>,
    session_token: Option<String>,
    region: Option<String>,
    ca_bundle: Option<PathBuf>,
    more: EnvironmentVariables,
    renewal: Option<Arc<dyn Fn() -> Option<Self> + Send + Sync + RefUnwindSafe>>,
}

impl S3Settings {
    /// Empty settings, which are enough for a local directory.
    pub fn new() -> Self {
        Self::default()
    }

    /// Reads `AWS_ENDPOINT_URL_S3` or else `AWS_ENDPOINT_URL`, `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`,
    /// `AWS_SESSION_TOKEN`, `AWS_REGION` or else `AWS_DEFAULT_REGION`, and `AWS_CA_BUNDLE`. Also reads the variables for
    /// roles, virtual hosts, checksums, encryption and storage classes, which `docs/operate/bucket.md` lists.
    ///
    /// White space and one pair of quotes around a value are dropped, and an empty value counts as unset.
    pub fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Self {
        let read = |name| trimmed(value::clean(&variable(name)?));
        let more = role::VARIABLES.into_iter().chain(options::VARIABLES);
        Self {
            endpoint: read("AWS_ENDPOINT_URL_S3").or_else(|| read("AWS_ENDPOINT_URL")),
            key_id: read("AWS_ACCESS_KEY_ID"),
            secret: read("AWS_SECRET_ACCESS_KEY"),
            session_token: read("AWS_SESSION_TOKEN"),
            region: read("AWS_REGION").or_else(|| read("AWS_DEFAULT_REGION")),
            ca_bundle: read("AWS_CA_BUNDLE").map(PathBuf::from),
            more: EnvironmentVariables(more.filter_map(|name| Some((name, read(name)?))).collect()),
            renewal: None,
        }
    }

    /// Sets the server's `http` or `https` URL, without the bucket.
    pub fn endpoint(self, url: String) -> Self {
        Self { endpoint: trimmed(&url), ..self }
    }

    /// Sets the access key id and the secret access key.
    pub fn keys(self, id: &str, secret: &str) -> Self {
        Self { key_id: trimmed(id), secret: trimmed(secret), ..self }
    }

    /// Sets the session token that comes with temporary keys.
    pub fn session_token(self, token: &str) -> Self {
        Self { session_token: trimmed(token), ..self }
    }

    /// Sets the region used to sign requests; `us-east-1` by default.
    pub fn region(self, region: &str) -> Self {
        Self { region: trimmed(region), ..self }
    }

    /// Sets a PEM file with the certificate authorities to trust instead of the system's.
    pub fn ca_bundle(self, file: PathBuf) -> Self {
        Self { ca_bundle: Some(file), ..self }
    }

    /// Lets an open store pick up rotated access keys from `read`, which is called before a request, at most once a
    /// second.
    ///
    /// The store keeps its current keys unless `read` returns complete settings with keys for the same endpoint.
    pub fn renewing_keys(self, read: impl Fn() -> Option<Self> + Send + Sync + RefUnwindSafe + 'static) -> Self {
        Self { renewal: Some(Arc::new(read)), ..self }
    }

    pub(crate) fn renewed_keys(&self) -> Option<AwsCredential> {
        let new = self.renewal.as_ref()?().filter(|new| new.endpoint == self.endpoint)?;
        match new.check().ok()?.identity {
            CredentialSource::Keys(keys) => Some(keys),
            CredentialSource::Role(_) => None,
        }
    }

    pub(crate) fn check(&self) -> Result<ResolvedSettings<'_>, ObjectError> {
        let role = AssumeRoleSettings::read(&self.more)?;
        let values = [
            ("AWS_ENDPOINT_URL", &self.endpoint),
            ("AWS_ACCESS_KEY_ID", &self.key_id),
            ("AWS_SECRET_ACCESS_KEY", &self.secret),
        ];
        let token = header("AWS_SESSION_TOKEN", self.session_token.as_deref())?.map(str::to_owned);
        let (endpoint, identity) = match (values.map(|(_, value)| value.clone()), role) {
            ([Some(endpoint), Some(key_id), Some(secret_key)], None) => {
                header("AWS_ACCESS_KEY_ID", Some(&key_id))?;
                (endpoint, CredentialSource::Keys(AwsCredential { key_id, secret_key, token }))
            }
            ([Some(endpoint), None, None], Some(role)) if token.is_none() => (endpoint, CredentialSource::Role(role)),
            ([None, ..], Some(_)) => return Err(refused("a bucket needs the server's URL: set AWS_ENDPOINT_URL")),
            (_, Some(_)) => {
                return Err(refused(
                    "AWS_CREDENTIAL_SOURCE selects a role: unset it, or unset AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY \
                     and AWS_SESSION_TOKEN",
                ));
            }
            (_, None) => {
                let unset: Vec<_> = values.iter().filter(|(_, value)| value.is_none()).map(|(name, _)| *name).collect();
                let has_role =
                    self.key_id.is_none() && role::VARIABLES.iter().any(|name| self.more.get(name).is_some());
                let hint = if has_role { " (or AWS_CREDENTIAL_SOURCE, for a role instead of keys)" } else { "" };
                return Err(refused(format!(
                    "a bucket needs the server's URL and keys: set {}{hint}",
                    unset.join(", ")
                )));
            }
        };
        let malformed = || refused(format!("write the S3 endpoint (AWS_ENDPOINT_URL) as {URL_FORM}"));
        Ok(ResolvedSettings {
            endpoint: plain_url(&endpoint).ok_or_else(malformed)?,
            identity,
            region: header("AWS_REGION", self.region.as_deref())?.unwrap_or("us-east-1"),
            ca_bundle: self.ca_bundle.as_deref(),
            options: RequestOptions::read(&self.more)?,
        })
    }
}

impl fmt::Debug for S3Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("S3Settings")
            .field("endpoint", &self.endpoint.as_deref().and_then(plain_url).map(String::from))
            .field("region", &self.region)
            .field("ca_bundle", &self.ca_bundle)
            .finish_non_exhaustive()
    }
}

/// Validated, complete settings. An S3 client can only be built from this type, so `object_store` never falls back to
/// its default addresses.
pub(crate) struct ResolvedSettings<'a> {
    pub(crate) endpoint: Url,
    pub(crate) identity: CredentialSource<'a>,
    pub(crate) options: RequestOptions<'a>,
    pub(crate) region: &'a str,
    pub(crate) ca_bundle: Option<&'a Path>,
}

pub(crate) enum CredentialSource<'a> {
    Keys(AwsCredential),
    Role(AssumeRoleSettings<'a>),
}

fn trimmed(value: &str) -> Option<String> {
    let value = value.trim();
    (!value.is_empty()).then(|| value.to_owned())
}
