//! Reads the links of a block for the catalog.

use blockraft_blocks::identity_placeholder::IdentityCidPlaceholder;
use blockraft_catalog::{DagLinks, DagNodeId};
use blockraft_files::dag::links::{LinksLimits, links, stored};

use crate::pins::dag::PinError;

/// Decodes a block's links to other blocks, including links nested inside identity CIDs.
pub(crate) fn links_of(dag_node: DagNodeId, bytes: &[u8]) -> Result<DagLinks, PinError> {
    let dag_node = DagNodeId { codec: IdentityCidPlaceholder::unmarked(dag_node.codec), ..dag_node };
    let limits = LinksLimits::WIDE;
    let found = links(dag_node.codec, bytes, limits).and_then(|cids| stored(cids, limits));
    let found = found.map_err(|source| PinError::Links { dag_node, source: Box::new(source) })?;
    DagLinks::wide(found.iter().filter_map(DagNodeId::of)).map_err(|_| PinError::TooLarge)
}

/// The maximum number of blocks, across all requests, that are loaded at once to read their links.
pub(crate) const LINK_READS_MAX: usize = 8;
