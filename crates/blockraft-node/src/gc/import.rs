//! Imports: blocks that are put or found while an import is open are not collected.

use core::time::Duration;

use blockraft_catalog::{Command, EndImportOutcome, KeepImportOutcome, OpenImportOutcome};
use blockraft_member::write_error::WriteError;
use blockraft_types::ImportId;
use thiserror::Error;
use tokio::task::AbortHandle;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::answer::Written;
use crate::node::Node;
use crate::write::writer::Writer;

/// An open import.
///
/// As long as the value lives, this node keeps the import open. Once the import is [ended](Self::end), or was dropped
/// and [`NodeLimits::import_lease`](crate::NodeLimits::import_lease) has gone by, its blocks may be collected again.
///
/// Open an import before the first check for existing blocks, put the missing ones, record their [links](Node::link),
/// [pin](Node::pin) the root, and end the import.
///
/// # Examples
/// ```
/// use blockraft_blocks::Block;
/// use blockraft_catalog::{Links, PinMode, Vertex};
/// use blockraft_node::Node;
///
/// /// Takes in a block with those that it links to, and keeps them until the pin is taken away.
/// async fn take_in(
///     node: &Node,
///     root: Vertex,
///     blocks: Vec<Block>,
///     links: Links,
/// ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
///     let import = node.open_import().await?;
///     for block in blocks {
///         node.put(block).await?;
///     }
///     node.link(root, links).await?;
///     node.pin(root, PinMode::Recursive).await?;
///     import.end().await?;
///     Ok(())
/// }
/// ```
#[derive(Debug)]
pub struct Import {
    node: Node,
    id: ImportId,
    pub(crate) keeper: AbortHandle,
}

/// Why an import isn't open.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ImportError {
    /// [Too many](blockraft_catalog::imports::IMPORTS_MAX) imports are open. Some end, or expire, in time.
    #[error("too many imports are open")]
    TooMany,
    /// The import has expired, because no node could keep it open. Blocks that it found may have been collected since.
    #[error("the import has expired: what it found here may be gone")]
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
        let (written, number) = self.command(Command::OpenImport).await?;
        match OpenImportOutcome::try_from(written.outcome).map_err(WriteError::from)? {
            OpenImportOutcome::Opened => {}
            OpenImportOutcome::TooMany => return Err(ImportError::TooMany),
        }
        let id = ImportId { opened: written.position.index, number };
        Ok(self.kept(id))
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
        let (written, _) = self.command(Command::EndImport { import }).await?;
        match EndImportOutcome::try_from(written.outcome).map_err(WriteError::from)? {
            EndImportOutcome::Ended => Ok(written),
            EndImportOutcome::Expired => Err(ImportError::Expired),
        }
    }

    /// Keeps an open import from now on.
    pub(crate) fn kept(&self, id: ImportId) -> Import {
        let keeper = tokio::spawn(keep(self.shared.writer.clone(), self.shared.import_lease, id)).abort_handle();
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
        let kept = writer.command(Command::KeepImport { import }).await;
        pause = match kept.and_then(|(written, _)| Ok(KeepImportOutcome::try_from(written.outcome)?)) {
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
