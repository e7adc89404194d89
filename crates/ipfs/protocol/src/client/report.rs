//! Everything that a member reports for the cluster's health verdict.
//!
//! The order of the fields is part of the wire format. The last fields are encoded inside one byte string, called the
//! extension, so that a later release can append more.

use blockraft_types::NodeId;
use blockraft_types::frames::bounded;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::client::audit::CatalogAudit;
use crate::client::bucket::BucketStatus;
use crate::client::health::NodeHealth;
use crate::client::key_report::IpnsKeyReport;
use crate::client::limits::STATUS_ROWS_MAX;
use crate::client::status::{GroupStatus, NodeStatus};

/// The state of a member in its own view. A field is `None` if the member couldn't read it in time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "WireReport", into = "WireReport")]
#[non_exhaustive]
pub struct MemberReport {
    /// The member's role, log and connections.
    pub status: NodeStatus,
    /// The health of the member's disk and block copies.
    pub health: Option<NodeHealth>,
    /// The status of the cluster's bucket; `None` if it has no bucket.
    pub bucket: Option<BucketStatus>,
    /// The result of the latest audit, which compares the members' catalogs.
    pub audit: Option<CatalogAudit>,
    /// The member's clock, in seconds since 1970.
    pub clock: Option<u64>,
    /// The voter that told this member that it has been removed from the cluster, if any.
    pub superseded_by: Option<NodeId>,
    /// Whether this cluster has been replaced: another cluster has taken over its bucket, or the bucket contains a
    /// newer history than the cluster's own.
    pub is_replaced: Option<bool>,
    /// The connections to the other members, followed by removed nodes that still try to connect to this one; at most
    /// [`STATUS_ROWS_MAX`].
    pub peers: Vec<PeerReport>,
    /// Which IPNS keys the member is missing. Omitted on the wire if it would exceed the size limit of the report's
    /// extension bytes.
    pub keys: Option<IpnsKeyReport>,
    /// The voters that ran a forced recovery which the operator has since undone on this member.
    pub undone_recoveries: Vec<NodeId>,
    /// A key name that is used by more than one IPNS key, if there is such a conflict.
    pub key_conflict: Option<String>,
    /// The IPNS name of a key whose file at this member is damaged or unreadable, if any.
    pub damaged_key: Option<String>,
}

/// A member's view of its connection to another member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PeerReport {
    /// The member at the other end of the connection.
    pub node: NodeId,
    /// The other member's configured address.
    #[serde(with = "short_text")]
    pub address: Option<String>,
    /// Why the last attempt to connect failed; `None` while connected.
    #[serde(with = "short_text")]
    pub connect_failure: Option<String>,
}

impl MemberReport {
    /// Creates a report that contains only the node's status.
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
            keys: None,
            undone_recoveries: Vec::new(),
            key_conflict: None,
            damaged_key: None,
        }
    }

    /// Returns the status of the member's Raft group. A node belongs to only one group.
    #[must_use]
    pub fn group(&self) -> Option<&GroupStatus> {
        self.status.groups.first()
    }

    /// Encodes the report's trailing fields, with `keys` as the key report, into the extension bytes. Trailing empty
    /// fields are omitted. Returns `None` if the result exceeds the size limit.
    fn extension(&self, keys: Option<&IpnsKeyReport>) -> Option<Vec<u8>> {
        let bytes = match (keys, self.undone_recoveries.as_slice(), &self.key_conflict, &self.damaged_key) {
            (None, [], None, None) => Ok(Vec::new()),
            (_, [], None, None) => postcard::to_vec(&keys),
            (_, undone, conflict, None) => postcard::to_vec(&(keys, undone, conflict)),
            fields => postcard::to_vec(&fields),
        };
        bytes.ok().filter(|bytes| bytes.len() <= EXTENSION_BYTES_MAX)
    }
}

impl PeerReport {
    /// Creates the report for one peer. Overlong strings are truncated during encoding.
    #[must_use]
    pub fn new(node: NodeId, address: Option<&str>, connect_failure: Option<String>) -> Self {
        Self { node, address: address.map(str::to_owned), connect_failure }
    }
}

/// The layout of a [`MemberReport`] on the wire.
#[derive(Serialize, Deserialize)]
struct WireReport {
    status: NodeStatus,
    health: Option<NodeHealth>,
    bucket: Option<BucketStatus>,
    audit: Option<CatalogAudit>,
    clock: Option<u64>,
    superseded_by: Option<NodeId>,
    is_replaced: Option<bool>,
    #[serde(deserialize_with = "bounded::vec::<_, _, STATUS_ROWS_MAX>")]
    peers: Vec<PeerReport>,
    #[serde(deserialize_with = "bounded::vec::<_, _, EXTENSION_BYTES_MAX>")]
    extension: Vec<u8>,
}

impl From<MemberReport> for WireReport {
    fn from(report: MemberReport) -> Self {
        let extension = report.extension(report.keys.as_ref()).or_else(|| report.extension(None)).unwrap_or_default();
        let MemberReport { status, health, bucket, audit, clock, superseded_by, is_replaced, peers, .. } = report;
        Self { status, health, bucket, audit, clock, superseded_by, is_replaced, peers, extension }
    }
}

impl From<WireReport> for MemberReport {
    fn from(wire: WireReport) -> Self {
        let WireReport { status, health, bucket, audit, clock, superseded_by, is_replaced, peers, extension } = wire;
        let (keys, rest) = next_field(&extension);
        let (undone_recoveries, rest) = next_field(rest);
        let (key_conflict, rest) = next_field(rest);
        let (damaged_key, _later) = next_field(rest);
        Self {
            status,
            health,
            bucket,
            audit,
            clock,
            superseded_by,
            is_replaced,
            peers,
            keys,
            undone_recoveries,
            key_conflict,
            damaged_key,
        }
    }
}

/// Decodes the next field from a report's extension bytes, and returns it with the remaining bytes. An absent or
/// undecodable field gets its default value, as do all later ones.
fn next_field<T: DeserializeOwned + Default>(bytes: &[u8]) -> (T, &[u8]) {
    postcard::take_from_bytes(bytes).unwrap_or_default()
}

/// Serializes an optional string with a length limit, encoding `None` as the empty string.
mod short_text {
    use blockraft_types::frames::bounded;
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

    use super::{EXTENSION_BYTES_MAX, MemberReport, PeerReport, WireReport};
    use crate::client::key_report::{IpnsKeyReport, MissingKey};
    use crate::client::status::NodeStatus;

    fn sample() -> MemberReport {
        let cluster = ClusterId::from_bytes([1; 16]);
        let incarnation = Incarnation::from_bytes([2; 16]);
        let node = NodeId(3);
        let release = "r".to_owned();
        let status = NodeStatus { cluster, node, incarnation, release, uptime_ms: 4, groups: Vec::new() };
        MemberReport {
            clock: Some(5),
            superseded_by: Some(NodeId(6)),
            is_replaced: Some(true),
            peers: vec![PeerReport::new(NodeId(7), Some("a"), None)],
            ..MemberReport::new(status)
        }
    }

    fn with_extension(extension: &[u8]) -> MemberReport {
        WireReport { extension: extension.to_vec(), ..sample().into() }.into()
    }

    #[test]
    fn a_report_has_golden_bytes_and_may_be_extended() {
        let mut bytes = postcard::to_vec(&sample()).unwrap();
        assert!(bytes.ends_with(&[1, b'r', 4, 0, 0, 0, 0, 1, 5, 1, 6, 1, 1, 1, 7, 1, b'a', 0, 0]), "{bytes:?}");
        bytes.pop();
        bytes.extend([2, 8, 9]);
        let (later, rest): (MemberReport, _) = postcard::take_from_bytes(&bytes).unwrap();
        assert_eq!((later, rest.len()), (sample(), 0));
    }

    #[test]
    fn the_keys_of_a_report_have_golden_bytes_and_later_fields_may_follow() {
        let lacking = IpnsKeyReport::Lacks(vec![MissingKey::new("k".to_owned(), true)]);
        for (keys, golden) in [(IpnsKeyReport::NoSwarm, &[1, 0][..]), (lacking, &[1, 1, 1, 1, b'k', 1])] {
            let report = MemberReport { keys: Some(keys), ..sample() };
            assert_eq!(WireReport::from(report.clone()).extension, golden);
            for rest in [&[][..], &[9], &[0, 0], &[0, 0, 9]] {
                assert_eq!(with_extension(&[golden, rest].concat()), report);
            }
        }
    }

    #[test]
    fn the_fields_after_the_keys_have_golden_bytes() {
        let report = MemberReport {
            keys: Some(IpnsKeyReport::NoSwarm),
            undone_recoveries: vec![NodeId(7)],
            key_conflict: Some("a".to_owned()),
            ..sample()
        };
        let extension = WireReport::from(report.clone()).extension;
        assert_eq!(extension, [1, 0, 1, 7, 1, 1, b'a']);
        assert_eq!(with_extension(&extension), report);
        check_parser(&[extension], |bytes| with_extension(bytes).key_conflict.is_some());
    }

    #[test]
    fn a_damaged_key_has_golden_bytes() {
        let report = MemberReport { damaged_key: Some("k".to_owned()), ..sample() };
        let extension = WireReport::from(report.clone()).extension;
        assert_eq!(extension, [0, 0, 0, 1, 1, b'k']);
        assert_eq!(with_extension(&extension), report);
    }

    #[test]
    fn keys_that_do_not_fit_are_left_out_and_the_other_fields_stay() {
        let keys = IpnsKeyReport::Lacks(vec![MissingKey::new("k".repeat(EXTENSION_BYTES_MAX), true)]);
        let expected = MemberReport { undone_recoveries: vec![NodeId(7)], ..sample() };
        let sent = WireReport::from(MemberReport { keys: Some(keys), ..expected.clone() });
        assert_eq!(MemberReport::from(sent), expected);
    }

    #[test]
    fn mutated_key_reports_are_read_or_rejected() {
        check_parser(&[vec![1, 1, 1, 1, b'k', 1]], |bytes| with_extension(bytes).keys.is_some());
    }

    #[test]
    fn mutated_reports_are_read_or_rejected() {
        let bytes = postcard::to_vec(&sample()).unwrap();
        check_parser(&[bytes], |bytes| postcard::from_bytes::<MemberReport>(bytes).is_ok());
    }
}
