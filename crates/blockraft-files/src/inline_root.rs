//! Checks whether an identity CID links to stored blocks, and so needs a pin before a reference may point to it.

use blockraft_blocks::Cid;
use blockraft_graph::links::{LinksError, LinksLimits, stored};
use thiserror::Error;

/// An identity CID that doesn't hold its whole graph.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum InlineRootError {
    /// The CID leads to a stored block.
    #[error("the identity CID links to the stored block {below}: pin the CID recursively first")]
    Stored {
        /// The first such block.
        below: Box<Cid>,
    },
    /// The links inside the CID can't be read.
    #[error("the identity CID may lead to stored blocks: its links can't be read")]
    Links(#[source] LinksError),
}

/// Refuses an identity CID that may lead to stored blocks, which only a pin would keep. Other CIDs pass.
///
/// # Errors
///
/// [`InlineRootError`].
pub fn check_inline_root(root: &Cid) -> Result<(), InlineRootError> {
    if root.multihash().is_some() {
        return Ok(());
    }
    let below = stored(vec![root.clone()], LinksLimits::default()).map_err(InlineRootError::Links)?;
    match below.into_iter().next() {
        Some(below) => Err(InlineRootError::Stored { below: Box::new(below) }),
        None => Ok(()),
    }
}
