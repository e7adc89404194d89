//! Opens S3 buckets, and directories that serve as buckets, with a node's credentials.

use std::fmt;
use std::panic::RefUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};

use async_trait::async_trait;
use blockraft_node::BucketOpener;
use blockraft_objects::{ErrorKind, ObjectError, ObjectStore};
use blockraft_objects_s3::{S3Settings, Target};
use parking_lot::Mutex;
use tracing::warn;

use crate::bucket::key_file::{self, KeyFile};
use crate::bucket::threads::{BucketThreads, ThreadedObjectStore};

/// The bucket opener that a server uses unless the application supplies its own.
#[derive(Clone, Debug)]
pub(crate) struct DefaultBucketOpener {
    data_dir: PathBuf,
    threads: BucketThreads,
    warned: Arc<Once>,
    last: Arc<Mutex<Option<OpenBucket>>>,
}

/// An open bucket, which is reused until a credentials variable changes or a request is refused. Reuse keeps an IAM
/// role's cached credentials, which matters because the credential service may be down for longer than the bucket.
struct OpenBucket {
    target: Target,
    variables: Vec<Option<String>>,
    store: Arc<dyn ObjectStore>,
}

impl fmt::Debug for OpenBucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OpenBucket").field("target", &self.target).finish_non_exhaustive()
    }
}

impl DefaultBucketOpener {
    pub(crate) fn new(data_dir: &Path) -> Self {
        Self {
            data_dir: data_dir.to_owned(),
            threads: BucketThreads::default(),
            warned: Arc::new(Once::new()),
            last: Arc::default(),
        }
    }

    /// Cancels all bucket requests, and stops their threads.
    pub(crate) async fn stop(&self) {
        self.threads.stop().await;
    }

    fn open_here(
        &self,
        address: &str,
        environment: impl Fn(&str) -> Option<String> + Send + Sync + RefUnwindSafe + 'static,
    ) -> Result<Arc<dyn ObjectStore>, ObjectError> {
        let refused = |message: String| ObjectError::new(ErrorKind::Refused, message);
        let target: Target = address.parse()?;
        // A relative path can't be used, because each member has a different working directory.
        if !target.is_bucket() && !Path::new(&target.to_string()).is_absolute() {
            return Err(refused(
                "write s3://bucket/prefix, or the absolute path of a directory that all members share".into(),
            ));
        }
        let (path, warning) = KeyFile::find(&self.data_dir, &environment);
        if let Some(advice) = warning {
            self.warned.call_once(|| warn!(advice, "bucket_key_file_ignored"));
        }
        let file = KeyFile::read(&path).map_err(refused)?;
        let variables = file.values(&environment);
        let was_refused = self.threads.take_refusal();
        let last =
            self.last.lock().take().filter(|it| !was_refused && it.target == target && it.variables == variables);
        match last.map_or_else(|| target.open(&key_file::settings(&path, file, environment)), |last| Ok(last.store)) {
            Ok(store) if target.is_bucket() => {
                *self.last.lock() = Some(OpenBucket { target, variables, store: Arc::clone(&store) });
                Ok(store)
            }
            Err(error) if target.is_bucket() => Err(ObjectError::new(
                error.kind(),
                format!("{error}, with all keys in the environment or in {}", path.display()),
            )),
            opened => opened,
        }
    }
}

#[async_trait]
impl BucketOpener for DefaultBucketOpener {
    async fn open(&self, address: &str) -> Result<Arc<dyn ObjectStore>, ObjectError> {
        let opener = self.clone();
        let address = address.to_owned();
        let store =
            self.threads.run(async move { opener.open_here(&address, |name| std::env::var(name).ok()) }).await?;
        Ok(Arc::new(ThreadedObjectStore { store, threads: self.threads.clone() }))
    }
}

/// Returns a bucket opener for [a restore](crate::backup::RestoreOptions::bucket_opener) that uses only these settings.
#[must_use]
pub fn s3_opener(settings: S3Settings) -> Arc<dyn BucketOpener> {
    Arc::new(ConfiguredBucketOpener(settings))
}

#[derive(Debug)]
struct ConfiguredBucketOpener(S3Settings);

#[async_trait]
impl BucketOpener for ConfiguredBucketOpener {
    async fn open(&self, address: &str) -> Result<Arc<dyn ObjectStore>, ObjectError> {
        address.parse::<Target>()?.open(&self.0)
    }
}

#[cfg(test)]
mod tests;
