//! The provider records that a running Kubo has stored, from the journal of its LevelDB.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use cid::Cid;
use cid::multibase::Base;

/// The keys that a server still lacks.
#[derive(Debug)]
pub(crate) struct Records {
    lacking: HashSet<String>,
    journal: PathBuf,
    /// The bytes of the journal that were searched.
    searched: usize,
}

impl Records {
    pub(crate) fn expect(repository: &Path, cids: &[String]) -> Result<Self> {
        let files = fs::read_dir(repository.join("datastore"))?.flatten().map(|file| file.path());
        let journal = files.filter(|path| path.extension().is_some_and(|end| end == "log")).max();
        let key = |cid: &String| Ok(Base::Base32Upper.encode(cid.parse::<Cid>()?.hash().to_bytes()));
        let lacking = cids.iter().map(key).collect::<Result<_>>()?;
        Ok(Self { lacking, journal: journal.context("Kubo has no journal")?, searched: 0 })
    }

    pub(crate) fn lacking(&mut self) -> Result<usize> {
        let bytes = fs::read(&self.journal).context("Kubo has begun a new journal: take fewer keys")?;
        // A key may have begun in the block before.
        let blocks = bytes.chunks(BLOCK_BYTES).skip((self.searched / BLOCK_BYTES).saturating_sub(1));
        let joined = blocks.filter_map(|block| block.get(HEADER_BYTES..)).collect::<Vec<_>>().concat();
        for word in String::from_utf8_lossy(&joined).split('/') {
            self.lacking.remove(word);
        }
        self.searched = bytes.len();
        Ok(self.lacking.len())
    }
}

/// Kubo keeps up to so many records in memory, until it searches for providers.
pub(crate) const UNWRITTEN_MAX: usize = 256;

const BLOCK_BYTES: usize = 32 << 10;
const HEADER_BYTES: usize = 7;
