//! Three members in one process keep a common sum, with their own state machine, no payloads and a log in memory.
//!
//! **For an application, begin with `RaftNode` of `blockraft-raft`.** This example shows the layer below it, which
//! leaves storage, snapshots and identities to the program: see the contract on the crate's page.
//!
//! Run with `cargo run -p blockraft-driver --example counter`.
#![expect(clippy::print_stdout, reason = "an example speaks to its reader")]

use std::error::Error;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use blockraft_driver::{
    ApplyError, Driver, DriverConfig, DriverHandle, DriverParts, FlushError, LogThread, OpenGate, StateMachine,
    TransportOutbox,
};
use blockraft_log::{Anchor, LogStore, MemoryDisk};
use blockraft_transport::{Network, Peer, Transport};
use blockraft_types::{
    BootNonce, ChainDigest, ClusterId, Entry, EntryKind, GroupId, Incarnation, LogIndex, Membership, NodeId, Position,
    Role,
};
use bytes::Bytes;

/// Adds up the numbers in the entries, and answers each entry with the sum so far.
struct Counter {
    sum: u64,
    applied: Anchor,
    birth: Anchor,
}

impl StateMachine for Counter {
    type Output = u64;

    fn applied(&self) -> Anchor {
        self.applied
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<u64>, ApplyError> {
        let mut sums = Vec::with_capacity(entries.len());
        for Entry { head, body } in entries {
            if head.kind == EntryKind::Command {
                let number = <[u8; 8]>::try_from(&body[..])
                    .map_err(|source| ApplyError { index: head.position.index, source: Box::new(source) })?;
                self.sum = self.sum.wrapping_add(u64::from_le_bytes(number));
            }
            self.applied = Anchor { position: head.position, chain: head.chain };
            sums.push(self.sum);
        }
        Ok(sums)
    }

    fn flush(&mut self) -> Result<Anchor, FlushError> {
        // Nothing is stored, so nothing is confirmed, and the log keeps every entry.
        Ok(self.birth)
    }
}

type Member = DriverHandle<Counter, OpenGate>;

/// Every new log gets a new incarnation, so that the others notice a node that lost its data.
fn new_identity(id: u64) -> Peer {
    let incarnation = (u128::from(random()) << 64) | u128::from(random());
    Peer {
        node: NodeId(id),
        incarnation: Incarnation::from_bytes(incarnation.to_le_bytes()),
        boot: BootNonce(random()),
    }
}

fn random() -> u64 {
    RandomState::new().hash_one(0)
}

fn start(network: &Network, identity: Peer, membership: &Membership) -> Result<Member, Box<dyn Error>> {
    let group = GroupId(0);
    let cluster = ClusterId::from_bytes([7; 16]);
    let birth = Anchor { position: Position::ZERO, chain: ChainDigest::genesis(cluster, group, membership) };
    let mut log = MemoryDisk::new().open();
    log.create_group(group, birth)?;
    let node = identity.node;
    let transport: Arc<dyn Transport> = Arc::new(network.endpoint(identity));
    for (peer, _) in membership.members().filter(|(peer, _)| *peer != node) {
        transport.set_peer(peer, Some(network.address()));
    }
    let parts = DriverParts {
        node,
        group,
        membership: membership.clone(),
        membership_index: LogIndex::ZERO,
        log_sizes: Vec::new(),
        seed: random(),
        log: LogThread::start(Box::new(log))?,
        outbox: Arc::new(TransportOutbox::new(Arc::clone(&transport))),
        state_machine: Counter { sum: 0, applied: birth, birth },
        gate: OpenGate,
    };
    let member = Driver::start(DriverConfig::default(), parts)?;
    let receiver = member.clone();
    tokio::spawn(async move {
        while let Some(incoming) = transport.receive().await {
            receiver.deliver(incoming);
        }
    });
    Ok(member)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let network = Network::new();
    let identities = [1, 2, 3].map(new_identity);
    let membership = Membership::of_voters(identities.map(|peer| (peer.node, peer.incarnation)));
    let members = identities.map(|identity| start(&network, identity, &membership));
    let members = members.into_iter().collect::<Result<Vec<_>, _>>()?;

    let leader = members[0].roles().wait_for(|status| status.leader.is_some()).await?.leader.ok_or("nobody leads")?;
    let leader = members.iter().find(|member| member.node() == leader).ok_or("a stranger leads")?;
    leader.roles().wait_for(|status| status.role == Role::Leader).await?;
    println!("node {} leads", leader.node());

    for number in 1..=10_u64 {
        let committed = leader.propose(Bytes::copy_from_slice(&number.to_le_bytes())).await?;
        println!("{number} made {} at {}", committed.output, committed.position);
    }
    let index = leader.read_index().await?;
    for member in &members {
        let applied = member.wait_applied(index).await?;
        println!("node {} has applied {applied}", member.node());
    }
    for member in &members {
        member.shutdown().await;
    }
    Ok(())
}
