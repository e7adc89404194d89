//! The progress of a round of DHT announcements, and the file that saves it across restarts.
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
    /// The peer id, addresses and settings that the provider records depend on, as text. If they change, a new round
    /// starts.
    pub(crate) terms: String,
    /// A random value that distinguishes this round's entries in the receipts file from those of other rounds.
    pub(crate) salt: u64,
    /// The wall-clock time at which `age` was last updated, since 1970.
    pub(crate) clock: Duration,
    /// The round's age at the time `clock`.
    pub(crate) age: Duration,
    pub(crate) stage: AnnounceRoundStage,
    /// The newest pins that the round has seen, sorted by id. After a restart, the saved progress applies only up to
    /// the newest of them that is still in the catalog.
    pub(crate) landmarks: Vec<PinFingerprint>,
    /// The pins that still need announcing regardless of `stage`, sorted. If the list has [`WAITING_MAX`] entries, all
    /// later pins need it too.
    pub(crate) waiting: Vec<PinId>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum AnnounceRoundStage {
    #[default]
    Begin,
    /// All roots that sort before this multihash have been announced.
    Root(Multihash),
    /// All roots have been announced, but non-root blocks remain.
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
    /// Reads the saved progress of an announcement round, and advances its age to the wall-clock time `clock`. Returns
    /// `None` if the file is damaged, the round's settings differ from `terms`, the clock went back, or the round is
    /// over.
    pub(crate) fn read(path: &Path, terms: &str, clock: Duration) -> Option<Self> {
        let saved: Self = serde_json::from_slice(&fs::read(path).ok()?).ok()?;
        let age = saved.age.checked_add(clock.checked_sub(saved.clock)?)?;
        Some(Self { clock, age, ..saved }).filter(|position| position.terms == terms && !position.is_over())
    }

    /// Saves the position to `path`. The file isn't synced, since losing it only repeats announcements.
    pub(crate) fn write(&self, path: &Path) -> io::Result<()> {
        let draft = path.with_extension("new");
        fs::write(&draft, serde_json::to_vec(self)?)?;
        fs::rename(draft, path)
    }

    /// Advances the announcement round's age by `elapsed` (monotonic time), or by the wall clock's progress up to
    /// `clock` if that is more. Either clock may have stood still.
    pub(crate) fn grow_older(&mut self, elapsed: Duration, clock: Duration) {
        self.age = self.age.saturating_add(elapsed.max(clock.saturating_sub(self.clock)));
        self.clock = clock;
    }

    /// Whether the round has lasted for `ROUND_TIME` and has announced all roots. Ending it earlier would leave out the
    /// same roots in every round.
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

    /// Returns the newest pin to which the saved progress applies.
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

/// The name of the file in the swarm's directory that stores the progress of the announcement round.
pub(crate) const FILE: &str = "announced";

pub(crate) const WAITING_MAX: usize = 1_024;

const FINGERPRINTS_MAX: usize = 16;

/// The time after which a new announcement round starts. Provider records last 48 hours, so each key is renewed in
/// time, wherever in a round it is announced.
const ROUND_TIME: Duration = Duration::from_secs(22 * 3_600);
