//! The encoding of the database's rows: a postcard value and its digest. In an entry's row, these are followed by the
//! body, or by the part of it that isn't stored in separate pieces.

use blockraft_log::{Anchor, LogState};
use blockraft_types::{BodyDigest, Entry, EntryMetadata, GroupId, HardState, LogIndex};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A group's stored metadata: its term and vote, and where its log starts and ends. Rewritten with every change to the
/// group.
pub(crate) struct GroupRecord {
    /// The number of the transaction that wrote the record.
    pub(crate) transaction: u64,
    pub(crate) hard_state: HardState,
    pub(crate) anchor: Anchor,
    pub(crate) last: LogIndex,
}

impl GroupRecord {
    pub(crate) fn encode(group: GroupId, transaction: u64, state: &LogState) -> Vec<u8> {
        let LogState { hard_state, anchor, last, .. } = state;
        seal(&(group, transaction, hard_state, anchor.position, anchor.chain, last.position.index), &[])
    }

    pub(crate) fn decode(group: GroupId, row: &[u8]) -> Option<Self> {
        let ((owner, transaction, hard_state, position, chain, last), _): ((GroupId, _, _, _, _, _), _) = unseal(row)?;
        (owner == group).then_some(Self { transaction, hard_state, anchor: Anchor { position, chain }, last })
    }
}

/// Decodes an entry's metadata from its row, and verifies its digest and log index. Also returns the part of the body
/// that is stored in the row.
pub(crate) fn decode_head(index: LogIndex, row: &[u8]) -> Option<(EntryMetadata, &[u8])> {
    unseal::<EntryMetadata>(row).filter(|(head, _)| head.position.index == index)
}

/// Builds the log entry from `head` and `body`; `None` if the body doesn't have the length and digest recorded in
/// `head`.
pub(crate) fn verify_body(head: EntryMetadata, body: Vec<u8>) -> Option<Entry> {
    Some(Entry { head, body: body.into() }).filter(Entry::body_matches_head)
}

pub(crate) fn seal(value: &impl Serialize, body: &[u8]) -> Vec<u8> {
    let mut row = Vec::with_capacity(80 + body.len());
    postcard::to_extend(value, &mut row).expect("writing to a Vec can't fail");
    row.extend_from_slice(BodyDigest::of(&row).as_bytes());
    row.extend_from_slice(body);
    row
}

pub(crate) fn unseal<T: DeserializeOwned>(row: &[u8]) -> Option<(T, &[u8])> {
    let (value, rest) = postcard::take_from_bytes(row).ok()?;
    let digest = BodyDigest::of(row.get(..row.len() - rest.len())?);
    Some((value, rest.strip_prefix(digest.as_bytes())?))
}
