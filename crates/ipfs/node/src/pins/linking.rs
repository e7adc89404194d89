//! Reads the links of a block for the catalog.

use blockraft_blocks::stand_in::StandIn;
use blockraft_catalog::{Links, Vertex};
use blockraft_files::dag::links::{LinksLimits, links, stored};

use crate::pins::graph::PinError;

/// The stored blocks that a block links to, also through identity CIDs.
pub(crate) fn links_of(vertex: Vertex, bytes: &[u8]) -> Result<Links, PinError> {
    let (vertex, limits) = (Vertex { codec: StandIn::unmarked(vertex.codec), ..vertex }, LinksLimits::WIDE);
    let found = links(vertex.codec, bytes, limits).and_then(|cids| stored(cids, limits));
    let found = found.map_err(|source| PinError::Links { vertex, source: Box::new(source) })?;
    Links::wide(found.iter().filter_map(Vertex::of)).map_err(|_| PinError::TooLarge)
}

/// How many blocks all requests together hold in memory to read their links.
pub(crate) const LINK_READS_MAX: usize = 8;
