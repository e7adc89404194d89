//! The file `identity`, which ties a member's storage to an id and to a group.

use std::io;

use blockraft_log::{Anchor, LogStore};
use blockraft_types::{ChainDigest, ClusterId, GroupId, Incarnation, Membership, NodeId, Position};
use serde::{Deserialize, Serialize};

use crate::error::{Error, ErrorKind, failed, lost};
use crate::snapshot::Snapshot;
use crate::storage::checked_file;
use crate::storage::files::{Files, ROLLED_BACK, SNAPSHOT, if_found};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    /// The first configuration of the group; `None` until a configuration names this incarnation.
    pub(crate) genesis: Option<Membership>,
}

impl Identity {
    /// Reads the identity, or stores `new` in an empty storage. Refuses a storage that has lost a part.
    pub(crate) fn open(files: &dyn Files, log: &dyn LogStore, new: Self) -> Result<Self, Error> {
        let (unreadable, lost) = (|error| checked_file::unreadable(files, error), |what: &str| lost(files, what));
        if let Some(report) = if_found(files.read(ROLLED_BACK)).map_err(unreadable)? {
            return Err(lost(&String::from_utf8_lossy(&report)));
        }
        let read = || checked_file::verify(files, NAME).and_then(|()| Ok(checked_file::open::<Self>(files, NAME)?.0));
        let stored = if_found(read()).map_err(unreadable)?;
        let log = log.load(GROUP).map_err(failed(format!("reading the log in {files}")))?;
        let has_taken_part =
            log.as_ref().is_some_and(|log| log.hard_state.term.0 != 0 || log.last.position != Position::ZERO)
                || if_found(files.length(SNAPSHOT)).map_err(unreadable)?.is_some();
        match stored {
            Some(Self { node, .. }) if node != new.node => Err(ErrorKind::Invalid
                .saying(format_args!("{files} belongs to member {node}: give member {} a place of its own", new.node))),
            Some(Self { genesis: Some(_), .. }) if log.is_none() => Err(lost("the log is missing")),
            _ if log.as_ref().is_some_and(|log| log.lost_tail.is_some()) => Err(lost("the log has lost its end")),
            Some(Self { genesis: None, .. }) | None if has_taken_part => {
                Err(lost("the file `identity` is missing or old"))
            }
            Some(stored) => Ok(stored),
            None => new.store(files).map(|()| new).map_err(failed(format!("writing to {files}"))),
        }
    }

    /// Creates the log of the group, and only then records the group: a recorded group without a log means a loss.
    pub(crate) fn join(&mut self, genesis: Membership, files: &dyn Files, log: &mut dyn LogStore) -> io::Result<()> {
        if log.groups().contains(&GROUP) {
            log.reset(GROUP, birth(&genesis)).map_err(io::Error::other)?;
        } else {
            log.create_group(GROUP, birth(&genesis)).map_err(io::Error::other)?;
        }
        self.genesis = Some(genesis);
        self.store(files)
    }

    fn store(&self, files: &dyn Files) -> io::Result<()> {
        checked_file::write(files, NAME, self, Snapshot::of_bytes(|_| Ok(()))).map(drop)
    }
}

/// The beginning of the log. The random incarnations of the founders tell groups apart, so no cluster id is needed.
pub(crate) fn birth(genesis: &Membership) -> Anchor {
    Anchor { position: Position::ZERO, chain: ChainDigest::genesis(ClusterId::from_bytes([0; 16]), GROUP, genesis) }
}

pub(crate) const GROUP: GroupId = GroupId(0);

const NAME: &str = "identity";
