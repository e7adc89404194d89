//! The part of the scrub's state that outlasts a restart, and its format.
//!
//! The format is text: a line with the version, a line for each field or listed block, and the CRC-32C of those lines.

use std::collections::BTreeSet;

use blockraft_blocks::Multihash;

/// The scrub state that survives a restart: the cursor of the current pass, the time of the last full pass, and the
/// blocks that wait for a repair.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubCheckpoint {
    pub(crate) pass: Option<ScrubPass>,
    /// The start and end times of the last full pass, in seconds since 1970.
    pub(crate) last: Option<(u64, u64)>,
    /// Blocks with a bad copy whose first repair attempt hasn't finished.
    pub(crate) queued: BTreeSet<Multihash>,
    /// Bad copies whose repair has failed; none of them is in `queued`.
    pub(crate) unrepairable: BTreeSet<Multihash>,
    /// Whether a block was left out of `unrepairable` because the list was full. Only another pass can find that block
    /// again.
    pub(crate) has_overflowed: bool,
    /// The CRC-32C of the block store's damage report at the last startup.
    pub(crate) reported: Option<u32>,
}

/// A scrub pass in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ScrubPass {
    pub(crate) kind: ScrubPassKind,
    /// The start time of the pass, in seconds since 1970; 0 before the first step.
    pub(crate) begun: u64,
    pub(crate) checked: u64,
    pub(crate) after: Option<Multihash>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScrubPassKind {
    /// A pass that runs because of known damage, regardless of the policy.
    Urgent,
    /// A scheduled pass. It is suspended while the policy has no period.
    Periodic,
}

impl ScrubPass {
    pub(crate) const fn new(kind: ScrubPassKind) -> Self {
        Self { kind, begun: 0, checked: 0, after: None }
    }
}

impl ScrubCheckpoint {
    /// Records that the block store may have damaged blocks, so that a scrub that resumes from this checkpoint begins a
    /// pass at once.
    pub const fn note_damage(&mut self) {
        self.pass = Some(ScrubPass::new(ScrubPassKind::Urgent));
    }

    /// Records the damage that the block store reports at startup. `damage` may be any text, as long as different
    /// damage gives different text.
    ///
    /// Only a report that differs from the one at the previous start [begins a pass](Self::note_damage): a gap in a
    /// segment remains after its blocks are repaired.
    pub fn note_report(&mut self, damage: Option<&str>) {
        let reported = damage.map(|damage| crc32c::crc32c(damage.as_bytes()));
        if reported.is_some() && reported != self.reported {
            self.note_damage();
        }
        self.reported = reported;
    }

    /// The checkpoint as bytes, with a version and a checksum.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut lines = vec![VERSION.to_owned()];
        if let Some(ScrubPass { kind, begun, checked, after }) = self.pass {
            let kind = match kind {
                ScrubPassKind::Urgent => "urgent",
                ScrubPassKind::Periodic => "periodic",
            };
            lines.push(format!("pass {kind} {begun} {checked}"));
            lines.extend(after.map(|name| format!("after {name}")));
        }
        lines.extend(self.last.map(|(begun, ended)| format!("last {begun} {ended}")));
        lines.extend(self.queued.iter().map(|name| format!("queued {name}")));
        lines.extend(self.unrepairable.iter().map(|name| format!("unrepairable {name}")));
        lines.extend(self.has_overflowed.then(|| "overflowed".to_owned()));
        lines.extend(self.reported.map(|sum| format!("reported {sum}")));
        let text = lines.join("\n");
        format!("{text}\n{}\n", checksum(&text)).into_bytes()
    }

    /// The inverse of [`encode`](Self::encode); `None` if the bytes are damaged or of another version.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (text, sum) = core::str::from_utf8(bytes).ok()?.strip_suffix('\n')?.rsplit_once('\n')?;
        let mut lines = text.lines();
        if sum != checksum(text) || lines.next() != Some(VERSION) {
            return None;
        }
        let mut read = Self::default();
        let mut was_searching = false;
        for line in lines {
            match line.splitn(4, ' ').collect::<Vec<_>>()[..] {
                // Releases up to 0.4.0 saved the search for missing blocks as a `presence` pass, and ran a full pass
                // after it. Schedule that full pass.
                ["pass", "presence", _, _] => {
                    read.note_damage();
                    was_searching = true;
                }
                ["after", _] if was_searching => {}
                ["pass", kind, begun, checked] => {
                    let kind = match kind {
                        "urgent" => ScrubPassKind::Urgent,
                        "periodic" => ScrubPassKind::Periodic,
                        _ => return None,
                    };
                    let begun = begun.parse().ok()?;
                    let checked = checked.parse().ok()?;
                    read.pass = Some(ScrubPass { kind, begun, checked, after: None });
                }
                ["after", name] => read.pass.as_mut()?.after = Some(name.parse().ok()?),
                ["last", begun, ended] => read.last = Some((begun.parse().ok()?, ended.parse().ok()?)),
                ["queued", name] => {
                    read.queued.insert(name.parse().ok()?);
                }
                ["unrepairable", name] => {
                    read.unrepairable.insert(name.parse().ok()?);
                }
                ["reported", sum] => read.reported = Some(sum.parse().ok()?),
                ["overflowed"] => read.has_overflowed = true,
                _ => return None,
            }
        }
        Some(read)
    }
}

fn checksum(text: &str) -> String {
    format!("{:08x}", crc32c::crc32c(text.as_bytes()))
}

const VERSION: &str = "blockraft scrub 1";
