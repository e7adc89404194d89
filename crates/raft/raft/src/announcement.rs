//! The versions of its program and its group that a member announces in the body of a message's frame.
//!
//! Release 0.7.0 ignores the body, and sends none. A message and its body arrive together, so a message without one proves that
//! its sender has protocol 1.

use serde::{Deserialize, Serialize};

use crate::schema::shape::Shape;
use crate::versions::Version;

/// A member's announcement of its versions. Later releases may append fields, which earlier ones ignore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VersionAnnouncement {
    pub(crate) own: Version,
    /// [`Version::FIRST`] without a group.
    pub(crate) group: Version,
    /// Sent only with a response: the sender's command type, and those of its members that lack some of its commands.
    pub(crate) commands: Vec<Shape>,
}

impl VersionAnnouncement {
    pub(crate) const fn new(own: Version, group: Version) -> Self {
        Self { own, group, commands: Vec::new() }
    }

    /// Empty for a sender of protocol 1.
    pub(crate) fn encode(&self) -> Vec<u8> {
        if self.own.announces() { postcard::to_vec(self).unwrap_or_default() } else { Vec::new() }
    }

    pub(crate) fn decode(body: &[u8]) -> Option<Self> {
        postcard::take_from_bytes(body).ok().map(|(announcement, _)| announcement)
    }

    /// The protocol of the sender of a message.
    pub(crate) fn protocol_of(announced: Option<&Self>) -> u32 {
        announced.map_or(Version::FIRST.protocol, |announced| announced.own.protocol)
    }
}
