//! The references in which members report their own settings, and whether they can use the cluster's.

use blockraft_catalog::ReservedReferenceKind;
use serde::{Deserialize, Serialize};

/// A member's report on one setting. The member's record is a list of these. There are no records while all members use
/// the defaults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SettingReport {
    /// A digest of the member's own value; `None` for the default.
    pub(super) own: Option<[u8; 4]>,
    /// Whether the member can't use the cluster's value, or a part of it.
    pub(super) fails: bool,
}

/// The prefix of the references with the members' setting reports. The node id follows.
pub(super) const SETTING_REPORTS_PREFIX: &str = ReservedReferenceKind::MemberSettings.prefix();

/// A reference prefix, followed by the node id. The reference exists while the member has sites to serve, but no
/// gateway.
pub(super) const NO_GATEWAY: &str = ReservedReferenceKind::NoGateway.prefix();

/// The prefix of an obsolete per-member reference, which is followed by the node id. A member of release 0.7.0 sets the
/// reference to report that it requires no HTTP token on loopback although owners have tokens. This release only
/// deletes it.
pub(super) const OPEN_LOOPBACK: &str = ReservedReferenceKind::OpenLoopback.prefix();
