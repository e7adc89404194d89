//! Everything that a member tells for the cluster's health verdict.
//!
//! The order of the fields is part of the wire format. Newer fields follow each other in `extension`, and a release
//! skips those that it doesn't know. They are an optional `KeyReport`, the list of undone recoveries, and an optional key
//! name that several IPNS keys have.

use blockraft_frames::bounded;
use blockraft_types::NodeId;
use serde::{Deserialize, Serialize};

use crate::client::audit::CatalogAudit;
use crate::client::bucket::BucketStatus;
use crate::client::health::NodeHealth;
use crate::client::key_report::KeyReport;
use crate::client::limits::STATUS_ROWS_MAX;
use crate::client::status::{GroupStatus, NodeStatus};

/// The state of a member in its own view. A field is `None` if the member's release or a slow disk doesn't tell it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    /// The member's role, log and connections.
    pub status: NodeStatus,
    /// The member's disk and copies.
    pub health: Option<NodeHealth>,
    /// The cluster's bucket; `None` without one.
    pub bucket: Option<BucketStatus>,
    /// The latest comparison of the catalogs.
    pub audit: Option<CatalogAudit>,
    /// The member's clock, in seconds since 1970.
    pub clock: Option<u64>,
    /// The voter that reports this member as removed.
    pub superseded_by: Option<NodeId>,
    /// Whether another cluster has taken over the bucket, or the bucket has a newer history.
    pub is_replaced: Option<bool>,
    /// The other members, then the removed nodes that still dial this one; at most [`STATUS_ROWS_MAX`].
    #[serde(deserialize_with = "bounded::vec::<_, _, STATUS_ROWS_MAX>")]
    pub peers: Vec<PeerReport>,
    #[serde(deserialize_with = "bounded::vec::<_, _, EXTENSION_BYTES_MAX>")]
    extension: Vec<u8>,
}

/// How a member tries to reach another member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PeerReport {
    /// The other member.
    pub node: NodeId,
    /// Its configured address.
    #[serde(with = "short_text")]
    pub address: Option<String>,
    /// Why the last attempt to connect failed; `None` while connected.
    #[serde(with = "short_text")]
    pub connect_failure: Option<String>,
}

impl MemberReport {
    /// A report with nothing but a status.
    #[must_use]
    pub const fn new(status: NodeStatus) -> Self {
        Self {
            status,
            health: None,
            bucket: None,
            audit: None,
            clock: None,
            superseded_by: None,
            is_replaced: None,
            peers: Vec::new(),
            extension: Vec::new(),
        }
    }

    /// The status of the member's group. A node has only one so far.
    #[must_use]
    pub fn group(&self) -> Option<&GroupStatus> {
        self.status.groups.first()
    }

    /// The member's IPNS keys; `None` if its release doesn't tell them, or if it hasn't read them yet.
    #[doc(hidden)]
    #[must_use]
    pub fn keys(&self) -> Option<KeyReport> {
        postcard::from_bytes(&self.extension).ok()?
    }

    /// Sets what [`keys`](Self::keys) returns.
    #[doc(hidden)]
    pub fn set_keys(&mut self, keys: Option<&KeyReport>) {
        let bytes = postcard::to_vec(&keys).ok();
        self.extension = bytes.filter(|bytes| bytes.len() <= EXTENSION_BYTES_MAX).unwrap_or_default();
    }

    /// The voters whose forced recovery the operator has undone at this member.
    #[doc(hidden)]
    #[must_use]
    pub fn undone_recoveries(&self) -> Vec<NodeId> {
        postcard::from_bytes(&self.extension).map(|(_, nodes): (Option<KeyReport>, _)| nodes).unwrap_or_default()
    }

    /// Sets what [`undone_recoveries`](Self::undone_recoveries) returns. Call it after [`set_keys`](Self::set_keys).
    #[doc(hidden)]
    pub fn set_undone_recoveries(&mut self, nodes: &[NodeId]) {
        self.set_after_keys(&(nodes, self.key_conflict()));
    }

    /// A key name that several IPNS keys have; `None` if there is none, or if the member's release doesn't tell.
    #[doc(hidden)]
    #[must_use]
    pub fn key_conflict(&self) -> Option<String> {
        postcard::from_bytes::<(Option<KeyReport>, Vec<NodeId>, Option<String>)>(&self.extension).ok()?.2
    }

    /// Sets what [`key_conflict`](Self::key_conflict) returns. Call it after [`set_keys`](Self::set_keys).
    #[doc(hidden)]
    pub fn set_key_conflict(&mut self, name: Option<&str>) {
        self.set_after_keys(&(self.undone_recoveries(), name));
    }

    /// Replaces the later fields of the extension. Drops the keys if both don't fit.
    fn set_after_keys(&mut self, fields: &impl Serialize) {
        let encode = |keys: Option<KeyReport>| {
            postcard::to_vec(&(keys, fields)).ok().filter(|bytes| bytes.len() <= EXTENSION_BYTES_MAX)
        };
        self.extension = encode(self.keys()).or_else(|| encode(None)).unwrap_or_default();
    }
}

impl PeerReport {
    /// Describes a peer. Texts that are too long are cut when they are encoded.
    #[must_use]
    pub fn new(node: NodeId, address: Option<&str>, connect_failure: Option<String>) -> Self {
        Self { node, address: address.map(str::to_owned), connect_failure }
    }
}

/// A text of limited length, which is empty for `None`.
mod short_text {
    use blockraft_frames::bounded;
    use serde::{Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(text: &Option<String>, serializer: S) -> Result<S::Ok, S::Error> {
        let cut: String = text.iter().flat_map(|text| text.chars()).take(BYTES_MAX / 4).collect();
        serializer.serialize_str(&cut)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
        bounded::text::<_, BYTES_MAX>(deserializer).map(|text| Some(text).filter(|text| !text.is_empty()))
    }

    const BYTES_MAX: usize = 2_048;
}

const EXTENSION_BYTES_MAX: usize = 16 << 10;

#[cfg(test)]
mod tests {
    use blockraft_test_inputs::check_parser;
    use blockraft_types::{ClusterId, Incarnation, NodeId};

    use super::{MemberReport, PeerReport};
    use crate::client::key_report::{KeyReport, LackingKey};
    use crate::client::status::NodeStatus;

    fn sample() -> MemberReport {
        let (cluster, incarnation) = (ClusterId::from_bytes([1; 16]), Incarnation::from_bytes([2; 16]));
        let (node, release) = (NodeId(3), "r".to_owned());
        let status = NodeStatus { cluster, node, incarnation, release, uptime_ms: 4, groups: Vec::new() };
        MemberReport {
            clock: Some(5),
            superseded_by: Some(NodeId(6)),
            is_replaced: Some(true),
            peers: vec![PeerReport::new(NodeId(7), Some("a"), None)],
            ..MemberReport::new(status)
        }
    }

    #[test]
    fn a_report_has_golden_bytes_and_may_be_extended() {
        let mut bytes = postcard::to_vec(&sample()).unwrap();
        assert!(bytes.ends_with(&[1, b'r', 4, 0, 0, 0, 0, 1, 5, 1, 6, 1, 1, 1, 7, 1, b'a', 0, 0]), "{bytes:?}");
        bytes.pop();
        bytes.extend([2, 8, 9]);
        let (later, rest): (MemberReport, _) = postcard::take_from_bytes(&bytes).unwrap();
        assert_eq!((later, rest.len()), (MemberReport { extension: vec![8, 9], ..sample() }, 0));
    }

    #[test]
    fn the_keys_of_a_report_have_golden_bytes_and_later_fields_may_follow() {
        let (mut report, lacking) = (sample(), KeyReport::Lacks(vec![LackingKey::new("k".to_owned(), true)]));
        assert_eq!(report.keys(), None);
        for (keys, golden) in [(KeyReport::NoSwarm, &[1, 0][..]), (lacking, &[1, 1, 1, 1, b'k', 1])] {
            report.set_keys(Some(&keys));
            assert_eq!(report.extension, golden);
            report.extension.push(9);
            assert_eq!(report.keys(), Some(keys));
        }
    }

    #[test]
    fn the_fields_after_the_keys_have_golden_bytes() {
        let mut report = sample();
        report.set_keys(Some(&KeyReport::NoSwarm));
        assert!(report.undone_recoveries().is_empty());
        assert_eq!(report.key_conflict(), None);
        report.set_undone_recoveries(&[NodeId(7)]);
        report.set_key_conflict(Some("a"));
        assert_eq!(report.extension, [1, 0, 1, 7, 1, 1, b'a']);
        assert_eq!(report.keys(), Some(KeyReport::NoSwarm));
        assert_eq!(report.undone_recoveries(), [NodeId(7)]);
        assert_eq!(report.key_conflict().as_deref(), Some("a"));
        let is_read = |bytes: &[u8]| MemberReport { extension: bytes.to_vec(), ..sample() }.key_conflict().is_some();
        check_parser(&[report.extension], is_read);
    }

    #[test]
    fn mutated_key_reports_are_read_or_rejected() {
        let is_read = |bytes: &[u8]| MemberReport { extension: bytes.to_vec(), ..sample() }.keys().is_some();
        check_parser(&[vec![1, 1, 1, 1, b'k', 1]], is_read);
    }

    #[test]
    fn mutated_reports_are_read_or_rejected() {
        let bytes = postcard::to_vec(&sample()).unwrap();
        check_parser(&[bytes], |bytes| postcard::from_bytes::<MemberReport>(bytes).is_ok());
    }
}
