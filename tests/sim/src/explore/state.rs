//! A state of the cluster: members with their disks, messages under way, and the remaining events.

use std::collections::BTreeSet;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use blockraft_core::ready::MembershipChangeOutcome;
use blockraft_core::{
    BodySizeAndDigest, Config, ElectionTimeoutBasis, Input, MembershipChangeTicket, Options, PositionWithDigest,
    ProposalTicket, ReadTicket,
};
use blockraft_types::{
    BodyDigest, ClusterId, GroupId, Incarnation, LogIndex, Membership, MembershipChange, NodeId, Role,
};
use xxhash_rust::xxh3::Xxh3;

use crate::explore::bounds::{Begin, Bounds, Change, Order};
use crate::explore::image::Image;
use crate::explore::invariant::{Broken, History};
use crate::explore::member::{Envelope, Member, Response, Surroundings, logs_match};
use crate::explore::voters::{check_accepted, check_roles};

/// The constant part of an exploration.
#[derive(Debug)]
pub(crate) struct Setting {
    pub(crate) bounds: Bounds,
    pub(crate) config: Config,
    membership: Membership,
    genesis: PositionWithDigest,
    /// The arguments of `set_voters`. If there are any, they replace the change that the bounds name.
    voter_requests: Vec<BTreeSet<NodeId>>,
}

/// A state. Parts unchanged by a step are shared with the previous state.
#[derive(Clone, Debug)]
pub(crate) struct ExploredState {
    members: Vec<Marked<Member>>,
    /// Messages in the order of sending.
    network: Vec<Marked<Envelope>>,
    history: Marked<History>,
    left: Left,
    /// The response, if the last step called `set_voters`. It affects no later step, so it isn't in the fingerprint.
    pub(crate) response: Option<Response>,
}

/// A value with its fingerprint, so that a step hashes only changed parts.
#[derive(Clone, Debug)]
struct Marked<T> {
    value: Arc<T>,
    mark: u128,
}

/// How often every event may still happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Left {
    timeouts: u8,
    beats: u8,
    proposals: u8,
    reads: u8,
    crashes: u8,
    forgets: u8,
    losses: u8,
    repeats: u8,
    transfers: u8,
    changes: u8,
    reverts: u8,
}

/// A step from a state to the next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// The message at the given index arrives.
    Deliver(usize),
    /// The message arrives, and stays on its way.
    Repeat(usize),
    Lose(usize),
    /// The election timeout of a member that doesn't lead runs out.
    Timeout(NodeId),
    /// A leader's tick.
    Beat(NodeId),
    Propose(NodeId),
    Read(NodeId),
    /// The oldest write becomes durable.
    Persist(NodeId),
    /// The power fails and comes back; the given number of oldest writes survives.
    Reboot(NodeId, usize),
    /// A reboot without surviving writes, and the disk loses its last entry.
    Forget(NodeId),
    Transfer(NodeId, NodeId),
    /// A leader is asked for the change of members.
    Change(NodeId),
    /// A leader is asked to revert the change.
    Revert(NodeId),
    /// A leader is asked for the voters at the given index in the setting, based on the configuration at the index.
    SetVoters(NodeId, usize, LogIndex),
}

impl Setting {
    /// Equal election timeouts, as short as possible: the exploration replaces the clock's decisions.
    pub(crate) fn new(bounds: Bounds, choose: impl FnOnce(Config) -> Config) -> Self {
        let options = Options {
            heartbeat_ticks: 1,
            election_ticks_min: TIMEOUT_TICKS,
            election_ticks_max: TIMEOUT_TICKS,
            commit_stall_ticks: 1_000,
            ..Options::default()
        };
        let config =
            Config::new(options).expect("the options fit together").with_timeouts(ElectionTimeoutBasis::Configured);
        let ids = (1..=u64::from(bounds.members)).map(NodeId);
        let named = |id: NodeId| (id, Incarnation::from_bytes([id.0 as u8; 16]));
        let mut membership = Membership::of_voters(ids.map(named));
        let learners = u64::from(bounds.members) + 1..=u64::from(bounds.members) + u64::from(bounds.learners);
        membership.learners = learners.map(NodeId).map(named).collect();
        let genesis = PositionWithDigest::genesis(ClusterId::from_bytes([1; 16]), GroupId(0), &membership);
        Self { bounds, config: choose(config), membership, genesis, voter_requests: Vec::new() }
    }

    pub(crate) fn with_voter_requests(self, requests: &[&[u64]]) -> Self {
        let voter_requests = requests.iter().map(|ids| ids.iter().copied().map(NodeId).collect()).collect();
        Self { voter_requests, ..self }
    }

    const fn sets_voters(&self) -> bool {
        !self.voter_requests.is_empty()
    }

    fn change(&self) -> MembershipChange {
        let learners = || self.membership.learners.keys().copied().collect();
        let lowest = || self.membership.voters.keys().next().copied().into_iter().collect();
        let (promote, remove) = match self.bounds.change {
            Change::Grow => (learners(), BTreeSet::new()),
            Change::Shrink => (BTreeSet::new(), lowest()),
            Change::Replace => (learners(), lowest()),
        };
        MembershipChange::Reconfigure { promote, remove }
    }
}

impl ExploredState {
    pub(crate) fn born(setting: &Setting) -> Result<Self, Broken> {
        let members = setting.membership.members().map(|(id, _)| {
            let member = Member::born(id, setting.config, &setting.membership, setting.genesis)?;
            Ok(Marked::new(member))
        });
        let newborn = Self {
            members: members.collect::<Result<_, Broken>>()?,
            network: Vec::new(),
            history: Marked::new(History::default()),
            left: Left::of(setting.bounds),
            response: None,
        };
        match setting.bounds.begin {
            Begin::Newborn => Ok(newborn),
            Begin::AmidChange => newborn.asked_to_change(setting),
        }
    }

    /// Elects the first member, delivers all messages, and requests the change of members.
    fn asked_to_change(mut self, setting: &Setting) -> Result<Self, Broken> {
        let Some(first) = self.members.first().map(|member| member.value.id) else { return Ok(self) };
        let left = self.left;
        self.left = Left { timeouts: 1, changes: 1, ..left };
        self = self.after(&Action::Timeout(first), setting)?;
        while let Some(action) = self.next_in_calm() {
            self = self.after(&action, setting)?;
        }
        let change =
            if setting.sets_voters() { Action::SetVoters(first, 0, LogIndex::ZERO) } else { Action::Change(first) };
        self = self.after(&change, setting)?;
        self.left = left;
        Ok(self)
    }

    /// The next event of disks and connections without faults.
    fn next_in_calm(&self) -> Option<Action> {
        let writing = self.members.iter().find(|member| !member.value.writes.is_empty());
        let persist = writing.map(|member| Action::Persist(member.value.id));
        persist.or((!self.network.is_empty()).then_some(Action::Deliver(0)))
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().map(|member| &*member.value)
    }

    pub(crate) fn committed_through(&self) -> LogIndex {
        self.history.value.committed_through()
    }

    /// The fingerprint of the state: states with equal fingerprints have the same future.
    pub(crate) fn fingerprint(&self, order: Order) -> u128 {
        let mut hasher = Xxh3::new();
        for member in &self.members {
            hasher.update(&member.mark.to_le_bytes());
        }
        let mut network = 0_u128;
        for (at, envelope) in self.network.iter().enumerate() {
            let rank = match order {
                Order::Any => 0,
                Order::PerPair => self.before(at).count() as u128,
            };
            // The sum doesn't depend on the order of messages between different pairs.
            network = network.wrapping_add(fingerprint(&(envelope.mark, rank)));
        }
        hasher.update(&network.to_le_bytes());
        hasher.update(&self.history.mark.to_le_bytes());
        hasher.update(&fingerprint(&self.left).to_le_bytes());
        hasher.digest128()
    }

    /// All possible next steps. Newborn members are all alike, so the first member begins.
    pub(crate) fn actions(&self, setting: &Setting) -> Vec<Action> {
        let mut actions = Vec::new();
        if let (true, Some(first)) = (self.is_newborn(setting), self.members.first()) {
            return vec![Action::Timeout(first.value.id)];
        }
        for at in 0..self.network.len() {
            if self.may_arrive(at, setting.bounds.order) {
                actions.push(Action::Deliver(at));
                if self.left.repeats > 0 {
                    actions.push(Action::Repeat(at));
                }
                if self.left.losses > 0 {
                    actions.push(Action::Lose(at));
                }
            }
        }
        for member in &self.members {
            let id = member.value.id;
            let leads = member.value.raft.role() == Role::Leader;
            let writes = member.value.writes.len();
            if writes > 0 {
                actions.push(Action::Persist(id));
            }
            if self.left.crashes > 0 {
                actions.extend((0..=writes).map(|survivors| Action::Reboot(id, survivors)));
            }
            if self.left.forgets > 0 && !member.value.disk.heads().is_empty() {
                actions.push(Action::Forget(id));
            }
            if leads {
                self.lead_actions(id, setting, &mut actions);
                self.voter_actions(&member.value, setting, &mut actions);
            } else if self.left.timeouts > 0 {
                actions.push(Action::Timeout(id));
            }
        }
        actions
    }

    fn is_newborn(&self, setting: &Setting) -> bool {
        setting.bounds.begin == Begin::Newborn && self.left == Left::of(setting.bounds)
    }

    fn lead_actions(&self, id: NodeId, setting: &Setting, actions: &mut Vec<Action>) {
        let Left { beats, proposals, reads, transfers, changes, reverts, .. } = self.left;
        if changes > 0 && !setting.sets_voters() {
            actions.push(Action::Change(id));
        }
        if reverts > 0 {
            actions.push(Action::Revert(id));
        }
        if beats > 0 {
            actions.push(Action::Beat(id));
        }
        if proposals > 0 {
            actions.push(Action::Propose(id));
        }
        if reads > 0 {
            actions.push(Action::Read(id));
        }
        if transfers > 0 {
            let others = self.members.iter().map(|member| member.value.id).filter(|other| *other != id);
            actions.extend(others.map(|other| Action::Transfer(id, other)));
        }
    }

    /// A stale request must change nothing, so it needs no limit, and is tried in every state.
    fn voter_actions(&self, leader: &Member, setting: &Setting, actions: &mut Vec<Action>) {
        for request in 0..setting.voter_requests.len() {
            let indexes = self.history.value.configuration_indexes();
            let allowed = indexes.filter(|based_on| self.left.changes > 0 || *based_on != leader.membership_index());
            actions.extend(allowed.map(|based_on| Action::SetVoters(leader.id, request, based_on)));
        }
    }

    /// The state after `action`.
    pub(crate) fn after(&self, action: &Action, setting: &Setting) -> Result<Self, Broken> {
        let mut next = Self { response: None, ..self.clone() };
        let Left { timeouts, beats, proposals, reads, crashes, forgets, losses, repeats, transfers, changes, reverts } =
            &mut next.left;
        match *action {
            Action::Deliver(at) => {
                let Envelope { from, to, message } = next.take(at);
                next.with(to, setting, |member, around| member.step(Input::Message { from, message }, around))?;
            }
            Action::Lose(at) => {
                *losses -= 1;
                next.take(at);
            }
            Action::Repeat(at) => {
                *repeats -= 1;
                let Envelope { from, to, message } = self.clone().take(at);
                next.with(to, setting, |member, around| member.step(Input::Message { from, message }, around))?;
            }
            Action::Timeout(id) => {
                *timeouts -= 1;
                next.with(id, setting, |member, around| {
                    let role = member.raft.role();
                    let term = member.raft.term();
                    for _ in 0..TIMEOUT_TICKS {
                        member.step(Input::Tick, around)?;
                        if (member.raft.role(), member.raft.term()) != (role, term) {
                            break;
                        }
                    }
                    Ok(())
                })?;
            }
            Action::Beat(id) => {
                *beats -= 1;
                next.with(id, setting, |member, around| member.step(Input::Tick, around))?;
            }
            Action::Propose(id) => {
                let ticket = u64::from(setting.bounds.proposals - *proposals);
                *proposals -= 1;
                let bodies = vec![BodySizeAndDigest { bytes: 1, digest: BodyDigest::of(&ticket.to_le_bytes()) }];
                let input = Input::Propose { ticket: ProposalTicket(ticket), bodies };
                next.with(id, setting, |member, around| member.step(input, around))?;
            }
            Action::Read(id) => {
                let ticket = ReadTicket(u64::from(setting.bounds.reads - *reads));
                *reads -= 1;
                next.with(id, setting, |member, around| {
                    around.history.asked(ticket);
                    member.step(Input::Read { ticket }, around)
                })?;
            }
            Action::Persist(id) => next.with(id, setting, Member::persist)?,
            Action::Reboot(id, survivors) => {
                *crashes -= 1;
                next.with(id, setting, |member, around| member.reboot(survivors, setting.config, around))?;
            }
            Action::Forget(id) => {
                *forgets -= 1;
                next.with(id, setting, |member, around| {
                    member.disk.lose_last();
                    member.reboot(0, setting.config, around)
                })?;
            }
            Action::Transfer(id, to) => {
                *transfers -= 1;
                next.with(id, setting, |member, around| member.step(Input::TransferLeadership { to }, around))?;
            }
            Action::Change(id) => {
                *changes -= 1;
                next.change(id, setting, setting.change())?;
            }
            Action::Revert(id) => {
                *reverts -= 1;
                next.change(id, setting, MembershipChange::Revert)?;
            }
            Action::SetVoters(id, request, based_on) => {
                next.set_voters(id, setting, &setting.voter_requests[request], based_on)?;
            }
        }
        Ok(next)
    }

    fn change(&mut self, id: NodeId, setting: &Setting, change: MembershipChange) -> Result<(), Broken> {
        let ticket = MembershipChangeTicket(0);
        self.with(id, setting, |member, around| member.step(Input::ChangeMembership { ticket, change }, around))
    }

    fn set_voters(
        &mut self,
        id: NodeId,
        setting: &Setting,
        voters: &BTreeSet<NodeId>,
        based_on: LogIndex,
    ) -> Result<(), Broken> {
        let mut response = None;
        self.with(id, setting, |member, around| {
            let in_force = member.membership_index();
            if response.insert(member.set_voters(voters, based_on, around)?).is_ok() {
                check_accepted(member, voters, based_on, in_force)?;
            }
            Ok(())
        })?;
        if matches!(response, Some(Ok(MembershipChangeOutcome::Begun { .. }))) {
            self.left.changes -= 1;
        }
        self.response = response;
        Ok(())
    }

    /// A description of `action` for people.
    pub(crate) fn tell(&self, action: &Action, setting: &Setting) -> String {
        match *action {
            Action::Deliver(at) => format!("arrives: {}", self.letter(at)),
            Action::Repeat(at) => format!("arrives, and will again: {}", self.letter(at)),
            Action::Lose(at) => format!("is lost: {}", self.letter(at)),
            Action::Timeout(id) => format!("{id:?} runs out of patience"),
            Action::Beat(id) => format!("{id:?}, which leads, ticks"),
            Action::Propose(id) => format!("{id:?} is given a proposal"),
            Action::Read(id) => format!("{id:?} is asked for a read index"),
            Action::Persist(id) => format!("the oldest write of {id:?} is durable"),
            Action::Reboot(id, survivors) => format!("{id:?} loses power, {survivors} writes survive, and starts"),
            Action::Forget(id) => format!("{id:?} loses power and the last entry of its disk, and starts"),
            Action::Change(id) => format!("{id:?} is asked to change the members"),
            Action::Revert(id) => format!("{id:?} is asked to give up the change of members"),
            Action::Transfer(id, to) => format!("{id:?} is asked to hand over to {to:?}"),
            Action::SetVoters(id, request, based_on) => {
                format!(
                    "{id:?} is asked for the voters {:?}, based on entry {based_on}",
                    setting.voter_requests[request]
                )
            }
        }
    }

    fn letter(&self, at: usize) -> String {
        self.network.get(at).map_or_else(String::new, |envelope| envelope.value.to_string())
    }

    /// Lets a member act, and checks the result.
    fn with(
        &mut self,
        id: NodeId,
        setting: &Setting,
        act: impl FnOnce(&mut Member, &mut Surroundings<'_>) -> Result<(), Broken>,
    ) -> Result<(), Broken> {
        let Some(at) = self.members.iter().position(|member| member.value.id == id) else { return Ok(()) };
        let mut member = self.members[at].copy();
        let mut history = self.history.copy();
        let mut sent = Vec::new();
        let others = self.members.iter().map(|member| (member.value.id, &member.value.disk));
        let others: Vec<(NodeId, &Image)> = others.filter(|(other, _)| *other != id).collect();
        let disk = setting.bounds.disk;
        let mut around = Surroundings {
            membership: &setting.membership,
            disk,
            history: &mut history,
            sent: &mut sent,
            others: &others,
        };
        act(&mut member, &mut around)?;
        if setting.sets_voters() {
            check_roles(&member, &setting.membership)?;
        }
        for other in self.members.iter().filter(|other| other.value.id != id) {
            logs_match(&member.view, &other.value.view)?;
        }
        self.members[at] = Marked::new(member);
        self.history = Marked::new(history);
        self.network.extend(sent.into_iter().map(Marked::new));
        Ok(())
    }

    /// Removes a message from the network.
    fn take(&mut self, at: usize) -> Envelope {
        assert!(at < self.network.len(), "an action names a message that is on its way");
        self.network.remove(at).copy()
    }

    /// Earlier messages of the same pair.
    fn before(&self, at: usize) -> impl Iterator<Item = usize> {
        let pair = self.network.get(at).map(|envelope| envelope.value.pair());
        let earlier = self.network.iter().take(at).enumerate();
        earlier.filter(move |(_, other)| Some(other.value.pair()) == pair).map(|(index, _)| index)
    }

    fn may_arrive(&self, at: usize, order: Order) -> bool {
        match order {
            // Equal messages are a single choice.
            Order::Any => {
                let mark = self.network.get(at).map(|envelope| envelope.mark);
                !self.network.iter().take(at).any(|earlier| Some(earlier.mark) == mark)
            }
            Order::PerPair => self.before(at).next().is_none(),
        }
    }
}

impl Left {
    const fn of(bounds: Bounds) -> Self {
        let Bounds { timeouts, beats, proposals, reads, crashes, forgets, losses, repeats, transfers, .. } = bounds;
        let Bounds { changes, reverts, .. } = bounds;
        Self { timeouts, beats, proposals, reads, crashes, forgets, losses, repeats, transfers, changes, reverts }
    }
}

impl<T: Hash + Clone> Marked<T> {
    fn new(value: T) -> Self {
        let mark = fingerprint(&value);
        Self { value: Arc::new(value), mark }
    }

    fn copy(&self) -> T {
        T::clone(&self.value)
    }
}

impl Envelope {
    const fn pair(&self) -> (NodeId, NodeId) {
        (self.from, self.to)
    }
}

impl fmt::Display for Envelope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} to {:?}, {:?}", self.from, self.to, self.message)
    }
}

fn fingerprint(value: &impl Hash) -> u128 {
    let mut hasher = Wide(Xxh3::new());
    value.hash(&mut hasher);
    hasher.0.digest128()
}

/// All 128 bits: with 64 bits, two of a billion states would share a fingerprint with a probability of 3 percent.
struct Wide(Xxh3);

impl Hasher for Wide {
    fn write(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    fn finish(&self) -> u64 {
        self.0.digest()
    }
}

/// The shortest election timeout possible with a heartbeat in every tick.
const TIMEOUT_TICKS: u32 = 3;
