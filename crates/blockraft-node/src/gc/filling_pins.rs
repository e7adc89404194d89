//! Gradual pins that take hold of blocks. A collection waits meanwhile, since the blocks may be old.

use core::ops::Bound;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::moment::RowError;
use blockraft_catalog::table::Table;
use blockraft_catalog::{CatalogReader, ChangedPins, GradualPin, ListedPin, PinCursor, PinId, PinPhase};
use tokio::time::Instant;
use tracing::warn;

/// The incomplete pins, with the time of the last progress.
#[derive(Debug, Default)]
pub(crate) struct FillingPins {
    known: BTreeMap<PinId, Progress>,
    /// The last gradual pin of the listing. Newer pins come behind.
    listed: Option<PinId>,
    /// The last pin whose progress was read in turn.
    read: Option<PinId>,
    /// The place of the last look at the changes of pins.
    seen: Option<u64>,
    /// When changes were missed. The pins are read in turn meanwhile.
    missed: Option<Instant>,
    /// When the bucket last failed. A pin that stands still may have been waiting for cold links.
    hindered: Option<Instant>,
    room: Room,
}

/// Whether further incomplete pins can be remembered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Room {
    #[default]
    Left,
    Full,
}

#[derive(Clone, Copy, Debug)]
struct Progress {
    /// The numbers of vertices that the pin holds, and that wait in the parts of the frontier.
    vertices: [u64; 3],
    since: Instant,
    /// The root, while the pin holds no block.
    awaited: Option<Multihash>,
    /// False for a small change of the mutable folders: its import protects the blocks, and such changes may never end.
    pauses: bool,
}

impl FillingPins {
    /// Whether a pin was opened or got further within [`PATIENCE`]. A pin that waits for missing blocks doesn't count,
    /// and neither does a pin whose root is absent: no block is known to belong to its graph.
    pub(crate) fn is_any_moving(
        &mut self,
        rows: &CatalogReader<Arc<dyn Table>>,
        now: Instant,
    ) -> Result<bool, RowError> {
        let ChangedPins { pins: changed, seen } = rows.changed_pins(self.seen);
        let is_list_read = self.list(rows, now)?;
        self.seen = Some(seen);
        if changed.is_none() {
            self.missed = Some(now);
        }
        let (mut ids, mut read) = (Vec::new(), self.read.map_or(Bound::Unbounded, Bound::Excluded));
        while let Some((id, _)) = self.known.range((read, Bound::Unbounded)).next()
            && ids.len() < READS_MAX
        {
            ids.push(*id);
            read = Bound::Excluded(*id);
        }
        // After the last pin, the next call begins anew.
        self.read = ids.last().copied().filter(|_| ids.len() == READS_MAX);
        let changed = changed.into_iter().flatten().filter(|id| self.known.contains_key(id));
        ids.extend(changed.collect::<Vec<PinId>>());
        for id in ids {
            match rows.gradual_pin(&id)?.value {
                Some(pin) => self.note(id, &pin, now),
                None => drop(self.known.remove(&id)),
            }
        }
        let is_recent = |moment: Instant| now.saturating_duration_since(moment) < PATIENCE;
        // Missed changes, as after a snapshot, can hide only the progress of a known pin.
        if !is_list_read || (!self.known.is_empty() && self.missed.max(self.hindered).is_some_and(is_recent)) {
            return Ok(true);
        }
        let mut roots = Vec::new();
        for progress in self.known.values().filter(|progress| progress.pauses && is_recent(progress.since)) {
            match progress.awaited {
                Some(root) if roots.len() < ROOTS_MAX => roots.push(root),
                Some(_) | None => return Ok(true),
            }
        }
        // The put of a root changes no pin, so each call looks anew.
        Ok(!roots.is_empty() && rows.visible_many(&roots)?.value.iter().any(Option::is_some))
    }

    /// Counts all incomplete pins as moving, for [`PATIENCE`].
    pub(crate) fn note_bucket_failure(&mut self, now: Instant) {
        self.hindered = Some(now);
    }

    /// Pins behind `after` that haven't moved for [`IDLE_TIME`], at most `limit`.
    pub(crate) fn idle(&self, after: Option<PinId>, now: Instant, limit: usize) -> Vec<PinId> {
        let behind = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let is_idle = |progress: &Progress| IDLE_TIME <= now.saturating_duration_since(progress.since);
        let idle = self.known.range(behind).filter(|(_, progress)| is_idle(progress));
        idle.map(|(id, _)| *id).take(limit).collect()
    }

    /// Reads the pins behind the known pins. Returns whether the end was reached.
    fn list(&mut self, rows: &CatalogReader<Arc<dyn Table>>, now: Instant) -> Result<bool, RowError> {
        for _ in 0..PAGES_MAX {
            if KNOWN_MAX <= self.known.len() {
                if self.room == Room::Left {
                    warn!(pins = self.known.len(), "collection_waits_for_pins");
                }
                self.room = Room::Full;
                return Ok(false);
            }
            self.room = Room::Left;
            let page = rows.pins(self.listed.map(PinCursor::Gradual), LIST_LIMIT_MAX)?.value;
            for listed in page.items {
                if let ListedPin::Gradual { id, pin } = listed {
                    self.note(id, &pin, now);
                    self.listed = Some(id);
                }
            }
            // Immediate pins come last.
            if !matches!(page.next, Some(PinCursor::Gradual(_))) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn note(&mut self, id: PinId, pin: &GradualPin, now: Instant) {
        if pin.phase != PinPhase::Filling {
            self.known.remove(&id);
            return;
        }
        let vertices = [pin.vertices, pin.frontier.ahead, pin.frontier.lacking];
        let awaited = (pin.vertices == 0).then_some(pin.root.multihash);
        let pauses = !pin.is_of_folders() || SMALL_CHANGE_MAX < pin.vertices;
        let progress = Progress { vertices, since: now, awaited, pauses };
        let known = self.known.entry(id).or_insert(progress);
        if known.vertices != vertices {
            *known = progress;
        }
    }
}

/// How long a pin may take for a step before blocks are collected again: longer than links are read between two steps.
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);

/// How long a pin has to stand still until the leader goes on with the pin: clients and other nodes come first.
const IDLE_TIME: Duration = Duration::from_secs(5);

/// The vertices from which on a pin of the mutable folders pauses collection, as for a copy of a large old graph.
const SMALL_CHANGE_MAX: u64 = 1_000;

/// Pages of the listing that a call reads, at most.
const PAGES_MAX: usize = 4;

/// Pins whose progress a call reads in turn, besides those that changed. The next call goes on with others.
const READS_MAX: usize = 256;

/// The most roots of new pins that a call looks for. With more such pins, no block is collected.
const ROOTS_MAX: usize = 4_096;

/// The most incomplete pins that are remembered. With more pins, no block is collected.
const KNOWN_MAX: usize = 100_000;

#[cfg(test)]
mod tests;
