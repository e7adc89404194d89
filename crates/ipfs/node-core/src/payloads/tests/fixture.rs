//! An exchange driven by the test: the test reports events and checks the effects.

use blockraft_blocks::{HashCode, Multihash};
use blockraft_types::{BootNonce, Incarnation, LogIndex, Membership, NodeId, Position, RemoteRequestId, Term};

use crate::payloads::message::{ExchangeMessage, PayloadPushAnnouncement, PayloadPushReceipt, PayloadPushResult};
use crate::payloads::{
    BlockDescriptor, BulkTransferHeader, EntryBlocks, ExchangeEffect, ExchangeInput, PayloadExchange,
    PayloadExchangeConfig, ProcessIdentity,
};

pub(super) const ME: NodeId = NodeId(1);
pub(super) const B: NodeId = NodeId(2);
pub(super) const C: NodeId = NodeId(3);

#[derive(Debug)]
pub(super) struct Fixture {
    pub(super) exchange: PayloadExchange<BlockDescriptor>,
}

impl Fixture {
    /// Node 1 of three connected voters, after replay, with `leader` as the leader of term 1.
    pub(super) fn led_by(leader: NodeId) -> Self {
        Self::with(leader, config())
    }

    pub(super) fn with(leader: NodeId, config: PayloadExchangeConfig) -> Self {
        let mut fixture = Self::starting(config);
        fixture.step(ExchangeInput::ReplayFinished { applied: LogIndex::ZERO });
        fixture.step(ExchangeInput::Leader { term: Term(1), leader: Some(leader) });
        // The sweep finds an empty store.
        fixture.step(ExchangeInput::Tick);
        fixture.step(ExchangeInput::StoreListed { entries: Vec::new(), next: None });
        fixture.effects();
        fixture
    }

    /// The same node before replay.
    pub(super) fn starting(config: PayloadExchangeConfig) -> Self {
        let identity = ProcessIdentity { node: ME, incarnation: incarnation(ME), boot: BootNonce(7) };
        let exchange = PayloadExchange::new(identity, config).expect("the bounds of the tests fit together");
        let mut fixture = Self { exchange };
        fixture.step(ExchangeInput::Membership { membership: voters(&[ME, B, C]) });
        fixture.step(ExchangeInput::PeerConnected { peer: B });
        fixture.step(ExchangeInput::PeerConnected { peer: C });
        fixture
    }

    pub(super) fn step(&mut self, input: ExchangeInput<BlockDescriptor>) {
        self.exchange.step(input);
    }

    pub(super) fn effects(&mut self) -> Vec<ExchangeEffect<BlockDescriptor>> {
        self.exchange.take_effects()
    }

    pub(super) fn ticks(&mut self, count: u64) {
        for _ in 0..count {
            self.step(ExchangeInput::Tick);
        }
    }

    pub(super) fn stored(&mut self, block: BlockDescriptor) {
        self.step(ExchangeInput::Stored { name: block.name, result: Ok(()) });
    }

    /// Reports a push of `block` by `from` with the ticket `counter`.
    pub(super) fn pushed(&mut self, from: NodeId, block: BlockDescriptor, counter: u64) {
        let header = BulkTransferHeader::Push { ticket: ticket_of(from, counter), name: block.name };
        self.step(ExchangeInput::Arrived { from, header, payload: block });
    }

    pub(super) fn announced(&mut self, from: NodeId, block: BlockDescriptor) {
        let push = PayloadPushAnnouncement { ticket: ticket_of(from, 1), name: block.name, length: block.length };
        self.step(ExchangeInput::Message { from, message: ExchangeMessage::PushBegun(push) });
    }

    /// Makes `block` a staged block of this node, and discards the effects.
    pub(super) fn staged(&mut self, block: BlockDescriptor) {
        self.pushed(B, block, 99);
        self.stored(block);
        self.effects();
    }

    pub(super) fn receipt(
        &mut self,
        from: NodeId,
        ticket: RemoteRequestId,
        block: BlockDescriptor,
        verdict: PayloadPushResult,
    ) {
        let receipt = PayloadPushReceipt { ticket, name: block.name, length: block.length, verdict };
        self.step(ExchangeInput::Message { from, message: ExchangeMessage::Receipt(receipt) });
    }

    pub(super) fn appended(&mut self, index: u64, names: &[BlockDescriptor]) {
        self.step(ExchangeInput::Appended { position: at(1, index), names: names.to_vec() });
    }

    pub(super) fn applied(&mut self, index: u64, created: &[BlockDescriptor], deleted: &[BlockDescriptor]) {
        let names = |blocks: &[BlockDescriptor]| blocks.iter().map(|block| block.name).collect();
        let created = names(created);
        let deleted = names(deleted);
        self.step(ExchangeInput::Applied { index: LogIndex(index), created, deleted });
    }

    pub(super) fn compacted(&mut self, through: u64) {
        self.step(ExchangeInput::Compacted { through: LogIndex(through) });
    }

    /// Offers entries at consecutive indexes from `first` on, with one block per entry.
    pub(super) fn offer(&mut self, first: u64, blocks: &[BlockDescriptor]) -> usize {
        let entries: Vec<EntryBlocks> = (first..)
            .zip(blocks)
            .map(|(index, block)| EntryBlocks { position: at(1, index), names: vec![*block] })
            .collect();
        self.exchange.reserve_append(&entries)
    }

    /// Responds to every stat with "no such block", and returns the other effects.
    pub(super) fn store_knows_nothing(&mut self) -> Vec<ExchangeEffect<BlockDescriptor>> {
        let mut others = Vec::new();
        loop {
            let effects = self.effects();
            if effects.is_empty() {
                return others;
            }
            for effect in effects {
                match effect {
                    ExchangeEffect::Stat { name } => self.step(ExchangeInput::Statted { name, length: None }),
                    other => others.push(other),
                }
            }
        }
    }

    /// Ticks until the rows of due blocks are queried, and responds that no row exists.
    pub(super) fn rows_are_absent(&mut self, ticks: u64) -> Vec<ExchangeEffect<BlockDescriptor>> {
        self.ticks(ticks);
        let mut others = Vec::new();
        for effect in self.effects() {
            match effect {
                ExchangeEffect::CheckRows { ticket, names } => {
                    self.step(ExchangeInput::RowsChecked { ticket, absent: names });
                }
                other => others.push(other),
            }
        }
        others.extend(self.effects());
        others
    }
}

pub(super) fn config() -> PayloadExchangeConfig {
    PayloadExchangeConfig {
        grace_ticks: 100,
        put_ticks_max: 40,
        push_ticks_max: 10,
        retry_ticks: 2,
        ..PayloadExchangeConfig::for_ticks_of(100)
    }
}

/// A block of 100 bytes.
pub(super) fn block(number: u64) -> BlockDescriptor {
    BlockDescriptor { name: Multihash::of(HashCode::Sha2_256, &number.to_le_bytes()), length: 100 }
}

pub(super) fn at(term: u64, index: u64) -> Position {
    Position { term: Term(term), index: LogIndex(index) }
}

pub(super) fn voters(nodes: &[NodeId]) -> Membership {
    Membership::of_voters(nodes.iter().map(|node| (*node, incarnation(*node))))
}

pub(super) fn incarnation(node: NodeId) -> Incarnation {
    Incarnation::from_bytes([node.0 as u8; 16])
}

pub(super) fn ticket_of(node: NodeId, counter: u64) -> RemoteRequestId {
    RemoteRequestId { incarnation: incarnation(node), boot: BootNonce(7), counter }
}

/// The tickets of the pushes to `peer` among `effects`, in order.
pub(super) fn pushes(
    effects: &[ExchangeEffect<BlockDescriptor>],
    peer: NodeId,
) -> Vec<(RemoteRequestId, BlockDescriptor)> {
    let push = |effect: &ExchangeEffect<BlockDescriptor>| match effect {
        ExchangeEffect::Push { to, ticket, payload } if *to == peer => Some((*ticket, *payload)),
        _ => None,
    };
    effects.iter().filter_map(push).collect()
}

/// The fetches among `effects`: peer, ticket and name.
pub(super) fn fetches(effects: &[ExchangeEffect<BlockDescriptor>]) -> Vec<(NodeId, RemoteRequestId, Multihash)> {
    let fetch = |effect: &ExchangeEffect<BlockDescriptor>| match effect {
        ExchangeEffect::Send { to, message: ExchangeMessage::Fetch(fetch) } => Some((*to, fetch.ticket, fetch.name)),
        _ => None,
    };
    effects.iter().filter_map(fetch).collect()
}

pub(super) fn receipts(effects: &[ExchangeEffect<BlockDescriptor>]) -> Vec<(NodeId, PayloadPushResult)> {
    let receipt = |effect: &ExchangeEffect<BlockDescriptor>| match effect {
        ExchangeEffect::Send { to, message: ExchangeMessage::Receipt(receipt) } => Some((*to, receipt.verdict)),
        _ => None,
    };
    effects.iter().filter_map(receipt).collect()
}

pub(super) fn deletes(effects: &[ExchangeEffect<BlockDescriptor>]) -> Vec<Multihash> {
    let delete = |effect: &ExchangeEffect<BlockDescriptor>| match effect {
        ExchangeEffect::Delete { name } => Some(*name),
        _ => None,
    };
    effects.iter().filter_map(delete).collect()
}

pub(super) fn stores(effects: &[ExchangeEffect<BlockDescriptor>]) -> Vec<BlockDescriptor> {
    let store = |effect: &ExchangeEffect<BlockDescriptor>| match effect {
        ExchangeEffect::Store { payload, .. } => Some(*payload),
        _ => None,
    };
    effects.iter().filter_map(store).collect()
}
