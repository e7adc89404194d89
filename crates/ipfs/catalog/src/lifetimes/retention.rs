//! The record of a reference that keeps its last targets pinned.

use core::time::Duration;
use std::collections::BTreeSet;

use blockraft_types::NodeId;
use serde::{Deserialize, Serialize};

use crate::pins::label::Label;
use crate::pins::pin_id::PinId;
use crate::references::reserved::Reserved;

/// What a reference keeps.
///
/// Each move makes a pin with the name [`Label::version_pin`] a *version*: a pin that the mover has set before, or a new
/// one. No removal, replacement or expiry takes a version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReferenceRetention {
    /// The number of versions that a user has asked for; 0 for a present or former site without such a request.
    pub versions: u8,
    /// The members that serve the reference as a site.
    pub servers: BTreeSet<NodeId>,
    /// The versions, newest first. An incomplete version displaces no complete one.
    pub pins: Vec<PinId>,
}

impl ReferenceRetention {
    /// The lifetime for a pin that is about to become a version, in case its move never comes.
    pub const STAGING_TIME: Duration = Duration::from_secs(24 * 3_600);

    /// The number of versions that stay.
    #[must_use]
    pub fn in_force(&self) -> u8 {
        self.versions.max(1)
    }
}

impl Label {
    /// The name for the versions of this reference. `None` if the name is too long, or belongs to the program.
    #[must_use]
    pub fn version_pin(&self) -> Option<Self> {
        if Reserved::covers(self.as_str()) { None } else { Self::new(format!("{VERSION_PINS}{self}")).ok() }
    }

    /// The reference whose versions have this name.
    #[must_use]
    pub fn kept_reference(&self) -> Option<&str> {
        self.as_str().strip_prefix(VERSION_PINS)
    }
}

/// The most versions that a reference can be asked to keep.
pub const VERSIONS_MAX: u8 = 100;

/// The beginning of the names of versions.
pub const VERSION_PINS: &str = "blockraft/ref/";
