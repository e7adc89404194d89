//! The commands that read MFS: `files/ls`, `files/stat`, `files/read` and `files/flush`.

use axum::response::Response;
use blockraft_blocks::Cid;
use blockraft_files::internal::{CidMap, LinkStack, download};
use blockraft_files::mfs::{MfsDraft, MfsError, MfsPath, MfsStat};
use blockraft_files::{CatError, EntryKind, FetchError};
use blockraft_node::{ErrorKind, Node};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};
use tokio::task::coop::consume_budget;

use crate::empty_directory::FilteredReadAccess;
use crate::rpc::block::size_of;
use crate::rpc::call::{RpcCall, json};
use crate::rpc::cid_text::CidOutputFormat;
use crate::rpc::error::RpcError;
use crate::rpc::files::arguments::{path_at, path_or_root, stored_content};
use crate::rpc::files::change::{failure, refusal, with_advice};
use crate::rpc::go_mode::GoFileMode;
use crate::rpc::link_walk::{is_leaf, push_links};
use crate::rpc::output::StreamFormat;

pub(crate) async fn stat(call: RpcCall) -> Result<Response, RpcError> {
    let path = path_at(&call.query, 0)?;
    let text = call.cid_text()?;
    let is_formatted = call.query.text("format").is_some_and(|format| !format.starts_with(DEFAULT_FORMAT_START));
    let forms = [call.query.flag("hash", false)?, call.query.flag("size", false)?, is_formatted];
    if forms.into_iter().filter(|is_chosen| *is_chosen).count() > 1 {
        return Err(RpcError::bad_request("choose one of the options format, hash and size"));
    }
    let elsewhere = stored_content(&call).await?;
    let stat = match &elsewhere {
        Some(cid) => MfsStat::read(&call.access(), cid).await.map_err(refusal)?,
        None => stat_of(&call, &path).await?,
    };
    let mut response = json!({
        "Hash": text.text(&stat.cid),
        "Size": stat.size,
        "CumulativeSize": stat.total_size,
        "Blocks": stat.links,
        "Type": if stat.kind == EntryKind::Directory { "directory" } else { "file" },
    });
    let mode = stat.metadata.mode.filter(|mode| mode & 0o7777 != 0);
    if let Some(mode) = mode.or((stat.kind == EntryKind::Link).then_some(0o777)) {
        let kind = match stat.kind {
            EntryKind::File => GoFileMode::FILE,
            EntryKind::Directory => GoFileMode::DIRECTORY,
            EntryKind::Link => GoFileMode::SYMLINK,
        };
        response["Mode"] = format!("{:04o}", kind.with_posix(mode).0).into();
    }
    if let Some(time) = stat.metadata.modified {
        response["Mtime"] = time.seconds.into();
        if time.nanoseconds != 0 {
            response["MtimeNsecs"] = time.nanoseconds.into();
        }
    }
    if call.query.flag("with-local", false)? {
        // Compute `SizeLocal`. A DAG in MFS is always complete, so its recorded size is used. A DAG outside MFS is
        // walked, and the command fails at the first absent block.
        let bytes =
            if elsewhere.is_some() { bytes_on_all_paths(call.node(), &stat.cid).await? } else { stat.total_size };
        (response["WithLocality"], response["Local"], response["SizeLocal"]) = (true.into(), true.into(), bytes.into());
    }
    Ok(json(&response))
}

/// The bytes below `root`, where a block counts once for each path to it, as in Kubo. Each block is read once.
async fn bytes_on_all_paths(node: &Node, root: &Cid) -> Result<u64, RpcError> {
    let mut pending = LinkStack::default();
    let mut sums = CidMap::new(node.memory_budget());
    let mut sum = 0_u64;
    pending.push(root, &[], 0)?;
    while let Some((cid, mark, outer_sum)) = pending.pop()? {
        consume_budget().await;
        if !mark.is_empty() {
            sums.set_min(&cid, sum)?;
            sum = sum.saturating_add(outer_sum);
        } else if is_leaf(cid.codec()) {
            sum = sum.saturating_add(size_of(node, &cid).await?);
        } else if let Some(known) = sums.get(&cid)? {
            sum = sum.saturating_add(known);
        } else {
            pending.push(&cid, b"summed", sum)?;
            sum = size_of(node, &cid).await?;
            push_links(node, &mut pending, &cid, 0, false).await?;
        }
    }
    Ok(sum)
}

pub(crate) async fn flush(call: RpcCall) -> Result<Response, RpcError> {
    let stat = stat_of(&call, &path_or_root(&call.query)?).await?;
    Ok(json(&json!({ "Cid": call.cid_text()?.text(&stat.cid) })))
}

pub(crate) async fn ls(call: RpcCall) -> Result<Response, RpcError> {
    let path = path_or_root(&call.query)?;
    let text = call.cid_text()?;
    let long = call.query.flag("long", false)?.then_some(text);
    let access = call.access();
    let entries = latest(&call, &access, |draft| listed(draft, &access, &path, long).boxed()).await?;
    let entries = entries.ok_or_else(|| {
        RpcError::new(format!("{path} has too many entries for one response; list its CID with `ipfs ls --stream`"))
    })?;
    // Go writes an empty list as null.
    let response = if entries.is_empty() { "null".to_owned() } else { format!("[{entries}]") };
    let response = format!("{{\"Entries\":{response}}}\n");
    let response = call.node().memory_budget().charge(response.len()).attach_parked(response.into());
    call.stream(StreamFormat::Lines, |output| async move {
        output.bytes(response).await;
        Ok(())
    })
    .await
}

/// The entries as JSON with commas between them; `None` if the text is too long.
async fn listed(
    draft: MfsDraft<'_>,
    access: &FilteredReadAccess,
    path: &MfsPath,
    long: Option<CidOutputFormat>,
) -> Result<Option<String>, MfsError> {
    let stat = draft.stat(path).await?;
    let entries: BoxStream<'_, Result<(Bytes, Cid), MfsError>> = match stat.kind {
        EntryKind::Directory => draft.list(stat.cid).map_ok(|entry| (entry.name, entry.cid)).boxed(),
        EntryKind::File | EntryKind::Link => {
            stream::iter([Ok((path.names().last().cloned().unwrap_or_default(), stat.cid))]).boxed()
        }
    };
    let mut lines = entries.map_ok(|(name, cid)| line(access, name, cid, long)).try_buffered(AT_ONCE).boxed();
    let mut text = String::new();
    while let Some(line) = lines.try_next().await? {
        text += &format!("{}{line}", if text.is_empty() { "" } else { "," });
        if text.len() > LISTING_BYTES_MAX {
            return Ok(None);
        }
    }
    Ok(Some(text))
}

async fn line(
    access: &FilteredReadAccess,
    name: Bytes,
    cid: Cid,
    long: Option<CidOutputFormat>,
) -> Result<Value, MfsError> {
    let name = String::from_utf8_lossy(&name);
    let Some(text) = long else { return Ok(json!({ "Name": name, "Type": 0, "Size": 0, "Hash": "" })) };
    // Bypass the denylist for an entry's metadata, so that one denied entry doesn't make the whole listing fail.
    let access = FilteredReadAccess::unfiltered(access.node.clone(), access.consistency);
    let MfsStat { kind, size, .. } = MfsStat::read(&access, &cid).await?;
    Ok(json!({ "Name": name, "Type": u8::from(kind == EntryKind::Directory), "Size": size, "Hash": text.text(&cid) }))
}

pub(crate) async fn read(call: RpcCall) -> Result<Response, RpcError> {
    let path = path_at(&call.query, 0)?;
    let offset = call.query.number("offset")?.unwrap_or(0);
    let count = call.query.number("count")?.unwrap_or(u64::MAX);
    let access = call.access();
    let opened = latest(&call, &access, |draft| {
        async {
            let draft = draft;
            let stat = draft.stat(&path).await?;
            if stat.kind != EntryKind::File {
                return Err(MfsError::NoFile(path.clone()));
            }
            let mut pieces = download(access.clone(), stat.cid, offset..offset.saturating_add(count));
            match pieces.next().await {
                Some(Err(CatError::Fetch(error))) => Err(error.into()),
                first => Ok((stat.size, stream::iter(first).chain(pieces))),
            }
        }
        .boxed()
    });
    let (size, mut pieces) = opened.await.map_err(|failure| {
        if failure.kind() == ErrorKind::NotFound { failure.about(&path.to_string()) } else { failure }
    })?;
    let past_end = || RpcError::new(format!("offset was past end of file ({offset} > {size})"));
    let bytes = size.checked_sub(offset).ok_or_else(past_end)?.min(count);
    if i64::try_from(bytes).is_err() {
        return Err(RpcError::new("the file is too long for one response; ask for a part with the option count"));
    }
    call.stream(StreamFormat::Files(bytes), |output| async move {
        while let Some(piece) = pieces.next().await {
            output.bytes(piece?).await;
        }
        Ok(())
    })
    .await
}

async fn stat_of(call: &RpcCall, path: &MfsPath) -> Result<MfsStat, RpcError> {
    latest(call, &call.access(), |draft| async move { draft.stat(path).await }.boxed()).await
}

/// Reads from the current MFS root. If a concurrent change and GC remove blocks during the read, it is retried under
/// the protection of an import.
async fn latest<'a, T>(
    call: &RpcCall,
    access: &'a FilteredReadAccess,
    read: impl Fn(MfsDraft<'a>) -> BoxFuture<'a, Result<T, MfsError>>,
) -> Result<T, RpcError> {
    match read(MfsDraft::new(access, call.node().mfs_root().await?)).await {
        Err(MfsError::Fetch(FetchError::Absent(_))) => {}
        done => return done.map_err(with_advice),
    }
    let mfs = call.node().open_mfs().await.map_err(failure)?;
    read(mfs.draft(access).await?).await.map_err(with_advice)
}

/// The start of Kubo's default output format, which `ipfs files stat` sends even if the user chose none.
const DEFAULT_FORMAT_START: &str = "<hash>\nSize: <size>\n";

/// The number of entries whose blocks are read concurrently.
const AT_ONCE: usize = 16;

/// The longest response to `files/ls`: about half a million entries.
const LISTING_BYTES_MAX: usize = 64 << 20;
