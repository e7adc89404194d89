//! All that some roots lead to, depth first. Blocks without links are named, and not read.

use std::collections::BTreeMap;

use blockraft_blocks::{Cid, Codec};
use blockraft_catalog::{PinRoot, Vertex};
use blockraft_graph::dag_pb::{PbLink, PbNode};
use blockraft_graph::links::{LinksLimits, links};
use blockraft_node::Node;

use crate::rpc::call::bytes_of;
use crate::rpc::failure::Failure;

/// A walk as a sequence of links.
pub(crate) struct Descent {
    node: Node,
    /// The next link last.
    pending: Vec<Found>,
    /// The least depth at which each vertex was met; `None` if each link to a block is followed again.
    seen: Option<BTreeMap<Vertex, u64>>,
    depth_max: u64,
    /// The length of the names of all pending links; `None` for a walk without names.
    name_bytes: Option<usize>,
}

/// A link, or a root.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    pub(crate) cid: Cid,
    /// The root of the walk that led here, by its place.
    pub(crate) root: usize,
    /// The block with the link; `None` for a root.
    pub(crate) parent: Option<Cid>,
    /// The name of a dag-pb link, in a walk with names.
    pub(crate) name: String,
    depth: u64,
}

/// The treatment of a second link to a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeats {
    Skipped,
    /// Small graphs can have very many paths: for answers that a client can break off.
    Followed,
}

impl Descent {
    pub(crate) fn new(node: Node, roots: Vec<Cid>, repeats: Repeats, depth_max: u64) -> Self {
        let root = |(root, cid)| Found { cid, root, parent: None, name: String::new(), depth: 0 };
        let pending: Vec<Found> = roots.into_iter().enumerate().map(root).rev().collect();
        Self { node, pending, seen: (repeats == Repeats::Skipped).then(BTreeMap::new), depth_max, name_bytes: None }
    }

    pub(crate) fn with_names(self) -> Self {
        Self { name_bytes: Some(0), ..self }
    }

    /// The next link or root, in the order of the links.
    pub(crate) async fn next(&mut self) -> Result<Option<Found>, Failure> {
        while let Some(found) = self.pending.pop() {
            self.name_bytes = self.name_bytes.map(|bytes| bytes - found.name.len());
            let mut is_new = true;
            if let Some(seen) = &mut self.seen {
                let vertex = PinRoot::for_cid(&found.cid).vertex();
                let before = seen.get(&vertex).copied();
                // Met nearer to the root, a block leads further within the limit.
                if before.is_some_and(|depth| self.depth_max == u64::MAX || depth <= found.depth) {
                    continue;
                }
                seen.insert(vertex, found.depth);
                is_new = before.is_none();
            }
            if !is_leaf(found.cid.codec()) && found.depth < self.depth_max {
                self.follow(&found).await?;
            }
            if is_new {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    async fn follow(&mut self, found: &Found) -> Result<(), Failure> {
        let bytes = bytes_of(&self.node, &found.cid).await?;
        let below: Vec<(Cid, String)> = if found.cid.codec() == Codec::DAG_PB
            && (self.seen.is_none() || self.name_bytes.is_some())
        {
            // `links` leaves out names and repeats.
            let named = |link: PbLink| {
                let name = link.name.filter(|_| self.name_bytes.is_some()).unwrap_or_default();
                (link.cid, String::from_utf8_lossy(&name).into_owned())
            };
            PbNode::decode(&bytes)?.links.into_iter().map(named).collect()
        } else {
            links(found.cid.codec(), &bytes, LinksLimits::WIDE)?.into_iter().map(|cid| (cid, String::new())).collect()
        };
        if REMEMBERED_MAX < self.pending.len() + below.len() + self.seen.as_ref().map_or(0, BTreeMap::len) {
            return Err(Failure::new(format!("the DAG has more than {REMEMBERED_MAX} links; ask for its parts")));
        }
        if let Some(name_bytes) = &mut self.name_bytes {
            *name_bytes += below.iter().map(|(_, name)| name.len()).sum::<usize>();
            if NAME_BYTES_MAX < *name_bytes {
                return Err(Failure::new(format!(
                    "more than {NAME_BYTES_MAX} bytes of names; ask for parts of the DAG"
                )));
            }
        }
        let link = |(cid, name)| Found {
            cid,
            name,
            root: found.root,
            parent: Some(found.cid.clone()),
            depth: found.depth + 1,
        };
        self.pending.extend(below.into_iter().rev().map(link));
        Ok(())
    }
}

fn is_leaf(codec: Codec) -> bool {
    matches!(codec, Codec::RAW | Codec::CBOR | Codec::JSON)
}

/// The most links that a walk remembers: about 300 bytes each.
const REMEMBERED_MAX: usize = 1 << 20;

/// The most bytes of names that a walk remembers.
const NAME_BYTES_MAX: usize = 64 << 20;
