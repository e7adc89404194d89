//! Imports: blocks that are put or found while an import is open are not collected.

use core::time::Duration;

use blockraft_catalog::{
    CatalogReader, Command, EndImportOutcome, GraphOutcome, ImportHolder, KeepImportOutcome, RequestCommand,
};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::OpenImport;
use blockraft_types::{ImportId, Turn};
use thiserror::Error;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::answer::{Answer, Written};
use crate::node::Node;
use crate::read::read_error::ReadError;
use crate::runtime;
use crate::task_handle::Task;
use crate::write::once::foreign_outcome;
use crate::write::writer::Writer;

/// An open import.
///
/// As long as the value lives, this node keeps the import open. Once the import is [ended](Self::end), or was dropped
/// and [`NodeLimits::import_lease`](crate::NodeLimits::import_lease) has gone by, its blocks may be collected again.
///
/// Open an import before the first check for existing blocks, put the missing ones, [pin](Node::pin_set) the root, and
/// end the import. [`blockraft_files::keep`] takes these steps, and also ends the import after a failure.
#[derive(Debug)]
pub struct Import {
    node: Node,
    id: ImportId,
    pub(crate) keeper: Task<()>,
}

/// Why an import isn't open.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ImportError {
    /// [Too many](blockraft_catalog::imports::IMPORTS_MAX) imports are open. Some end, or expire, in time.
    #[error("too many imports are open")]
    TooMany,
    /// The import has expired, because no node could keep it open. Blocks that it found may have been collected since.
    #[error("the import has expired: blocks that it relied on may have been garbage collected")]
    Expired,
    /// The outcome of opening or ending is unknown; an import that is still open expires in time.
    #[error(transparent)]
    Write(#[from] WriteError),
}

impl Node {
    /// Opens an import.
    ///
    /// Dropping the future may leave an unused import, which expires in time.
    ///
    /// # Errors
    /// See [`ImportError`].
    pub async fn open_import(&self) -> Result<Import, ImportError> {
        Ok(self.kept(self.open_import_for(ImportHolder::Client, None).await?))
    }

    /// Opens an import as the command `turn` of a session. The caller [keeps](Self::keep_import) the import open.
    ///
    /// # Errors
    /// See [`ImportError`].
    pub async fn open_import_in(&self, turn: Turn) -> Result<ImportId, ImportError> {
        self.open_import_for(ImportHolder::Client, Some(turn)).await
    }

    pub(crate) async fn open_import_for(
        &self,
        holder: ImportHolder,
        turn: Option<Turn>,
    ) -> Result<ImportId, ImportError> {
        match self.request(turn, RequestCommand::OpenImport(holder)).await?.0 {
            GraphOutcome::ImportOpened { import } => Ok(import),
            GraphOutcome::ImportsFull => Err(ImportError::TooMany),
            _ => Err(foreign_outcome().into()),
        }
    }

    /// The open imports of the cluster, the oldest first.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn imports(&self) -> Result<Answer<Vec<OpenImport>>, ReadError> {
        let Answer { value, position } =
            self.shared.reader.look_up(Consistency::Linearizable, CatalogReader::imports).await?;
        Ok(Answer { value: value.iter().map(|(id, _)| self.shared.leases.describe(id)).collect(), position })
    }

    /// Keeps an import open for another lease, whichever node opened the import.
    ///
    /// An [`Import`] does so by itself. The call is for servers whose clients hold imports.
    ///
    /// # Errors
    /// See [`ImportError`].
    pub async fn keep_import(&self, import: ImportId) -> Result<Written, ImportError> {
        let (written, _) = self.command(Command::KeepImport { import }).await?;
        match KeepImportOutcome::try_from(written.outcome).map_err(WriteError::from)? {
            KeepImportOutcome::Kept => Ok(written),
            KeepImportOutcome::Expired => Err(ImportError::Expired),
        }
    }

    /// Ends an import, whichever node opened the import.
    ///
    /// # Errors
    /// See [`ImportError`].
    pub async fn end_import(&self, import: ImportId) -> Result<Written, ImportError> {
        self.end_import_once(None, import).await
    }

    /// Ends an import as the command `turn` of a session.
    ///
    /// # Errors
    /// See [`ImportError`].
    pub async fn end_import_in(&self, turn: Turn, import: ImportId) -> Result<Written, ImportError> {
        self.end_import_once(Some(turn), import).await
    }

    async fn end_import_once(&self, turn: Option<Turn>, import: ImportId) -> Result<Written, ImportError> {
        let written = self.command_once(turn, Command::EndImport { import }).await?;
        match EndImportOutcome::try_from(written.outcome).map_err(WriteError::from)? {
            EndImportOutcome::Ended => Ok(written),
            EndImportOutcome::Expired => Err(ImportError::Expired),
        }
    }

    /// Keeps an open import from now on.
    pub(crate) fn kept(&self, id: ImportId) -> Import {
        let lease = self.shared.leases.of(ImportHolder::of(id));
        let keeper = runtime::spawn(keep(self.shared.writer.clone(), lease, id));
        Import { node: self.clone(), id, keeper }
    }
}

impl Import {
    /// The import's id.
    #[must_use]
    pub const fn id(&self) -> ImportId {
        self.id
    }

    /// Whether this node keeps the import open: false after the import has expired, or the node has stopped.
    #[must_use]
    pub fn is_kept(&self) -> bool {
        !self.keeper.is_finished()
    }

    /// Ends the import.
    ///
    /// From here on, only pins protect its blocks.
    ///
    /// # Errors
    /// See [`ImportError`].
    pub async fn end(self) -> Result<Written, ImportError> {
        // Otherwise a renewal after the end would report the import as expired.
        self.keeper.abort();
        self.node.end_import(self.id).await
    }
}

impl Drop for Import {
    fn drop(&mut self) {
        self.keeper.abort();
    }
}

/// Keeps an import open until it has ended or expired, or the node has stopped.
async fn keep(writer: Writer, lease: Duration, import: ImportId) {
    let period = lease / KEPT_PER_LEASE;
    let mut pause = period;
    loop {
        sleep(pause).await;
        // A backlog of puts may outlast the lease.
        let kept = writer.run_urgently(Command::KeepImport { import }).await;
        pause = match kept.and_then(|written| Ok(KeepImportOutcome::try_from(written.outcome)?)) {
            Ok(KeepImportOutcome::Kept) => period,
            Ok(KeepImportOutcome::Expired) => return warn!(%import, "import_expired"),
            Err(WriteError::Stopping) => return,
            Err(error) => {
                info!(%import, error = &error as &dyn std::error::Error, "import_not_kept");
                PAUSE.min(period)
            }
        };
    }
}

/// Renewals per lease: an election or two may come in between.
const KEPT_PER_LEASE: u32 = 4;

/// Pause after a failed renewal.
const PAUSE: Duration = Duration::from_secs(1);
