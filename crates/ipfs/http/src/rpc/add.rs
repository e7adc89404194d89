//! Files and directories from an upload: `add`.

use std::collections::HashMap;
use std::sync::Arc;

use async_trait::async_trait;
use axum::response::Response;
use blockraft_blocks::{Block, Cid, Multihash, PutOutcome};
use blockraft_files::dag::directory::symlink_with;
use blockraft_files::internal::MemoryBudget;
use blockraft_files::{
    AddedEntry, BlockAccess, BlockAccessError, BlockSink, DiscardingBlockAccess, TreeBuilder, TreeError, TreeOptions,
    add_file_with, write,
};
use blockraft_node::internal::UploadKind;
use blockraft_node::swarm::{SHARED_PREFIX, SharingPolicy};
use blockraft_node::{Node, PinExtent, PinOptions};
use bytes::Bytes;

use crate::rpc::add_limits::{UploadPartCount, check_directories, clean_path};
use crate::rpc::add_lines::{AddOutputLine, AddProgressReporter};
use crate::rpc::add_options::tree_options;
use crate::rpc::block::whole;
use crate::rpc::call::RpcCall;
use crate::rpc::cid_text::CidOutputFormat;
use crate::rpc::error::RpcError;
use crate::rpc::files::destination::MfsDestination;
use crate::rpc::output::RpcOutput;
use crate::rpc::part_headers::{UploadPartKind, UploadPartMetadata};
use crate::rpc::pins;
use crate::rpc::upload::MultipartUpload;
use crate::rpc::upload_factory::UploadFactory;
use crate::token::TokenScope;

pub(crate) async fn add(call: RpcCall) -> Result<Response, RpcError> {
    let keep = call.query.flag("pin", true)?;
    let pin_name = call.query.text("pin-name").unwrap_or_default();
    if !keep && !pin_name.is_empty() {
        return Err(RpcError::bad_request("option pin-name needs a pin; leave out pin=false"));
    }
    let obeys_marks = call.node().sharing() == SharingPolicy::Marked || call.served.config.public_shared;
    if pin_name.starts_with(SHARED_PREFIX) && obeys_marks && !call.caller.may(TokenScope::Pin) {
        return Err(RpcError::forbidden(format!(
            "a pin-name that begins with {SHARED_PREFIX} shares the upload with everybody, which needs a token with the scope {}",
            TokenScope::Pin
        )));
    }
    let upload_factory = call.upload_factory(keep)?;
    let destination = MfsDestination::open(&call).await?;
    let adding = AddOperation {
        node: call.node().clone(),
        options: tree_options(
            &call.query,
            &call.served.config.add_defaults,
            call.node().block_limits().block_bytes_max() as usize,
        )?,
        text: call.cid_text()?,
        keep,
        silent: call.query.flag("silent", false)?,
        only_hash: call.query.flag("only-hash", false)?,
        progress: call.query.flag("progress", false)?,
        wrap: call.query.flag("wrap-with-directory", false)?,
        needs_names: destination.is_some(),
        pin: pins::options(PinExtent::Recursive, Some(pin_name))?,
    };
    call.receive(|mut upload, output| async move { adding.run(upload_factory, destination, &mut upload, output).await })
        .await
}

struct AddOperation {
    node: Node,
    options: TreeOptions,
    text: CidOutputFormat,
    keep: bool,
    silent: bool,
    only_hash: bool,
    progress: bool,
    wrap: bool,
    needs_names: bool,
    pin: PinOptions,
}

/// The results of an `add` that its response reports.
#[derive(Default)]
struct AddResult {
    entries: Vec<AddedEntry>,
    /// The mode and modification time of each uploaded root, by its name. As in Kubo, the output lines of all entries
    /// below a root repeat the root's values.
    stats: HashMap<Bytes, UploadPartMetadata>,
}

impl AddResult {
    fn stat_of(&self, path: &[u8]) -> UploadPartMetadata {
        let root = path.split(|byte| *byte == b'/').next().unwrap_or_default();
        self.stats.get(root).copied().unwrap_or_default()
    }
}

impl AddOperation {
    /// Files are reported only after all blocks are stored, and pinned if requested.
    async fn run(
        &self,
        upload_factory: UploadFactory,
        destination: Option<MfsDestination>,
        upload: &mut MultipartUpload,
        output: RpcOutput,
    ) -> Result<(), RpcError> {
        let output = Arc::new(output);
        let produce = |sink: BlockSink| {
            let output = Arc::clone(&output);
            async move { self.read(&sink, upload, output).await }
        };
        let pins = self.keep && !self.only_hash;
        let blocks = upload_factory.upload(if pins { UploadKind::Pinned } else { UploadKind::Unpinned });
        let stored = async {
            let hash_only = BudgetedDiscardingAccess(self.node.memory_budget().clone());
            let access: &dyn BlockAccess = if self.only_hash { &hash_only } else { &blocks };
            let (added, roots) = write(access, &|_| {}, produce).await?.0?;
            if pins {
                pins::explained(&upload_factory.pins, None, blocks.pin(roots, &self.pin).await?, RpcError::from)
                    .await?;
            }
            Ok::<_, RpcError>(added)
        };
        let stored = stored.await;
        let added = blocks.finish(stored).await?;
        if let Some(destination) = destination {
            destination.take(&added.entries).await?;
        }
        for AddedEntry { path, cid, total_size, .. } in added.entries.iter().filter(|_| !self.silent) {
            output.line(&AddOutputLine::new(path, added.stat_of(path)).added(self.text.text(cid), *total_size)).await?;
        }
        Ok(())
    }

    /// Reads the upload and stores its blocks. Returns the added entries, in the order of the response, and the root
    /// CIDs.
    async fn read(
        &self,
        sink: &BlockSink,
        upload: &mut MultipartUpload,
        output: Arc<RpcOutput>,
    ) -> Result<(AddResult, Vec<Cid>), RpcError> {
        let mut added = AddResult::default();
        let mut next = upload.next().await?;
        let Some(first) = &next else { return Ok((added, Vec::new())) };
        // As in Kubo, a directory without a name contains all parts that follow it.
        let wrap = self.wrap || (first.kind == UploadPartKind::Directory && clean_path(&first.path)?.is_empty());
        let mut tree = TreeBuilder::new(sink, self.options.wrap(wrap));
        let recipe = self.options.unixfs_options();
        let mut count = UploadPartCount::default();
        // An uploaded file without a name gets its CID as its name.
        let name_of = |cid: &Cid| clean_path(self.text.text(cid).as_bytes());
        while let Some(part) = next {
            count.admit(&part.path)?;
            let path = clean_path(&part.path)?;
            if self.needs_names && path.is_empty() {
                return Err(RpcError::bad_request(
                    "to-files: cannot add unnamed files; name the file with --stdin-name",
                ));
            }
            if !wrap && !path.contains(&b'/') && part.stat != UploadPartMetadata::default() {
                added.stats.insert(path.clone(), part.stat);
            }
            let own = part.stat.metadata();
            let metadata = self.options.stored_metadata(own);
            match part.kind {
                UploadPartKind::Directory => {
                    if !part.into_bytes(BLANK_BYTES_MAX).await?.is_some_and(|content| content.trim_ascii().is_empty()) {
                        let shown = String::from_utf8_lossy(&path);
                        let advice = "send each file as a separate multipart part, with its full path";
                        return Err(RpcError::bad_request(format!(
                            "the part of directory {shown:?} has content: {advice}"
                        )));
                    }
                    if !path.is_empty() {
                        tree.insert_directory_with(path, own).await.map_err(refusal)?;
                    }
                }
                UploadPartKind::Symlink => {
                    let target = whole(&self.node, part).await?;
                    let path = if path.is_empty() {
                        name_of(&symlink_with(&recipe, target.clone(), metadata).cid)?
                    } else {
                        path
                    };
                    tree.insert_link(path, target, own).await.map_err(refusal)?;
                }
                UploadPartKind::File => {
                    let line = || AddOutputLine::new(&path, added.stat_of(&path));
                    let progress = self.progress.then(|| AddProgressReporter::new(line(), Arc::clone(&output)));
                    let watcher = progress.clone();
                    let content = part.into_read(move |bytes| watcher.iter().for_each(|lines| lines.advance(bytes)));
                    let file = add_file_with(sink, content, recipe, metadata).await?;
                    if let Some(progress) = progress {
                        progress.finish().await;
                    }
                    let path = if path.is_empty() { name_of(&file.cid)? } else { path };
                    tree.insert_file(path, file).await.map_err(refusal)?;
                }
            }
            check_directories(&tree)?;
            next = upload.next().await?;
        }
        let tree = tree.finish().await?;
        Ok((AddResult { entries: tree.entries, ..added }, tree.roots))
    }
}

/// [`DiscardingBlockAccess`] within the node's memory budget.
struct BudgetedDiscardingAccess(MemoryBudget);

#[async_trait]
impl BlockAccess for BudgetedDiscardingAccess {
    fn memory_budget(&self) -> MemoryBudget {
        self.0.clone()
    }

    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        DiscardingBlockAccess.put_blocks(blocks).await
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        DiscardingBlockAccess.get_blocks(names).await
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        DiscardingBlockAccess.has_blocks(names).await
    }
}

fn refusal(error: TreeError) -> RpcError {
    RpcError::bad_request(format!("{error} in the upload"))
}

/// The maximum number of white space bytes in the body of a multipart part that represents a directory.
const BLANK_BYTES_MAX: usize = 64;

#[cfg(test)]
mod tests;
