//! The bytes of a file as a stream, with blocks fetched ahead.

use std::collections::VecDeque;
use std::ops::Range;
use std::task::Poll;

use blockraft_blocks::{Block, Cid, Multihash};
use blockraft_graph::file::{FileReader, ReadFileError};
use blockraft_graph::step::Step;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, Stream, StreamExt, poll, stream};
use thiserror::Error;

use crate::access::BlockAccess;
use crate::fetch::{FetchError, fetch};

/// A file that can't be read to the end. The bytes before are right.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum CatError {
    /// A block is absent or unreadable.
    #[error(transparent)]
    Fetch(#[from] FetchError),
    /// The graph is no file.
    #[error(transparent)]
    File(#[from] ReadFileError),
}

/// Reads `range` of the file `root`, up to the end of the file at most. `0..u64::MAX` reads all.
///
/// While the caller takes the bytes of one request, the next request is under way. Memory holds the blocks of both: 32 at
/// most. Later blocks of the range are [announced](BlockAccess::read_ahead).
pub fn cat<'a, A: BlockAccess + Clone + 'a>(
    access: A,
    root: Cid,
    range: Range<u64>,
) -> impl Stream<Item = Result<Bytes, CatError>> + Send + Unpin + 'a {
    let reader = FileReader::new(root, range).with_blocks_ahead(BLOCKS_AHEAD);
    let (ready, announced) = (VecDeque::new(), Vec::new());
    let reading = Reading { access, reader, ready, fetching: None, announced, is_over: false };
    Box::pin(stream::unfold(reading, |mut reading| async move { Some((reading.next().await?, reading)) }).fuse())
}

struct Reading<'a, A> {
    access: A,
    reader: FileReader,
    /// Bytes at hand, perhaps with an error behind.
    ready: VecDeque<Result<Bytes, CatError>>,
    fetching: Option<BoxFuture<'a, Result<Vec<Block>, FetchError>>>,
    /// Groups of announced blocks, each with its read-ahead.
    announced: Vec<(Vec<Multihash>, Box<dyn Send>)>,
    is_over: bool,
}

impl<'a, A: BlockAccess + Clone + 'a> Reading<'a, A> {
    async fn next(&mut self) -> Option<Result<Bytes, CatError>> {
        loop {
            if let Some(bytes) = self.ready.pop_front() {
                self.go_on_fetching().await;
                return Some(bytes);
            }
            if self.is_over {
                return None;
            }
            if let Some(fetching) = &mut self.fetching {
                let fetched = fetching.await;
                self.fetching = None;
                match fetched {
                    Ok(blocks) => blocks.iter().for_each(|block| self.reader.give(block)),
                    Err(error) => {
                        self.is_over = true;
                        return Some(Err(error.into()));
                    }
                }
            }
            self.read();
        }
    }

    /// Takes all bytes at hand, and begins to fetch the next blocks.
    fn read(&mut self) {
        loop {
            match self.reader.step() {
                Ok(Step::Ready(Some(bytes))) => self.ready.push_back(Ok(bytes)),
                Ok(Step::Ready(None)) => {
                    self.is_over = true;
                    return;
                }
                Ok(Step::Need(cids)) => {
                    // Nothing competes with the first bytes.
                    if !self.ready.is_empty() {
                        self.announce(&cids);
                    }
                    let access = self.access.clone();
                    self.fetching = Some(async move { fetch(&access, &cids).await }.boxed());
                    return;
                }
                Err(error) => {
                    self.ready.push_back(Err(error.into()));
                    self.is_over = true;
                    return;
                }
            }
        }
    }

    /// Announces the blocks behind the `needed` ones, and ends the read-ahead of blocks that have been read.
    fn announce(&mut self, needed: &[Cid]) {
        let mut upcoming: Vec<Multihash> =
            self.reader.upcoming().take(BLOCKS_ANNOUNCED).filter_map(Cid::multihash).copied().collect();
        let is_due =
            |name: &Multihash| upcoming.contains(name) || needed.iter().any(|cid| cid.multihash() == Some(name));
        self.announced.retain(|(names, _)| names.iter().any(is_due));
        upcoming.retain(|name| !self.announced.iter().any(|(names, _)| names.contains(name)));
        for names in upcoming.chunks(BLOCKS_AHEAD) {
            self.announced.extend(self.access.read_ahead(names).map(|held| (names.to_vec(), held)));
        }
    }

    /// A request moves only when polled.
    async fn go_on_fetching(&mut self) {
        if let Some(fetching) = &mut self.fetching
            && let Poll::Ready(fetched) = poll!(fetching)
        {
            self.fetching = Some(std::future::ready(fetched).boxed());
        }
    }
}

/// The most blocks of a request.
const BLOCKS_AHEAD: usize = 16;

const BLOCKS_ANNOUNCED: usize = 4 * BLOCKS_AHEAD;
