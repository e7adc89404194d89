//! Checks whether an identity CID, used as the target of a reference, links to stored blocks.

use blockraft_blocks::Cid;

use crate::dag::links::{LinksLimits, stored};

/// Whether `root` is an identity CID that may link to stored blocks, which only a pin would protect from garbage
/// collection.
#[must_use]
pub fn inlines_links(root: &Cid) -> bool {
    root.multihash().is_none()
        && !stored(vec![root.clone()], LinksLimits::default()).is_ok_and(|below| below.is_empty())
}
