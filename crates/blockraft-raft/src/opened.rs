//! A member's storage, with the application at its stored state.

use std::sync::Arc;

use blockraft_driver::high_water::HighWaterMarks;
use blockraft_driver::{LogThread, reconcile};
use blockraft_log::{LogState, LogStore};
use blockraft_peers::witness_file::marks_of;
use blockraft_types::Membership;

use crate::app::App;
use crate::applied::Applied;
use crate::error::{Error, failed, lost};
use crate::machine::load;
use crate::state::Replica;
use crate::storage::checked_file::unreadable;
use crate::storage::files::{Files, WITNESS};
use crate::storage::identity::{GROUP, Identity};

/// A storage that may have no group yet. All methods block.
pub(crate) struct Opened<A> {
    app: A,
    applied: Option<Applied>,
    log: Box<dyn LogStore>,
    pub(crate) identity: Identity,
    pub(crate) files: Arc<dyn Files>,
}

/// A storage from which a driver can start.
pub(crate) struct Joined<A> {
    pub(crate) replica: Replica<A>,
    pub(crate) log: LogThread,
    pub(crate) log_state: LogState,
    pub(crate) in_force: Membership,
    pub(crate) marks: HighWaterMarks,
}

impl<A: App> Opened<A> {
    /// An empty storage gets the identity `new`.
    pub(crate) fn new(mut app: A, files: Arc<dyn Files>, log: Box<dyn LogStore>, new: Identity) -> Result<Self, Error> {
        let identity = Identity::open(files.as_ref(), log.as_ref(), new)?;
        let applied = load(&mut app, files.as_ref()).map_err(|error| unreadable(files.as_ref(), error))?;
        if identity.genesis.is_none() && applied.is_some() {
            return Err(lost(files, "the storage is empty, but the application's database isn't"));
        }
        Ok(Self { app, applied, log, identity, files })
    }

    /// A committed configuration; empty without a group.
    pub(crate) fn membership(&self) -> Membership {
        let applied = self.applied.as_ref().map(|applied| &applied.membership);
        applied.or(self.identity.genesis.as_ref()).cloned().unwrap_or_default()
    }

    /// Records the group if it is new, and brings the log in line with the state.
    pub(crate) fn join(self, genesis: Membership) -> Result<Joined<A>, Error> {
        let Self { app, applied, mut log, identity, files } = self;
        let what = format!("opening the log in {files}");
        if identity.genesis.is_none() {
            identity.join(genesis.clone(), files.as_ref(), log.as_mut()).map_err(failed(&what))?;
        }
        let applied = applied.unwrap_or_else(|| Applied::new(genesis));
        if applied.is_installed {
            reconcile(log.as_mut(), GROUP, applied.anchor()).map_err(failed(&what))?;
        }
        let log_state = log.load(GROUP).map_err(failed(&what))?.ok_or_else(|| lost(&files, "the log is missing"))?;
        let in_force = log_state.memberships.last().map_or(&applied.membership, |(_, newest)| newest).clone();
        let log = if files.blocks() { LogThread::start(log) } else { LogThread::start_in_loop(log) };
        let (log, marks) = (log.map_err(failed(&what))?, marks_of(files.read(WITNESS)));
        Ok(Joined { replica: Replica { app, applied }, log, log_state, in_force, marks })
    }
}
