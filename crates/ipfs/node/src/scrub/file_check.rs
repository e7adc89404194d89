//! The owner's check of the files below a node's stores.

use core::fmt::Debug;

use async_trait::async_trait;

/// Looks for files that were removed while open: their stores read and write on, and lose all at the next start.
#[async_trait]
pub trait FileCheck: Debug + Send + Sync + 'static {
    /// Looks now, and mends what can be mended. Each scrub on request begins with this call, and may cancel it.
    ///
    /// # Errors
    /// What is still missing, and the cure.
    async fn check(&self) -> Result<(), String>;

    /// Whether files are known to be missing. Must neither block nor call the node.
    fn lacks_files(&self) -> bool;
}
