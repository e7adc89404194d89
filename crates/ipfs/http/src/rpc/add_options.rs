//! The options of `add` that affect the CIDs.

use blockraft_blocks::HashCode;
use blockraft_blocks::cid::CidVersion;
use blockraft_files::TreeOptions;
use blockraft_files::dag::metadata::Metadata;
use blockraft_files::dag::profile::LeafFormat;
use blockraft_files::dag::unixfs::UnixFsTime;
use blockraft_files::dag::unixfs_options::{DagLayout, UnixFsOptions, UnixFsOptionsError};

use crate::add_defaults::AddDefaults;
use crate::rpc::error::RpcError;
use crate::rpc::go_mode::GoFileMode;
use crate::rpc::query::RpcQuery;

pub(crate) fn tree_options(
    query: &RpcQuery,
    defaults: &AddDefaults,
    block_bytes_max: usize,
) -> Result<TreeOptions, RpcError> {
    let mut recipe = recipe(query, defaults, block_bytes_max)?;
    let metadata = Metadata::new(mode(query)?, modified(query)?);
    let keeps_mode = query.flag("preserve-mode", false)?;
    let keeps_time = query.flag("preserve-mtime", false)?;
    let has_metadata = keeps_mode || keeps_time || !metadata.is_empty();
    let raw_by_default = defaults.raw_leaves.unwrap_or(recipe.profile.cid_version == CidVersion::V1);
    let has_raw_leaves = query.flag("raw-leaves", raw_by_default && !has_metadata)?;
    if has_raw_leaves && has_metadata {
        return Err(RpcError::bad_request(
            "raw-leaves can't store a mode or a modification time: leave the option out",
        ));
    }
    recipe.profile.leaves = if has_raw_leaves { LeafFormat::Raw } else { LeafFormat::DagPb };
    let options =
        TreeOptions::with_unixfs_options(recipe).metadata(metadata).preserve_mode(keeps_mode).preserve_time(keeps_time);
    Ok(options.skip_empty_directories(!query.flag("empty-dirs", true)?).list_directories_last(true))
}

fn recipe(query: &RpcQuery, defaults: &AddDefaults, block_bytes_max: usize) -> Result<UnixFsOptions, RpcError> {
    let refusal = |error: UnixFsOptionsError| RpcError::bad_request(error.to_string());
    let hash = query.text("hash").filter(|name| !name.is_empty()).map(|name| name.to_lowercase().parse::<HashCode>());
    let mut recipe = defaults.recipe;
    recipe.hash = hash.transpose().map_err(|error| RpcError::bad_request(error.to_string()))?.unwrap_or(recipe.hash);
    let default_version = defaults.cid_version.map(|version| u64::from(version == CidVersion::V1));
    recipe.profile.cid_version = match query.number("cid-version")?.or(default_version) {
        None | Some(0) if recipe.hash == HashCode::Sha2_256 => CidVersion::V0,
        Some(0) => return Err(RpcError::bad_request("CIDv0 only supports sha2-256: use cid-version 1")),
        None | Some(1) => CidVersion::V1,
        Some(other) => return Err(RpcError::bad_request(format!("unknown cid-version {other}"))),
    };
    let is_trickle = query.flag("trickle", recipe.layout == DagLayout::Trickle)?;
    recipe.layout = if is_trickle { DagLayout::Trickle } else { DagLayout::Balanced };
    // As in Kubo, the option values `default` and 0 select the built-in defaults, not the node's configured ones.
    let built_in = AddDefaults::default().recipe;
    match query.text("chunker").unwrap_or_default() {
        "default" => {
            recipe.chunker = built_in.chunker;
            recipe.profile.chunk_bytes = built_in.profile.chunk_bytes;
        }
        chunker => recipe.set_chunker(chunker, block_bytes_max).map_err(refusal)?,
    }
    match query.number("max-file-links")? {
        None => {}
        Some(0) => recipe.profile.links_per_node = built_in.profile.links_per_node,
        Some(links) => recipe.set_file_links(links).map_err(refusal)?,
    }
    // Read `inline-limit` only with `inline`, because Kubo's command line always sends the limit.
    if query.flag("inline", false)? {
        recipe.set_inline(query.number("inline-limit")?).map_err(refusal)?;
    }
    if let Some(links) = query.number("max-directory-links")? {
        recipe.set_directory_links(links);
    }
    if let Some(fanout) = query.number("max-hamt-fanout")? {
        recipe.set_shard_fanout(fanout).map_err(refusal)?;
    }
    Ok(recipe)
}

/// Parses the mode as Go parses numbers: octal after `0` or `0o`. Mode 0 means no mode.
fn mode(query: &RpcQuery) -> Result<Option<u32>, RpcError> {
    let Some(text) = query.text("mode") else { return Ok(None) };
    let mode = if text.starts_with('0') {
        u32::from_str_radix(text.strip_prefix("0o").unwrap_or(text), 8)
    } else {
        text.parse()
    };
    let mode =
        mode.map_err(|_| RpcError::bad_request(format!("option mode must be a number such as 0644, not {text:?}")))?;
    Ok(GoFileMode(mode).posix())
}

/// Parses the modification time. A time of 0 means none.
fn modified(query: &RpcQuery) -> Result<Option<UnixFsTime>, RpcError> {
    let text = query.text("mtime").unwrap_or("0");
    let seconds = text
        .parse()
        .map_err(|_| RpcError::bad_request(format!("option mtime must be seconds since 1970, not {text:?}")))?;
    match (seconds, u32::try_from(query.number("mtime-nsecs")?.unwrap_or(0))) {
        (0, Ok(0)) => Ok(None),
        (0, _) => Err(RpcError::bad_request("option mtime-nsecs needs the option mtime as well")),
        (_, Ok(nanoseconds @ ..1_000_000_000)) => Ok(Some(UnixFsTime { seconds, nanoseconds })),
        _ => Err(RpcError::bad_request("option mtime-nsecs must be at most 999999999")),
    }
}
