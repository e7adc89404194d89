//! Three members of blockraft-driver, as tasks on the clients' runtime like the nodes of the other side.

use std::sync::{Arc, OnceLock};

use anyhow::{Context, Result};
use blockraft_core::{Config, Options};
use blockraft_driver::{
    ApplyError, CompactionPolicy, Driver, DriverConfig, DriverHandle, DriverParts, FlushError, LogThread, OpenGate,
    Outbox, ReplicaOptions, SendOutcome, StateMachine,
};
use blockraft_log::{Anchor, LogStore};
use blockraft_transport::Peer;
use blockraft_types::{
    BootNonce, ChainDigest, ClusterId, Entry, EntryKind, GroupId, Incarnation, LogIndex, Membership, Message, NodeId,
    Position, Role,
};
use bytes::Bytes;
use tokio::time::{sleep_until, timeout};

use crate::drivers::plain_log::PlainLog;
use crate::drivers::{APPEND_ENTRIES_MAX, ELECTION, Group, LOG_ENTRIES_MAX, Tally};

type Member = DriverHandle<Counter, OpenGate>;

#[derive(Clone)]
pub(crate) struct Ours {
    members: Arc<OnceLock<[Member; 3]>>,
    leader: Member,
}

struct Counter {
    tally: Tally,
    applied: Anchor,
}

impl StateMachine for Counter {
    type Output = ();

    fn applied(&self) -> Anchor {
        self.applied
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<()>, ApplyError> {
        let commands = entries.iter().filter(|entry| entry.head.kind == EntryKind::Command);
        commands.for_each(|entry| self.tally.apply(&entry.body));
        if let Some(Entry { head, .. }) = entries.last() {
            self.applied = Anchor { position: head.position, chain: head.chain };
        }
        Ok(vec![(); entries.len()])
    }

    fn flush(&mut self) -> Result<Anchor, FlushError> {
        Ok(self.applied)
    }
}

/// Hands messages over by a function call.
#[derive(Debug)]
struct Calls {
    from: Peer,
    members: Arc<OnceLock<[Member; 3]>>,
}

impl Outbox for Calls {
    fn send(&self, to: NodeId, _: GroupId, message: Message, bodies: Vec<Bytes>) -> SendOutcome {
        let member = self.members.get().and_then(|members| members.iter().find(|member| member.node() == to));
        member.map_or(SendOutcome::Dropped, |member| member.receive_from(self.from, message, bodies))
    }
}

impl Group for Ours {
    async fn start(tallies: [Tally; 3]) -> Result<Self> {
        let members = Arc::new(OnceLock::new());
        let [one, two, three] = tallies;
        let one = member(1, one, &members)?;
        let two = member(2, two, &members)?;
        let three = member(3, three, &members)?;
        let members_now = members.get_or_init(|| [one, two, three]);
        let mut roles = members_now.each_ref().map(DriverHandle::roles);
        let elected = timeout(ELECTION, roles[0].wait_for(|role| role.leader.is_some())).await??.leader;
        let leads = |member: &&Member| Some(member.node()) == elected;
        let leader = members_now.iter().find(leads).context("a stranger leads")?.clone();
        timeout(ELECTION, leader.roles().wait_for(|role| role.role == Role::Leader)).await??;
        Ok(Self { members, leader })
    }

    async fn propose(&self, command: Bytes) -> Result<()> {
        self.leader.propose(command).await?;
        Ok(())
    }

    async fn stop(self) -> Result<()> {
        for member in self.members.get().into_iter().flatten() {
            member.shutdown().await;
        }
        Ok(())
    }
}

fn member(id: u64, tally: Tally, members: &Arc<OnceLock<[Member; 3]>>) -> Result<Member> {
    let node = NodeId(id);
    let group = GroupId(0);
    let cluster = ClusterId::from_bytes([7; 16]);
    let membership = Membership::of_voters((1..=3).map(|id| (NodeId(id), Incarnation::from_bytes([id as u8; 16]))));
    let birth = Anchor { position: Position::ZERO, chain: ChainDigest::genesis(cluster, group, &membership) };
    let mut log = PlainLog::default();
    log.create_group(group, birth)?;
    let log = LogThread::start_in_loop(Box::new(log))?;
    let from = Peer { node, incarnation: Incarnation::from_bytes([id as u8; 16]), boot: BootNonce(id) };
    let parts = DriverParts {
        node,
        group,
        membership,
        membership_index: LogIndex::ZERO,
        log_sizes: Vec::new(),
        seed: id,
        log,
        outbox: Arc::new(Calls { from, members: Arc::clone(members) }),
        state_machine: Counter { tally, applied: birth },
        gate: OpenGate,
    };
    let core = Config::new(Options { append_entries_max: APPEND_ENTRIES_MAX, ..Options::default() })?;
    let compaction = CompactionPolicy { entries_max: LOG_ENTRIES_MAX, ..CompactionPolicy::default() };
    let replica = ReplicaOptions { core, compaction, ..ReplicaOptions::default() };
    let config = DriverConfig { replica, ..DriverConfig::default() };
    let (member, future) = Driver::start_as_future(config, parts, |at| sleep_until(at.into()))?;
    tokio::spawn(future);
    Ok(member)
}
