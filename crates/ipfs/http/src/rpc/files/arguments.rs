//! The arguments and options that several commands below `files` take.

use std::time::{SystemTime, UNIX_EPOCH};

use blockraft_blocks::{Cid, HashCode};
use blockraft_files::dag::unixfs::UnixFsTime;
use blockraft_files::mfs::{CidFormat, MfsPath};

use crate::rpc::call::RpcCall;
use crate::rpc::error::RpcError;
use crate::rpc::follow::block_at;
use crate::rpc::query::RpcQuery;

/// The argument at `index` as a path. Names may be any bytes.
pub(crate) fn path_at(query: &RpcQuery, index: usize) -> Result<MfsPath, RpcError> {
    let required = || RpcError::bad_request("argument \"path\" is required");
    Ok(MfsPath::parse(query.bytes("arg").nth(index).ok_or_else(required)?)?)
}

/// The only argument as a path; by default, the root.
pub(crate) fn path_or_root(query: &RpcQuery) -> Result<MfsPath, RpcError> {
    if query.arguments().next().is_some() { path_at(query, 0) } else { Ok(MfsPath::ROOT) }
}

/// Resolves the first argument to a CID if it begins with `/ipfs/`, and otherwise returns `None`.
pub(crate) async fn stored_content(call: &RpcCall) -> Result<Option<Cid>, RpcError> {
    match call.query.arguments().next().filter(|_| call.query.bytes("arg").take(1).any(|it| it.starts_with(b"/ipfs/")))
    {
        Some(path) => block_at(&call.access(), path).await.map(Some),
        None => Ok(None),
    }
}

/// The options `cid-version` and `hash`. A hash function implies version 1.
pub(crate) fn naming(query: &RpcQuery) -> Result<Option<CidFormat>, RpcError> {
    let hash = query.text("hash").map(hash_code).transpose()?;
    match (query.number("cid-version")?, hash) {
        (None, None) => Ok(None),
        (Some(0), None) => Ok(Some(CidFormat::V0)),
        (None | Some(0 | 1), hash) => Ok(Some(CidFormat::V1(hash.unwrap_or(HashCode::Sha2_256)))),
        (Some(other), _) => Err(RpcError::bad_request(format!("unknown cid-version {other}"))),
    }
}

fn hash_code(name: &str) -> Result<HashCode, RpcError> {
    name.to_ascii_lowercase().parse().map_err(|error| RpcError::bad_request(RpcError::from(error).message()))
}

pub(crate) fn now() -> UnixFsTime {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    UnixFsTime { seconds: since.as_secs().cast_signed(), nanoseconds: since.subsec_nanos() }
}
