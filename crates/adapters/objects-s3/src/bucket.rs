//! The client for a bucket.

use std::sync::Arc;
use std::time::Duration;

use blockraft_objects::ObjectError;
use object_store::aws::AmazonS3Builder;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{BackoffConfig, RetryConfig};

use crate::connection::{ProxyMode, RETRY_TIME_MAX, S3HttpClients};
use crate::failure::{ServerInfo, StoreLocation, refused};
use crate::keys::RefreshingCredentials;
use crate::objects::ObjectStoreAdapter;
use crate::settings::{CredentialSource, ResolvedSettings, S3Settings};

pub(crate) fn open(name: &str, prefix: &Path, settings: &S3Settings) -> Result<ObjectStoreAdapter, ObjectError> {
    let ResolvedSettings { endpoint, identity, options, region, ca_bundle } = settings.check()?;
    let url = url(name, prefix);
    let endpoint = options.endpoint(endpoint, name)?;
    let base = endpoint.as_str().trim_end_matches('/');
    let mut server = ServerInfo::new(base.to_owned());
    server.uses_role = matches!(identity, CredentialSource::Role(_));
    let credentials = match identity {
        CredentialSource::Role(role) => role.provider(ca_bundle, RETRY)?,
        CredentialSource::Keys(first) => {
            let settings = settings.clone();
            Arc::new(RefreshingCredentials::new(first, move || settings.renewed_keys()))
        }
    };
    let builder = AmazonS3Builder::new()
        .with_http_connector(S3HttpClients::new(&endpoint, ProxyMode::Proxied, ca_bundle, server.clone())?)
        .with_endpoint(base)
        .with_credentials(credentials)
        .with_region(region)
        .with_bucket_name(name)
        .with_retry(RETRY)
        // Delete objects one by one, because some S3 servers don't support bulk deletes.
        .with_disable_bulk_delete(true);
    let bucket = options.apply(builder).and_then(AmazonS3Builder::build);
    let bucket = bucket.map_err(|error| refused(format!("can't open {url}: {error}")))?;
    let objects =
        ObjectStoreAdapter::new(PrefixStore::new(bucket, prefix.clone()), StoreLocation::Bucket { url, server });
    Ok(objects.in_class(options.storage_class))
}

pub(crate) fn url(name: &str, prefix: &Path) -> String {
    format!("s3://{name}/{prefix}").trim_end_matches('/').to_owned()
}

/// The retry policy for S3 requests. If the server is down, `max_retries` ends the attempts long before `retry_timeout`
/// would.
const RETRY: RetryConfig = RetryConfig {
    backoff: BackoffConfig { init_backoff: Duration::from_millis(500), max_backoff: Duration::from_secs(2), base: 3.0 },
    max_retries: 4,
    retry_timeout: RETRY_TIME_MAX,
};
