//! An import that ends with its upload.

use core::time::Duration;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use blockraft_catalog::ImportHolder;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_types::ImportId;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::info;

use crate::gc::import::ImportError;
use crate::node::Node;
use crate::runtime;
use crate::task_handle::TaskHandle;

/// An import that this node ends when the value is dropped. If the node dies, the import expires after 30 seconds.
#[derive(Debug)]
pub struct ScopedImport {
    pub(crate) id: ImportId,
    in_use: oneshot::Sender<()>,
    expires: Arc<AtomicBool>,
    task: TaskHandle<()>,
}

impl ScopedImport {
    /// Opens an import. A spawned task owns it, so that it is ended even if the caller drops the future before it is
    /// open.
    pub(crate) async fn open(node: Node) -> Result<Self, ImportError> {
        let (tell, opened) = oneshot::channel();
        let (in_use, unused) = oneshot::channel();
        let expires = Arc::new(AtomicBool::new(false));
        let must_expire = Arc::clone(&expires);
        let task = runtime::spawn(async move {
            let opened = node.open_import_for(ImportHolder::Node, None).await;
            let _caller_has_left = tell.send(opened.clone());
            let Ok(import) = opened.map(|id| node.kept(id)) else { return };
            let _dropped = unused.await;
            if must_expire.load(Ordering::Relaxed) {
                return;
            }
            if let Err(ImportError::Write(error)) = import.end().await {
                info!(error = &error as &dyn core::error::Error, "import_not_ended");
            }
        });
        let id = opened.await.map_err(|_| WriteError::Stopping)??;
        Ok(Self { id, in_use, expires, task })
    }

    /// Lets the import expire instead of ending it. The leader then refunds the quota charges of its upload.
    pub(crate) fn let_expire(&self) {
        self.expires.store(true, Ordering::Relaxed);
    }

    pub(crate) async fn end(self) {
        drop(self.in_use);
        let _goes_on = timeout(END_TIMEOUT, self.task).await;
    }
}

/// How long an upload's response waits for the end of the import.
const END_TIMEOUT: Duration = Duration::from_secs(5);
