//! An import that is ended automatically when its value is dropped.

use std::ops::Deref;

use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::client::Client;
use crate::import::Import;
use crate::pins::DagError;
use crate::pool::END_TIMEOUT;

/// An import that the client ends when the value is dropped. [`Client::close`] waits for that end.
#[derive(Debug)]
pub struct ScopedImport {
    import: Import,
    in_use: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl ScopedImport {
    /// Opens a scoped import. The request runs in a spawned task, so that the import is ended even if the caller is
    /// cancelled while it is being opened.
    pub(crate) async fn open(client: Client) -> Result<Self, DagError> {
        let (tell, opened) = oneshot::channel();
        let (in_use, unused) = oneshot::channel();
        let node = client.pool.current();
        let counted = client.pool.scoped_imports.subscribe();
        let task = tokio::spawn(async move {
            let _counted = counted;
            let opened = client.open_import().await;
            let id = opened.as_ref().ok().map(Import::id);
            let _caller_has_left = tell.send(opened);
            let Some(import) = id else { return };
            let _dropped = unused.await;
            match client.end_import(import).await {
                // `ImportExpired` is expected here if publishing a reference has already ended the import.
                Ok(()) | Err(DagError::ImportExpired) => {}
                Err(error) => tracing::info!(%import, error = &error as &dyn std::error::Error, "import_not_ended"),
            }
        });
        Ok(Self { import: opened.await.map_err(|_| DagError::Unknown { node })??, in_use, task })
    }

    pub(crate) async fn end(self) {
        drop((self.import, self.in_use));
        let _goes_on = timeout(END_TIMEOUT, self.task).await;
    }
}

impl Deref for ScopedImport {
    type Target = Import;

    fn deref(&self) -> &Import {
        &self.import
    }
}
