//! Why a host or a group can't start, or a group can't be deleted.

use core::fmt;
use std::io;
use std::path::PathBuf;

use blockraft_types::NodeId;

/// Why a call of a [`Host`](crate::Host) failed. The text says what to do.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A name, an id or an address is invalid.
    #[error("{0}")]
    Invalid(String),
    /// A member of the group is running or starting on this host.
    #[error("the group `{group}` is in use on this host: shut its member down first")]
    #[non_exhaustive]
    InUse {
        /// The name of the group.
        group: String,
    },
    /// The host already stores a member of this group, with a different id than the requested one.
    #[error("this host stores member {stored} of the group `{group}`: use that id, or delete that member first")]
    #[non_exhaustive]
    OtherMember {
        /// The name of the group.
        group: String,
        /// The id of the stored member.
        stored: NodeId,
    },
    /// A member of the group was deleted on this host, and the requested member id isn't higher than the deleted one.
    #[error(
        "member {deleted} of the group `{group}` was deleted on this host: join the group with a higher id, or give a new \
         group another name"
    )]
    #[non_exhaustive]
    Deleted {
        /// The name of the group.
        group: String,
        /// The id of the deleted member.
        deleted: NodeId,
    },
    /// The host's directory can't be used.
    #[error("can't use the directory {}", path.display())]
    #[non_exhaustive]
    Directory {
        /// The host's directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The host's transport didn't start.
    #[error("can't open the transport")]
    Transport(#[source] io::Error),
}

/// Prints the message and its cause, because a `main` that returns this error prints its `Debug` form.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match core::error::Error::source(self) {
            Some(cause) => write!(f, "{self}: {cause}"),
            None => write!(f, "{self}"),
        }
    }
}
