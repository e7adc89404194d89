//! A member's announcement of its own version and the group's version, sent in the body of a message's frame.
//!
//! Release 0.7.0 ignores the body, and sends none. A message and its body arrive together, so a message without one proves that
//! its sender has protocol 1.
//!
//! Inquiries, their responses, fetches and status messages carry an announcement.

use serde::{Deserialize, Serialize};

use crate::schema::shape::Shape;
use crate::versions::Version;

/// A member's announcement of its versions. Later releases may append fields, which earlier ones ignore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VersionAnnouncement {
    pub(crate) own: Version,
    /// The group's version; [`Version::FIRST`] if the sender has no group yet.
    pub(crate) group: Version,
    /// The structure of the sender's command type, and of the command types of members that lack some of its commands.
    /// Sent only with a response.
    pub(crate) commands: Vec<Shape>,
}

impl VersionAnnouncement {
    pub(crate) const fn new(own: Version, group: Version) -> Self {
        Self { own, group, commands: Vec::new() }
    }

    /// Encodes the announcement. The result is empty if this member uses protocol version 1, which has no
    /// announcements.
    pub(crate) fn encode(&self) -> Vec<u8> {
        if self.own.announces() { postcard::to_vec(self).unwrap_or_default() } else { Vec::new() }
    }

    pub(crate) fn decode(body: &[u8]) -> Option<Self> {
        postcard::take_from_bytes(body).ok().map(|(announcement, _)| announcement)
    }

    /// Returns the protocol version of a message's sender, given the message's announcement, if it had one.
    pub(crate) fn protocol_of(announced: Option<&Self>) -> u32 {
        announced.map_or(Version::FIRST.protocol, |announced| announced.own.protocol)
    }
}
