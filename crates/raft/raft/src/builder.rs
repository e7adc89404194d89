//! The builder that configures and starts a member.

use core::fmt;
use core::pin::Pin;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blockraft_driver::RaftConfig;
use blockraft_log::{Cause, LogStore};
use blockraft_peers::guarded::AdmittedPeersTransport;
use blockraft_peers::known_members::KnownMembers;
use blockraft_transport::{Binding, Peer, Transport, TransportOpener};
use blockraft_types::{BootNonce, Incarnation, NodeId};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use crate::app::App;
use crate::error::{Error, ErrorKind, failed};
use crate::external::lookup::StoreLimits;
use crate::member::{MemberContext, WIRE_VERSIONS};
use crate::member_list;
use crate::node::RaftNode;
use crate::opened_storage::{GroupOrigin, OpenedStorage};
use crate::policy::{DelayedRefusalPolicy, MembershipPolicy};
use crate::schema::{MemberTypeSchema, TypeCheckMode};
use crate::shared::{SharedMemberState, StopReasonPublisher};
use crate::storage::directory::StorageDirectory;
use crate::storage::identity::{PROTOCOL, StoredMemberIdentity};
use crate::storage::memory::MemoryStorage;
use crate::tasks::ScopedTasks;

/// The options of a [`RaftNode`]. The members, a storage and a transport are required.
#[must_use]
pub struct Builder<A> {
    id: NodeId,
    app: A,
    members: String,
    config: RaftConfig,
    priority: i32,
    protocol: u32,
    origin: GroupOrigin,
    type_check: TypeCheckMode,
    accepted_changes: Vec<String>,
    storage: Option<StorageChoice>,
    transport: Option<OpenTransport>,
}

enum StorageChoice {
    Disk(PathBuf, OpenLog),
    Memory(MemoryStorage),
}

type OpenLog = Box<dyn FnOnce(&Path) -> Result<Box<dyn LogStore>, Cause> + Send>;
type OpenTransport = Box<dyn FnOnce(Binding) -> BoxFuture<io::Result<Arc<dyn Transport>>> + Send>;
type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

impl<A: App> RaftNode<A> {
    /// Creates a builder for the member `id`. Pass `app` in its initial state, before any command, or with its database
    /// opened.
    #[doc(alias = "new")]
    pub fn builder(id: NodeId, app: A) -> Builder<A> {
        let (members, config, origin) = Default::default();
        Builder {
            id,
            app,
            members,
            config,
            priority: 0,
            protocol: PROTOCOL.into(),
            origin,
            type_check: TypeCheckMode::On,
            accepted_changes: Vec::new(),
            storage: None,
            transport: None,
        }
    }
}

impl<A: App> Builder<A> {
    /// Lists members, this one included: `"1=a:7000,2=b:7000,3=c:7000"`. Further calls extend the list.
    ///
    /// Members on empty storages bootstrap a group once all of them are up and list the same ids. If a listed member has a
    /// group already, this member waits for [`RaftNode::add_member`]. Afterwards the list only gives addresses.
    ///
    /// Members that have lost their directories look like new ones, unless they have a block store that is labelled
    /// with their group. So pass [`bootstrap_if(false)`](Self::bootstrap_if) after the first start.
    #[doc(alias = "peers")]
    pub fn members(mut self, list: impl AsRef<str>) -> Self {
        self.members.extend([list.as_ref(), ","]);
        self
    }

    /// Lets this member create a group on an empty storage: alone if it lists only itself, and otherwise with all listed members.
    ///
    /// A member that has a group restarts as usual. Without this option, members bootstrap too, but a single node on
    /// disk logs a warning, and refuses a block store that isn't empty. A member never bootstraps if its block store
    /// has a group's [label](Self::take_over_store), or after a failed [restore](Self::bootstrap_from).
    ///
    /// An empty directory may be a wiped one, so a single node on disk first waits five seconds for former peers to object.
    /// If they are all down, it creates a second group. To rule that out, use [`bootstrap_if`](Self::bootstrap_if).
    #[doc(alias = "initialize", alias = "BootstrapCluster")]
    pub const fn bootstrap(self) -> Self {
        self.bootstrap_if(true)
    }

    /// As [`bootstrap`](Self::bootstrap), for a command-line flag. With `false`, no group is bootstrapped with this member,
    /// unless it [has a backup](Self::bootstrap_from).
    ///
    /// On an empty storage, it still joins a group that exists. If no listed member has a group, it stops with
    /// [`ErrorKind::Invalid`].
    pub const fn bootstrap_if(mut self, is_allowed: bool) -> Self {
        self.origin.bootstraps = Some(is_allowed);
        self
    }

    /// As [`bootstrap`](Self::bootstrap), with the state in a file from [`RaftNode::backup`].
    ///
    /// The storage and any database must be empty, and the member must list only itself. The group is a new one, so
    /// stop the old members first. Later starts with this option log a warning, and don't read the file.
    ///
    /// The group starts a trillion terms after the backup, and keeps its [version](RaftNode::group_version): with an
    /// older program, `start` fails with [`ErrorKind::Unsupported`].
    #[doc(alias = "restore", alias = "import_snapshot")]
    pub fn bootstrap_from(mut self, backup: impl Into<PathBuf>) -> Self {
        self.origin.backup = Some(backup.into());
        self
    }

    /// Lets a member on an empty storage claim a block store that has the label of another group. **That group then refuses
    /// the store.** Its blocks stay, until you adopt them or give them up.
    ///
    /// Use this option to restore a backup over the old store, or to start a new group on a copy of a store. A copy of a
    /// store of the member's own group doesn't need it.
    ///
    /// It is safe to leave the option set on later starts. A member that has a group takes over no other store, and a
    /// store whose member last started with this option isn't taken over again.
    pub const fn take_over_store(mut self) -> Self {
        self.origin.takes_over_store = true;
        self
    }

    /// Makes this member the only member of its group, after permanent quorum loss. `lost` must list all other members.
    ///
    /// Every entry in this member's log is committed. **Acknowledged commands that only the others stored are lost**,
    /// and if a majority of the old members runs again, it is a second group. Later starts with the same ids only log
    /// a warning, even after members were added. Of several survivors, choose the one with the greatest
    /// [`last_entry`](RaftNode::last_entry).
    #[doc(alias = "RecoverCluster", alias = "force_new_cluster")]
    pub fn force_recovery(mut self, lost: impl IntoIterator<Item = NodeId>) -> Self {
        self.origin.lost.get_or_insert_default().extend(lost);
        self
    }

    /// Lets this member take part again, after the forced recovery of member `by` has [fenced](RaftNode::superseded_by) it.
    ///
    /// Use this option only if that recovery was a mistake, and stop `by` first. **Commands that the recovered group has
    /// acknowledged are lost**, and if it still runs, there are two groups. The option does nothing unless the stored fence
    /// names `by`. The fence stays lifted even if `by` starts on its recovered storage again. Remove the option after this
    /// start, or it also undoes a later recovery of the same member.
    #[doc(alias = "unfence")]
    pub const fn lift_fence(mut self, by: NodeId) -> Self {
        self.origin.lifts_fence_of = Some(by);
        self
    }

    /// Starts although a stored type has changed incompatibly. `id` comes from the error that refused the change.
    ///
    /// **Existing data is not converted: it is decoded as the new type.** Use this option only if no log entry, snapshot
    /// or stored reply of any member contains the edited part. An id accepts one edit of one type, so a later edit is
    /// refused again. Call this method once for each id.
    ///
    /// The check can't see a change of meaning within the same structure: swapped tuple fields of the same type, a variant
    /// that replaces another like a renaming, or the content of [`Snapshot::of_bytes`](crate::Snapshot::of_bytes).
    ///
    /// Two other gaps are logged once, as warnings:
    ///
    /// - `type_partly_unchecked`: the check passes no made-up value to hand-written code. So in a tuple, it can't reach the
    ///   fields after one with its own `Deserialize`, or with `from`, `try_from`, `transparent` or `deserialize_with`. It
    ///   knows a few such types, among them `Bytes`, `Uuid`, `Url` and chrono's `DateTime`. Named fields have no such gap.
    /// - `types_not_compared`: data from blockraft 0.5.0 or earlier has no record of its types until its first start, so
    ///   don't edit them in the release that upgrades blockraft.
    pub fn accept_type_change(mut self, id: impl Into<String>) -> Self {
        self.accepted_changes.push(id.into());
        self
    }

    /// Turns off the [check of stored types](Self::accept_type_change). **An incompatible edit then misreads existing data.**
    ///
    /// Use this option if a `Deserialize` implementation must not run without real data, for example because it panics
    /// when the deserializer returns an error. The member forgets its recorded types, and its peers can't compare
    /// theirs with them. Commands and snapshot items are still test-decoded before they are stored. Only
    /// [`App::command_version`] then keeps a new command from older members.
    pub const fn without_type_check(mut self) -> Self {
        self.type_check = TypeCheckMode::Off;
        self
    }

    /// Keeps the member's data in a directory of its own, which is created if necessary.
    ///
    /// `open_log` opens or creates the log at the given path, as `FileLog::opener()` of `blockraft-log-file` does.
    pub fn on_disk<L: LogStore>(
        mut self,
        directory: impl Into<PathBuf>,
        open_log: impl FnOnce(&Path) -> Result<L, Cause> + Send + 'static,
    ) -> Self {
        self.storage = Some(StorageChoice::Disk(directory.into(), Box::new(|path| Ok(Box::new(open_log(path)?)))));
        self
    }

    /// Keeps the member's data in memory. The member is then one task without threads, and the application must not block.
    pub fn in_memory(mut self, storage: &MemoryStorage) -> Self {
        self.storage = Some(StorageChoice::Memory(storage.clone()));
        self
    }

    /// Chooses the transport: `Quic` of `blockraft-transport-quic`, a [`Network`](crate::Network), or your own.
    pub fn transport(mut self, opener: impl TransportOpener) -> Self {
        self.transport = Some(Box::new(|binding| Box::pin(opener.open(binding))));
        self
    }

    /// Replaces the default timeouts and limits.
    pub const fn config(mut self, config: RaftConfig) -> Self {
        self.config = config;
        self
    }

    /// Sets how much this member is preferred as the leader. The default is 0, and higher is preferred.
    ///
    /// A leader hands over to the voter with the highest priority above its own, once that voter has been healthy and
    /// up to date for three seconds. Commands wait during the transfer. This delay doubles, up to 384 seconds, whenever
    /// the voter fails to take over or leads for less than 384 seconds, so an unstable member causes few transfers. A
    /// leader that stops, is removed or can't keep up also prefers a successor of high priority.
    ///
    /// Elections ignore priorities: a member with a negative one can win, and leads while no better voter is healthy.
    /// [`RaftNode::transfer_leadership`] overrides the priorities for one term.
    #[doc(alias = "election_priority", alias = "preferred_leader")]
    pub const fn leader_priority(mut self, priority: i32) -> Self {
        self.priority = priority;
        self
    }

    /// For tests of mixed-version groups: makes this member behave like release 0.7.0, which neither announces a
    /// protocol version nor reads one.
    #[doc(hidden)]
    pub const fn with_protocol_1(mut self) -> Self {
        self.protocol = 1;
        self
    }

    /// Replaces the application and keeps all options, for a caller that collects them before it opens the application.
    #[doc(hidden)]
    pub fn with_app<B: App>(self, app: B) -> Builder<B> {
        Builder {
            id: self.id,
            app,
            members: self.members,
            config: self.config,
            priority: self.priority,
            protocol: self.protocol,
            origin: self.origin,
            type_check: self.type_check,
            accepted_changes: self.accepted_changes,
            storage: self.storage,
            transport: self.transport,
        }
    }

    /// Loads the stored state, and starts the member as a task of the current runtime.
    ///
    /// A member on an empty storage finds its group afterwards, and requests wait meanwhile. A single node on disk
    /// creates its group before the return, which takes five seconds. Watch [`RaftNode::stopped`] for later failures.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`], [`ErrorKind::Failed`], [`ErrorKind::StorageFull`], [`ErrorKind::DataLost`] or
    /// [`ErrorKind::Removed`];
    /// [`ErrorKind::Unsupported`] if the program is older than the [group version](RaftNode::group_version), or if
    /// its command or reply [type has changed](Self::accept_type_change).
    ///
    /// # Panics
    /// Outside of a tokio runtime with time enabled.
    pub async fn start(self) -> Result<RaftNode<A>, Error> {
        self.start_with(rand::make_rng(), |member| drop(tokio::spawn(member))).await
    }

    /// As `start`, for simulations. `rng` is the member's only source of randomness. `spawn` receives the member's
    /// task, and dropping that future simulates a crash.
    #[doc(hidden)]
    pub async fn start_with(self, mut rng: StdRng, spawn: impl FnOnce(BoxFuture<()>)) -> Result<RaftNode<A>, Error> {
        let Self {
            protocol,
            id,
            app,
            members,
            config,
            priority,
            mut origin,
            type_check,
            accepted_changes,
            storage,
            transport,
        } = self;
        let missing = |advice: &str| ErrorKind::Invalid.saying(advice);
        let storage = storage.ok_or_else(|| missing("choose a storage with `on_disk` or `in_memory`"))?;
        let open_transport = transport.ok_or_else(|| missing("choose a transport with `transport`"))?;
        let listed = member_list::parse(&members)?;
        let address = listed.get(&id).ok_or_else(|| missing(&format!("the list of members needs `{id}=host:port`")))?;
        let request_timeout = config.request_timeout;
        let limits = StoreLimits { request_timeout, max_log_bytes: config.max_log_bytes };
        let config = config.driver_config().map_err(|error| ErrorKind::Invalid.saying(error))?;

        let new = StoredMemberIdentity { node: id, incarnation: Incarnation::from_bytes(rng.random()), genesis: None };
        let (in_use, directory_is_free) = oneshot::channel();
        origin.lists_only_itself = listed.len() == 1;
        let has_backup = origin.backup.is_some();
        let may_bootstrap = origin.bootstraps != Some(false);
        let schema = Arc::new(MemberTypeSchema::new(&app, type_check, accepted_changes));
        let opened = storage.open(app, new, origin, Arc::clone(&schema), limits, in_use).await?;
        let own = Peer { node: id, incarnation: opened.identity.incarnation, boot: BootNonce(rng.random()) };
        let known = Arc::new(KnownMembers::new(opened.membership.clone()));
        let policy = Arc::new(MembershipPolicy::new(Arc::clone(&known)));
        let late_policy = Arc::new(DelayedRefusalPolicy::new(Arc::clone(&policy)));
        let transport = open_transport(Binding::new(own, address.clone(), late_policy)).await;
        let transport = transport.map_err(failed("opening the transport"))?;
        let transport =
            Arc::new(AdmittedPeersTransport::new(transport, Arc::<MembershipPolicy>::clone(&policy), WIRE_VERSIONS));

        let shared = Arc::new(SharedMemberState::new(own, request_timeout, schema, opened.app.external_data()));
        let node = RaftNode::new(Arc::clone(&shared));
        let needs_no_peer =
            opened.identity.genesis.is_some() || has_backup || listed.len() == 1 && opened.files.blocks();
        let reason = ErrorKind::Failed.saying("this member's task has panicked, or its runtime has shut down");
        let mut notice = StopReasonPublisher { shared: Arc::clone(&shared), reason };
        let files = Arc::clone(&opened.files);
        spawn(Box::pin(async move {
            let run = |tasks| {
                MemberContext {
                    protocol,
                    own,
                    listed,
                    may_bootstrap,
                    config,
                    priority,
                    shared,
                    files,
                    transport,
                    known,
                    policy,
                    tasks,
                }
                .run(opened)
            };
            notice.reason = ScopedTasks::run(run).await;
            let _dropped = directory_is_free.await;
            drop(notice);
        }));
        if needs_no_peer {
            node.until_running().await?;
        }
        Ok(node)
    }
}

impl StorageChoice {
    async fn open<A: App>(
        self,
        app: A,
        new: StoredMemberIdentity,
        origin: GroupOrigin,
        schema: Arc<MemberTypeSchema>,
        limits: StoreLimits,
        in_use: oneshot::Sender<()>,
    ) -> Result<OpenedStorage<A>, Error> {
        match self {
            Self::Memory(storage) => {
                let (files, log) = storage.open();
                OpenedStorage::new(app, files, Box::new(log), new, &origin, schema, limits)
            }
            Self::Disk(path, open_log) => {
                let open = move || {
                    let what = format!("opening {}", path.display());
                    let directory = StorageDirectory::open(&path, in_use).map_err(failed(&what))?;
                    let log =
                        open_log(&directory.log_path()).map_err(|error| ErrorKind::Failed.because(what, &*error))?;
                    OpenedStorage::new(app, Arc::new(directory), log, new, &origin, schema, limits)
                };
                let span = tracing::Span::current();
                spawn_blocking(move || span.in_scope(open)).await.map_err(failed("loading the state"))?
            }
        }
    }
}

impl<A> fmt::Debug for Builder<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder").field("id", &self.id).field("members", &self.members).finish_non_exhaustive()
    }
}
