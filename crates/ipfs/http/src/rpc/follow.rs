//! Paths through directories and through the values of blocks.

use blockraft_blocks::{Cid, Codec};
use blockraft_files::dag::codec;
use blockraft_files::dag::dag_pb::PbNode;
use blockraft_files::dag::node::UnixFsNode;
use blockraft_files::dag::path::{ContentPath, ParsePathError, ResolveError};
use blockraft_files::dag::value::Value;
use blockraft_files::internal::decode_offloaded;
use blockraft_files::{ResolvePathError, resolve};
use blockraft_node::swarm::Swarm;
use bytes::Bytes;

use crate::empty_directory::FilteredReadAccess;
use crate::gateway::path_traversal::no_link;
use crate::rpc::call::bytes_of;
use crate::rpc::error::RpcError;

/// The end of a path: a block, or a value inside.
#[derive(Clone, Debug)]
pub(crate) struct PathTarget {
    pub(crate) cid: Cid,
    /// The path segments that lead to a value inside the block.
    pub(crate) steps: Vec<String>,
}

/// Follows `CID`, `/ipfs/CID/a/b`, `ipfs://CID/a/b` or `/ipns/NAME/a/b` to a block.
pub(crate) async fn block_at(access: &FilteredReadAccess, path: &str) -> Result<Cid, RpcError> {
    let target = follow(access, path).await?;
    if target.steps.is_empty() {
        return Ok(target.cid);
    }
    Err(RpcError::new(format!("{path:?} leads to a value inside of {}, and not to a block", target.cid)))
}

/// Like [`block_at`], for a command that reads the block. Fails if a denylist has it.
pub(crate) async fn readable_at(access: &FilteredReadAccess, path: &str) -> Result<Cid, RpcError> {
    let cid = block_at(access, path).await?;
    access.filter.check_cid(&cid)?;
    Ok(cid)
}

/// Replaces `/ipns/NAME` in the path by the name's value. Without a swarm, every path stays as it is.
pub(crate) async fn immutable(access: &FilteredReadAccess, path: &str) -> Result<String, RpcError> {
    access.filter.check_name(path, &[])?;
    match path.strip_prefix("/ipns/").and_then(|below| Some((access.node.swarm()?, below))) {
        Some((swarm, below)) => resolved(&*swarm, below, true).await,
        None => Ok(path.to_owned()),
    }
}

/// The path under `/ipfs/` for `NAME` or `NAME/a/b`.
pub(crate) async fn resolved(swarm: &dyn Swarm, path: &str, may_be_cached: bool) -> Result<String, RpcError> {
    let (name, rest) = path.split_at(path.find('/').unwrap_or(path.len()));
    let value = swarm.resolve(name, may_be_cached).await?.path;
    Ok(if rest.is_empty() { value } else { format!("{}{rest}", value.trim_end_matches('/')) })
}

/// Follows a path to a block or a value. Below `/ipld/`, a directory is data like any other block.
///
/// A denied path fails. A bare CID passes, so that denied content can be unpinned and deleted: its reader checks it.
pub(crate) async fn follow(access: &FilteredReadAccess, path: &str) -> Result<PathTarget, RpcError> {
    let path = &*immutable(access, path).await?;
    let as_data = path.strip_prefix("/ipld/");
    let parsed: ContentPath = as_data.unwrap_or(path).parse().map_err(|error| {
        let failure = match error {
            ParsePathError::Cid { .. } => RpcError::from(error).about("invalid cid"),
            error => RpcError::from(error),
        };
        RpcError::bad_request(format!("invalid path {path:?}: {}", failure.message()))
    })?;
    let mut cid = parsed.root;
    let mut names = parsed.names;
    if !names.is_empty() {
        access.filter.check_path(&cid, &names)?;
    }
    while let Some(name) = names.first() {
        access.filter.check_cid(&cid)?;
        let mut failure = None;
        if cid.codec() == Codec::DAG_PB && as_data.is_none() {
            match link_named(access, &cid, name).await {
                Ok(next) => {
                    names.remove(0);
                    cid = next;
                    continue;
                }
                // No link has this name. Keep the error and continue: the name may be a field of the dag-pb node
                // itself, such as `Links`.
                Err(error) => failure = Some(error),
            }
        }
        let steps: Vec<String> = names.iter().map(|name| String::from_utf8_lossy(name).into_owned()).collect();
        let codec = cid.codec();
        let bytes = bytes_of(&access.node, &cid).await?;
        let inside = steps.clone();
        let link = decode_offloaded(bytes.len(), move || link_inside(codec, &bytes, &inside, failure)).await?;
        let Some((next, taken)) = link else { return Ok(PathTarget { cid, steps }) };
        names.drain(..taken);
        cid = next;
    }
    Ok(PathTarget { cid, steps: Vec::new() })
}

/// Follows the path segments `steps` inside a block. Returns the link that they reach and the number of segments used;
/// `None` if the path ends at a value. For a missing key, the error is `failure` if that is set.
fn link_inside(
    codec: Codec,
    bytes: &[u8],
    steps: &[String],
    failure: Option<RpcError>,
) -> Result<Option<(Cid, usize)>, RpcError> {
    let value = codec::decode(codec, bytes)?;
    let steps: Vec<&str> = steps.iter().map(String::as_str).collect();
    let found = value.resolve(&steps).map_err(|missing| {
        failure.unwrap_or_else(|| RpcError::new(format!("key not found: {:?} ({missing})", missing.step)))
    })?;
    let Value::Link(next) = found.value else { return Ok(None) };
    Ok(Some(((**next).clone(), steps.len() - found.rest.len())))
}

/// Looks up a name in a directory, or among the links of a dag-pb node that isn't UnixFS.
async fn link_named(access: &FilteredReadAccess, cid: &Cid, name: &Bytes) -> Result<Cid, RpcError> {
    let found = match resolve(access, ContentPath { root: cid.clone(), names: vec![name.clone()] }).await {
        Err(ResolvePathError::Path(ResolveError::Absent { .. })) => None,
        Err(ResolvePathError::Path(error)) => {
            let bytes = bytes_of(&access.node, cid).await?;
            let cid = cid.clone();
            let name = name.clone();
            let found = decode_offloaded(bytes.len(), move || -> Result<Option<Cid>, RpcError> {
                if UnixFsNode::read(&cid, &bytes).is_ok() {
                    return Err(error.into());
                }
                let mut links = PbNode::decode_shared(&bytes)?.links.into_iter();
                Ok(links.find(|link| link.name.as_ref() == Some(&name)).map(|link| link.cid))
            });
            found.await?
        }
        resolved => Some(resolved?),
    };
    found.ok_or_else(|| RpcError::new(no_link(name, cid)))
}
