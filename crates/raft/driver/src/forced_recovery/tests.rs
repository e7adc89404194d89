//! A survivor of three members continues alone with the whole log.

use std::collections::BTreeSet;

use blockraft_core::{Config, Input, PositionWithDigest, Raft, RestoreError};
use blockraft_log::{Anchor, LogStore, LogWriteBatch, MemoryDisk, MemoryLog, SyncBehavior};
use blockraft_types::message::{
    CampaignId, CampaignReason, ElectionPhase, Heartbeat, ReadRound, RequestVote, VoteVerdict,
};
use blockraft_types::{
    BodyDigest, ChainDigest, ClusterId, Entry, EntryKind, EntryMetadata, GroupId, HardState, Incarnation, LogIndex,
    LostLogTail, Membership, Message, NodeId, PersistBatchNumber, PersistTicket, Position, Role, Term,
};
use bytes::Bytes;

use super::{ForcedRecoveryBatch, ForcedRecoveryPlan, ForcedRecoveryRefusal, SurvivorState, TERMS_AHEAD, append};
use crate::restore::{PersistedState, restore};

const GROUP: GroupId = GroupId(0);
const SURVIVOR: NodeId = NodeId(1);

#[test]
fn the_survivor_alone_votes_in_a_term_of_its_own_and_all_others_are_removed() {
    let log = Log::of(voters([1, 2, 3])).holding([blank(4), blank(5)]);
    let ForcedRecoveryBatch { hard_state, entry, removed } = log.succession([2, 3]);
    let term = Term(5 + TERMS_AHEAD);
    assert_eq!(entry.head.position, Position { term, index: LogIndex(3) });
    assert_eq!(hard_state, HardState { term, voted_for: Some(SURVIVOR) });
    assert_eq!(removed, nodes([2, 3]));
    let alone = Membership { removed_through: Some(NodeId(3)), ..voters([1]) };
    assert_eq!(entry.head.kind, EntryKind::Membership(Box::new(alone)));
    assert!(entry.head.follows(log.survivor_state().chain));
}

#[test]
fn a_vote_in_a_later_term_than_the_last_entry_counts_as_seen() {
    let mut log = Log::of(voters([1, 2, 3])).holding([blank(4)]);
    log.persist(Some(HardState { term: Term(9), voted_for: Some(NodeId(2)) }), Vec::new());
    assert_eq!(log.succession([2, 3]).hard_state.term, Term(9 + TERMS_AHEAD));
}

/// Any of the entries may have been acknowledged, so all entries stay.
#[test]
fn it_leads_after_its_next_start_and_commits_the_whole_log_before_it() {
    let mut log = Log::of(voters([1, 2, 3])).holding([blank(4), blank(5), blank(5)]);
    log.recover([2, 3]);
    let mut raft = log.start();
    let told = log.run_until_it_leads(&mut raft);
    assert_eq!(raft.commit_index(), LogIndex(5), "three entries, the configuration, and what the leader begins with");
    assert!(told.is_empty(), "there is nobody to tell: {told:?}");
}

#[test]
fn before_that_it_would_never_lead() {
    let log = Log::of(voters([1, 2, 3])).holding([blank(4)]);
    let mut raft = log.start();
    (0..1_000).for_each(|_| raft.step(Input::Tick));
    assert_ne!(raft.status().role, Role::Leader);
}

#[test]
fn a_lost_member_that_comes_back_gets_no_vote_and_is_not_listened_to() {
    let mut log = Log::of(voters([1, 2, 3])).holding([blank(4)]);
    log.recover([2, 3]);
    let mut raft = log.start();
    log.run_until_it_leads(&mut raft);
    let term = raft.status().hard_state.term;
    let committed = raft.commit_index();
    let last = Position { term: Term(700), index: LogIndex(800) };
    let campaign = CampaignId(1);
    let reason = CampaignReason::Timeout;
    let ask = |ballot| Message::RequestVote(RequestVote { term: last.term, ballot, campaign, reason, last });
    let round = ReadRound(1);
    let commit = LogIndex(1);
    let lead = Message::Heartbeat(Heartbeat { term: last.term, round, commit, held_by_all: LogIndex::ZERO });
    for message in [ask(ElectionPhase::PreVote), ask(ElectionPhase::Vote), lead] {
        raft.step(Input::Message { from: NodeId(2), message });
        let responses = log.perform(&mut raft);
        let granted = |response: &Message| matches!(response, Message::RequestVoteReply(reply) if reply.verdict == VoteVerdict::Granted);
        assert!(!responses.iter().any(granted), "{responses:?}");
    }
    assert_eq!(
        (raft.status().role, raft.status().hard_state.term, raft.commit_index()),
        (Role::Leader, term, committed)
    );
}

#[test]
fn repeated_it_is_so_already_and_nothing_is_appended() {
    let mut log = Log::of(voters([1, 2, 3])).holding([blank(4)]);
    log.recover([2, 3]);
    assert_eq!(log.survivor_state().plan(&nodes([2, 3])), Ok(ForcedRecoveryPlan::AlreadySo));
    assert_eq!(log.survivor_state().plan(&nodes([3])), Ok(ForcedRecoveryPlan::AlreadySo));
}

#[test]
fn after_a_power_cut_in_the_middle_it_is_done_from_the_same_log_again() {
    let mut log = Log::of(voters([1, 2, 3])).holding([blank(4)]);
    let before = log.succession([2, 3]);
    log.disk.set_syncs(SyncBehavior::Swallowed);
    log.recover([2, 3]);
    log.disk.cut_power();
    log.disk.set_syncs(SyncBehavior::Honoured);
    log.store = log.disk.open();
    assert_eq!(log.succession([2, 3]), before);
    log.recover([2, 3]);
    log.disk.cut_power();
    log.store = log.disk.open();
    assert_eq!(log.survivor_state().plan(&nodes([2, 3])), Ok(ForcedRecoveryPlan::AlreadySo));
}

#[test]
fn members_that_the_survivor_never_heard_of_are_removed_as_well() {
    let log = Log::of(voters([1, 2, 3])).holding([blank(4)]);
    let ForcedRecoveryBatch { entry, removed, .. } = log.succession([2, 3, 5]);
    assert_eq!(removed, nodes([2, 3, 5]));
    let EntryKind::Membership(alone) = entry.head.kind else { panic!("a configuration") };
    assert_eq!(alone.next_id(), NodeId(6));
    assert!(alone.is_removed(NodeId(4)), "ids are given in order, so this one was given too");
}

#[test]
fn a_joint_configuration_that_was_never_committed_gives_way_and_its_ids_are_used_up() {
    let joint = Membership { outgoing: voters([1, 2, 3]).voters, ..voters([1, 4, 5]) };
    let log = Log::of(voters([1, 2, 3])).holding([blank(4), (4, EntryKind::Membership(Box::new(joint)))]);
    let ForcedRecoveryBatch { entry, removed, .. } = log.succession([2, 3]);
    assert_eq!(removed, nodes([2, 3, 4, 5]));
    assert_eq!(
        entry.head.kind,
        EntryKind::Membership(Box::new(Membership { removed_through: Some(NodeId(5)), ..voters([1]) }))
    );
}

/// After an ordinary change, the leader sends its log to the removed members, to tell them of the change.
#[test]
fn a_recovery_in_the_middle_of_a_change_to_one_voter_is_no_end_of_that_change() {
    let joint = Membership { outgoing: voters([1, 2, 3]).voters, ..voters([1]) };
    let mut log = Log::of(voters([1, 2, 3])).holding([(1, EntryKind::Membership(Box::new(joint)))]);
    let alone = Membership { removed_through: Some(NodeId(4)), ..voters([1]) };
    assert_eq!(log.succession([2, 3]).entry.head.kind, EntryKind::Membership(Box::new(alone)));
    log.recover([2, 3]);
    let mut raft = log.start();
    let sent = log.run_until_it_leads(&mut raft);
    assert!(sent.is_empty(), "it speaks to nobody: {sent:?}");
}

#[test]
fn ids_that_were_removed_long_ago_stay_so_and_only_the_survivors_address_is_kept() {
    let before = Membership {
        removed_through: Some(NodeId(9)),
        addresses: [(SURVIVOR, "a:1".to_owned()), (NodeId(2), "b:1".to_owned())].into(),
        ..voters([1, 2, 3])
    };
    let EntryKind::Membership(alone) = Log::of(before).succession([2, 3]).entry.head.kind else { panic!("it is one") };
    assert_eq!(alone.removed_through, Some(NodeId(9)));
    assert_eq!(alone.addresses, [(SURVIVOR, "a:1".to_owned())].into());
}

#[test]
fn a_learner_may_be_the_survivor() {
    let members = Membership { learners: voters([1]).voters, ..voters([2, 3]) };
    let removed = Log::of(members).succession([2, 3]).removed;
    assert_eq!(removed, nodes([2, 3]));
}

#[test]
fn it_is_refused_as_long_as_those_who_are_left_can_elect_a_leader() {
    let quorum = |left: &[u64]| Err(ForcedRecoveryRefusal::QuorumLeft { voters: nodes(left.iter().copied()) });
    assert_eq!(Log::of(voters([1])).survivor_state().plan(&nodes([])), quorum(&[1]), "healthy and alone");
    assert_eq!(Log::of(voters([1, 2, 3])).survivor_state().plan(&nodes([])), quorum(&[1, 2, 3]));
    assert_eq!(Log::of(voters([1, 2, 3])).survivor_state().plan(&nodes([3])), quorum(&[1, 2]));
    assert_eq!(Log::of(voters([1, 2, 3, 4, 5])).survivor_state().plan(&nodes([3, 4])), quorum(&[1, 2, 5]));
    let joint = Membership { outgoing: voters([1, 2, 3]).voters, ..voters([1, 4, 5]) };
    assert_eq!(Log::of(joint.clone()).survivor_state().plan(&nodes([3, 5])), quorum(&[1, 2, 4]));
    Log::of(joint).succession([4, 5]);
}

#[test]
fn ids_that_cannot_be_lost_are_refused_by_name() {
    let refused =
        |members: Membership, lost: &[u64]| Log::of(members).survivor_state().plan(&nodes(lost.iter().copied()));
    let node = NodeId(1);
    assert_eq!(refused(voters([1, 2, 3]), &[1, 2]), Err(ForcedRecoveryRefusal::SurvivorLost { node }));
    let node = NodeId(3);
    let lacking = Membership { removed_through: Some(node), ..voters([1, 2, 4]) };
    assert_eq!(refused(lacking, &[2, 3, 4]), Err(ForcedRecoveryRefusal::UnknownLost { node }));
    let node = NodeId(u64::MAX);
    let known = NodeId(3);
    assert_eq!(
        refused(voters([1, 2, 3]), &[2, 3, u64::MAX]),
        Err(ForcedRecoveryRefusal::ImplausibleLost { node, known })
    );
}

#[test]
fn a_log_of_somebody_who_is_no_member_is_nobodys_to_go_on_with() {
    let node = SURVIVOR;
    assert_eq!(
        Log::of(voters([2, 3])).survivor_state().plan(&nodes([2, 3])),
        Err(ForcedRecoveryRefusal::NotAMember { node }),
        "a node that joins and was never told of it"
    );
    let mut copied = Log::of(voters([1, 2, 3])).survivor_state();
    copied.incarnation = Incarnation::from_bytes([9; 16]);
    assert_eq!(copied.plan(&nodes([2, 3])), Err(ForcedRecoveryRefusal::OtherIncarnation { node }));
}

#[test]
fn there_is_an_end_to_terms() {
    let mut log = Log::of(voters([1, 2, 3]));
    let term = Term(u64::MAX - 1);
    log.persist(Some(HardState { term, voted_for: None }), Vec::new());
    assert_eq!(log.survivor_state().plan(&nodes([2, 3])), Err(ForcedRecoveryRefusal::NoTermLeft { term }));
}

/// A group of one or two members can't start if a log lost its end (`RestoreError::Irrecoverable`); a forced recovery
/// is the way out.
#[test]
fn a_lost_tail_counts_as_a_lost_vote_and_is_made_good() {
    for lost in [&[] as &[u64], &[2]] {
        let mut log = Log::of(voters(1..=1 + lost.len() as u64)).holding([blank(4)]);
        log.disk.remember();
        log = log.holding([blank(6)]);
        log.disk.lose_tail();
        log.store = log.disk.open();
        assert!(matches!(log.try_start(), Err(RestoreError::Irrecoverable { .. })));

        let ForcedRecoveryPlan::Append(succession) = log.survivor_state().plan(&nodes(lost.iter().copied())).unwrap()
        else {
            panic!("needed")
        };
        assert_eq!(succession.entry.head.position, Position { term: Term(6 + TERMS_AHEAD), index: LogIndex(2) });
        append(&mut log.store, GROUP, *succession).unwrap();
        let mut raft = log.start();
        assert_eq!(raft.lost_tail(), None);
        log.run_until_it_leads(&mut raft);
    }
}

#[test]
fn of_three_one_that_lost_its_tail_is_repaired_by_the_others_and_not_forced() {
    let mut survivor_state = Log::of(voters([1, 2, 3])).holding([blank(4)]).survivor_state();
    survivor_state.lost_tail = Some(LostLogTail { term: Term(4), index: LogIndex(8) });
    let voters = nodes([2, 3]);
    assert_eq!(survivor_state.plan(&nodes([])), Err(ForcedRecoveryRefusal::QuorumLeft { voters }));
    // Node 3 has an intact log: going on from the survivor's log would give up entries of node 3.
    let held = ForcedRecoveryRefusal::HeldByOthers { node: SURVIVOR, voters: nodes([3]) };
    assert_eq!(survivor_state.plan(&nodes([2])), Err(held));
    assert!(matches!(survivor_state.plan(&nodes([2, 3])), Ok(ForcedRecoveryPlan::Append(_))));
}

/// A control: the test above must notice a recovery that gives up entries of node 3.
#[cfg(mutations)]
#[test]
fn a_recovery_that_gives_up_what_others_hold_is_noticed() {
    crate::mutations::choose(Some("RecoversTheBereft"));
    let noticed = std::panic::catch_unwind(of_three_one_that_lost_its_tail_is_repaired_by_the_others_and_not_forced);
    crate::mutations::choose(None);
    assert!(noticed.is_err());
}

/// The survivor's log.
struct Log {
    disk: MemoryDisk,
    store: MemoryLog,
    born: Membership,
}

impl Log {
    fn of(born: Membership) -> Self {
        let disk = MemoryDisk::new();
        let mut store = disk.open();
        let PositionWithDigest { position, chain } =
            PositionWithDigest::genesis(ClusterId::from_bytes([9; 16]), GROUP, &born);
        store.create_group(GROUP, Anchor { position, chain }).unwrap();
        Self { disk, store, born }
    }

    fn holding(mut self, entries: impl IntoIterator<Item = (u64, EntryKind)>) -> Self {
        for (term, kind) in entries {
            let last = self.store.load(GROUP).unwrap().unwrap().last;
            let position = Position { term: Term(term), index: last.position.index.next() };
            let entry = entry(last.chain, position, kind);
            self.persist(Some(HardState { term: Term(term), voted_for: None }), vec![entry]);
        }
        self
    }

    fn persist(&mut self, hard_state: Option<HardState>, entries: Vec<Entry>) {
        let ticket = PersistTicket::new(GROUP, PersistBatchNumber(1));
        self.store.persist(vec![LogWriteBatch { hard_state, entries, ..LogWriteBatch::new(ticket) }]).unwrap();
    }

    fn survivor_state(&self) -> SurvivorState {
        let state = self.store.load(GROUP).unwrap().unwrap();
        SurvivorState::new((SURVIVOR, incarnation(1)), &state, LogIndex::ZERO, (LogIndex::ZERO, self.born.clone()))
    }

    fn succession<const N: usize>(&self, lost: [u64; N]) -> ForcedRecoveryBatch {
        match self.survivor_state().plan(&nodes(lost)) {
            Ok(ForcedRecoveryPlan::Append(succession)) => *succession,
            other => panic!("{other:?}"),
        }
    }

    fn recover<const N: usize>(&mut self, lost: [u64; N]) {
        let succession = self.succession(lost);
        append(&mut self.store, GROUP, succession).unwrap();
    }

    fn start(&self) -> Raft {
        self.try_start().unwrap()
    }

    fn try_start(&self) -> Result<Raft, RestoreError> {
        let log = self.store.load(GROUP).unwrap().unwrap();
        let membership = self.born.clone();
        let membership_index = LogIndex::ZERO;
        let reader = self.store.reader();
        let applied = log.anchor;
        let node = SURVIVOR;
        let persisted =
            PersistedState { node, group: GROUP, log, applied, membership, membership_index, reader: &*reader };
        Raft::new(Config::default(), 1, restore(persisted).unwrap())
    }

    fn run_until_it_leads(&mut self, raft: &mut Raft) -> Vec<Message> {
        let mut told = Vec::new();
        for _ in 0..1_000 {
            raft.step(Input::Tick);
            told.extend(self.perform(raft));
            if raft.status().role == Role::Leader {
                told.extend(self.perform(raft));
                return told;
            }
        }
        panic!("it doesn't lead: {:?}", raft.status());
    }

    /// Performs the core's requests until none are left, and returns the messages sent.
    fn perform(&mut self, raft: &mut Raft) -> Vec<Message> {
        let mut told = Vec::new();
        loop {
            let ready = raft.take_ready();
            told.extend(ready.messages.into_iter().map(|outgoing| outgoing.message));
            let Some(persist) = ready.persist else { return told };
            let entries = persist.heads.into_iter().map(|head| Entry { head, body: Bytes::new() }).collect();
            let batch = LogWriteBatch { hard_state: persist.hard_state, entries, ..LogWriteBatch::new(persist.ticket) };
            for receipt in self.store.persist(vec![batch]).unwrap() {
                let sealed = ready.sealed.iter().map(|sealed| sealed.clone().open(&receipt));
                told.extend(sealed.filter_map(Result::ok).map(|(_, message)| message));
                raft.step(Input::Persisted(receipt));
            }
        }
    }
}

fn blank(term: u64) -> (u64, EntryKind) {
    (term, EntryKind::Blank)
}

fn entry(previous: ChainDigest, position: Position, kind: EntryKind) -> Entry {
    Entry { head: EntryMetadata::chained(previous, position, kind, 0, BodyDigest::of(&[])), body: Bytes::new() }
}

fn voters(ids: impl IntoIterator<Item = u64>) -> Membership {
    Membership::of_voters(ids.into_iter().map(|id| (NodeId(id), incarnation(id))))
}

fn incarnation(id: u64) -> Incarnation {
    Incarnation::from_bytes([id as u8; 16])
}

fn nodes(ids: impl IntoIterator<Item = u64>) -> BTreeSet<NodeId> {
    ids.into_iter().map(NodeId).collect()
}
