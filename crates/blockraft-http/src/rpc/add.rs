//! Files and directories from an upload: `add`.

use std::sync::Arc;

use axum::response::Response;
use blockraft_blocks::Cid;
use blockraft_files::{
    AddedEntry, BlockAccess, BlockSink, HashOnly, TreeBuilder, TreeError, TreeOptions, add_file, write,
};
use blockraft_graph::directory::symlink;
use blockraft_graph::profile::{Leaves, Profile};
use blockraft_node::{Node, PinExtent, PinOptions};
use serde_json::json;

use crate::rpc::add_limits::{PartCount, check_directories, clean_path};
use crate::rpc::block::whole;
use crate::rpc::call::Call;
use crate::rpc::cid_text::CidText;
use crate::rpc::failure::Failure;
use crate::rpc::output::Output;
use crate::rpc::paid_access::PaidAccess;
use crate::rpc::part_headers::PartKind;
use crate::rpc::pinned_upload::PinnedUpload;
use crate::rpc::pins;
use crate::rpc::query::Query;
use crate::rpc::upload::Upload;

pub(crate) async fn add(call: Call) -> Result<Response, Failure> {
    let adding = Adding {
        node: call.node().clone(),
        profile: profile(&call.query, call.node().block_limits().block_bytes_max() as usize)?,
        text: call.cid_text()?,
        keep: call.query.flag("pin", true)?,
        only_hash: call.query.flag("only-hash", false)?,
        progress: call.query.flag("progress", false)?,
        wrap: call.query.flag("wrap-with-directory", false)?,
        empty_dirs: call.query.flag("empty-dirs", true)?,
        pin: pins::options(PinExtent::Recursive, call.query.text("pin-name"))?,
    };
    let access = call.paid_access();
    call.receive(|mut upload, output| async move { adding.run(access, &mut upload, output).await }).await
}

/// The choices behind the CIDs, with Kubo's defaults.
fn profile(query: &Query, block_bytes_max: usize) -> Result<Profile, Failure> {
    if !matches!(query.text("hash"), None | Some("" | "sha2-256")) {
        return Err(Failure::bad_request("files are hashed with sha2-256 only"));
    }
    let mut profile = match query.number("cid-version")? {
        None | Some(0) => Profile::UNIXFS_V0_2015,
        Some(1) => Profile::KUBO_CID_V1,
        Some(other) => return Err(Failure::bad_request(format!("unknown cid-version {other}"))),
    };
    if query.text("raw-leaves").is_some() {
        profile.leaves = if query.flag("raw-leaves", false)? { Leaves::Raw } else { Leaves::DagPb };
    }
    if let Some(chunker) = query.text("chunker").filter(|chunker| !matches!(*chunker, "" | "default")) {
        let bytes = chunker.strip_prefix("size-").and_then(|bytes| bytes.parse().ok());
        let bytes_max = block_bytes_max.saturating_sub(NODE_BYTES_MAX);
        let bytes = bytes.filter(|bytes| (1..=bytes_max).contains(bytes));
        profile.chunk_bytes = bytes.ok_or_else(|| {
            Failure::bad_request(format!("chunker {chunker:?} is not supported, only size-1 to size-{bytes_max}"))
        })?;
    }
    if let Some(links) = query.number("max-file-links")? {
        let links = usize::try_from(links).ok().filter(|links| (2..=LINKS_MAX).contains(links));
        profile.links_per_node =
            links.ok_or_else(|| Failure::bad_request(format!("option max-file-links is 2 to {LINKS_MAX}")))?;
    }
    Ok(profile)
}

struct Adding {
    node: Node,
    profile: Profile,
    text: CidText,
    keep: bool,
    only_hash: bool,
    progress: bool,
    wrap: bool,
    empty_dirs: bool,
    pin: PinOptions,
}

impl Adding {
    /// Files are told of only when all blocks are stored, and pinned if wished.
    async fn run(&self, access: PaidAccess, upload: &mut Upload, output: Output) -> Result<(), Failure> {
        let output = Arc::new(output);
        let produce = |sink: BlockSink| {
            let output = Arc::clone(&output);
            async move { self.read(&sink, upload, output).await }
        };
        let added = if self.keep && !self.only_hash {
            let pinned = PinnedUpload::new(access);
            let read = async { write(&pinned, &|_| {}, produce).await?.0 }.await;
            pinned.finish(read, &self.pin).await?
        } else {
            let access: &dyn BlockAccess = if self.only_hash { &HashOnly } else { &access };
            write(access, &|_| {}, produce).await?.0?.0
        };
        for AddedEntry { path, cid, total_size, .. } in added {
            let path = String::from_utf8_lossy(&path);
            output.line(&json!({ "Name": path, "Hash": self.text.text(&cid), "Size": total_size.to_string() })).await?;
        }
        Ok(())
    }

    /// Returns the entries in the order of the answer, and the roots.
    async fn read(
        &self,
        sink: &BlockSink,
        upload: &mut Upload,
        output: Arc<Output>,
    ) -> Result<(Vec<AddedEntry>, Vec<Cid>), Failure> {
        let mut next = upload.next().await?;
        let Some(first) = &next else { return Ok((Vec::new(), Vec::new())) };
        // As in Kubo, a directory without a name holds all parts behind it.
        let wrap = self.wrap || (first.kind == PartKind::Directory && clean_path(&first.path)?.is_empty());
        let options = TreeOptions::new(self.profile).wrap(wrap).skip_empty_folders(!self.empty_dirs);
        let mut tree = TreeBuilder::new(sink, options.list_folders_last(true));
        let mut count = PartCount::default();
        // A stream without a name is called by its CID.
        let name_of = |cid: &Cid| clean_path(self.text.text(cid).as_bytes());
        while let Some(part) = next {
            count.admit(&part.path)?;
            let path = clean_path(&part.path)?;
            let shown = String::from_utf8_lossy(&path).into_owned();
            match part.kind {
                PartKind::Directory => {
                    if !part.into_bytes(BLANK_BYTES_MAX).await?.is_some_and(|content| content.trim_ascii().is_empty()) {
                        let advice = "send each file as a part of its own, with its whole path";
                        return Err(Failure::bad_request(format!(
                            "the part of directory {shown:?} has content: {advice}"
                        )));
                    }
                    if !path.is_empty() {
                        tree.insert_folder(path).await.map_err(refusal)?;
                    }
                }
                PartKind::Symlink => {
                    let target = whole(&self.node, part).await?;
                    let path =
                        if path.is_empty() { name_of(&symlink(&self.profile, target.clone()).cid)? } else { path };
                    tree.insert_link(path, target).await.map_err(refusal)?;
                }
                PartKind::File => {
                    let watch = self.watch(shown, Arc::clone(&output));
                    let file = add_file(sink, part.into_read(watch), self.profile).await?;
                    let path = if path.is_empty() { name_of(&file.cid)? } else { path };
                    tree.insert_file(path, file).await.map_err(refusal)?;
                }
            }
            check_directories(&tree)?;
            next = upload.next().await?;
        }
        let added = tree.finish().await?;
        Ok((added.entries, added.roots))
    }

    /// Reports incoming bytes. A client without reads during the upload misses some lines.
    fn watch(&self, path: String, output: Arc<Output>) -> impl FnMut(usize) + Send + Unpin + 'static {
        let (progress, mut bytes, mut told) = (self.progress, 0, 0);
        move |more| {
            bytes += more;
            if progress && (told == 0 || PROGRESS_BYTES <= bytes - told) {
                told = bytes;
                output.line_if_room(&json!({ "Name": path, "Bytes": bytes }));
            }
        }
    }
}

fn refusal(error: TreeError) -> Failure {
    Failure::bad_request(format!("{error} in the upload"))
}

/// Bytes of a leaf beside the bytes of the file.
const NODE_BYTES_MAX: usize = 64;

/// The most links of a node of a file. They stay in memory until the node is full.
const LINKS_MAX: usize = 10_000;

/// The most white space in the part of a directory.
const BLANK_BYTES_MAX: usize = 64;

/// Bytes between two lines about progress.
const PROGRESS_BYTES: usize = 256 << 10;
