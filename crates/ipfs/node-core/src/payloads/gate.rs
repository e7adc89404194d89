//! The payload gate, which holds entries back from this node's log until their payloads are stored.
//!
//! An entry is admitted only when all its payloads are durable on this node and leased (protected from deletion). The
//! leases last until the log covers the entry or the entry is dropped. Waiting entries lease their payloads too, so
//! that a stored payload can't be evicted while the entry waits for the next payload. So entries make progress even if
//! the limit on staged (stored but unreferenced) blocks is only a few blocks.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_types::{LogIndex, Position};

use crate::payloads::ledger::BlockLedger;
use crate::payloads::ledger::record::LeaseHolder;
use crate::payloads::payload::{BlockDescriptor, EntryBlocks, Payload};

#[derive(Debug, Default)]
pub(crate) struct PayloadGate {
    /// The blocks of each admitted entry that isn't known to be in the log yet. Keyed by position because entries of
    /// two leaders may share an index: the older entry leaves the log only after the newer one was admitted.
    admitted: BTreeMap<Position, Vec<Multihash>>,
    /// The payloads missing for waiting entries, with the first entry that needs each payload.
    lacking: BTreeMap<Multihash, (LogIndex, u32)>,
    /// How many payloads in `lacking` the first waiting entry needs.
    first_lacks: usize,
    /// The blocks leased for entries that are waiting for payloads.
    leased: BTreeSet<Multihash>,
    waiting_for: Option<Position>,
}

/// The changes that result from checking the waiting entries again.
#[derive(Debug, Default)]
pub(crate) struct EntryAdmissionChanges {
    /// The payloads to fetch, each with the index of the first entry that waits for it; lowest index first.
    pub(crate) wanted: Vec<(BlockDescriptor, LogIndex)>,
    /// The payloads that no waiting entry needs any more.
    pub(crate) unwanted: Vec<Multihash>,
    /// The number of payloads whose durable copy has a different length than an entry declares.
    pub(crate) conflicts: u64,
}

impl PayloadGate {
    /// Admits the longest prefix of `entries` whose payloads are all durable. The remaining entries wait, with leases
    /// on up to `names_max` of their blocks.
    pub(crate) fn reserve<P: Payload>(
        &mut self,
        entries: &[EntryBlocks],
        names_max: usize,
        ledger: &mut BlockLedger<P>,
    ) -> (usize, EntryAdmissionChanges) {
        let mut held = EntryAdmissionChanges::default();
        let durable =
            |named: &BlockDescriptor, ledger: &BlockLedger<P>| ledger.durable_length(named.name) == Some(named.length);
        let prefix = entries.iter().take_while(|entry| entry.names.iter().all(|named| durable(named, ledger))).count();
        let (admitted, rest) = entries.split_at(prefix);
        for entry in admitted {
            self.admit(entry, ledger);
        }

        let mut lacking = BTreeMap::new();
        let mut leased = BTreeSet::new();
        for entry in rest {
            if !leased.is_empty() && leased.len() + entry.names.len() > names_max {
                break;
            }
            for named in &entry.names {
                if leased.insert(named.name) && !self.leased.contains(&named.name) {
                    ledger.lease(named.name, LeaseHolder::Gate);
                }
                if !durable(named, ledger) {
                    held.conflicts += u64::from(ledger.durable_length(named.name).is_some());
                    lacking.entry(named.name).or_insert((entry.position.index, named.length));
                }
            }
        }
        for name in self.leased.difference(&leased) {
            ledger.release(*name, LeaseHolder::Gate);
        }
        held.unwanted.extend(self.lacking.keys().filter(|name| !lacking.contains_key(name)));
        for (name, (index, length)) in &lacking {
            held.wanted.push((BlockDescriptor { name: *name, length: *length }, *index));
        }
        held.wanted.sort_unstable_by_key(|(named, index)| (*index, named.name));
        self.leased = leased;
        self.lacking = lacking;
        self.waiting_for = rest.first().map(|entry| entry.position);
        self.first_lacks = self.lacking.values().filter(|(index, _)| Some(*index) == self.waiting_for()).count();
        (prefix, held)
    }

    /// Records that a payload is now durable, and returns whether the first waiting entry may now have all its
    /// payloads.
    pub(crate) fn durable(&mut self, named: BlockDescriptor) -> PayloadGateProgress {
        match self.lacking.get(&named.name).copied() {
            Some((index, length)) if length == named.length => {
                self.lacking.remove(&named.name);
                self.first_lacks -= usize::from(Some(index) == self.waiting_for());
                if self.first_lacks == 0 { PayloadGateProgress::FirstComplete } else { PayloadGateProgress::Closer }
            }
            Some(_) | None => PayloadGateProgress::Unmoved,
        }
    }

    pub(crate) fn lacks(&self, name: Multihash) -> bool {
        self.lacking.contains_key(&name)
    }

    /// Releases the leases of an appended entry: the log protects its payloads from now on.
    pub(crate) fn appended<P: Payload>(&mut self, position: Position, ledger: &mut BlockLedger<P>) {
        release_all(&self.admitted.remove(&position).unwrap_or_default(), ledger);
    }

    /// Releases the leases of admitted entries up to `position`: each of them is now in the durable log or was dropped.
    pub(crate) fn persisted<P: Payload>(&mut self, position: Position, ledger: &mut BlockLedger<P>) {
        let covers = |admitted: Position| admitted.index <= position.index && admitted.term <= position.term;
        self.release_admitted(covers, ledger);
    }

    /// Releases the leases of dropped entries, whether waiting or admitted. Returns the payloads that no longer need to
    /// be fetched.
    pub(crate) fn dropped<P: Payload>(
        &mut self,
        positions: &[Position],
        ledger: &mut BlockLedger<P>,
    ) -> Vec<Multihash> {
        let positions: BTreeSet<Position> = positions.iter().copied().collect();
        let is_dropped = |position: Position| positions.contains(&position);
        self.release_admitted(is_dropped, ledger);
        if !self.waiting_for.is_some_and(is_dropped) {
            return Vec::new();
        }
        self.waiting_for = None;
        self.first_lacks = 0;
        for name in core::mem::take(&mut self.leased) {
            ledger.release(name, LeaseHolder::Gate);
        }
        core::mem::take(&mut self.lacking).into_keys().collect()
    }

    pub(crate) fn waiting_for(&self) -> Option<LogIndex> {
        self.waiting_for.map(|position| position.index)
    }

    fn admit<P: Payload>(&mut self, entry: &EntryBlocks, ledger: &mut BlockLedger<P>) {
        let names: Vec<Multihash> = entry.names.iter().map(|named| named.name).collect();
        for name in &names {
            ledger.lease(*name, LeaseHolder::Gate);
        }
        if let Some(before) = self.admitted.insert(entry.position, names) {
            release_all(&before, ledger);
        }
    }

    fn release_admitted<P: Payload>(&mut self, is_over: impl Fn(Position) -> bool, ledger: &mut BlockLedger<P>) {
        for (_, names) in self.admitted.extract_if(.., |position, _| is_over(*position)) {
            release_all(&names, ledger);
        }
    }
}

/// How a newly durable payload affects the entries that are waiting to be appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PayloadGateProgress {
    /// No entry was waiting for the payload that became durable.
    Unmoved,
    /// An entry was waiting for the payload, but the first waiting entry still lacks others.
    Closer,
    /// The first waiting entry has all payloads.
    FirstComplete,
}

fn release_all<P: Payload>(names: &[Multihash], ledger: &mut BlockLedger<P>) {
    for name in names {
        ledger.release(*name, LeaseHolder::Gate);
    }
}
