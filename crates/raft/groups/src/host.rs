//! A process that runs members of many groups.

use core::fmt;
use std::panic::resume_unwind;
use std::path::PathBuf;
use std::sync::Arc;

use blockraft_transport::{Binding, IdentityPolicy, IdentityRefusal, Peer, PeerAddress, TransportOpener};
use blockraft_types::{BootNonce, Incarnation, NodeId};
use parking_lot::Mutex;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::claim::{ExclusiveGroupLock, SharedHost};
use crate::error::Error;
use crate::group::Group;
use crate::registry::{GroupRegistry, check_name};
use crate::router::HostMessageRouter;
use crate::state::HostState;

/// The id of a host, above 0. It is unrelated to the ids of the members that the host runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[expect(clippy::exhaustive_structs, reason = "an id is one number")]
pub struct HostId(pub u64);

/// Runs at most one member of each group, and carries the traffic of all of them over one transport.
///
/// Clones are handles of the same host. It stops when its last handle is dropped and its last member has stopped.
#[derive(Clone, Debug)]
pub struct Host {
    id: HostId,
    address: PeerAddress,
    shared: Arc<SharedHost>,
    /// Whether blocking disk work runs on separate threads. False in simulations, which run without threads.
    has_threads: bool,
}

impl Host {
    /// Starts the host `id`, which the other hosts reach at `address`. `directory` is created if necessary.
    ///
    /// # Errors
    /// [`Error::Invalid`], [`Error::Directory`] or [`Error::Transport`].
    ///
    /// # Panics
    /// Outside of a tokio runtime with time enabled.
    pub async fn start(
        id: HostId,
        address: impl fmt::Display,
        directory: impl Into<PathBuf>,
        transport: impl TransportOpener,
    ) -> Result<Self, Error> {
        let address = parse_host(id, address)?;
        let directory = directory.into();
        let registry = on_thread(move || GroupRegistry::open(&directory)).await?;
        let host = Self::start_on(id, address, registry, transport, BootNonce(rand::random())).await?;
        Ok(Self { has_threads: true, ..host })
    }

    pub(crate) async fn start_on(
        id: HostId,
        address: PeerAddress,
        registry: GroupRegistry,
        transport: impl TransportOpener,
        boot: BootNonce,
    ) -> Result<Self, Error> {
        let own = Peer { node: NodeId(id.0), incarnation: HOST_INCARNATION, boot };
        let opened = transport.open(Binding::new(own, address.clone(), Arc::new(HostIdentityPolicy::default()))).await;
        let state = HostState { own_address: address.to_string(), newest_channel: boot.0, ..HostState::default() };
        let router =
            Arc::new(HostMessageRouter { transport: opened.map_err(Error::Transport)?, state: Mutex::new(state) });
        let stop = CancellationToken::new();
        let shared = SharedHost {
            router: Arc::clone(&router),
            registry,
            claimed: Mutex::default(),
            _stop: stop.clone().drop_guard(),
        };
        tokio::spawn(async move {
            stop.run_until_cancelled(router.run()).await;
            router.close().await;
        });
        Ok(Self { id, address, shared: Arc::new(shared), has_threads: false })
    }

    /// Connects to the host `id`, or changes its address. An application may call this for every host, including this
    /// one.
    ///
    /// A member's address is its host's address, written exactly as in this call and in that host's
    /// [`start`](Self::start). The members of a host that wasn't added with its address are refused.
    ///
    /// # Errors
    /// [`Error::Invalid`], also if another host has the address.
    pub fn add_host(&self, id: HostId, address: impl fmt::Display) -> Result<(), Error> {
        let address = parse_host(id, address)?;
        let host = NodeId(id.0);
        let router = &self.shared.router;
        let mut state = router.state.lock();
        let owner = if address == self.address { Some(NodeId(self.id.0)) } else { state.hosts.get(&address).copied() };
        match owner {
            Some(owner) if owner == host => Ok(()),
            Some(owner) => Err(Error::Invalid(format!("host {owner} already uses {address}: choose another address"))),
            None if id == self.id => Err(Error::Invalid(format!("this host is at {}, not {address}", self.address))),
            None => {
                state.hosts.retain(|_, known| *known != host);
                state.hosts.insert(address.clone(), host);
                state.dialled.insert(host);
                router.transport.set_peer(host, Some(address));
                Ok(())
            }
        }
    }

    /// Disconnects from the host `id`, stops dialling it, and refuses its members. Members that their groups have
    /// removed are still notified of the removal.
    pub fn remove_host(&self, id: HostId) {
        let router = &self.shared.router;
        let mut state = router.state.lock();
        state.hosts.retain(|_, known| known.0 != id.0);
        router.transport.set_peer(NodeId(id.0), None);
    }

    /// Prepares the start of `member` of the group `name`, and stores that member on this host if it is new.
    ///
    /// A name has 1 to 100 lower-case ASCII letters, digits, `-`, `_` or `.`.
    ///
    /// # Errors
    /// [`Error::Deleted`] unless `member` is higher than the last deleted member of the group, so a deleted group can't
    /// bootstrap again. Also [`Error::Invalid`], [`Error::InUse`], [`Error::OtherMember`] and [`Error::Directory`].
    pub async fn group(&self, name: &str, member: NodeId) -> Result<Group, Error> {
        if member.0 == 0 {
            return Err(Error::Invalid("a member's id must be above 0".to_owned()));
        }
        self.with_claim(name, move |claim| {
            let directory = claim.host.registry.add(&claim.group, member)?;
            Ok(Group { claim, member, directory, has_metrics: false })
        })
        .await
    }

    /// As [`group`](Self::group), for the member that this host stores; `None` if it has none. Stores nothing.
    #[doc(hidden)]
    pub async fn stored_group(&self, name: &str) -> Result<Option<Group>, Error> {
        self.with_claim(name, |claim| {
            let stored = claim.host.registry.find(&claim.group)?;
            Ok(stored.map(|(member, directory)| Group { claim, member, directory, has_metrics: false }))
        })
        .await
    }

    /// Returns the names of the stored groups, each with its member's id. Use it to start them again after a restart.
    ///
    /// A stored member that has never joined or bootstrapped its group, such as after a failed restore, isn't listed.
    /// The call reads the disk.
    #[must_use]
    pub fn groups(&self) -> Vec<(String, NodeId)> {
        self.shared.registry.members()
    }

    /// **Deletes all data of `member` of the group `name`**, and records the deletion permanently. The call can be
    /// repeated, and never deletes a later member.
    ///
    /// If the group continues on other hosts, remove this member from the group first. Otherwise, delete the group's
    /// member on every host.
    ///
    /// # Errors
    /// [`Error::InUse`] until the member has stopped, [`Error::OtherMember`], [`Error::Directory`], or [`Error::Invalid`] if
    /// this host has never stored the member.
    pub async fn delete(&self, name: &str, member: NodeId) -> Result<(), Error> {
        self.with_claim(name, move |claim| claim.host.registry.delete(&claim.group, member)).await
    }

    /// Closes the transport, which frees the host's address. Shut the members down first, or they stop with a failure.
    ///
    /// The directory is free once all handles of the host are dropped too.
    pub async fn shutdown(self) {
        self.shared.router.close().await;
    }

    /// Runs `work` with the exclusive lock on the group `name`. The lock is held until `work` has finished, even if the
    /// caller drops the future.
    async fn with_claim<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(ExclusiveGroupLock) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        check_name(name)?;
        let claim =
            ExclusiveGroupLock::take(&self.shared, name).ok_or_else(|| Error::InUse { group: name.to_owned() })?;
        if self.has_threads { on_thread(|| work(claim)).await } else { work(claim) }
    }
}

async fn on_thread<T: Send + 'static>(work: impl FnOnce() -> Result<T, Error> + Send + 'static) -> Result<T, Error> {
    spawn_blocking(work).await.unwrap_or_else(|error| resume_unwind(error.into_panic()))
}

fn parse_host(id: HostId, address: impl fmt::Display) -> Result<PeerAddress, Error> {
    if id.0 == 0 {
        return Err(Error::Invalid("a host's id must be above 0".to_owned()));
    }
    address.to_string().trim().parse().map_err(|error| Error::Invalid(format!("the address of host {}: {error}", id.0)))
}

/// The identity policy for connections between hosts. It keeps another process from taking over a host's connections,
/// and with them the traffic of all its groups.
#[derive(Debug, Default)]
struct HostIdentityPolicy {
    last_refused: Mutex<Option<Peer>>,
}

impl IdentityPolicy for HostIdentityPolicy {
    /// Admits any host, but refuses a standalone `RaftNode`. Hosts need no further check, since each group's members
    /// verify each other.
    fn admit(&self, peer: Peer) -> Result<(), IdentityRefusal> {
        if peer.incarnation == HOST_INCARNATION { Ok(()) } else { Err(IdentityRefusal::OtherIncarnation) }
    }

    fn admit_beside(&self, newcomer: Peer, _running: Peer) -> Result<(), IdentityRefusal> {
        if self.last_refused.lock().replace(newcomer) != Some(newcomer) {
            warn!(host = newcomer.node.0, "refused_second_process_of_host");
        }
        Err(IdentityRefusal::Superseded)
    }
}

/// The incarnation shared by all hosts. A host itself has no data that its peers rely on, so one with a new disk may
/// keep its id.
pub(crate) const HOST_INCARNATION: Incarnation = Incarnation::from_bytes(*b"blockraft host 1");
