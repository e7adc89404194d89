//! The entries of directories: `ls`.

use axum::response::Response;
use blockraft_blocks::{Cid, Codec};
use blockraft_files::{Content, ListError, OpenError, list, open};
use blockraft_graph::dag_pb::PbNode;
use blockraft_graph::entry::Entry;
use blockraft_graph::unixfs::UnixFs;
use futures::future::ready;
use futures::{Stream, StreamExt, TryStreamExt};
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::node_access::NodeAccess;
use crate::rpc::block::size_of;
use crate::rpc::call::{Call, bytes_of};
use crate::rpc::cid_text::CidText;
use crate::rpc::failure::Failure;
use crate::rpc::follow::block_at;
use crate::rpc::output::{Form, Output};

pub(crate) async fn ls(call: Call) -> Result<Response, Failure> {
    let lister = Lister {
        access: call.access(),
        text: call.cid_text()?,
        offset: usize::try_from(call.query.number("offset")?.unwrap_or(0)).unwrap_or(usize::MAX),
        is_long: call.query.flag("long", false)?,
        reads_children: call.query.flag("resolve-type", true)? || call.query.flag("size", true)?,
    };
    let (paths, line_each) = (call.query.some_arguments()?, call.query.flag("stream", false)?);
    call.stream(Form::Lines, |output| async move {
        if line_each {
            for path in paths {
                let entries = lister.entries(&path).await?;
                let mut entries = std::pin::pin!(entries);
                while let Some(entry) = entries.next().await {
                    output.line(&json!({ "Objects": [{ "Hash": path, "Links": [entry?] }] })).await?;
                }
            }
            return Ok(());
        }
        lister.object(paths, &output).await
    })
    .await
}

struct Lister {
    access: NodeAccess,
    text: CidText,
    /// Entries to leave out at the beginning of each directory. Kubo has no such option.
    offset: usize,
    /// The type and size of an entry are in its own block.
    reads_children: bool,
    /// Whether entries have their stored mode and time.
    is_long: bool,
}

impl Lister {
    /// Writes one JSON value, piece by piece.
    async fn object(&self, paths: Vec<String>, output: &Output) -> Result<(), Failure> {
        let mut before = r#"{"Objects":["#.to_owned();
        for path in paths {
            let entries = self.entries(&path).await?;
            let mut entries = std::pin::pin!(entries);
            before += &format!(r#"{{"Hash":{},"Links":["#, json!(path));
            while let Some(entry) = entries.next().await {
                output.bytes(format!("{before}{}", entry?)).await;
                ",".clone_into(&mut before);
            }
            // A comma waits for an entry that doesn't come.
            if before == "," {
                before.clear();
            }
            before += "]},";
        }
        output.bytes(format!("{}]}}\n", before.trim_end_matches(','))).await;
        Ok(())
    }

    async fn entries(&self, path: &str) -> Result<impl Stream<Item = Result<Value, Failure>>, Failure> {
        let cid = block_at(&self.access, path).await?;
        let directory = match open(&self.access, &cid).await? {
            Content::Directory => Some(cid),
            Content::File { .. } | Content::Symlink { .. } => None,
        };
        let entries = futures::stream::iter(directory).flat_map(|cid| list(self.access.clone(), cid));
        let mut skipped = 0..self.offset;
        let entries = entries.try_filter(move |_| ready(skipped.next().is_none()));
        Ok(entries.map_err(|error: ListError| error.into()).map_ok(|entry| self.link(entry)).try_buffered(AT_ONCE))
    }

    async fn link(&self, entry: Entry) -> Result<Value, Failure> {
        let found = if self.reads_children { self.content(&entry.cid).await? } else { None };
        let has_attributes = self.is_long && found.is_some() && entry.cid.codec() == Codec::DAG_PB;
        // The numbers of UnixFS.
        let (kind, size, target) = match found {
            None => (0, entry.total_size, String::new()),
            Some(Content::Directory) => (1, 0, String::new()),
            Some(Content::File { bytes }) => (2, bytes, String::new()),
            Some(Content::Symlink { target }) => (4, 0, String::from_utf8_lossy(&target).into_owned()),
        };
        let name = String::from_utf8_lossy(&entry.name);
        let hash = self.text.text(&entry.cid);
        let mut link = json!({ "Name": name, "Hash": hash, "Size": size, "Type": kind, "Target": target });
        if has_attributes {
            let node = PbNode::decode_shared(&bytes_of(&self.access.node, &entry.cid).await?)?;
            let UnixFs { mode, modified, .. } = UnixFs::decode(&node.data.unwrap_or_default())?;
            if let Some(mode) = mode {
                link["Mode"] = go_mode(mode, kind).into();
            }
            // RFC 3339 has no text for years beyond 9999.
            let time = modified.and_then(|time| {
                OffsetDateTime::from_unix_timestamp(time.seconds).ok()?.replace_nanosecond(time.nanoseconds).ok()
            });
            if let Some(text) = time.and_then(|time| time.format(&Rfc3339).ok()) {
                link["ModTime"] = text.into();
            }
        }
        Ok(link)
    }

    /// The content of an entry; `None` for blocks of other formats.
    async fn content(&self, cid: &Cid) -> Result<Option<Content>, Failure> {
        if cid.codec() == Codec::RAW {
            return Ok(Some(Content::File { bytes: size_of(&self.access.node, cid).await? }));
        }
        match open(&self.access, cid).await {
            Ok(content) => Ok(Some(content)),
            Err(OpenError::Fetch(error)) => Err(error.into()),
            Err(_) => Ok(None),
        }
    }
}

/// A POSIX mode and a type of UnixFS as `FileMode` of Go.
const fn go_mode(mode: u32, kind: u8) -> u32 {
    let kind = match kind {
        1 => 1 << 31,
        4 => 1 << 27,
        _ => 0,
    };
    kind | ((mode & 0o6000) << 12) | ((mode & 0o1000) << 11) | (mode & 0o777)
}

/// Entries whose blocks are read at once.
const AT_ONCE: usize = 16;
