//! The entries of directories, and the links of other blocks: `ls`.

use axum::response::Response;
use blockraft_blocks::{Cid, Codec};
use blockraft_files::dag::dag_pb::{PbLink, PbNode};
use blockraft_files::dag::entry::Entry;
use blockraft_files::dag::links::{LinksLimits, links};
use blockraft_files::dag::metadata::Metadata;
use blockraft_files::dag::unixfs::UnixFsTime;
use blockraft_files::internal::{MemoryReservation, decode_offloaded, decoding_cost};
use blockraft_files::{Content, OpenRootError, list, open, open_with_metadata};
use blockraft_input::date;
use bytes::Bytes;
use futures::future::ready;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};

use crate::empty_directory::FilteredReadAccess;
use crate::rpc::batch_failures::BatchFailures;
use crate::rpc::call::{RpcCall, bytes_of};
use crate::rpc::cid_text::CidOutputFormat;
use crate::rpc::error::RpcError;
use crate::rpc::follow::readable_at;
use crate::rpc::go_mode::GoFileMode;
use crate::rpc::output::{RpcOutput, StreamFormat};

pub(crate) async fn ls(call: RpcCall) -> Result<Response, RpcError> {
    let lister = DirectoryLister {
        access: call.access(),
        text: call.cid_text()?,
        offset: usize::try_from(call.query.number("offset")?.unwrap_or(0)).unwrap_or(usize::MAX),
        is_streamed: call.query.flag("stream", false)?,
        reads_children: call.query.flag("resolve-type", true)? || call.query.flag("size", true)?,
    };
    let paths = call.query.some_arguments()?;
    call.stream(StreamFormat::Lines, |output| async move {
        if lister.is_streamed {
            let mut failures = BatchFailures::of(paths.len());
            for path in paths {
                let Some(entries) = failures.note(&path, lister.entries(&path).await)? else { continue };
                let mut entries = std::pin::pin!(entries);
                while let Some(entry) = entries.next().await {
                    output.line(&json!({ "Objects": [{ "Hash": path, "Links": [entry?] }] })).await?;
                }
            }
            return failures.finish();
        }
        lister.object(paths, &output).await
    })
    .await
}

struct DirectoryLister {
    access: FilteredReadAccess,
    text: CidOutputFormat,
    /// The number of entries to skip at the start of each directory. Kubo has no such option.
    offset: usize,
    /// Whether to read each entry's own block, which has its type, size, mode and time.
    reads_children: bool,
    /// Whether each entry is sent as its own line, in stored order. Otherwise the response is one JSON value, sorted by
    /// name.
    is_streamed: bool,
}

impl DirectoryLister {
    /// Writes one JSON value, piece by piece.
    async fn object(&self, paths: Vec<String>, output: &RpcOutput) -> Result<(), RpcError> {
        let mut before = r#"{"Objects":["#.to_owned();
        for path in paths {
            let entries = self.entries(&path).await?;
            let mut entries = std::pin::pin!(entries);
            before += &format!(r#"{{"Hash":{},"Links":["#, json!(path));
            while let Some(entry) = entries.next().await {
                output.text(format!("{before}{}", entry?)).await;
                ",".clone_into(&mut before);
            }
            // Drop the pending comma, since no entry follows.
            if before == "," {
                before.clear();
            }
            before += "]},";
        }
        output.text(format!("{}]}}\n", before.trim_end_matches(','))).await;
        Ok(())
    }

    async fn entries(&self, path: &str) -> Result<impl Stream<Item = Result<Value, RpcError>>, RpcError> {
        let cid = readable_at(&self.access, path).await?;
        let is_directory =
            cid.codec() == Codec::DAG_PB && matches!(open(&self.access, &cid).await?, Content::Directory);
        let mut entries = if is_directory {
            list(self.access.clone(), cid).map_err(RpcError::from).boxed()
        } else {
            stream::iter(self.links(&cid).await?).map(Ok).boxed()
        };
        if !self.is_streamed {
            entries = sorted(entries, self.access.node.memory_budget().charge(0)).await?;
        }
        let mut skipped = 0..self.offset;
        let entries = entries.try_filter(move |_| ready(skipped.next().is_none()));
        Ok(entries.map_ok(|entry| self.link(entry)).try_buffered(AT_ONCE))
    }

    /// The links in the root of a file, or in a block of another codec. The latter have no names or sizes, as in Kubo.
    async fn links(&self, cid: &Cid) -> Result<Vec<Entry>, RpcError> {
        let codec = cid.codec();
        let bytes = bytes_of(&self.access.node, cid).await?;
        if codec != Codec::DAG_PB {
            let cids = decode_offloaded(decoding_cost(codec, &bytes), move || links(codec, &bytes, LinksLimits::WIDE));
            return Ok(cids.await?.into_iter().map(|cid| Entry { name: Bytes::new(), cid, total_size: 0 }).collect());
        }
        let node = decode_offloaded(decoding_cost(codec, &bytes), move || PbNode::decode_shared(&bytes)).await?;
        let links = node.links.into_iter();
        let entry =
            |PbLink { name, cid, size }| Entry { name: name.unwrap_or_default(), cid, total_size: size.unwrap_or(0) };
        Ok(links.map(entry).collect())
    }

    async fn link(&self, entry: Entry) -> Result<Value, RpcError> {
        let (content, metadata) = self.content(&entry).await?.unzip();
        let Metadata { mode, modified, .. } = metadata.unwrap_or_default();
        // The numbers in `kind` are the type codes of UnixFS.
        let (kind, go_kind, size, target) = match content {
            None => (0, GoFileMode::FILE, 0, Bytes::new()),
            Some(Content::Directory) => (1, GoFileMode::DIRECTORY, 0, Bytes::new()),
            Some(Content::File { bytes }) => (2, GoFileMode::FILE, bytes, Bytes::new()),
            Some(Content::Symlink { target }) => (4, GoFileMode::SYMLINK, target.len() as u64, target),
        };
        Ok(json!({
            "Name": String::from_utf8_lossy(&entry.name),
            "Hash": self.text.text(&entry.cid),
            "Size": size,
            "Type": kind,
            "Target": String::from_utf8_lossy(&target),
            "Mode": go_kind.with_posix(mode.unwrap_or(0)).0,
            "ModTime": modified.and_then(time_text).as_deref().unwrap_or(NO_TIME),
        }))
    }

    /// The content of an entry; `None` for blocks of other formats, and for blocks that aren't read.
    async fn content(&self, entry: &Entry) -> Result<Option<(Content, Metadata)>, RpcError> {
        match entry.cid.codec() {
            Codec::RAW => Ok(Some((Content::File { bytes: entry.total_size }, Metadata::NONE))),
            Codec::DAG_PB if self.reads_children => match open_with_metadata(&self.access, &entry.cid).await {
                Ok(found) => Ok(Some(found)),
                Err(OpenRootError::Fetch(error)) => Err(error.into()),
                Err(_) => Ok(None),
            },
            _ => Ok(None),
        }
    }
}

type EntryStream = BoxStream<'static, Result<Entry, RpcError>>;

/// Sorts the entries that fit [`SORTED_BYTES_MAX`] by name. The others follow as they are stored.
async fn sorted(mut entries: EntryStream, mut memory: MemoryReservation) -> Result<EntryStream, RpcError> {
    let mut first = Vec::new();
    let mut bytes = 0;
    while bytes < SORTED_BYTES_MAX {
        let Some(entry) = entries.try_next().await? else {
            entries = stream::empty().boxed();
            break;
        };
        bytes += size_of::<Entry>() + entry.name.len();
        memory.resize(bytes);
        // Copy the name, since a slice would keep its whole block in memory.
        first.push(Entry { name: Bytes::copy_from_slice(&entry.name), ..entry });
    }
    first.sort_by(|one, other| one.name.cmp(&other.name));
    let first = stream::iter(first).map(move |entry| {
        let _held = &memory;
        Ok(entry)
    });
    Ok(first.chain(entries).boxed())
}

/// Formats a time as RFC 3339; `None` for years beyond 9999, which that format can't express.
fn time_text(UnixFsTime { seconds, nanoseconds }: UnixFsTime) -> Option<String> {
    date::rfc3339(i128::from(seconds) * 1_000_000_000 + i128::from(nanoseconds))
}

/// Go's zero time.
const NO_TIME: &str = "0001-01-01T00:00:00Z";

/// The maximum memory for sorting a directory's entries.
const SORTED_BYTES_MAX: usize = 16 << 20;

/// The number of entries whose blocks are read concurrently.
const AT_ONCE: usize = 16;
