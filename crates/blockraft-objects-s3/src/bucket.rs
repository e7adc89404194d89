//! The client for a bucket.

use std::sync::Arc;
use std::time::Duration;

use blockraft_objects::ObjectError;
use object_store::aws::AmazonS3Builder;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{BackoffConfig, RetryConfig, StaticCredentialProvider};

use crate::connection::Connection;
use crate::failure::{Site, refused};
use crate::objects::Objects;
use crate::settings::Access;

pub(crate) fn open(name: &str, prefix: &Path, access: Access<'_>) -> Result<Objects, ObjectError> {
    let url = url(name, prefix);
    let endpoint = access.endpoint.as_str().trim_end_matches('/').to_owned();
    let bucket = AmazonS3Builder::new()
        .with_http_connector(Connection::new(&access)?)
        .with_endpoint(&endpoint)
        .with_credentials(Arc::new(StaticCredentialProvider::new(access.credential)))
        .with_region(access.region)
        .with_bucket_name(name)
        .with_retry(RETRY)
        // Not every server has bulk deletes.
        .with_disable_bulk_delete(true)
        .build()
        .map_err(|error| refused(format!("can't open {url}: {error}")))?;
    Ok(Objects::new(PrefixStore::new(bucket, prefix.clone()), Site::Bucket { url, endpoint }))
}

pub(crate) fn url(name: &str, prefix: &Path) -> String {
    format!("s3://{name}/{prefix}").trim_end_matches('/').to_owned()
}

/// The count ends the attempts at a dead server. The time is long, so that a slow transfer is retried too, and below
/// the 15 minutes for which a signature is valid.
const RETRY: RetryConfig = RetryConfig {
    backoff: BackoffConfig { init_backoff: Duration::from_millis(500), max_backoff: Duration::from_secs(2), base: 3.0 },
    max_retries: 4,
    retry_timeout: Duration::from_secs(10 * 60),
};
