//! A check of the files behind a node's stores, supplied by the program that runs the node.

use core::fmt::Debug;

use async_trait::async_trait;

/// Detects files that were deleted while open. Their store keeps reading and writing, but loses all of that data at the
/// next start.
#[async_trait]
pub trait DeletedFileCheck: Debug + Send + Sync + 'static {
    /// Checks the files now, and repairs what it can. Each requested scrub begins with this call, and may cancel it.
    ///
    /// # Errors
    /// A description of the files that are still missing, and how to fix that.
    async fn check(&self) -> Result<(), String>;

    /// Whether files are known to be missing. Must neither block nor call the node.
    fn lacks_files(&self) -> bool;
}
