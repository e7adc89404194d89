//! The record that keeps the most recent targets of a reference pinned.

use core::time::Duration;
use std::collections::BTreeSet;

use blockraft_types::NodeId;
use serde::{Deserialize, Serialize};

use crate::pins::label::Label;
use crate::pins::pin_id::PinId;
use crate::references::reserved::ReservedReferenceKind;

/// The versions that a reference keeps pinned.
///
/// Each time the reference moves, a pin named [`Label::version_pin`] becomes a *version*: either a pin that the client
/// created beforehand, or a new one. Unpinning, replacement and expiry never remove a version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReferenceRetention {
    /// The number of versions that a user has asked to retain. 0 if the record exists only because the reference is, or
    /// was, served as a website.
    pub versions: u8,
    /// The members that serve the reference's target as a website.
    pub servers: BTreeSet<NodeId>,
    /// The pins of the retained versions, newest first. A version that is still being pinned never pushes out a
    /// complete one.
    pub pins: Vec<PinId>,
}

impl ReferenceRetention {
    /// The initial lifetime of a pin that is created to become a reference's next version. If the reference is never
    /// moved to the pin's root, the pin expires after this time.
    pub const STAGING_TIME: Duration = Duration::from_secs(24 * 3_600);

    /// The effective number of versions to retain: `versions`, but at least 1.
    #[must_use]
    pub fn in_force(&self) -> u8 {
        self.versions.max(1)
    }
}

impl Label {
    /// The name of the pins that retain this reference's versions. `None` if the reference's name is too long, or is
    /// reserved.
    #[must_use]
    pub fn version_pin(&self) -> Option<Self> {
        if ReservedReferenceKind::covers(self.as_str()) {
            None
        } else {
            Self::new(format!("{VERSION_PINS}{self}")).ok()
        }
    }

    /// If this is the name of a version pin, returns the name of the reference whose version it retains.
    #[must_use]
    pub fn kept_reference(&self) -> Option<&str> {
        self.as_str().strip_prefix(VERSION_PINS)
    }
}

/// The maximum number of versions that a reference can be asked to keep.
pub const VERSIONS_MAX: u8 = 100;

/// The name prefix of the pins that retain a reference's versions. The reference's name follows.
pub const VERSION_PINS: &str = "blockraft/ref/";
