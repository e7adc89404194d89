//! The file `identity`, which ties a member's storage to an id and to a group.
//!
//! Its format byte is the group's protocol version, so a release that lacks this protocol refuses the storage.
//!
//! It has the member's id and incarnation, and the group's first configuration.

use std::io;

use blockraft_log::{Anchor, LogStore};
use blockraft_types::{ChainDigest, ClusterId, GroupId, Incarnation, Membership, NodeId, Position};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::error::{Error, ErrorKind, failed, lost};
use crate::snapshot::Snapshot;
use crate::storage::checked_file::{self, FIRST_FORMAT};
use crate::storage::files::{FileStore, ROLLED_BACK, SNAPSHOT, if_found, temporary};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StoredMemberIdentity {
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    /// The group's initial configuration; `None` until this member has bootstrapped or joined a group.
    pub(crate) genesis: Option<Membership>,
}

impl StoredMemberIdentity {
    /// Reads the identity, or stores `new` in an empty storage. Fails if part of the storage, such as the log or the
    /// identity, has been lost.
    pub(crate) fn open(files: &dyn FileStore, log: &dyn LogStore, new: Self) -> Result<Self, Error> {
        let unreadable = |error| checked_file::unreadable(files, error);
        let lost = |what: &str| lost(files, what);
        if let Some(report) = if_found(files.read(ROLLED_BACK)).map_err(unreadable)? {
            return Err(lost(&String::from_utf8_lossy(&report)));
        }
        let stored = if_found(Self::load(files)).map_err(unreadable)?.map(|(identity, _)| identity);
        let log = log.load(GROUP).map_err(failed(format!("reading the log in {files}")))?;
        let has_taken_part =
            log.as_ref().is_some_and(|log| log.hard_state.term.0 != 0 || log.last.position != Position::ZERO)
                || if_found(files.length(SNAPSHOT)).map_err(unreadable)?.is_some();
        match stored {
            Some(Self { node, .. }) if node != new.node => Err(ErrorKind::Invalid
                .saying(format_args!("{files} belongs to member {node}: give member {} its own storage", new.node))),
            Some(Self { genesis: Some(_), .. }) if log.is_none() => Err(lost("the log is missing")),
            _ if log.as_ref().is_some_and(|log| log.lost_tail.is_some()) => {
                Err(lost("the log has lost its last entries"))
            }
            Some(Self { genesis: None, .. }) | None if has_taken_part => {
                Err(lost("the file `identity` is missing or outdated"))
            }
            Some(stored) => Ok(stored),
            None => new.store(FIRST_FORMAT.into(), files).map(|()| new).map_err(failed(format!("writing to {files}"))),
        }
    }

    /// Creates the group's log, and only then records the group in the identity file. So a recorded group without a log
    /// means that data was lost.
    pub(crate) fn join(
        &mut self,
        genesis: Membership,
        protocol: u32,
        files: &dyn FileStore,
        log: &mut dyn LogStore,
    ) -> io::Result<()> {
        if log.groups().contains(&GROUP) {
            log.reset(GROUP, birth(&genesis)).map_err(io::Error::other)?;
        } else {
            log.create_group(GROUP, birth(&genesis)).map_err(io::Error::other)?;
        }
        self.genesis = Some(genesis);
        self.store(protocol, files)
    }

    /// Reads the identity file, and returns the identity with its group's protocol version.
    pub(crate) fn load(files: &dyn FileStore) -> io::Result<(Self, u32)> {
        checked_file::verify(files, NAME)?;
        checked_file::open_up_to(PROTOCOL, files, NAME).map(|(format, identity, _)| (identity, format.into()))
    }

    /// Records that the group has reached `protocol`.
    pub(crate) fn raise_protocol(files: &dyn FileStore, protocol: u32) -> io::Result<()> {
        // Serialize the writes, which share a temporary file: the state machine and the handling of status messages may
        // raise the protocol version concurrently.
        static RAISING: Mutex<()> = Mutex::new(());
        if Self::load(files)?.1 >= protocol {
            return Ok(());
        }
        let _alone = RAISING.lock();
        let (identity, stored) = Self::load(files)?;
        identity.store(protocol.max(stored), files)
    }

    fn store(&self, protocol: u32, files: &dyn FileStore) -> io::Result<()> {
        let format = u8::try_from(protocol).map_err(io::Error::other)?;
        let unfinished = temporary(NAME);
        files.remove(&unfinished)?;
        checked_file::encode(&|bytes| files.append(&unfinished, bytes), format, self, Snapshot::of_bytes(|_| Ok(())))?;
        files.rename(&unfinished, NAME)
    }
}

/// Returns the position and chain digest that precede the group's first log entry. The random incarnations of the
/// initial members make the digest unique to the group, so no cluster id is needed.
pub(crate) fn birth(genesis: &Membership) -> Anchor {
    Anchor { position: Position::ZERO, chain: ChainDigest::genesis(ClusterId::from_bytes([0; 16]), GROUP, genesis) }
}

pub(crate) const GROUP: GroupId = GroupId(0);

/// The protocol version of this release. Release 0.7.0 has version 1.
pub(crate) const PROTOCOL: u8 = 2;

const NAME: &str = "identity";
