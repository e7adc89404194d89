//! Follows a path, and collects the blocks that prove where it leads.

use std::sync::Arc;

use axum::http::StatusCode;
use blockraft_blocks::{Block, Cid, CidTarget, Codec};
use blockraft_files::dag::path::ContentPath;
use blockraft_files::dag::value::{NoSuchPathSegment, Value};
use blockraft_files::dag::{codec, dag_jose};
use blockraft_files::internal::{DirectoryIndex, DirectoryNode, LinkTarget, decode_offloaded};
use blockraft_files::{AbsentBlock, BlockAccess, FetchError};
use bytes::Bytes;

use crate::gateway::error::GatewayError;
use crate::gateway::public_blocks::GatewayBlockAccess;

/// The traversal from a root to the end of a path.
#[derive(Clone, Debug)]
pub(crate) struct PathTraversal {
    /// The root CID, followed by the block that each path segment leads to or into. The last one is the end of the
    /// path.
    pub(crate) roots: Vec<Cid>,
    /// The blocks along the path, in order, without the last one. Empty unless the proof mode is
    /// [`PathProofMode::Kept`].
    pub(crate) blocks: Vec<(Cid, Block)>,
    /// The block at the end of the path.
    pub(crate) end: Cid,
    pub(crate) rest: PathRemainder,
    /// The value at the end of a path that ends inside of a dag-cbor or dag-json block, in that codec.
    pub(crate) value: Option<Bytes>,
    proof: PathProofMode,
    passed_blocks: usize,
    passed_bytes: usize,
}

/// Whether the blocks along the path are kept as a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PathProofMode {
    /// The response includes the blocks, so each one is read.
    Kept,
    /// The blocks aren't kept, so cached directories aren't read again.
    Dropped,
}

/// Whether a path ends at its last block, or continues to a value inside that block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PathRemainder {
    /// The path ends at the block.
    Nothing,
    /// The path ends at a value inside of the block.
    Inside,
}

/// Follows a path through directories, sharded ones too, and through dag-cbor and dag-json blocks.
pub(crate) async fn follow(
    access: &GatewayBlockAccess,
    path: &ContentPath,
    proof: PathProofMode,
) -> Result<PathTraversal, GatewayError> {
    follow_in(access, Some(access), path, proof).await
}

/// Like [`follow`], but with any block access. Only a gateway has a `cache` of directories.
pub(crate) async fn follow_in(
    access: &impl BlockAccess,
    cache: Option<&GatewayBlockAccess>,
    path: &ContentPath,
    proof: PathProofMode,
) -> Result<PathTraversal, GatewayError> {
    let mut traversal = PathTraversal::at(path.root.clone(), proof);
    let mut names = path.names.as_slice();
    while let Some((name, behind)) = names.split_first() {
        let end = match traversal.end.codec() {
            Codec::DAG_PB => {
                names = behind;
                traversal.look_up(access, cache, name).await?
            }
            Codec::DAG_CBOR | Codec::DAG_JSON | dag_jose::CODEC | Codec::CBOR | Codec::JSON => {
                match traversal.step_into(access, names).await? {
                    Some((end, left)) => {
                        traversal.stay((names.len() - left).saturating_sub(1))?;
                        names = names.get(names.len() - left..).unwrap_or_default();
                        end
                    }
                    None => {
                        traversal.stay(names.len())?;
                        traversal.rest = PathRemainder::Inside;
                        return Ok(traversal);
                    }
                }
            }
            codec => {
                let text =
                    format!("no {:?} in {}: {codec} has no named links", String::from_utf8_lossy(name), traversal.end);
                return Err(GatewayError::new(StatusCode::NOT_FOUND, text));
            }
        };
        traversal.roots.push(end.clone());
        traversal.end = end;
    }
    Ok(traversal)
}

/// The message for a missing link. Programs match on Kubo's wording, or on that of earlier releases.
pub(crate) fn no_link(name: &[u8], parent: &Cid) -> String {
    let name = String::from_utf8_lossy(name);
    format!("no link named {name:?} under {parent} (no {name:?} in {parent})")
}

impl PathTraversal {
    /// The traversal of a path that consists of only the root.
    pub(crate) fn at(root: Cid, proof: PathProofMode) -> Self {
        let roots = vec![root.clone()];
        let blocks = Vec::new();
        Self {
            roots,
            blocks,
            end: root,
            rest: PathRemainder::Nothing,
            value: None,
            proof,
            passed_blocks: 0,
            passed_bytes: 0,
        }
    }

    async fn look_up(
        &mut self,
        access: &impl BlockAccess,
        cache: Option<&GatewayBlockAccess>,
        name: &Bytes,
    ) -> Result<Cid, GatewayError> {
        let mut node = DirectoryNode::root(self.end.clone());
        loop {
            let index = self.index(access, cache, &node).await?;
            match index.find(name) {
                Some(LinkTarget::Entry(cid)) => return Ok(cid),
                Some(LinkTarget::Shard(below)) => node = below,
                None => return Err(GatewayError::new(StatusCode::NOT_FOUND, no_link(name, &self.end))),
            }
        }
    }

    /// Traverses one block of a directory, and returns its index.
    async fn index(
        &mut self,
        access: &impl BlockAccess,
        cache: Option<&GatewayBlockAccess>,
        node: &DirectoryNode,
    ) -> Result<Arc<DirectoryIndex>, GatewayError> {
        let decode = |bytes: &Bytes| {
            let node = node.clone();
            let bytes = bytes.clone();
            decode_offloaded(bytes.len(), move || {
                let index = DirectoryIndex::decode(&node, &bytes);
                index.map(Arc::new).map_err(|error| GatewayError::of(StatusCode::NOT_FOUND, &error))
            })
        };
        if let CidTarget::Inline(bytes) = node.cid().target() {
            return decode(bytes).await;
        }
        if self.proof == PathProofMode::Dropped
            && let Some(cache) = cache
            && let Some(index) = cache.cached_index(node).await?
        {
            self.count(index.block_bytes())?;
            return Ok(index);
        }
        let block = fetch(access, node.cid()).await?;
        let index = decode(block.bytes()).await?;
        if let Some(cache) = cache {
            cache.cache_index(node, &index);
        }
        self.pass(node.cid().clone(), block)?;
        Ok(index)
    }

    /// Follows the path segments `names` inside the current block. Returns the link that they reach and the number of
    /// segments left; `None` if the path ends at a value inside the block.
    async fn step_into(
        &mut self,
        access: &impl BlockAccess,
        names: &[Bytes],
    ) -> Result<Option<(Cid, usize)>, GatewayError> {
        let cid = self.end.clone();
        let block = match cid.target() {
            CidTarget::Inline(_) => None,
            CidTarget::Stored(_) => Some(fetch(access, &cid).await?),
        };
        let bytes = match (&block, cid.target()) {
            (Some(block), _) => block.bytes(),
            (None, CidTarget::Inline(bytes)) => bytes,
            (None, CidTarget::Stored(_)) => return Ok(None),
        };
        let inside = cid.clone();
        let bytes = bytes.clone();
        let names = names.to_vec();
        match decode_offloaded(bytes.len(), move || resolve_inside(&inside, &bytes, &names)).await? {
            PathTargetInBlock::Link(link, left) => {
                if let Some(block) = block {
                    self.pass(cid, block)?;
                }
                Ok(Some((link, left)))
            }
            PathTargetInBlock::Value(value) => {
                self.value = value;
                Ok(None)
            }
        }
    }

    /// Records `names` path segments that lead to values inside the last block.
    fn stay(&mut self, names: usize) -> Result<(), GatewayError> {
        if self.roots.len() + names > ROOTS_MAX {
            return Err(GatewayError::new(StatusCode::BAD_REQUEST, "the path has too many segments"));
        }
        self.roots.extend(std::iter::repeat_n(self.end.clone(), names));
        Ok(())
    }

    fn pass(&mut self, cid: Cid, block: Block) -> Result<(), GatewayError> {
        self.count(block.bytes().len())?;
        if self.proof == PathProofMode::Kept {
            self.blocks.push((cid, block));
        }
        Ok(())
    }

    /// Counts a block against the traversal limits. Cached blocks count too, so that no response depends on the cache.
    fn count(&mut self, block_bytes: usize) -> Result<(), GatewayError> {
        self.passed_blocks += 1;
        self.passed_bytes += block_bytes;
        if self.passed_bytes > TRAVERSAL_BYTES_MAX || self.passed_blocks > TRAVERSAL_BLOCKS_MAX {
            return Err(GatewayError::new(StatusCode::BAD_REQUEST, "the path leads through too many blocks"));
        }
        Ok(())
    }
}

/// Where a path leads within one block.
enum PathTargetInBlock {
    /// A link, and the number of path segments that remain after it.
    Link(Cid, usize),
    /// See [`PathTraversal::value`].
    Value(Option<Bytes>),
}

fn resolve_inside(cid: &Cid, bytes: &[u8], names: &[Bytes]) -> Result<PathTargetInBlock, GatewayError> {
    let not_found = |text: String| GatewayError::new(StatusCode::NOT_FOUND, text);
    let value = codec::decode(cid.codec(), bytes).map_err(|error| GatewayError::of(StatusCode::NOT_FOUND, &error))?;
    let steps: Result<Vec<&str>, _> = names.iter().map(|name| str::from_utf8(name)).collect();
    let steps = steps.map_err(|_| not_found(format!("{cid} only has UTF-8 link names")))?;
    let resolved = value.resolve(&steps).map_err(|missing| {
        let NoSuchPathSegment { step, taken } = &missing;
        let before = steps.get(..*taken).and_then(|before| value.resolve(before).ok());
        match before.map(|before| before.value) {
            Some(Value::Map(_) | Value::List(_)) | None => GatewayError::of(StatusCode::NOT_FOUND, &missing),
            Some(_) => {
                let text = format!("can't resolve {step:?} in {cid}: its parent is not a link, map or list");
                GatewayError::new(StatusCode::NOT_IMPLEMENTED, text)
            }
        }
    })?;
    match resolved.value {
        Value::Link(link) => Ok(PathTargetInBlock::Link((**link).clone(), resolved.rest.len())),
        Value::ForeignLink(link) => Err(not_found(format!("the cluster can't store a block with the CID {link}"))),
        inside if matches!(cid.codec(), Codec::DAG_CBOR | Codec::DAG_JSON) => {
            match codec::encode(cid.codec(), inside) {
                Ok(bytes) => Ok(PathTargetInBlock::Value(Some(bytes.into()))),
                Err(error) => Err(GatewayError::of(StatusCode::NOT_IMPLEMENTED, &error)),
            }
        }
        _ => Ok(PathTargetInBlock::Value(None)),
    }
}

async fn fetch(access: &impl BlockAccess, cid: &Cid) -> Result<Block, GatewayError> {
    let absent = || FetchError::Absent(AbsentBlock { cid: cid.clone() });
    let name = cid.multihash().ok_or_else(absent)?;
    let block = access.get_blocks(std::slice::from_ref(name)).await?.pop().flatten();
    Ok(block.ok_or_else(absent)?)
}

/// The maximum total size of the blocks along a path.
const TRAVERSAL_BYTES_MAX: usize = 32 << 20;

/// The maximum number of blocks along a path.
const TRAVERSAL_BLOCKS_MAX: usize = 256;

/// The maximum number of segments in a path that leads through values inside blocks. The response headers list one CID
/// for each segment.
const ROOTS_MAX: usize = 1024;
