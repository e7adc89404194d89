//! The options of a durable member, and its three ways to start.

use core::fmt;
use core::marker::PhantomData;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};

use blockraft_groups::Host;
use blockraft_log::{Cause, LogStore};
use blockraft_log_file::FileLog;
use blockraft_raft::internal::parse_members;
use blockraft_raft::{Builder, Error, ErrorKind, NodeId, RaftNode};
use blockraft_raft_blocks::{CidStore, StateLogic};
use blockraft_table::Table;
use blockraft_table_lsm::LsmTable;
use blockraft_transport::TransportOpener;
use tokio::task::spawn_blocking;

use crate::durable::app::{MemberLogic, NoLogic, PendingApp};
use crate::durable::default_store::{DefaultStore, ResourceShare};
use crate::durable::directory::MemberDirectory;
use crate::durable::location::{MemberLocation, MemberSlot};
use crate::durable::record::{FirstStart, NewMember};
use crate::durable::storage::{MemberStorage, OpenMode, PreparedStart, StoreChoice, TableChoice};

/// Starts a member of a replicated block store that keeps all its data in one directory.
///
/// | start | call |
/// |---|---|
/// | the first, in a new group | [`create`](Self::create) |
/// | the first, for an existing group | [`join`](Self::join) |
/// | every later one | [`open`](Self::open) |
///
/// Let the operator choose the first start, for example with a command-line flag. `open` never creates anything, so a
/// volume that isn't mounted can't become a new group.
///
/// The member uses a [`FileLog`], the [segment store](DefaultStore) and an [`LsmTable`], unless
/// you replace them. Once [`RaftNode::shutdown`] has returned, the directory can be opened again.
///
/// # Example
///
/// ```no_run
/// use blockraft::blocks::{BlockNode, StoreResult};
/// use blockraft::{DurableMember, Network, NodeId};
///
/// async fn restart(network: Network) -> StoreResult<()> {
///     let node = DurableMember::new("data", network.clone()).create(NodeId(1), "1=a:7000").await?;
///     let cid = node.put("hello world").await?;
///     node.shutdown().await;
///
///     let node = DurableMember::new("data", network).open().await?;
///     assert!(node.get(&cid).await?.is_some());
///     Ok(())
/// }
/// ```
#[must_use]
pub struct DurableMember<L = NoLogic, S = DefaultStore> {
    store: StoreChoice<S>,
    options: MemberOptions,
    logic: PhantomData<fn() -> L>,
}

/// The options that don't depend on the types of the logic and the store.
struct MemberOptions {
    location: MemberLocation,
    table: TableChoice,
    log: ChooseLog,
    steps: Vec<BuilderStep>,
    addresses: String,
    store_mode: OpenMode,
    has_metrics: bool,
}

type BuilderStep = Box<dyn FnOnce(Builder<PendingApp>) -> Builder<PendingApp> + Send>;
type ChooseLog = Box<dyn FnOnce(Builder<PendingApp>, &Path) -> Builder<PendingApp> + Send>;

impl DurableMember {
    /// A member in `directory`, which reaches the others through `transport`, such as `Quic`.
    pub fn new(directory: impl Into<PathBuf>, transport: impl TransportOpener) -> Self {
        let mut member = Self::at(MemberLocation::Directory(directory.into()), ResourceShare::WholeProcess);
        member.options.steps.push(Box::new(|builder| builder.transport(transport)));
        member
    }

    /// The member of the group `name` on `host`, which provides its directory and its transport.
    ///
    /// [`Host::delete`] deletes all its data. Its store caches less, and keeps fewer files open, than with [`new`](Self::new).
    pub fn on_host(host: &Host, name: impl Into<String>) -> Self {
        Self::at(MemberLocation::Host { host: host.clone(), name: name.into() }, ResourceShare::OneOfManyGroups)
    }

    fn at(location: MemberLocation, share: ResourceShare) -> Self {
        let options = MemberOptions {
            location,
            table: TableChoice::boxed("lsm", |path, mode| match mode {
                OpenMode::Existing => Ok(LsmTable::open_existing(path)?),
                OpenMode::CreateIfMissing => Ok(LsmTable::open(path)?),
            }),
            log: choose_log(FileLog::opener()),
            steps: Vec::new(),
            addresses: String::new(),
            store_mode: OpenMode::Existing,
            has_metrics: false,
        };
        let store = StoreChoice::new("segments", move |path, mode| DefaultStore::open(path, mode, share));
        Self { store, options, logic: PhantomData }
    }
}

impl<S: CidStore> DurableMember<NoLogic, S> {
    /// Adds the state and the commands of `L`, as [`CidBlocks::with_state`](crate::blocks::CidBlocks::with_state) does.
    ///
    /// An existing group can add them one member at a time. After that, a start without them, or with incompatible
    /// commands, fails with [`ErrorKind::Unsupported`].
    pub fn with_state<L: StateLogic>(self) -> DurableMember<L, S> {
        DurableMember { store: self.store, options: self.options, logic: PhantomData }
    }
}

impl<L: MemberLogic, S: CidStore> DurableMember<L, S> {
    /// Replaces the segment store: `with_store("flatfs", |path| Flatfs::open(path))`.
    ///
    /// `open` opens or creates a durable store at the given path in the member's directory, and may block. The directory
    /// records `kind`, a name of up to 64 letters, digits, `-` or `_`, and refuses a later start with another. The
    /// default's kind is `segments`.
    ///
    /// If `open` creates nothing at that path, the store is elsewhere. It must then refuse an unmounted volume itself, or
    /// the member refills it from the others.
    pub fn with_store<T: CidStore, E: Into<Cause>>(
        self,
        kind: impl Into<String>,
        open: impl FnOnce(&Path) -> Result<T, E> + Send + 'static,
    ) -> DurableMember<L, T> {
        let store = StoreChoice::new(kind, |path, _| open(path).map_err(Into::into));
        DurableMember { store, options: self.options, logic: PhantomData }
    }

    /// Replaces the table for the block list and the state: `with_table("redb", |path| RedbTable::open(path))`.
    ///
    /// The arguments are as for [`with_store`](Self::with_store). The default's kind is `lsm`.
    pub fn with_table<T: Table, E: Into<Cause>>(
        mut self,
        kind: impl Into<String>,
        open: impl FnOnce(&Path) -> Result<T, E> + Send + 'static,
    ) -> Self {
        self.options.table = TableChoice::boxed(kind, |path, _| open(path).map_err(Into::into));
        self
    }

    /// Replaces the Raft log: `with_log(RedbLog::opener())`. The log must be at the path that `open` is given.
    ///
    /// Each of blockraft's logs refuses the files of another, unless it is [told to migrate them](FileLog::migrating_from).
    pub fn with_log<T: LogStore>(mut self, open: impl FnOnce(&Path) -> Result<T, Cause> + Send + 'static) -> Self {
        self.options.log = choose_log(open);
        self
    }

    /// Sets other options of the [`Builder`], such as `config`, `leader_priority` or `force_recovery`. Calls add up.
    ///
    /// To restore a backup, set `bootstrap_from`, and call [`create`](Self::create) with only this member in the list.
    /// Don't set the members, the storage, the transport or `bootstrap`: the member chooses those.
    pub fn configure(mut self, step: impl FnOnce(Builder<PendingApp>) -> Builder<PendingApp> + Send + 'static) -> Self {
        self.options.steps.push(Box::new(step));
        self
    }

    /// Gives [`open`](Self::open) new addresses for this member or its peers: `"2=new-b:7000"`. Calls add up.
    ///
    /// The directory remembers the member's own address. A peer's address overrides the group's record for this start
    /// only, so also call [`RaftNode::add_member`] with each new address.
    pub fn with_addresses(mut self, list: impl AsRef<str>) -> Self {
        self.options.addresses.extend([list.as_ref(), ","]);
        self
    }

    /// Lets [`open`](Self::open) create an empty store if the store is missing, because its volume was replaced. The
    /// member then fetches all blocks from the others.
    ///
    /// The option leaves an existing store alone. Remove it after this start, or a volume that isn't mounted goes
    /// unnoticed.
    pub const fn replace_lost_store(mut self) -> Self {
        self.options.store_mode = OpenMode::CreateIfMissing;
        self
    }

    /// Reports the member's [metrics](crate::metrics), on a host with the label `group`. Install the recorder first.
    pub const fn with_metrics(mut self) -> Self {
        self.options.has_metrics = true;
        self
    }

    /// Creates the member `id` of a new group, and starts it. `members` lists the whole group, this member included:
    /// `"1=a:7000,2=b:7000,3=c:7000"`.
    ///
    /// The group bootstraps once all listed members are up, and requests wait until then. A single member bootstraps
    /// before the return, which takes five seconds.
    ///
    /// The directory must be absent or empty, except for `lost+found` and a `store` that you have put there. If the call
    /// fails or is interrupted, repeat it, unless the member [is created](Self::is_created) by then.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] if the directory is used, which it leaves unchanged. On a host, [`ErrorKind::Removed`] if
    /// a member with this or a higher id was deleted. Otherwise as [`Builder::start`].
    ///
    /// # Panics
    /// Outside of a tokio runtime with time enabled.
    pub async fn create(self, id: NodeId, members: impl AsRef<str>) -> Result<RaftNode<L::App<S>>, Error> {
        let new = NewMember::parse(FirstStart::Create, id, members.as_ref())?;
        self.start(Some(new)).await
    }

    /// Creates the member `id` for an existing group, and starts it. `members` lists this member and the current ones.
    ///
    /// It never bootstraps a group, and waits until you call [`RaftNode::add_member`] on a current member. `id` must be
    /// higher than any that the group has used.
    ///
    /// # Errors
    /// As [`create`](Self::create).
    ///
    /// # Panics
    /// Outside of a tokio runtime with time enabled.
    pub async fn join(self, id: NodeId, members: impl AsRef<str>) -> Result<RaftNode<L::App<S>>, Error> {
        let new = NewMember::parse(FirstStart::Join, id, members.as_ref())?;
        self.start(Some(new)).await
    }

    /// Starts the member that [`create`](Self::create) or [`join`](Self::join) has left in the directory.
    ///
    /// A member that has no group yet continues to wait for it. Any other finds its peers in the stored membership.
    ///
    /// # Errors
    /// These leave the directory unchanged:
    ///
    /// - [`ErrorKind::Invalid`] if it has no member, is in use, or has another kind of store or table.
    /// - [`ErrorKind::Failed`] if the store is missing. Mount it, or see [`replace_lost_store`](Self::replace_lost_store).
    /// - [`ErrorKind::DataLost`] if the identity, the log or the table is missing.
    /// - [`ErrorKind::Removed`] if the host has deleted the member.
    ///
    /// Otherwise as [`Builder::start`].
    ///
    /// # Panics
    /// Outside of a tokio runtime with time enabled.
    pub async fn open(self) -> Result<RaftNode<L::App<S>>, Error> {
        self.start(None).await
    }

    /// Whether the member has been created, so that it must be started with [`open`](Self::open).
    ///
    /// This lets a supervisor repeat a first start with the same flags. Don't create a member just because the result is
    /// false: its volume may not be mounted.
    ///
    /// # Errors
    /// The directory can't be read. On a host, also if the member is running or was deleted.
    pub fn is_created(&self) -> impl Future<Output = Result<bool, Error>> + Send + use<L, S> {
        let location = self.options.location.clone();
        async move {
            let Some(slot) = location.stored_slot().await? else { return Ok(false) };
            on_thread(move || MemberDirectory::new(slot.directory())?.has_member()).await
        }
    }

    /// Creates the member `new`, or opens the stored one.
    async fn start(self, new: Option<NewMember>) -> Result<RaftNode<L::App<S>>, Error> {
        let MemberOptions { location, table, log, steps, addresses, store_mode, has_metrics } = self.options;
        let storage = MemberStorage::new(self.store, table)?;
        let addresses = parse_members(&addresses)?;
        let slot = match &new {
            Some(_) if !addresses.is_empty() => {
                return Err(ErrorKind::Invalid.saying("`with_addresses` is for `open`: put them into the member list"));
            }
            Some(new) => location.new_slot(new.id).await?,
            None => location.existing_slot().await?,
        };
        // The thread owns the slot, so that a host can't delete the directory meanwhile if this future is dropped.
        let prepare = move || -> Result<(PreparedStart<S>, MemberSlot), Error> {
            let directory = MemberDirectory::new(slot.directory())?;
            let prepared = match new {
                Some(new) => storage.create(directory, new)?,
                None => storage.open(directory, addresses, store_mode)?,
            };
            Ok((prepared, slot))
        };
        let (PreparedStart { directory, blocks, id, members, may_bootstrap, last_step }, slot) =
            on_thread(prepare).await?;
        let builder = steps.into_iter().fold(RaftNode::builder(id, PendingApp), |builder, step| step(builder));
        let builder = log(builder, directory.path()).members(members).bootstrap_if(may_bootstrap);
        let slot = if has_metrics { slot.with_metrics() } else { slot };
        let node = slot.start(builder.with_app(L::app(blocks))).await?;
        if let Err(error) = on_thread(move || last_step.run(&directory)).await {
            node.shutdown().await;
            return Err(error);
        }
        Ok(node)
    }
}

impl<L, S> fmt::Debug for DurableMember<L, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DurableMember").field("location", &self.options.location).finish_non_exhaustive()
    }
}

fn choose_log<T: LogStore>(open: impl FnOnce(&Path) -> Result<T, Cause> + Send + 'static) -> ChooseLog {
    Box::new(|builder, directory| builder.on_disk(directory, open))
}

async fn on_thread<T: Send + 'static>(work: impl FnOnce() -> Result<T, Error> + Send + 'static) -> Result<T, Error> {
    let span = tracing::Span::current();
    match spawn_blocking(move || span.in_scope(work)).await.map_err(|error| error.try_into_panic()) {
        Ok(result) => result,
        Err(Ok(panic)) => resume_unwind(panic),
        Err(Err(_cancelled)) => Err(ErrorKind::Stopped.saying("the runtime is shutting down")),
    }
}
