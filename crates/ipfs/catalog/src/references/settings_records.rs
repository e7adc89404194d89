//! The references that hold the cluster's settings.
//!
//! A value is stored in the catalog itself, split into small records called parts. Unlike a block, it can't be
//! unpinned, collected, evicted to the bucket or read by its CID, and a replica has it as soon as the entry is applied.
//! The value of a large denylist only refers to a file in the block store, which the server manages.
//!
//! To change a setting, a writer claims a new generation number in the setting's [`SettingHeadRecord`], writes the
//! parts, and then lists them in that record, the head. A later claim makes that last step fail. Unlisted parts of an
//! earlier generation can therefore never be listed, and may be deleted.
//!
//! A value consists of a few runs of parts, each of one generation. An update reuses the leading runs that are a prefix
//! of the new value.

use blockraft_blocks::Cid;
use serde::{Deserialize, Serialize};

use crate::references::reference::ReferenceTarget;
use crate::references::reserved::ReservedReferenceKind;

/// The main record of a cluster setting, which lists the parts that make up its value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingHeadRecord {
    /// The latest generation number that a writer has claimed: the index of the log entry that last wrote this record
    /// before the claim.
    pub claimed: u64,
    /// The chunks that are concatenated to form the setting's value; `None` if the setting is unset.
    pub value: Option<Vec<SettingChunkId>>,
}

/// Identifies one chunk of a setting's value: a run of consecutive parts that were written in the same generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingChunkId {
    /// The generation number that the chunk's writer claimed.
    pub generation: u64,
    /// The length of the chunk in bytes.
    pub bytes: usize,
}

impl SettingChunkId {
    /// The name prefix of the references that store this chunk's parts, for the setting `key`.
    #[must_use]
    pub fn prefix(self, key: &str) -> String {
        format!("{PARTS}{key}/{:016x}/", self.generation)
    }

    /// The name of the reference that stores part `number` of this chunk, for the setting `key`.
    #[must_use]
    pub fn part_name(self, key: &str, number: usize) -> String {
        format!("{}{number:08x}", self.prefix(key))
    }

    /// Concatenates the chunk's parts into its text; `None` if a part is missing, for example because the setting has
    /// changed since.
    #[must_use]
    pub fn join(self, parts: impl IntoIterator<Item = ReferenceTarget>) -> Option<String> {
        let parts: Option<Vec<Vec<u8>>> = parts.into_iter().map(|part| part.record().ok()).collect();
        String::from_utf8(parts?.concat()).ok().filter(|text| text.len() == self.bytes)
    }
}

/// Returns how many leading chunks of the old value (`runs`) the new `value` can reuse, and the remainder of `value`
/// that must be written.
///
/// Short chunks are rewritten as part of the remainder, so that chunk lengths decrease geometrically and a long chunk
/// is seldom rewritten.
#[must_use]
pub fn reuse<'a>(runs: &[String], value: &'a str) -> (usize, &'a str) {
    let mut kept = 0;
    let mut rest = value;
    for run in runs.iter().take(RUNS_MAX - 1) {
        let Some(behind) = rest.strip_prefix(run.as_str()).filter(|behind| 4 * behind.len() < run.len()) else { break };
        (kept, rest) = (kept + 1, behind);
    }
    (kept, rest)
}

/// Returns the identity CID that embeds `record`.
///
/// # Panics
/// The record is too long.
pub fn cid_of(record: &impl Serialize) -> Cid {
    ReferenceTarget::of_record(record).expect("every settings record is within the size limit").0
}

/// The maximum size in bytes of any setting's value.
pub const VALUE_BYTES_MAX: usize = 64 << 20;

/// The maximum size in bytes of the value of a setting other than a denylist.
pub const SHORT_VALUE_BYTES_MAX: usize = 4 << 20;

/// The maximum number of chunks per value, which is as many as fit into a `SettingHeadRecord`.
pub const RUNS_MAX: usize = 8;

/// The maximum size in bytes of one part of a value. With its length prefix, such a part fills an inline record.
pub const PART_BYTES: usize = 125;

/// The name prefix of the references that store the parts of setting values.
pub const PARTS: &str = ReservedReferenceKind::SettingPart.prefix();

/// The name prefix of the references that store each `SettingHeadRecord`. The setting's key follows.
pub const SETTINGS: &str = ReservedReferenceKind::Setting.prefix();

/// The name of the pins of denylist files. These pins are hidden like [`MFS_PIN`](crate::MFS_PIN), so that cleaning up
/// pins can't delete a denylist.
pub const DENYLIST_PIN: &str = "\0blockraft/denylist";

/// The key of the setting that pauses pin expiry. Every value except `false` pauses it.
pub const PIN_EXPIRY_PAUSED: &str = "pin_expiry_paused";

#[cfg(test)]
mod tests {
    use super::{RUNS_MAX, SettingChunkId, SettingHeadRecord, VALUE_BYTES_MAX, cid_of, reuse};

    #[test]
    fn appended_lines_cost_a_few_lines_each_and_the_head_stays_a_record() {
        let mut value = "#".repeat(100_000);
        let mut runs = vec![value.clone()];
        let mut written = 0;
        for number in 0..1_000 {
            value.push_str(&format!("{number:63}\n"));
            let (kept, rest) = reuse(&runs, &value);
            written += rest.len();
            runs.truncate(kept);
            runs.push(rest.to_owned());
            assert!(runs.len() <= RUNS_MAX && runs.concat() == value);
        }
        assert!(written < 1_000 * 64 * 32, "{written}");
        assert_eq!(reuse(&runs, "other"), (0, "other"));
        let longest = vec![SettingChunkId { generation: u64::MAX, bytes: VALUE_BYTES_MAX }; RUNS_MAX];
        let _fits = cid_of(&SettingHeadRecord { claimed: u64::MAX, value: Some(longest) });
    }
}
