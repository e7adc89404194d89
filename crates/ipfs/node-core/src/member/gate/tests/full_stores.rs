//! Three connected gates whose stores run out of space.

use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_blocks::{Block, HashCode, Multihash};
use blockraft_core::ProposalTicket;
use blockraft_driver::gate::{AppendGate, GateRefusal, ProposalAdmissionDecision};
use blockraft_types::{BootNonce, Incarnation, LogIndex, Membership, NodeId};
use tokio::sync::{mpsc, watch};

use super::{batch_of, put};
use crate::member::gate::DataPlaneAppendGate;
use crate::member::inline_pending::PendingInlineBlocks;
use crate::member::payload::BlockPayload;
use crate::payloads::effect::WriteSpaceAllowance;
use crate::payloads::input::StoreFailure;
use crate::payloads::status::StoreStatus;
use crate::payloads::{ExchangeEffect, ExchangeInput, PayloadExchange, PayloadExchangeConfig, ProcessIdentity, PutId};

struct Member {
    id: NodeId,
    gate: DataPlaneAppendGate,
    effects: mpsc::UnboundedReceiver<ExchangeEffect<BlockPayload>>,
    /// The longest new block that fits outside the reserve.
    space: usize,
    stored: BTreeSet<Multihash>,
    writes: usize,
}

impl Member {
    fn new(id: NodeId) -> Self {
        let incarnation = |id: NodeId| Incarnation::from_bytes([id.0 as u8; 16]);
        let identity = ProcessIdentity { node: id, incarnation: incarnation(id), boot: BootNonce(1) };
        let mut exchange = PayloadExchange::new(identity, PayloadExchangeConfig::for_ticks_of(10)).unwrap();
        exchange
            .step(ExchangeInput::Membership { membership: Membership::of_voters(IDS.map(|id| (id, incarnation(id)))) });
        exchange.step(ExchangeInput::ReplayFinished { applied: LogIndex::ZERO });
        IDS.into_iter().for_each(|peer| exchange.step(ExchangeInput::PeerConnected { peer }));
        let (sender, effects) = mpsc::unbounded_channel();
        let (status, _) = watch::channel(exchange.status());
        let inline = Arc::new(PendingInlineBlocks::new(1_000));
        let gate = DataPlaneAppendGate::new(exchange, LogIndex::ZERO, inline, sender, status, Arc::default());
        Self { id, gate, effects, space: 0, stored: BTreeSet::new(), writes: 0 }
    }

    fn put(&mut self, length: usize) {
        self.gate.step(ExchangeInput::Put { op: PutId(length as u64), payload: payload(length) });
    }

    fn state(&self) -> StoreStatus {
        self.gate.exchange.status().store
    }

    /// Ticks, performs the effects, and returns the resulting inputs with their receivers. Transfers get lost.
    fn tick(&mut self) -> Vec<(NodeId, ExchangeInput<BlockPayload>)> {
        drop(self.gate.tick());
        let mut inputs = Vec::new();
        while let Ok(effect) = self.effects.try_recv() {
            inputs.push(match effect {
                ExchangeEffect::Send { to, message } => (to, ExchangeInput::Message { from: self.id, message }),
                ExchangeEffect::Store { payload: BlockPayload(block), space, .. } => {
                    let name = *block.multihash();
                    self.writes += 1;
                    if space == WriteSpaceAllowance::Reserve || block.bytes().len() <= self.space {
                        self.stored.insert(name);
                    }
                    let result = self.stored.contains(&name).then_some(()).ok_or(StoreFailure::Full);
                    (self.id, ExchangeInput::Stored { name, result })
                }
                ExchangeEffect::Delete { name } => {
                    self.stored.remove(&name);
                    (self.id, ExchangeInput::Removed { name, result: Ok(()) })
                }
                ExchangeEffect::CheckRows { ticket, names } => {
                    (self.id, ExchangeInput::RowsChecked { ticket, absent: names })
                }
                _ => continue,
            });
        }
        inputs
    }
}

fn payload(length: usize) -> BlockPayload {
    BlockPayload(Block::hash(HashCode::Sha2_256, vec![7; length]))
}

/// Lets time pass, and counts the ticks after which `holds` is true of the first member.
fn run(members: &mut [Member; 3], ticks: usize, holds: impl Fn(&Member) -> bool) -> usize {
    let mut count = 0;
    for _ in 0..ticks {
        for (to, input) in members.iter_mut().flat_map(Member::tick).collect::<Vec<_>>() {
            members.iter_mut().find(|member| member.id == to).unwrap().gate.step(input);
        }
        count += usize::from(holds(&members[0]));
    }
    count
}

fn is_full(member: &Member) -> bool {
    member.state() == StoreStatus::Full
}

#[test]
fn a_store_is_full_until_the_refused_block_would_fit() {
    let mut members = IDS.map(Member::new);
    members[0].space = 999;
    members[0].put(1_000);
    members[0].put(100);
    assert_eq!(run(&mut members, 1_000, is_full), 1_000);
    assert!(members[0].writes <= 12, "a probe a second, not {}", members[0].writes);
    let small = members[0].gate.admit_proposal(ProposalTicket(1), &batch_of(put(1).1));
    assert_eq!(small, ProposalAdmissionDecision::Enter, "a shorter block may fit");

    let before = members[0].stored.clone();
    members[0].space = 1_000;
    run(&mut members, 110, is_full);
    let writes = members[0].writes;
    assert_eq!(run(&mut members, 500, is_full), 0);
    assert_eq!((&members[0].stored, members[0].writes), (&before, writes), "the probes leave nothing, and end");
    assert_eq!(members[1].writes, 0, "a store that refused nothing gets no probe");
}

#[test]
fn a_store_that_is_assumed_full_says_so_without_a_put_until_a_probe_fits() {
    let mut members = IDS.map(Member::new);
    members[0].space = 999;
    members[0].gate.call(|exchange| exchange.assume_full(1_000));
    assert_eq!(run(&mut members, 500, is_full), 500);
    assert_eq!(members[1].gate.full_peers(), [IDS[0]]);

    members[0].space = 1_000;
    run(&mut members, 110, is_full);
    assert_eq!(run(&mut members, 500, is_full), 0);
    assert!(members[0].stored.is_empty(), "the probe is reclaimed");
}

#[test]
fn a_write_to_the_reserve_is_no_sign_of_space() {
    let mut members = IDS.map(Member::new);
    members[0].gate.step(ExchangeInput::InlineApplied { index: LogIndex(1), payload: payload(1) });
    assert_eq!(run(&mut members, 500, is_full), 500);
    assert_eq!(members[0].stored.len(), 1);
}

#[test]
fn a_full_member_gives_way_only_to_a_quorum_with_space() {
    let is_obstructed = |member: &Member| member.gate.is_obstructed();
    for full in 1..=3 {
        let mut members = IDS.map(Member::new);
        members[0].put(1_000);
        let early = run(&mut members, 5, is_obstructed);
        members[1..full].iter_mut().for_each(|member| member.put(1_000));
        assert_eq!(early + run(&mut members, 1_000, is_obstructed) > 0, full == 1, "{full} are full");
        members[0].put(1_001);
        assert_eq!(run(&mut members, 200, is_obstructed) > 0, full == 1, "{full} are still full");

        members[1..].iter_mut().for_each(|member| member.space = usize::MAX);
        run(&mut members, 500, is_obstructed);
        members[0].put(1_002);
        assert!(run(&mut members, 5, is_obstructed) > 0, "the peers have room again");
    }
}

#[test]
fn small_puts_are_put_off_while_a_full_member_waits_for_news_of_its_peers() {
    let mut members = IDS.map(Member::new);
    let mut after_refusal_at = |index: usize| {
        members[index].put(1_000);
        run(&mut members, 3, is_full);
        members[0].gate.admit_proposal(ProposalTicket(1), &batch_of(put(1).1))
    };
    assert!(matches!(after_refusal_at(0), ProposalAdmissionDecision::Refuse(GateRefusal::Later(_))));
    assert_eq!(after_refusal_at(1), ProposalAdmissionDecision::Refuse(GateRefusal::NoSpace));
}

const IDS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
