//! Checks each committed entry for lost MFS writes, and for GC of blocks that an incomplete pin needs.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_catalog::{DagNodeId, PinId, PinPhase};
use blockraft_types::LogIndex;

use crate::coverage::CoveragePoint;
use crate::invariant::{Invariant, Verdict, demand};
use crate::oracle::{Oracle, Presence};
use crate::upkeep::library::WorkloadData;

#[derive(Debug, Default)]
pub(crate) struct Checker {
    /// The entries of the MFS root.
    files: Vec<DagNodeId>,
    /// All entries that the MFS root ever had. Each write has its own content.
    written: BTreeSet<DagNodeId>,
    /// When each incomplete pin first held each number of DAG nodes.
    progress: BTreeMap<PinId, BTreeMap<usize, (LogIndex, Duration)>>,
}

impl Checker {
    pub(crate) fn check_written(&self, file: DagNodeId) -> Verdict {
        demand(self.written.contains(&file), Invariant::MfsKeepsChanges, || {
            format!("the write of {file:?} was acknowledged, and no MFS root has had it")
        })
    }

    /// A repeated write, or a commit on an old root, brings overwritten content back or loses a file.
    pub(crate) fn check_roots(&mut self, oracle: &mut Oracle) -> Verdict {
        for files in core::mem::take(&mut oracle.mfs_entries) {
            let is_newer = files.iter().all(|file| self.files.contains(file) || self.written.insert(*file));
            demand(is_newer && self.files.len() <= files.len(), Invariant::MfsKeepsChanges, || {
                format!("the MFS root goes back from {:?} to {files:?}", self.files)
            })?;
            self.files = files;
        }
        Ok(())
    }

    /// A node that selects garbage knows the pins and blocks of all entries that it has applied.
    pub(crate) fn check_gc(&mut self, oracle: &mut Oracle, library: &WorkloadData, now: Duration) -> Verdict {
        let mut is_spared = false;
        for (id, pin) in oracle.pins().all().iter().filter(|(_, pin)| pin.phase == PinPhase::Filling) {
            let last = LogIndex(oracle.len() as u64);
            let root = pin.request.root.dag_node();
            let progress = self.progress.entry(*id).or_default();
            progress.entry(pin.held.len()).or_insert((last, now));
            for (names, unseen) in oracle.last_collections() {
                let is_guarded = progress.values().any(|(index, time)| *index < unseen && now < *time + GUARDED);
                if !is_guarded || last < unseen || !library.has(&root.multihash) {
                    continue;
                }
                let stable = BTreeMap::from_iter(oracle.unchanged(unseen.previous(), last.previous()));
                let needed = Vec::from_iter(library.dag(root).iter().map(|dag_node| dag_node.multihash));
                if needed.iter().all(|name| stable.get(name) == Some(&Presence::Present)) {
                    let lost = needed.iter().find(|name| names.as_slice().contains(name));
                    demand(lost.is_none(), Invariant::GcSparesPins, || {
                        format!("GC takes {lost:?}, which {id:?} has yet to hold")
                    })?;
                    is_spared = true;
                }
            }
        }
        oracle.coverage.extend(is_spared.then_some(CoveragePoint::SparedForPin));
        Ok(())
    }
}

/// Adds an MFS name to those that can't exist any more. Only one rename can take a name away.
pub(crate) fn check_gone(gone: &mut BTreeSet<String>, name: &str) -> Verdict {
    demand(gone.insert(name.to_owned()), Invariant::MfsKeepsChanges, || {
        format!("/{name} is renamed although it is gone")
    })
}

/// Demands that an MFS request finds no name that was `gone` when the request began.
pub(crate) fn check_found(gone: &BTreeSet<String>, name: &str) -> Verdict {
    demand(!gone.contains(name), Invariant::MfsKeepsChanges, || format!("a request finds /{name}, which is gone"))
}

/// The standstill after which GC may give a pin up, less a second for rounding.
const GUARDED: Duration = Duration::from_secs(119);
