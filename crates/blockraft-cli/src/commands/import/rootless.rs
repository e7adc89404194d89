//! CAR files without roots. Such a file holds either a part of another file's DAG, or blocks that won't be pinned. Its
//! first block is sampled to tell which.

use std::io;
use std::path::Path;

use blockraft_blocks::Cid;
use blockraft_client::{Client, PinOptions};
use blockraft_files::dag::car::{CarDecoder, CarItem, CarOptions};
use blockraft_input::escape::escaped;
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::commands::pin::is_kept_whole;
use crate::exit::{CliExitCode, of_dag};
use crate::output::Output;

/// Returns the CID of the CAR file's first block that isn't an identity CID, or `None` if the file has roots. All bytes
/// read from `file` are appended to `front`, so that the import can still use them.
pub(super) async fn sample(
    file: &mut (impl AsyncRead + Unpin),
    options: CarOptions,
    front: &mut Vec<u8>,
) -> io::Result<Option<Cid>> {
    let mut decoder = CarDecoder::new(options);
    while front.len() < options.block_bytes_max.saturating_add(options.header_bytes_max) {
        match decoder.next_item() {
            Ok(Some(CarItem::Header(header))) if !header.roots.is_empty() => break,
            Ok(Some(CarItem::Section(section))) if section.cid.multihash().is_some() => return Ok(Some(section.cid)),
            Ok(Some(_)) => {}
            Ok(None) => {
                let mut piece = Vec::with_capacity(PIECE_BYTES);
                if file.read_buf(&mut piece).await? == 0 {
                    break;
                }
                front.extend_from_slice(&piece);
                decoder.push(piece);
            }
            // Ignore the decoding error here: the import will hit the same error, and report it.
            Err(_) => break,
        }
    }
    Ok(None)
}

/// Pins `roots`, and then reports each CAR file without roots whose first block isn't covered by a pin.
pub(super) async fn check(
    client: &Client,
    files: &[(&Path, Option<&Cid>)],
    roots: &[Cid],
    output: &Output,
) -> CliExitCode {
    if files.is_empty() {
        return CliExitCode::Done;
    }
    for root in roots {
        // Pin the roots now, so that their pins show which blocks they cover. Ignore errors other than an unreachable
        // cluster: the command pins all roots again later, and reports failures then.
        let pinned = client.pin_set().add(root, &PinOptions::default()).await;
        if pinned.is_err_and(|error| of_dag(&error) == CliExitCode::Unreachable) {
            return CliExitCode::Unreachable;
        }
    }
    let is_imported = |pinned: &Cid| roots.iter().any(|root| root.multihash() == pinned.multihash());
    let mut exit = CliExitCode::Done;
    for (path, sample) in files {
        let is_part = match sample {
            Some(cid) if !roots.is_empty() => is_kept_whole(client, cid, is_imported).await,
            _ => false,
        };
        let source = escaped(path.display());
        if is_part {
            output.warn(format_args!("{source} names no root: only blocks below the other roots are pinned"));
        } else {
            output.complain(format_args!("{source} names no root, so its blocks are stored and not pinned"));
            exit = CliExitCode::Failed;
        }
    }
    exit
}

const PIECE_BYTES: usize = 64 << 10;
