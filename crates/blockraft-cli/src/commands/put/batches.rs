//! Gathers the pieces of the input files, one block each, into batches for put requests, in a separate thread.
//!
//! A batch is sent as soon as another request may start. While the maximum number of requests is in flight, the next
//! batch grows up to its limits. So no piece waits for a full batch, and a directory of small files doesn't cost a
//! round trip per file.

use blockraft_blocks::HashCode;
use tokio::sync::mpsc;

use super::pieces::{self, FilePiece, FileToBlockError, InputFiles, ReceiverClosed};

/// The blocks for one put request, and any errors from reading their files, in input order.
pub(super) type PieceBatch = Vec<Result<FilePiece, FileToBlockError>>;

/// A stream of batches of blocks to put. While one batch waits for the consumer, a separate thread reads the next from
/// the input files.
#[derive(Debug)]
pub(super) struct BatchStream {
    batches: mpsc::Receiver<PieceBatch>,
}

impl BatchStream {
    /// Begins to read the files in a separate thread.
    pub(super) fn read(files: InputFiles, chunk: Option<u64>, hash: HashCode) -> Self {
        let (sender, batches) = mpsc::channel(1);
        tokio::task::spawn_blocking(move || {
            let mut gathering = BatchBuilder { sender, batch: PieceBatch::new(), bytes: 0 };
            let read = pieces::read(files, chunk, hash, |piece| gathering.add(piece));
            // Ignore the error: it only means that the batch receiver was dropped, so there is nobody to report it to.
            let _ = read.and_then(|()| gathering.finish());
        });
        Self { batches }
    }

    /// The next batch, never empty; `None` after the last.
    pub(super) async fn next(&mut self) -> Option<PieceBatch> {
        self.batches.recv().await
    }
}

struct BatchBuilder {
    sender: mpsc::Sender<PieceBatch>,
    batch: PieceBatch,
    bytes: usize,
}

impl BatchBuilder {
    fn add(&mut self, piece: Result<FilePiece, FileToBlockError>) -> Result<(), ReceiverClosed> {
        self.bytes += piece.as_ref().map_or(0, |piece| piece.block.bytes().len());
        self.batch.push(piece);
        let full = self.bytes >= BATCH_BYTES_MAX || self.batch.len() >= BATCH_PIECES_MAX;
        let wanted = self.sender.capacity() > 0 || self.sender.is_closed();
        if full || wanted { self.send() } else { Ok(()) }
    }

    fn finish(mut self) -> Result<(), ReceiverClosed> {
        if self.batch.is_empty() { Ok(()) } else { self.send() }
    }

    fn send(&mut self) -> Result<(), ReceiverClosed> {
        self.bytes = 0;
        self.sender.blocking_send(std::mem::take(&mut self.batch)).map_err(|_| ReceiverClosed)
    }
}

/// A batch is full once it has this many bytes, so the last block may exceed the limit.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// The maximum number of pieces (blocks or read errors) in one batch.
const BATCH_PIECES_MAX: usize = 256;

#[cfg(test)]
mod tests;
