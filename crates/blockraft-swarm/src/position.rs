//! How far a round of announcements has come, and the file that keeps it across restarts.
//!
//! A round starts every 22 hours, but not before the previous one has sent all roots. After a restart, a member
//! announces the remaining roots, and the pins completed in the meantime. A new round starts immediately in these
//! cases:
//!
//! - The peer ID, the addresses, `swarm_share`, `swarm_announce_blocks`, `swarm_dht`, `swarm_bootstrap` or the private
//!   network key changed.
//! - The file is missing, corrupt or dated in the future.
//! - None of the 16 newest pins that the member had seen exists, as happens with another cluster's catalog.

use core::time::Duration;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io};

use blockraft_blocks::Multihash;
use blockraft_catalog::PinId;
use blockraft_node::PinInfo;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AnnounceRoundPosition {
    /// Everything that the provider records depend on, apart from the pins.
    pub(crate) terms: String,
    /// Distinguishes the receipts of this round from those of others.
    pub(crate) salt: u64,
    /// The wall clock, since 1970.
    pub(crate) clock: Duration,
    /// The round's age at that time.
    pub(crate) age: Duration,
    pub(crate) stage: AnnounceRoundStage,
    /// The newest pins that the round has seen, sorted. The position is valid up to the last of them that the catalog
    /// still has.
    pub(crate) landmarks: Vec<PinFingerprint>,
    /// The pins that are exempt from `stage`, sorted. With [`WAITING_MAX`] of them, all later pins are too.
    pub(crate) waiting: Vec<PinId>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum AnnounceRoundStage {
    #[default]
    Begin,
    /// The roots before this one are announced.
    Root(Multihash),
    /// All roots are announced.
    Blocks,
    Done,
}

/// Distinguishes a pin from another pin with the same id in a catalog that was restored or replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PinFingerprint {
    pub(crate) id: PinId,
    root: Multihash,
    created: Option<u64>,
}

impl AnnounceRoundPosition {
    /// Reads the saved position as of the time `clock`. Returns `None` if the file is damaged, the terms differ, the
    /// clock went back, or the round is over.
    pub(crate) fn read(path: &Path, terms: &str, clock: Duration) -> Option<Self> {
        let saved: Self = serde_json::from_slice(&fs::read(path).ok()?).ok()?;
        let age = saved.age.checked_add(clock.checked_sub(saved.clock)?)?;
        Some(Self { clock, age, ..saved }).filter(|position| position.terms == terms && !position.is_over())
    }

    /// Doesn't sync: the loss of the file only repeats work.
    pub(crate) fn write(&self, path: &Path) -> io::Result<()> {
        let draft = path.with_extension("new");
        fs::write(&draft, serde_json::to_vec(self)?)?;
        fs::rename(draft, path)
    }

    /// Advances the round's age. The monotonic clock or the wall clock may have stood still, so the one that has moved
    /// more counts.
    pub(crate) fn grow_older(&mut self, elapsed: Duration, clock: Duration) {
        self.age = self.age.saturating_add(elapsed.max(clock.saturating_sub(self.clock)));
        self.clock = clock;
    }

    /// A round doesn't end before the last root. Otherwise the same roots would always be left out.
    pub(crate) fn is_over(&self) -> bool {
        self.age >= ROUND_TIME && self.stage >= AnnounceRoundStage::Blocks
    }

    pub(crate) fn pass(&mut self, pin: &PinInfo) {
        if let Some(fingerprint) = PinFingerprint::of(pin)
            && let Err(index) = self.landmarks.binary_search_by_key(&fingerprint.id, |known| known.id)
        {
            self.landmarks.insert(index, fingerprint);
            self.landmarks.drain(..self.landmarks.len().saturating_sub(FINGERPRINTS_MAX));
        }
    }

    /// The newest pin that the position covers.
    pub(crate) fn newest(&self) -> Option<PinId> {
        let last = self.landmarks.last()?.id;
        Some(self.waiting.get(WAITING_MAX - 1).map_or(last, |cut| last.min(*cut)))
    }
}

impl PinFingerprint {
    pub(crate) fn of(pin: &PinInfo) -> Option<Self> {
        Some(Self { id: pin.id?, root: pin.root.dag_node().multihash, created: pin.created })
    }
}

pub(crate) fn wall_clock() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// The name of the position's file in the swarm's directory.
pub(crate) const FILE: &str = "announced";

pub(crate) const WAITING_MAX: usize = 1_024;

const FINGERPRINTS_MAX: usize = 16;

/// Records last 48 hours, so each key is renewed in time, wherever in a round it is announced.
const ROUND_TIME: Duration = Duration::from_secs(22 * 3_600);
