//! Walks depth first through all blocks that are reachable from some roots. Blocks of codecs without links are reported
//! without being read.

use std::mem;

use blockraft_blocks::{Cid, Codec};
use blockraft_catalog::PinRoot;
use blockraft_files::dag::dag_pb::PbNode;
use blockraft_files::dag::links::{LinksLimits, links};
use blockraft_files::internal::{CidMap, LinkStack, decode_offloaded, decoding_cost};
use blockraft_node::Node;
use bytes::Bytes;
use tokio::task::coop::consume_budget;

use crate::read_filter::ContentReadFilter;
use crate::rpc::call::bytes_of;
use crate::rpc::error::RpcError;
use crate::rpc::repeat_limit::RepeatedCidLimit;

/// A depth-first walk of DAGs that yields one link at a time. Its state spills to temporary files as it grows.
pub(crate) struct LinkWalk {
    node: Node,
    filter: ContentReadFilter,
    /// The stack of links still to visit, with their depths. Under a block's links lies a marker with the depth
    /// [`RETURN`], which restores the previous `parent`.
    pending: LinkStack,
    /// The block that contains the next link on the stack.
    parent: Option<Cid>,
    seen: VisitedBlocks,
    depth_max: u64,
    has_names: bool,
}

enum VisitedBlocks {
    /// The smallest depth at which each visited block has been reached.
    Depths(CidMap),
    /// Visited blocks aren't skipped. Repeated visits are only counted against a limit.
    Counted(RepeatedCidLimit),
}

/// A link, or a root.
#[derive(Clone, Debug)]
pub(crate) struct FoundLink {
    pub(crate) cid: Cid,
    /// The block with the link; `None` for a root.
    pub(crate) parent: Option<Cid>,
    /// The name of a dag-pb link, if the walk collects names.
    pub(crate) name: Bytes,
}

/// How a repeated link to a block is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RepeatedLinkPolicy {
    Skipped,
    /// The link is followed again, up to the [`RepeatedCidLimit`].
    Followed,
}

impl LinkWalk {
    pub(crate) fn new(node: Node, repeats: RepeatedLinkPolicy, depth_max: u64) -> Self {
        let seen = match repeats {
            RepeatedLinkPolicy::Skipped => VisitedBlocks::Depths(CidMap::new(node.memory_budget())),
            RepeatedLinkPolicy::Followed => VisitedBlocks::Counted(RepeatedCidLimit::new(node.memory_budget())),
        };
        Self {
            node,
            filter: ContentReadFilter::default(),
            pending: LinkStack::default(),
            parent: None,
            seen,
            depth_max,
            has_names: false,
        }
    }

    /// Makes the walk fail where it would read the links of a denied block.
    pub(crate) fn filtered(self, filter: ContentReadFilter) -> Self {
        Self { filter, ..self }
    }

    pub(crate) fn with_names(self) -> Self {
        Self { has_names: true, ..self }
    }

    /// Makes `root` the next result of the walk. Blocks visited below earlier roots still count as visited.
    pub(crate) fn begin(&mut self, root: &Cid) -> Result<(), RpcError> {
        Ok(self.pending.push(root, &[], 0)?)
    }

    /// The next link or root, in the order of the links.
    pub(crate) async fn next(&mut self) -> Result<Option<FoundLink>, RpcError> {
        while let Some((cid, name, depth)) = self.pending.pop()? {
            // Yield now and then: leaves and repeated blocks need no read, so nothing else would let other tasks run.
            consume_budget().await;
            if depth == RETURN {
                self.parent = Some(cid);
                continue;
            }
            let before = match &mut self.seen {
                VisitedBlocks::Depths(depths) => depths.set_min(&key_of(&cid), depth)?,
                VisitedBlocks::Counted(limit) => limit.count(&cid).map(|()| None)?,
            };
            // With a depth limit, a block that is reached again nearer to the root must be walked again, since more of
            // its descendants are then within the limit.
            if before.is_some_and(|before| self.depth_max == u64::MAX || before <= depth) {
                continue;
            }
            let parent = self.parent.clone().filter(|_| depth != 0);
            if !is_leaf(cid.codec()) && depth < self.depth_max {
                self.filter.check_cid(&cid)?;
                if let Some(parent) = &parent {
                    self.pending.push(parent, &[], RETURN)?;
                }
                self.parent = Some(cid.clone());
                push_links(&self.node, &mut self.pending, &cid, depth + 1, self.has_names).await?;
            }
            if before.is_none() {
                return Ok(Some(FoundLink { cid, parent, name }));
            }
        }
        Ok(None)
    }
}

/// Normalises `cid`, so that its CIDv0 and CIDv1 forms give the same key.
pub(crate) fn key_of(cid: &Cid) -> Cid {
    let dag_node = PinRoot::for_cid(cid).dag_node();
    Cid::v1(dag_node.codec, dag_node.multihash)
}

/// Pushes the links of `cid` onto the stack `pending`, with the first link on top. Each link is tagged with `number`,
/// such as its depth.
pub(crate) async fn push_links(
    node: &Node,
    pending: &mut LinkStack,
    cid: &Cid,
    number: u64,
    has_names: bool,
) -> Result<(), RpcError> {
    let codec = cid.codec();
    let bytes = bytes_of(node, cid).await?;
    let mut stack = mem::take(pending);
    *pending = decode_offloaded(decoding_cost(codec, &bytes), move || -> Result<LinkStack, RpcError> {
        if codec == Codec::DAG_PB {
            for link in PbNode::decode_shared(&bytes)?.links.into_iter().rev() {
                stack.push(&link.cid, &link.name.filter(|_| has_names).unwrap_or_default(), number)?;
            }
        } else {
            for cid in links(codec, &bytes, LinksLimits::WIDE)?.iter().rev() {
                stack.push(cid, &[], number)?;
            }
        }
        Ok(stack)
    })
    .await?;
    Ok(())
}

/// Whether blocks of `codec` have no links.
pub(crate) fn is_leaf(codec: Codec) -> bool {
    matches!(codec, Codec::RAW | Codec::CBOR | Codec::JSON)
}

const RETURN: u64 = u64::MAX;
