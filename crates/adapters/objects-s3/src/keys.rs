//! S3 access keys that are reloaded while a store is open, so that they can be rotated.
//!
//! They are reloaded before a request, at most once a second. The previous keys stay in use while their source is
//! missing, is incomplete or specifies a different endpoint.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use tokio::sync::Mutex;
use tokio::time::Instant;

pub(crate) struct RefreshingCredentials<R> {
    last: Mutex<(Instant, Arc<AwsCredential>)>,
    /// A function that reads the current S3 access keys. If it returns `None`, the previous keys stay in use.
    read: R,
}

impl<R> RefreshingCredentials<R> {
    pub(crate) fn new(first: AwsCredential, read: R) -> Self {
        Self { last: Mutex::new((Instant::now(), Arc::new(first))), read }
    }
}

#[async_trait]
impl<R: Fn() -> Option<AwsCredential> + Send + Sync> CredentialProvider for RefreshingCredentials<R> {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let (read_at, keys) = &mut *self.last.lock().await;
        if read_at.elapsed() >= READ_EVERY {
            *read_at = Instant::now();
            if let Some(new) = (self.read)() {
                *keys = Arc::new(new);
            }
        }
        Ok(Arc::clone(keys))
    }
}

impl<R> fmt::Debug for RefreshingCredentials<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RefreshingCredentials").finish_non_exhaustive()
    }
}

const READ_EVERY: Duration = Duration::from_secs(1);
