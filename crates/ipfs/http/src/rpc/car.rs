//! DAGs as CAR files: `dag/import` and `dag/export`.

use std::collections::HashSet;
use std::mem;

use axum::response::Response;
use blockraft_files::dag::car::CarOptions;
use blockraft_files::import as read_car;
use blockraft_files::internal::export_pieces;
use blockraft_node::internal::UploadKind;
use blockraft_node::{BucketPhase, PinExtent};
use futures::StreamExt;
use serde_json::{Value, json};

use crate::rpc::block::size_of;
use crate::rpc::call::RpcCall;
use crate::rpc::cid_text::CidOutputFormat;
use crate::rpc::error::RpcError;
use crate::rpc::follow::readable_at;
use crate::rpc::output::{RpcOutput, StreamFormat};
use crate::rpc::pins;
use crate::rpc::upload::MultipartUpload;
use crate::rpc::uploaded_names::UploadTrackingAccess;
use crate::token::TokenScope;

pub(crate) async fn import(call: RpcCall) -> Result<Response, RpcError> {
    // `local-only` means that the DAGs may be incomplete, so their roots can't be pinned.
    let is_partial = call.query.flag("local-only", false)?;
    let pin_roots = call.query.flag("pin-roots", !is_partial)?;
    if is_partial && pin_roots {
        return Err(RpcError::bad_request("option pin-roots is not supported together with local-only"));
    }
    let blocks =
        call.upload_factory(pin_roots)?.upload(if pin_roots { UploadKind::PartlyPinned } else { UploadKind::Unpinned });
    let stats = call.query.flag("stats", false)?;
    let importing = CarImportOptions {
        block_bytes_max: call.node().block_limits().block_bytes_max() as usize,
        text: call.cid_text()?,
        pin_roots,
        may_pin_any: call.caller.may(TokenScope::Pin),
        silent: call.query.flag("silent", false)?,
    };
    call.receive(|mut upload, output| async move {
        let imported = importing.run(&blocks, &mut upload, &output).await;
        let line = blocks.finish(imported).await?;
        if stats {
            output.line(&line).await?;
        }
        Ok(())
    })
    .await
}

struct CarImportOptions {
    block_bytes_max: usize,
    text: CidOutputFormat,
    pin_roots: bool,
    /// Whether the caller may pin roots whose blocks aren't in the upload.
    may_pin_any: bool,
    silent: bool,
}

impl CarImportOptions {
    /// Imports the uploaded CAR files, and returns the output line with the statistics.
    async fn run(
        &self,
        access: &blockraft_node::internal::Upload,
        upload: &mut MultipartUpload,
        output: &RpcOutput,
    ) -> Result<Value, RpcError> {
        if self.pin_roots {
            access.open_import().await?;
        }
        let mut roots = Vec::new();
        let mut blocks = 0;
        let mut bytes = 0;
        let uploaded = UploadTrackingAccess::new(access);
        let mut own = HashSet::new();
        while let Some(part) = upload.next().await? {
            let options = CarOptions { block_bytes_max: self.block_bytes_max, ..CarOptions::default() };
            let imported = read_car(&uploaded, part.into_read(|_| {}), options, &|_| {}).await?;
            blocks += imported.written.blocks();
            bytes += imported.written.bytes;
            for root in imported.roots {
                if uploaded.contains(&root) {
                    own.insert(root.to_bytes());
                }
                if !roots.contains(&root) {
                    roots.push(root);
                }
            }
            if roots.len() > ROOTS_MAX {
                return Err(RpcError::new(format!("more than {ROOTS_MAX} roots in one upload")));
            }
        }
        let options = pins::options(PinExtent::Recursive, None)?;
        for root in roots.iter().filter(|_| self.pin_roots) {
            let pinned = if self.may_pin_any || own.contains(&root.to_bytes()) || uploaded.contains(root) {
                let pinned = access.pin(vec![root.clone()], &options).await?;
                pins::explained(access.pin_set(), Some((root, options.extent)), pinned, |error| {
                    pins::failure(root, error)
                })
                .await
            } else {
                Err(RpcError::new("pinning a root without its block in the upload needs a token with the scope pin"))
            };
            let error = pinned.as_ref().err().map_or("", RpcError::message);
            if !self.silent || !error.is_empty() {
                let root = json!({ "Cid": { "/": self.text.text(root) }, "PinErrorMsg": error });
                output.line(&json!({ "Root": root })).await?;
            }
        }
        Ok(json!({ "Stats": { "BlockCount": blocks, "BlockBytesCount": bytes } }))
    }
}

pub(crate) async fn export(call: RpcCall) -> Result<Response, RpcError> {
    let access = call.access();
    let root = readable_at(&access, call.query.argument()?).await?;
    // Check that the root exists now, so that its absence is reported before the first byte of the CAR file.
    size_of(&access.node, &root).await?;
    // Detect a failing bucket before the first byte is sent: a later failure can only break the connection, without
    // giving a cause.
    if let Some(&name) = root.multihash().filter(|_| access.node.bucket_status().phase != BucketPhase::None) {
        access.node.get(name, access.consistency).await?;
    }
    call.stream(StreamFormat::Bytes("application/vnd.ipld.car"), |output| async move {
        let mut pieces = export_pieces(access, vec![root]);
        let mut gathered = Vec::new();
        while let Some(piece) = pieces.next().await {
            match piece {
                Ok(piece) if gathered.len() + piece.len() < GATHERED_BYTES_MAX => gathered.extend_from_slice(&piece),
                // Send the buffered bytes first, so that the client gets all blocks that precede a failure.
                piece => {
                    output.bytes(mem::take(&mut gathered)).await;
                    output.bytes(piece?).await;
                }
            }
        }
        output.bytes(gathered).await;
        Ok(())
    })
    .await
}

/// The maximum number of roots in an import.
const ROOTS_MAX: usize = 10_000;

/// The maximum total size of the small blocks that are combined into one write to the socket.
const GATHERED_BYTES_MAX: usize = 32 << 10;
