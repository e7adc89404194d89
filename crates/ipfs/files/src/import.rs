//! Imports the blocks of a CAR file into a block store.

use std::io;
use std::pin::pin;

use blockraft_blocks::{Block, Cid};
use thiserror::Error;
use tokio::io::AsyncRead;

use crate::access::{BlockAccess, BlockAccessError};
use crate::dag::car::{CarDecoder, CarError, CarItem, CarOptions, CarSection, VerifySectionError, verify_sections};
use crate::hashing::{HashJobSize, HashQueue, PendingInputRead, READ_AHEAD, UploadEvent};
use crate::held_roots::BufferedRootBlocks;
use crate::upload_reader::{PIECE_BYTES, UploadReader};
use crate::writing::{BlockSink, WriteProgress, Written, write};

/// The result of an import.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImportSummary {
    /// The roots listed in the file's header. Use [`missing`](crate::missing()) to check whether their DAGs are
    /// complete.
    pub roots: Vec<Cid>,
    /// Counts of the imported blocks and their bytes.
    pub written: Written,
}

/// Why a CAR file wasn't imported to the end. The blocks before an error in the file are stored, except for the first
/// 16 roots.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ImportError {
    /// The file can't be read from the disk or network.
    #[error("reading the CAR file")]
    Read(#[source] io::Error),
    /// The bytes aren't a complete, valid CAR file.
    #[error(transparent)]
    Car(#[from] CarError),
    /// A block's bytes don't match its CID.
    #[error(transparent)]
    Verify(#[from] VerifySectionError),
    /// The blocks can't be stored.
    #[error(transparent)]
    Access(#[from] BlockAccessError),
}

/// Puts all blocks of `file`, in constant memory: many small blocks share a request, and blocks are hashed in parallel.
///
/// The blocks of the first 16 roots are put last, when all other blocks are stored. An import that is interrupted
/// before then adds none of these roots. Of several roots, the inner ones are put first: their DAGs are read back to
/// find the order.
///
/// To resume an interrupted import, repeat it from the start. The store can then confirm existing blocks by multihash,
/// without receiving their bytes: `blockraft-client` starts sending multihashes first once most blocks of a put turn
/// out to be present.
///
/// # Errors
///
/// [`ImportError`].
pub async fn import<A: BlockAccess + ?Sized>(
    access: &A,
    file: impl AsyncRead + Unpin,
    options: CarOptions,
    watch: &(dyn Fn(WriteProgress) + Send + Sync),
) -> Result<ImportSummary, ImportError> {
    let produce = |sink: BlockSink| async move { read(&sink, file, options).await };
    let (read, mut written) = write(access, watch, produce).await?;
    let (roots, held) = read?;
    written += held.put(access, &roots).await?;
    watch(written.progress());
    Ok(ImportSummary { roots, written })
}

async fn read(
    sink: &BlockSink,
    file: impl AsyncRead + Unpin,
    options: CarOptions,
) -> Result<(Vec<Cid>, BufferedRootBlocks), ImportError> {
    let mut decoder = CarDecoder::new(options);
    let mut roots = Vec::new();
    let mut held = BufferedRootBlocks::default();
    let mut hashing = HashQueue::within(&READ_AHEAD);
    let mut file = UploadReader::new(file, sink, PIECE_BYTES);
    let mut read_bytes = 0_u64;
    let mut decoded_bytes = 0_u64;
    let ended = loop {
        let piece = {
            let reading = pin!(file.next_piece());
            let mut reading = PendingInputRead::new(reading);
            loop {
                match hashing.next_or(&mut reading).await {
                    UploadEvent::Hashed((verified, _reservation)) => {
                        reading.during(put(sink, verified, &mut held)).await?;
                    }
                    UploadEvent::Read(piece) => break piece,
                }
            }
        };
        match piece {
            Ok(piece) if piece.is_empty() => break decoder.finish().map_err(ImportError::from),
            Ok(piece) => {
                read_bytes += piece.len() as u64;
                decoder.push(piece);
            }
            Err(error) => break Err(ImportError::Read(error)),
        }
        // This list can't grow with the file: it holds only the CAR sections of one piece of input, and one section
        // that began in an earlier piece.
        let mut sections: Vec<CarSection> = Vec::new();
        let decoded = loop {
            match decoder.next_item() {
                Ok(Some(CarItem::Header(header))) => {
                    held = BufferedRootBlocks::new(&header.roots);
                    roots = header.roots;
                }
                Ok(Some(CarItem::Section(section))) => sections.push(section),
                Ok(None) => break Ok(()),
                Err(error) => break Err(error),
            }
        };
        let size =
            HashJobSize { bytes: sections.iter().map(|section| section.bytes.len()).sum(), blocks: sections.len() };
        if let Some(last) = sections.last() {
            decoded_bytes = last.offset.saturating_add(last.bytes.len() as u64);
        }
        let partial_bytes = read_bytes.saturating_sub(decoded_bytes).min(PARTIAL_BYTES_MAX) as usize;
        let reservation = file.take(file.pending_bytes().saturating_sub(partial_bytes));
        hashing.push(size, move || (verify(sections), reservation));
        if let Err(error) = decoded {
            break Err(error.into());
        }
    };
    // Store the blocks still being hashed before returning a read or decoding error (`ended`): these blocks come
    // earlier in the file, so their errors take precedence.
    while let Some((verified, _reservation)) = hashing.next().await {
        put(sink, verified, &mut held).await?;
    }
    ended?;
    Ok((roots, held))
}

/// The maximum number of bytes charged to the memory budget for a partly read CAR section. Without this cap, a CAR
/// file's padding and index, which can have any length, would be charged although the decoder discards them.
const PARTIAL_BYTES_MAX: u64 = 4 << 20;

/// The blocks before the first corrupt section, and the error of that section.
type VerifiedBlocks = (Vec<(Cid, Block)>, Result<(), VerifySectionError>);

fn verify(mut sections: Vec<CarSection>) -> VerifiedBlocks {
    match verify_sections(sections.clone()) {
        Ok(blocks) => (blocks, Ok(())),
        Err(error) => {
            sections.retain(|section| section.offset < error.offset);
            (verify_sections(sections).unwrap_or_default(), Err(error))
        }
    }
}

async fn put(
    sink: &BlockSink,
    (blocks, ended): VerifiedBlocks,
    held: &mut BufferedRootBlocks,
) -> Result<(), VerifySectionError> {
    for (_, block) in blocks {
        if let Some(block) = held.hold(block) {
            sink.put(block).await;
        }
    }
    ended
}
