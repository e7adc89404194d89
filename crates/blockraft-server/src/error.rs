//! Why a server didn't start, or stopped.

use core::fmt;
use std::error::Error;

use blockraft_log_rocksdb::OpenError;
use blockraft_node_core::member::lost_tail::LostLogTailError;
use blockraft_types::{LogIndex, NodeId};
use thiserror::Error;

use crate::data_dir::DataDirError;
use crate::rollback_verdict;
use crate::settings::SettingsError;

/// Why a server didn't start, or stopped without being asked to.
///
/// The format `{:#}` prints all causes in one line.
pub struct ServerError {
    kind: ErrorKind,
    cause: anyhow::Error,
}

/// The kinds of [`ServerError`], by what the caller can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The path isn't a data directory. Check the path, or let the server create a new node.
    Missing,
    /// Another server uses the data directory.
    Locked,
    /// A setting or option is invalid, or doesn't fit the data directory.
    Configuration,
    /// An address can't be bound, or a socket has failed. Another start may succeed.
    Network,
    /// A file or store can't be opened.
    Storage,
    /// The log is damaged or lost. Replace the member, or [recover](crate::recover) if no other member has the log.
    LogDamaged,
    /// The data directory is an old copy, or the disk lost synced data. Replace the member.
    RolledBack,
    /// The node was removed from its cluster. Don't start the node again.
    Removed,
    /// Another process runs as this node, on a copy of the data directory.
    Superseded,
    /// Any other failure of the node. Another start may succeed.
    Failed,
    /// The running node found its catalog damaged. Start the node again: the start rebuilds the catalog where possible.
    CatalogDamaged,
}

/// The context that is attached to an error whose cause is a damaged catalog.
#[derive(Clone, Copy, Debug, Error)]
pub(crate) enum CatalogDamage {
    #[error("the catalog is damaged; the next start rebuilds it, if the log or the other members can supply it")]
    Found,
    #[error(
        "the catalog is damaged or missing, and can't be rebuilt: the log lacks the first entries, and the other voters \
         aren't known to be a quorum"
    )]
    NoSource,
}

/// This node was removed from its cluster forever, so starting the node again is useless.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Removed {
    /// The node has itself applied the log entry that removes it.
    #[error(
        "node {node} was removed from the cluster by entry {index}, permanently; its data directory can be deleted"
    )]
    ByEntry {
        /// The removed node.
        node: NodeId,
        /// The log index of the newest configuration that the node took part in.
        index: LogIndex,
    },
    /// The node never received the entry that removes it, but so many voters report the removal that the others can't
    /// form a majority.
    #[error(
        "node {node} was removed from the cluster, as node {by} says, permanently; before you delete its data directory, check \
         that `blockraft members list` no longer names the node and that the cluster has your data"
    )]
    AsPeerSays {
        /// The removed node.
        node: NodeId,
        /// The peer that reported the node as removed.
        by: NodeId,
    },
}

impl ServerError {
    /// The kind of the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// The first cause of the type `E`, such as [`Removed`] or the error of a custom store or transport.
    #[must_use]
    pub fn find_cause<E: Error + 'static>(&self) -> Option<&E> {
        self.cause.chain().find_map(|cause| cause.downcast_ref())
    }

    /// The error as `blockraft_cli::serve::run` returns it.
    #[doc(hidden)]
    #[must_use]
    pub fn into_anyhow(self) -> anyhow::Error {
        self.cause
    }

    pub(crate) const fn causes(&self) -> &anyhow::Error {
        &self.cause
    }
}

impl ErrorKind {
    /// Derives the error kind from the causes of `error`. Returns `None` if none of them implies a kind.
    #[doc(hidden)]
    #[must_use]
    pub fn of(error: &anyhow::Error) -> Option<Self> {
        if rollback_verdict::is_in(error) {
            return Some(Self::RolledBack);
        }
        if matches!(error.downcast_ref(), Some(CatalogDamage::Found)) {
            return Some(Self::CatalogDamaged);
        }
        error.chain().find_map(|cause| match cause.downcast_ref() {
            Some(DataDirError::Missing { .. }) => Some(Self::Missing),
            Some(DataDirError::Locked { .. }) => Some(Self::Locked),
            _ if cause.is::<Removed>() => Some(Self::Removed),
            _ if cause.is::<SettingsError>() => Some(Self::Configuration),
            _ if matches!(cause.downcast_ref(), Some(LostLogTailError::NoQuorum { .. })) => Some(Self::LogDamaged),
            _ => cause.downcast_ref().is_some_and(OpenError::is_damage).then_some(Self::LogDamaged),
        })
    }

    /// Wraps `cause` in a server error of this kind, unless the cause implies a more specific kind.
    pub(crate) fn because(self, cause: impl Into<anyhow::Error>) -> ServerError {
        let cause = cause.into();
        ServerError { kind: Self::of(&cause).unwrap_or(self), cause }
    }
}

/// Wraps the error of a `Result` in a `ServerError` of a given kind, with [`ErrorKind::because`].
pub(crate) trait ResultErrorKindExt<T> {
    fn or_kind(self, kind: ErrorKind) -> Result<T, ServerError>;
}

impl<T, E: Into<anyhow::Error>> ResultErrorKindExt<T> for Result<T, E> {
    fn or_kind(self, kind: ErrorKind) -> Result<T, ServerError> {
        self.map_err(|cause| kind.because(cause))
    }
}

/// Runs blocking file work outside the runtime's worker threads.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ServerError> + Send + 'static,
) -> Result<T, ServerError> {
    tokio::task::spawn_blocking(work).await.or_kind(ErrorKind::Failed)?
}

impl fmt::Display for ServerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.cause, f)
    }
}

impl fmt::Debug for ServerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {:#}", self.kind, self.cause)
    }
}

impl Error for ServerError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.cause.source()
    }
}
