//! The commands that change MFS. Each change is durable before its response is sent, so `flush` has no effect.

use axum::response::Response;
use blockraft_blocks::Cid;
use blockraft_files::FetchError;
use blockraft_files::dag::unixfs::UnixFsTime;
use blockraft_files::mfs::{Change, CopySource, MfsError, MfsPath, MfsStat, WriteOptions};
use blockraft_node::{ErrorKind, NodeMfsError, ReadError};
use serde_json::json;
use tokio::io::AsyncReadExt;

use crate::empty_directory;
use crate::rpc::audit::outcome;
use crate::rpc::call::{RpcCall, json};
use crate::rpc::error::RpcError;
use crate::rpc::files::arguments::{naming, now, path_at, path_or_root, stored_content};
use crate::rpc::files::editor::MfsEditor;
use crate::rpc::output::StreamFormat;
use crate::rpc::part_headers::UploadPartKind;
use crate::token::TokenScope;

pub(crate) async fn mkdir(call: RpcCall) -> Result<Response, RpcError> {
    let path = path_at(&call.query, 0)?;
    let parents = call.query.flag("parents", false)?;
    apply(&call, Change::MakeDirectory { path, parents, cid_format: naming(&call.query)? }).await
}

pub(crate) async fn cp(call: RpcCall) -> Result<Response, RpcError> {
    let source = path_at(&call.query, 0)?;
    let mut to = path_at(&call.query, 1)?;
    let parents = call.query.flag("parents", false)?;
    let force = call.query.flag("force", false)?;
    let unread = |failure: RpcError| failure.about(&format!("cp: cannot get node from path {source}"));
    let from = match stored_content(&call).await.map_err(unread)? {
        Some(cid) => {
            if let Some(name) = source.names().last().filter(|_| to.has_slash()) {
                to = to.join(name.clone());
            }
            empty_directory::store(call.unpinned_upload(), &cid).await?;
            CopySource::Content(MfsStat::read(&call.access(), &cid).await.map_err(refusal).map_err(unread)?)
        }
        None => CopySource::Path(source.clone()),
    };
    let editor = MfsEditor::of(&call);
    let is_inside = matches!(from, CopySource::Path(_));
    match editor.change(&Change::Copy { from, to: to.clone(), parents, force }).await {
        Ok(()) => call.stream(StreamFormat::Lines, |_| async { Ok(()) }).await,
        Err(NodeMfsError::Change(error @ (MfsError::Absent | MfsError::Taken))) => {
            // Check whether the source path caused the error, because Kubo's messages say which of the two paths did.
            if is_inside {
                editor.mfs().draft(&editor.access).await?.stat(&source).await.map_err(refusal).map_err(unread)?;
            }
            Err(refusal(error).about(&format!("cp: cannot put node in path {to}")))
        }
        Err(error) => Err(failure(error)),
    }
}

pub(crate) async fn mv(call: RpcCall) -> Result<Response, RpcError> {
    let moved = apply(&call, Change::Move { from: path_at(&call.query, 0)?, to: path_at(&call.query, 1)? }).await;
    // Suggest `files cp` for an `/ipfs/` source only after the move has failed, since an MFS directory may be called
    // `ipfs`.
    let is_content = call.query.bytes("arg").next().is_some_and(|from| from.starts_with(b"/ipfs/"));
    moved.map_err(|failure| match failure.kind() {
        ErrorKind::NotFound if is_content => {
            RpcError::new(format!("{} in MFS; to bring in content from /ipfs/, use `files cp`", failure.message()))
        }
        _ => failure,
    })
}

pub(crate) async fn chcid(call: RpcCall) -> Result<Response, RpcError> {
    let required = || RpcError::bad_request("specify the new CID format with the option cid-version or hash");
    apply(&call, Change::SetCidFormat(path_or_root(&call.query)?, naming(&call.query)?.ok_or_else(required)?)).await
}

pub(crate) async fn chmod(call: RpcCall) -> Result<Response, RpcError> {
    let text = call.query.argument()?;
    let mode = u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o7777);
    let mode = mode.ok_or_else(|| RpcError::bad_request(format!("{text:?} is not an octal mode such as 0644")))?;
    apply(&call, Change::SetMode(path_at(&call.query, 1)?, mode)).await
}

pub(crate) async fn touch(call: RpcCall) -> Result<Response, RpcError> {
    let seconds = call.query.text("mtime").map(str::parse::<i64>).transpose();
    let seconds = seconds.map_err(|_| RpcError::bad_request("option mtime must be a number of seconds since 1970"))?;
    let nanoseconds = u32::try_from(call.query.number("mtime-nsecs")?.unwrap_or(0)).ok();
    let time = match (seconds.filter(|seconds| *seconds != 0), nanoseconds) {
        (None, Some(0)) => now(),
        (Some(seconds), Some(nanoseconds @ ..1_000_000_000)) => UnixFsTime { seconds, nanoseconds },
        _ => {
            return Err(RpcError::bad_request(
                "option mtime-nsecs must be below 1000000000, and needs the option mtime",
            ));
        }
    };
    apply(&call, Change::SetTime(path_at(&call.query, 0)?, time)).await
}

/// Handles `files/rm`. Each path is removed in a separate change, and a failure doesn't stop the others.
pub(crate) async fn rm(call: RpcCall) -> Result<Response, RpcError> {
    let recursive = call.query.flag("recursive", false)?;
    let force = call.query.flag("force", false)?;
    call.query.some_arguments()?;
    let editor = MfsEditor::of(&call);
    let mut failures = Vec::new();
    for text in call.query.bytes("arg") {
        let removed = match MfsPath::parse(text) {
            Ok(path) => editor.change(&Change::Remove { path, recursive, force }).await.map_err(unremoved),
            Err(error) => Err(error.into()),
        };
        call.record.end_object(&outcome(&removed));
        failures.extend(removed.err().map(|failure| failure.about(&String::from_utf8_lossy(text))));
    }
    // As in Kubo, the status is 200, with one line for each failure. Clients treat any output as a failure.
    call.stream(StreamFormat::Lines, |output| async move {
        for failure in &failures {
            output.line(&failure.message()).await?;
        }
        if failures.is_empty() {
            Ok(())
        } else {
            output.line(&RpcError::new("can't remove some files").to_json()).await
        }
    })
    .await
}

/// Converts the error of a removal. A removal stores the changed directories, so even it fails on a full disk.
fn unremoved(error: NodeMfsError) -> RpcError {
    match &error {
        NodeMfsError::Change(MfsError::Access(_)) if error.kind() == ErrorKind::StorageFull => RpcError::new(
            "the disk is full, and a removal writes new directory blocks; free other blocks, or lower disk_reserve_bytes",
        ),
        _ => failure(error),
    }
}

pub(crate) async fn write(call: RpcCall) -> Result<Response, RpcError> {
    let query = &call.query;
    let mut options = WriteOptions::default();
    let path = path_at(query, 0)?;
    let count = query.number("count")?.unwrap_or(u64::MAX);
    options.offset = query.number("offset")?.unwrap_or(0);
    options.create = query.flag("create", false)?;
    options.parents = query.flag("parents", false)?;
    options.truncate = query.flag("truncate", false)?;
    options.raw_leaves = query.text("raw-leaves").map(|_| query.flag("raw-leaves", false)).transpose()?;
    options.cid_format = naming(query)?;
    options.now = Some(now());
    let editor = MfsEditor::of(&call);
    call.receive(|mut upload, _| async move {
        let one_file = || RpcError::bad_request("the command needs an upload of exactly one file");
        let part = upload.next().await?.filter(|part| part.kind == UploadPartKind::File).ok_or_else(one_file)?;
        let mut input = part.into_read(|_| {}).take(count);
        let mut head = Vec::new();
        (&mut input).take(SHORT_BYTES_MAX + 1).read_to_end(&mut head).await.map_err(MfsError::Input)?;
        if head.len() as u64 <= SHORT_BYTES_MAX {
            drop(input);
            if count == u64::MAX && upload.next().await?.is_some() {
                return Err(one_file());
            }
            return editor.mfs().write(&editor.access, path, options, head.into()).await.map_err(failure);
        }
        let mfs = editor.open().await.map_err(failure)?;
        let input = head.as_slice().chain(input);
        let written = mfs.draft(&editor.access).await?.write(path, options, input).await.map_err(with_advice)?;
        if count == u64::MAX && upload.next().await?.is_some() {
            return Err(one_file());
        }
        let changed = mfs.change(&editor.access, &Change::Write(written)).await;
        mfs.close().await;
        changed.map_err(failure)
    })
    .await
}

pub(crate) async fn chroot(call: RpcCall) -> Result<Response, RpcError> {
    let root = call.query.arguments().next().map(str::parse::<Cid>).transpose();
    let root = root.map_err(|error| RpcError::bad_request(format!("the new root is not a valid CID: {error}")))?;
    if !call.query.flag("confirm", false)? {
        return Err(RpcError::bad_request(
            "the current MFS content could be garbage collected; add the option confirm",
        ));
    }
    let editor = MfsEditor::of(&call);
    let text = call.cid_text()?;
    let replaced = editor.mfs().replace_root(&editor.access, root).await;
    let root = replaced.map_err(|error| match error {
        NodeMfsError::Change(error) => refusal(error),
        error => failure(error),
    })?;
    Ok(json(&json!({ "Message": format!("the root is {}\n", text.text(&root)) })))
}

async fn apply(call: &RpcCall, change: Change) -> Result<Response, RpcError> {
    MfsEditor::of(call).change(&change).await.map_err(failure)?;
    call.stream(StreamFormat::Lines, |_| async { Ok(()) }).await
}

pub(crate) fn failure(error: NodeMfsError) -> RpcError {
    match error {
        NodeMfsError::Change(error) => with_advice(error),
        NodeMfsError::Pin(error) => error.into(),
        error => error.into(),
    }
}

/// Like [`refusal`], for an error inside MFS. If a block may be lost, adds advice on how to recover.
pub(crate) fn with_advice(error: MfsError) -> RpcError {
    let may_be_lost = match &error {
        MfsError::Fetch(FetchError::Access(access)) => {
            matches!(access.source.downcast_ref(), Some(ReadError::NoCopy { .. } | ReadError::Bucket { .. }))
        }
        error => matches!(error, MfsError::Fetch(_)),
    };
    let failure = refusal(error);
    if may_be_lost { RpcError::new(format!("{}; {ADVICE}", failure.message())) } else { failure }
}

pub(crate) fn refusal(error: MfsError) -> RpcError {
    match error {
        MfsError::Fetch(error) => error.into(),
        MfsError::Access(error) => error.into(),
        MfsError::Protected(_) => {
            RpcError::forbidden(format!("{error} without a token of the scope {}", TokenScope::Pin))
        }
        error => error.into(),
    }
}

const ADVICE: &str = "if the block is lost for good, remove its entry with `ipfs files rm --force`, or replace the root \
                    with `blockraft files chroot`";

/// The maximum size of a write that is buffered in memory until its commit.
const SHORT_BYTES_MAX: u64 = 256 << 10;
