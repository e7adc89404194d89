//! Files and directories from an upload: `add`.

use std::sync::Arc;

use axum::response::Response;
use blockraft_files::{BlockAccess, BlockSink, HashOnly, add_file, keep, write};
use blockraft_graph::directory::symlink;
use blockraft_graph::profile::{Leaves, Profile};
use blockraft_node::{Node, PinExtent, PinOptions};
use serde_json::json;

use crate::rpc::add_tree::{Added, Tree, names_of};
use crate::rpc::block::whole;
use crate::rpc::call::Call;
use crate::rpc::cid_text::CidText;
use crate::rpc::failure::Failure;
use crate::rpc::output::Output;
use crate::rpc::pins;
use crate::rpc::query::Query;
use crate::rpc::upload::{PartKind, Upload};

pub(crate) async fn add(call: Call) -> Result<Response, Failure> {
    let adding = Adding {
        node: call.node().clone(),
        profile: profile(&call.query, call.node().block_limits().block_bytes_max() as usize)?,
        text: call.cid_text()?,
        keep: call.query.flag("pin", true)?,
        only_hash: call.query.flag("only-hash", false)?,
        progress: call.query.flag("progress", false)?,
        wrap: call.query.flag("wrap-with-directory", false)?,
        pin: pins::options(PinExtent::Recursive, call.query.text("pin-name"))?,
    };
    let access = call.paid_access();
    call.receive(|mut upload, output| async move {
        let access: &dyn BlockAccess = if adding.only_hash { &HashOnly } else { &access };
        adding.run(access, &mut upload, output).await
    })
    .await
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
    pin: PinOptions,
}

/// What came of an upload.
#[derive(Default)]
struct Uploaded {
    /// In the order of the answer.
    added: Vec<Added>,
    /// What nothing else contains.
    roots: Vec<Added>,
}

impl Adding {
    /// Files are told of only when all blocks are stored, and pinned if wished.
    async fn run(&self, access: &dyn BlockAccess, upload: &mut Upload, output: Output) -> Result<(), Failure> {
        let output = Arc::new(output);
        let produce = |sink: BlockSink| {
            let output = Arc::clone(&output);
            async move { self.read(&sink, upload, output).await }
        };
        let store = async {
            let Uploaded { added, roots } = write(access, &|_| {}, produce).await?.0?;
            Ok::<_, Failure>((added, roots.into_iter().map(|root| root.cid).collect()))
        };
        let added = if self.keep && !self.only_hash {
            keep(self.node.pin_set(), &self.pin, store).await?
        } else {
            store.await?.0
        };
        for Added { path, cid, total_size } in added {
            output.line(&json!({ "Name": path, "Hash": self.text.text(&cid), "Size": total_size.to_string() })).await?;
        }
        Ok(())
    }

    async fn read(&self, sink: &BlockSink, upload: &mut Upload, output: Arc<Output>) -> Result<Uploaded, Failure> {
        let (mut uploaded, mut tree, mut has_tree) = (Uploaded::default(), Tree::default(), false);
        let (mut parts, mut name_bytes) = (0, 0);
        while let Some(part) = upload.next().await? {
            parts += 1;
            if PARTS_MAX < parts {
                return Err(Failure::new(format!("more than {PARTS_MAX} files in one upload")));
            }
            name_bytes += part.path.len();
            if NAME_BYTES_MAX < name_bytes {
                return Err(Failure::bad_request(format!("more than {NAME_BYTES_MAX} bytes of names in one upload")));
            }
            let path = names_of(&part.path)?.join("/");
            let (cid, total_size) = match part.kind {
                PartKind::Directory => {
                    tree.add_directory(&path)?;
                    has_tree |= !path.is_empty();
                    continue;
                }
                PartKind::Symlink => {
                    let link = symlink(&self.profile, whole(&self.node, part).await?);
                    for named in link.blocks {
                        sink.put(named.block).await;
                    }
                    (link.cid, link.total_size)
                }
                PartKind::File => {
                    let watch = self.watch(path.clone(), Arc::clone(&output));
                    let file = add_file(sink, part.into_read(watch), self.profile).await?;
                    (file.cid, file.total_size)
                }
            };
            // A stream without a name is called by its CID.
            let path = if path.is_empty() { self.text.text(&cid) } else { path };
            let file = Added { path, cid, total_size };
            if self.wrap || file.path.contains('/') {
                tree.add_file(&file)?;
                has_tree = true;
            } else {
                uploaded.roots.push(file.clone());
            }
            uploaded.added.push(file);
        }
        if has_tree || (self.wrap && parts != 0) {
            let mut blocks = Vec::new();
            let mut directories = tree.finish(self.profile, &mut blocks)?;
            if !self.wrap {
                // The directory around everything was not asked for.
                directories.pop();
                blocks.pop();
            }
            for named in blocks {
                sink.put(named.block).await;
            }
            let is_root =
                |directory: &&Added| directory.path.is_empty() || (!self.wrap && !directory.path.contains('/'));
            uploaded.roots.extend(directories.iter().filter(is_root).cloned());
            uploaded.added.extend(directories);
        }
        Ok(uploaded)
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

/// Bytes of a leaf beside the bytes of the file.
const NODE_BYTES_MAX: usize = 64;

/// The most links of a node of a file. They stay in memory until the node is full.
const LINKS_MAX: usize = 10_000;

/// The most parts of an upload. Their names and CIDs stay in memory until the answer.
const PARTS_MAX: usize = 1 << 20;

/// The most bytes of all names of an upload.
const NAME_BYTES_MAX: usize = 64 << 20;

/// Bytes between two lines about progress.
const PROGRESS_BYTES: usize = 256 << 10;
