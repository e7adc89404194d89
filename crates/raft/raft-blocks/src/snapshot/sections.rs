//! The optional sections at the start of a snapshot. Each begins with its number and a count, like the list that follows them.
//!
//! | number | means | continues with |
//! |---|---|---|
//! | 32 | the group ignores codecs | nothing |
//! | 33 | the recent deletes | the number of the first one, and as many fingerprints as the count says |
//! | 34 | the pending blocks, only in a local snapshot | as many puts as the count says |
//! | 35 | the application's [entries](super::entries), after 36 | its pairs |
//! | 36 | holds are recorded | the [`HoldRules`](crate::holds::HoldRules) |
//! | 37 | the recorded [holds](super::holds), after all other sections | their keys and holds |
//!
//! A section is omitted if it would be empty.

use std::io::{self, Write};

use blockraft_raft::{Snapshot, SnapshotReader};

use crate::backend::BlockStoreBackend;
use crate::list::ListRules;
use crate::recent_deletes::{DELETES_MAX, RecentDeletes};

pub(crate) struct SnapshotSections<B: BlockStoreBackend> {
    pub(crate) rules: ListRules,
    pub(crate) pending_writes: Vec<B::Command>,
}

impl<B: BlockStoreBackend> SnapshotSections<B> {
    pub(crate) fn write(self, out: &mut dyn Write) -> io::Result<()> {
        if self.rules.ignores_codecs {
            write_start(IGNORES_CODECS, 0, out)?;
        }
        if let Some(RecentDeletes { first, fingerprints }) = self.rules.recent_deletes {
            write_start(RECENT_DELETES, fingerprints.len(), out)?;
            Snapshot::of_items([first].into_iter().chain(fingerprints)).write_to(out)?;
        }
        if let Some(rules) = self.rules.holds {
            write_start(HOLD_RULES, 0, out)?;
            Snapshot::of_items([rules]).write_to(out)?;
        }
        if !self.pending_writes.is_empty() {
            write_start(PENDING_WRITES, self.pending_writes.len(), out)?;
            Snapshot::of_items(self.pending_writes).write_to(out)?;
        }
        Ok(())
    }

    /// Reads the leading sections of a snapshot. Also returns the first header (number and count) that isn't one of
    /// theirs, for the caller to handle.
    pub(crate) fn read(snapshot: &mut SnapshotReader<'_>) -> io::Result<(Self, (u8, u64))> {
        let mut sections = Self { rules: ListRules::default(), pending_writes: Vec::new() };
        loop {
            match snapshot.item::<(u8, u64)>()? {
                (IGNORES_CODECS, 0) => sections.rules.ignores_codecs = true,
                (RECENT_DELETES, count) if count <= DELETES_MAX as u64 => {
                    let first = snapshot.item()?;
                    let fingerprints = (0..count).map(|_| snapshot.item::<u64>()).collect::<io::Result<_>>()?;
                    sections.rules.recent_deletes = Some(RecentDeletes { first, fingerprints });
                }
                (HOLD_RULES, 0) => sections.rules.holds = Some(snapshot.item()?),
                (PENDING_WRITES, count) => {
                    sections.pending_writes = (0..count).map(|_| snapshot.item()).collect::<io::Result<_>>()?;
                }
                list => return Ok((sections, list)),
            }
        }
    }
}

fn write_start(number: u8, count: usize, out: &mut dyn Write) -> io::Result<()> {
    Snapshot::of_items([(number, count as u64)]).write_to(out)
}

const IGNORES_CODECS: u8 = 32;
const RECENT_DELETES: u8 = 33;
const PENDING_WRITES: u8 = 34;
const HOLD_RULES: u8 = 36;
