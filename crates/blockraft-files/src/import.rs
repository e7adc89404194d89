//! Puts the blocks of a CAR file.

use std::io;

use blockraft_blocks::{Block, Cid};
use blockraft_graph::car::{
    CarDecoder, CarError, CarItem, CarOptions, CarSection, VerifySectionError, verify_sections,
};
use thiserror::Error;
use tokio::io::AsyncRead;

use crate::access::{AccessError, BlockAccess};
use crate::add::next_piece;
use crate::held_roots::HeldRoots;
use crate::writing::{BlockSink, Progress, Written, write};

/// The result of an import.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Imported {
    /// The roots named by the file. [`missing`](crate::missing()) tells whether the graphs are whole.
    pub roots: Vec<Cid>,
    /// The blocks.
    pub written: Written,
}

/// A file that wasn't imported to the end. The blocks before a fault of the file are stored, but for the first 16 roots.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ImportError {
    /// The file can't be read from the disk or network.
    #[error("reading the CAR file")]
    Read(#[source] io::Error),
    /// The bytes are no whole CAR file.
    #[error(transparent)]
    Car(#[from] CarError),
    /// A block has other bytes than its name says.
    #[error(transparent)]
    Verify(#[from] VerifySectionError),
    /// The blocks can't be put.
    #[error(transparent)]
    Access(#[from] AccessError),
}

/// Puts all blocks of `file`, in constant memory: many small blocks share a request, and blocks are hashed side by side.
///
/// The blocks of the first 16 roots are put last, when all other blocks are stored. An import that breaks off before adds
/// none of these roots. Of several roots, the inner ones are put first: their graphs are read back to find the order.
///
/// An import that broke off is repeated as a whole. Whoever holds the blocks can then answer by name, without the bytes:
/// `blockraft-client` asks a cluster so as soon as most blocks of a put were present.
///
/// # Errors
///
/// [`ImportError`].
pub async fn import<A: BlockAccess + ?Sized>(
    access: &A,
    file: impl AsyncRead + Unpin,
    options: CarOptions,
    watch: &(dyn Fn(Progress) + Send + Sync),
) -> Result<Imported, ImportError> {
    let produce = |sink: BlockSink| async move { read(&sink, file, options).await };
    let (read, mut written) = write(access, watch, produce).await?;
    let (roots, held) = read?;
    written += held.put(access, &roots).await?;
    watch(written.progress());
    Ok(Imported { roots, written })
}

async fn read(
    sink: &BlockSink,
    mut file: impl AsyncRead + Unpin,
    options: CarOptions,
) -> Result<(Vec<Cid>, HeldRoots), ImportError> {
    let mut decoder = CarDecoder::new(options);
    let (mut roots, mut held) = (Vec::new(), HeldRoots::default());
    loop {
        let piece = next_piece(&mut file).await.map_err(ImportError::Read)?;
        if piece.is_empty() {
            decoder.finish()?;
            return Ok((roots, held));
        }
        decoder.push(piece);
        // A piece bounds the sections: at most the piece, and a section that began before.
        let mut sections: Vec<CarSection> = Vec::new();
        let ended = loop {
            match decoder.next_item() {
                Ok(Some(CarItem::Header(header))) => {
                    held = HeldRoots::new(&header.roots);
                    roots = header.roots;
                }
                Ok(Some(CarItem::Section(section))) => sections.push(section),
                Ok(None) => break Ok(()),
                Err(error) => break Err(error),
            }
        };
        match verify_sections(sections.clone()) {
            Ok(blocks) => put(sink, blocks, &mut held).await,
            Err(fault) => {
                // Blocks in front of the fault are good.
                sections.retain(|section| section.offset < fault.offset);
                put(sink, verify_sections(sections)?, &mut held).await;
                return Err(fault.into());
            }
        }
        ended?;
    }
}

async fn put(sink: &BlockSink, blocks: Vec<(Cid, Block)>, held: &mut HeldRoots) {
    for (_, block) in blocks {
        if let Some(block) = held.hold(block) {
            sink.put(block).await;
        }
    }
}
