//! The references in which members tell how they stand to the cluster's settings.

use blockraft_catalog::Reserved;
use serde::{Deserialize, Serialize};

/// What a member says of one key. Its record has a list of these; there are no records while all have the defaults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SettingReport {
    /// A digest of the member's own value; `None` for the default.
    pub(super) own: Option<[u8; 4]>,
    /// Whether the member can't use the cluster's value, or a part of it.
    pub(super) fails: bool,
}

/// The node's id follows.
pub(super) const STANCES: &str = Reserved::MemberSettings.prefix();

/// The node's id follows. The reference exists while the member has sites to serve, but no gateway.
pub(super) const NO_GATEWAY: &str = Reserved::NoGateway.prefix();

/// The node's id follows. The reference exists while owners have tokens, and the member needs none on loopback.
pub(super) const OPEN_LOOPBACK: &str = Reserved::OpenLoopback.prefix();
