//! Opens a member's storage, and restores the application to its stored state.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use blockraft_driver::high_water::HighWaterMarks;
use blockraft_driver::internal::TimedLog;
use blockraft_driver::{LogThread, reconcile};
use blockraft_log::{LogState, LogStore};
use blockraft_peers::high_water_file::marks_of;
use blockraft_peers::known_members::membership_at_start;
use blockraft_peers::{fence_file, lifted_fence_file};
use blockraft_types::{Membership, NodeId, Position};
use tracing::{info, warn};

use crate::app::{App, Database};
use crate::applied::AppliedState;
use crate::error::{Error, ErrorKind, failed, lost};
use crate::external::attachment::{NewMemberInfo, mark_new};
use crate::external::lookup::{StoreLimits, attach, group_name, store_of};
use crate::external::store::ExternalStore;
use crate::machine::load;
use crate::observer::ObserverSlot;
use crate::schema::MemberTypeSchema;
use crate::state::AppReplica;
use crate::storage::checked_file::unreadable;
use crate::storage::files::{FENCED, FROM_BACKUP, FileStore, HIGH_WATER_FILE, RESTORING, SNAPSHOT, UNDONE, if_found};
use crate::storage::identity::{GROUP, StoredMemberIdentity};
use crate::versions::Version;
use crate::{backup, recovery, versions};

/// The builder options that decide how a member gets its group: by bootstrap, restore or forced recovery.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupOrigin {
    /// Whether the member may take part in a bootstrap; `None` if the builder option wasn't set.
    pub(crate) bootstraps: Option<bool>,
    pub(crate) backup: Option<PathBuf>,
    /// The members that a forced recovery removes.
    pub(crate) lost: Option<BTreeSet<NodeId>>,
    /// The argument of `Builder::lift_fence`: the member whose claim that this member was removed is to be ignored.
    pub(crate) lifts_fence_of: Option<NodeId>,
    pub(crate) lists_only_itself: bool,
    pub(crate) takes_over_store: bool,
}

/// A member's opened storage, which may not belong to a group yet. All methods block.
pub(crate) struct OpenedStorage<A> {
    pub(crate) app: A,
    applied: Option<AppliedState>,
    log: Box<dyn LogStore>,
    imported: Option<backup::VerifiedBackup>,
    schema: Arc<MemberTypeSchema>,
    pub(crate) store: Option<Arc<dyn ExternalStore>>,
    limits: StoreLimits,
    takes_over_store: bool,
    /// The reason why this member must not bootstrap and may only join an existing group, if there is one.
    pub(crate) bootstrap_veto: Option<String>,
    /// A committed configuration of the group, as loaded from the storage; empty if the member has no group yet.
    pub(crate) membership: Membership,
    /// The member that has fenced this one by reporting it as removed, according to the stored fence file.
    pub(crate) fenced_by: Option<NodeId>,
    /// The members that had fenced this one before their fence was lifted.
    pub(crate) undone: BTreeSet<NodeId>,
    pub(crate) identity: StoredMemberIdentity,
    pub(crate) files: Arc<dyn FileStore>,
}

/// A member's storage once it belongs to a group, ready for the Raft driver to start.
pub(crate) struct StorageWithGroup<A> {
    pub(crate) replica: AppReplica<A>,
    pub(crate) log: LogThread,
    pub(crate) log_state: LogState,
    pub(crate) active_membership: Membership,
    pub(crate) marks: HighWaterMarks,
}

impl<A: App> OpenedStorage<A> {
    /// Opens the storage. An empty storage gets the identity `new`.
    pub(crate) fn new(
        mut app: A,
        files: Arc<dyn FileStore>,
        log: Box<dyn LogStore>,
        new: StoredMemberIdentity,
        origin: &GroupOrigin,
        schema: Arc<MemberTypeSchema>,
        limits: StoreLimits,
    ) -> Result<Self, Error> {
        if app.database().is_some_and(Database::is_block_list) && !app.snapshot().is_of_block_list {
            return Err(ErrorKind::Invalid.saying(
                "this `App` forwards `database` to a block list, but its snapshots have more, which a restart would lose: keep \
                 that state with `CidBlocks::with_state` in a new group, or, if there is none, return the inner snapshot unchanged",
            ));
        }
        let mut opened = Self {
            identity: StoredMemberIdentity::open(files.as_ref(), log.as_ref(), new)?,
            store: store_of(&app),
            app,
            applied: None,
            log,
            imported: None,
            schema,
            limits,
            takes_over_store: origin.takes_over_store,
            bootstrap_veto: None,
            membership: Membership::default(),
            fenced_by: None,
            undone: BTreeSet::new(),
            files,
        };
        opened.load()?;
        match opened.identity.genesis.clone() {
            Some(genesis) => opened.resume(genesis, origin)?,
            None => opened.prepare(origin)?,
        }
        Ok(opened)
    }

    /// Loads the application's stored state, and reconciles the log with an installed snapshot.
    fn load(&mut self) -> Result<(), Error> {
        let files = self.files.as_ref();
        let has_group = self.identity.genesis.is_some();
        if has_group {
            // Refuse an application downgrade before any snapshot is restored. An unreadable version file is ignored
            // here, since `GroupVersionTracker::open` reports it.
            versions::refuse_downgrade(self.app.app_version(), versions::load(files).unwrap_or(0))?;
            self.schema.check_stored(files)?;
        }
        self.attach_store()?;
        let files = self.files.as_ref();
        if has_group && self.has(RESTORING)? {
            let named = files.replace(FROM_BACKUP, &[]).and_then(|()| files.rename(RESTORING, SNAPSHOT));
            named.map_err(self.unwritable())?;
        }
        let log = self.log.reader();
        self.applied =
            load(&mut self.app, files, &self.schema, log.as_ref()).map_err(|error| unreadable(files, error))?;
        let Some(applied) = &self.applied else { return Ok(()) };
        if !has_group {
            return Err(lost(files, "the storage is empty, but the application's database isn't"));
        }
        if applied.is_installed {
            reconcile(self.log.as_mut(), GROUP, applied.anchor()).map_err(self.unwritable())?;
        }
        Ok(())
    }

    /// Attaches the block store to the member. Does nothing until the storage has a group.
    fn attach_store(&mut self) -> Result<(), Error> {
        let (Some(store), Some(genesis)) = (&self.store, &self.identity.genesis) else { return Ok(()) };
        let attached = attach(
            store.as_ref(),
            &mut self.app,
            &self.files,
            &self.identity,
            genesis,
            self.limits,
            self.takes_over_store,
        );
        attached.map_err(|error| {
            let kind = if error.kind() == io::ErrorKind::InvalidInput { ErrorKind::Invalid } else { ErrorKind::Failed };
            kind.because(format_args!("opening the block store of {}", self.files), &error)
        })
    }

    /// Applies the bootstrap and restore options in `origin` to a storage that has no group yet.
    fn prepare(&mut self, origin: &GroupOrigin) -> Result<(), Error> {
        let files = self.files.as_ref();
        let invalid = |advice: &str| Err(ErrorKind::Invalid.saying(format_args!("{files} has no group: {advice}")));
        let was_interrupted = self.has(RESTORING)?;
        // Record the restore attempt before anything can fail, so that a later start without `bootstrap_from` doesn't
        // bootstrap an empty group.
        if (origin.backup.is_some() || was_interrupted) && !self.has(FROM_BACKUP)? {
            files.replace(FROM_BACKUP, &[]).map_err(self.unwritable())?;
        }
        if was_interrupted {
            files.remove(RESTORING).map_err(self.unwritable())?;
        }
        if origin.lost.is_some() {
            return Err(recovery::refused(format_args!("{files} has no group; use the survivor's storage")));
        }
        if origin.backup.is_some() && !origin.lists_only_itself {
            return invalid("with `bootstrap_from`, list only this member, and add the others with `add_member`");
        }
        let is_implicit =
            origin.lists_only_itself && origin.bootstraps.is_none() && origin.backup.is_none() && files.blocks();
        let veto = self.veto(origin, is_implicit)?;
        if let Some(veto) = veto.as_deref().filter(|_| origin.lists_only_itself) {
            return invalid(veto);
        }
        if let Some(path) = &origin.backup {
            self.imported = Some(backup::import(path, &self.files, self.app.app_version(), &self.schema)?);
        } else if is_implicit {
            warn!(node = self.identity.node.0, advice = "call `Builder::bootstrap`", "implicit_bootstrap");
        }
        self.bootstrap_veto = veto;
        Ok(())
    }

    /// Returns the reason why this member must not bootstrap a new group, with advice for the operator. The cause may
    /// be its block store, a failed restore or `bootstrap_if(false)`.
    fn veto(&self, origin: &GroupOrigin, bootstraps_implicitly: bool) -> Result<Option<String>, Error> {
        let member = NewMemberInfo { group: None, takes_over_store: self.takes_over_store, bootstraps_implicitly };
        if let Some(reason) = self.refusal_by_store(&member)? {
            return Ok(Some(reason));
        }
        let veto = if origin.backup.is_some() {
            None
        } else if self.has(FROM_BACKUP)? {
            Some(
                "a restore has failed here: repeat the start with `bootstrap_from`, or empty the directory to give it up",
            )
        } else if origin.bootstraps == Some(false) {
            Some(
                "`bootstrap_if(false)` forbids a new group: check the directory and its volume, list the members of the \
                 group to join, or allow the bootstrap on every listed member",
            )
        } else {
            None
        };
        Ok(veto.map(str::to_owned))
    }

    /// Fails if the block store belongs to another group. Called before the storage records the group that `genesis`
    /// defines.
    fn check_store_for(&self, genesis: &Membership) -> Result<(), Error> {
        let group = Some(group_name(genesis).map_err(failed("computing the group's name"))?);
        let member = NewMemberInfo { group, takes_over_store: self.takes_over_store, bootstraps_implicitly: false };
        let Some(reason) = self.refusal_by_store(&member)? else { return Ok(()) };
        Err(ErrorKind::Invalid.saying(format_args!("{} can't join its group: {reason}", self.files)))
    }

    fn refusal_by_store(&self, member: &NewMemberInfo) -> Result<Option<String>, Error> {
        let Some(store) = &self.store else { return Ok(None) };
        store.refusal_reason(member).map_err(failed(format!("opening the block store of {}", self.files)))
    }

    /// Applies the restore, recovery and fence options in `origin` to a storage that already has a group.
    fn resume(&mut self, genesis: Membership, origin: &GroupOrigin) -> Result<(), Error> {
        let files = self.files.as_ref();
        let node = self.identity.node;
        if origin.backup.is_some() {
            if !self.has(FROM_BACKUP)? {
                let text = format!("{files} already has a group: `bootstrap_from` needs an empty storage");
                return Err(ErrorKind::Invalid.saying(text));
            }
            warn!(node = node.0, option = "bootstrap_from", "start_option_already_applied");
        }
        let applied = self.applied.clone().unwrap_or_else(|| AppliedState::new(genesis));
        self.fenced_by = fence_file::decode(files.read(FENCED)).map_err(|error| unreadable(files, error))?;
        if let Some(lost) = &origin.lost {
            let log_state = self.log_state()?;
            recovery::force(lost, &self.identity, &applied, (self.log.as_mut(), log_state), files)?;
        }
        // Lift the fence only if `lift_fence` or `force_recovery` specifies the member that set it. An option that is
        // left in place then can't lift a later fence by another member.
        let is_lost = |by: &NodeId| origin.lost.as_ref().is_some_and(|lost| lost.contains(by));
        if let Some(by) = self.fenced_by.take_if(|by| origin.lifts_fence_of == Some(*by) || is_lost(by)) {
            let undone = lifted_fence_file::add(files.read(UNDONE), by).map_err(|error| unreadable(files, error))?;
            files.replace(UNDONE, &undone).and_then(|()| files.remove(FENCED)).map_err(self.unwritable())?;
            info!(node = node.0, peer = by.0, "removal_fence_lifted");
        }
        self.undone = lifted_fence_file::decode(files.read(UNDONE)).map_err(|error| unreadable(files, error))?;
        self.membership = membership_at_start(node, (applied.membership_index, applied.membership), self.log_state()?);
        Ok(())
    }

    /// Stores the group's initial configuration and its `version` if this storage had no group yet, and starts the log
    /// writer.
    pub(crate) fn join(
        mut self,
        genesis: Membership,
        version: Version,
        observer: Arc<ObserverSlot>,
    ) -> Result<StorageWithGroup<A>, Error> {
        let is_new = self.identity.genesis.is_none();
        if is_new {
            self.check_store_for(&genesis)?;
        }
        let has_imported_backup = self.imported.is_some();
        if let Some(imported) = self.imported.take() {
            backup::adopt(imported, &self.files, genesis.clone())?;
        }
        self.schema.record(self.files.as_ref());
        if is_new {
            if !has_imported_backup && self.has(FROM_BACKUP)? {
                self.files.remove(FROM_BACKUP).map_err(self.unwritable())?;
            }
            if self.store.is_some() {
                mark_new(self.files.as_ref()).map_err(self.unwritable())?;
            }
            versions::store(self.files.as_ref(), version.app).map_err(self.unwritable())?;
            self.identity
                .join(genesis.clone(), version.protocol, self.files.as_ref(), self.log.as_mut())
                .map_err(self.unwritable())?;
        }
        if has_imported_backup {
            self.load()?;
        } else if is_new {
            self.attach_store()?;
        }
        let log_state = self.log_state()?;
        // Report the log's last entry, so that an operator can choose the best survivor for a forced recovery. It
        // accounts for an installed snapshot too, since `load` has advanced the log to it.
        let Position { term, index } = log_state.last.position;
        info!(node = self.identity.node.0, last_term = term.0, last_index = index.0, "opened_log");
        let Self { app, applied, log, files, .. } = self;
        let applied = applied.unwrap_or_else(|| AppliedState::new(genesis));
        let active_membership = log_state.memberships.last().map_or(&applied.membership, |(_, newest)| newest).clone();
        let log = Box::new(TimedLog::new(log, observer));
        let log = if files.blocks() { LogThread::start(log) } else { LogThread::start_in_loop(log) };
        let log = log.map_err(failed(format!("opening the log in {files}")))?;
        Ok(StorageWithGroup {
            replica: AppReplica { app, applied },
            log,
            log_state,
            active_membership,
            marks: marks_of(files.read(HIGH_WATER_FILE)),
        })
    }

    fn log_state(&self) -> Result<LogState, Error> {
        let state = self.log.load(GROUP).map_err(failed(format!("opening the log in {}", self.files)))?;
        state.ok_or_else(|| lost(&self.files, "the log is missing"))
    }

    fn has(&self, name: &str) -> Result<bool, Error> {
        Ok(if_found(self.files.length(name)).map_err(|error| unreadable(self.files.as_ref(), error))?.is_some())
    }

    fn unwritable<E: core::error::Error + 'static>(&self) -> impl FnOnce(E) -> Error {
        failed(format!("writing to {}", self.files))
    }
}
