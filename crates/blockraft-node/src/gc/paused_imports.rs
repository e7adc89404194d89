//! Imports that stay open between two requests for the same pin.
//!
//! Reading the links of a large graph takes several requests. Until the first collection by age, only an open import
//! keeps the blocks of the graph meanwhile.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_catalog::{Command, Vertex};
use blockraft_member::write_error::WriteError;
use blockraft_types::ImportId;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use tracing::info;

use crate::runtime;
use crate::write::writer::Writer;

/// The paused import of each root.
#[derive(Clone, Debug, Default)]
pub(crate) struct PausedImports {
    by_root: Arc<Mutex<BTreeMap<Vertex, Paused>>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Paused {
    import: ImportId,
    until: Instant,
}

impl PausedImports {
    /// The open import of the last request, to be ended or paused again by the caller.
    pub(crate) fn resume(&self, root: &Vertex) -> Option<ImportId> {
        self.by_root.lock().remove(root).map(|paused| paused.import)
    }

    /// Ends an import after [`PAUSE`], unless the next request resumes the import.
    pub(crate) fn pause(&self, root: Vertex, import: ImportId, writer: Writer) {
        let paused = Paused { import, until: Instant::now() + PAUSE };
        // Two requests for one root may have an import each.
        let replaced = self.by_root.lock().insert(root, paused);
        let by_root = Arc::clone(&self.by_root);
        runtime::spawn(async move {
            if let Some(Paused { import, .. }) = replaced {
                end(&writer, import).await;
            }
            tokio::select! {
                biased;
                () = writer.closed() => return,
                () = sleep_until(paused.until) => {}
            }
            let is_paused = {
                let mut by_root = by_root.lock();
                by_root.get(&root) == Some(&paused) && by_root.remove(&root).is_some()
            };
            if is_paused {
                end(&writer, import).await;
            }
        });
    }
}

async fn end(writer: &Writer, import: ImportId) {
    match writer.command(Command::EndImport { import }).await {
        Ok(_) | Err(WriteError::Stopping) => {}
        // The import expires by itself.
        Err(error) => info!(%import, error = &error as &dyn core::error::Error, "import_not_ended"),
    }
}

/// How long an import waits for the next request. A client sends it at once.
const PAUSE: Duration = Duration::from_secs(2);
