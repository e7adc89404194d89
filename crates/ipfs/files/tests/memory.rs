//! The memory of a long import and a long add.

use std::pin::Pin;
use std::task::{Context, Poll};

use async_trait::async_trait;
use blockraft_blocks::{Block, Codec, HashCode, Multihash, PutOutcome};
use blockraft_files::dag::car::{CarEncoder, CarOptions};
use blockraft_files::dag::profile::UnixFsProfile;
use blockraft_files::{BlockAccess, BlockAccessError, add, import};
use peak_alloc::PeakAlloc;
use tokio::io::{AsyncRead, ReadBuf};

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

/// Confirms every put, and drops the blocks.
struct Dropping;

#[async_trait]
impl BlockAccess for Dropping {
    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        Ok(vec![PutOutcome::Created; blocks.len()])
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        Ok(vec![None; names.len()])
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        Ok(vec![false; names.len()])
    }
}

/// A text, over and over.
struct Repeated {
    text: Vec<u8>,
    read: usize,
    left: usize,
}

impl AsyncRead for Repeated {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<std::io::Result<()>> {
        if self.left > 0 {
            let length = buffer.remaining().min(self.text.len() - self.read);
            buffer.put_slice(&self.text[self.read..self.read + length]);
            self.read += length;
            if self.read == self.text.len() {
                self.read = 0;
                self.left -= 1;
            }
        }
        Poll::Ready(Ok(()))
    }
}

#[tokio::test]
async fn long_imports_and_adds_take_bounded_memory() {
    let block = Block::hash(HashCode::Sha2_256, vec![7; 200_000]);
    let small = Block::hash(HashCode::Sha2_256, vec![7; 50]);
    let (mut encoder, header) = CarEncoder::begin(&[]);
    let mut text = Vec::new();
    for block in std::iter::once(&block).chain(std::iter::repeat_n(&small, 1_000)) {
        encoder.section(&block.cid(Codec::RAW), block.bytes().clone()).iter().for_each(|it| text.extend_from_slice(it));
    }
    let car = || tokio::io::AsyncReadExt::chain(&header[..], Repeated { text: text.clone(), read: 0, left: 1_000 });
    let before = MEMORY.current_usage();
    MEMORY.reset_peak_usage();
    let imported = import(&Dropping, car(), CarOptions::default(), &|_| {}).await.unwrap();
    assert_eq!(imported.written.blocks(), 1_001_000);
    let peak = MEMORY.peak_usage() - before;
    assert!(peak < 48 << 20, "an import of 280 MB took {peak} bytes");

    MEMORY.reset_peak_usage();
    let file = Repeated { text, read: 0, left: 1_000 };
    let added = add(&Dropping, file, UnixFsProfile::default(), &|_| {}).await.unwrap();
    assert!(added.file_size > 280_000_000);
    let peak = MEMORY.peak_usage() - before;
    assert!(peak < 48 << 20, "a file of 280 MB took {peak} bytes");
}
