//! The simulator's copies of all logs: the entries handed to the disk, and the durable part.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_catalog::{AnyCommand, Command, batch};
use blockraft_driver::high_water::HighWaterMark;
use blockraft_log::{LogState, LogWriteBatch};
use blockraft_types::message::{AppendVerdict, ElectionPhase, VoteVerdict};
use blockraft_types::{
    ChainDigest, Entry, EntryKind, HardState, LogIndex, Membership, Message, NodeId, Position, Term,
};

use crate::invariant::{Invariant, Verdict, demand};
use crate::node_index::node_at;

/// The logs of all members, never compacted.
#[derive(Clone, Debug)]
pub(crate) struct Shadows {
    members: Vec<Shadow>,
    /// All entries that any member ever had.
    entries: BTreeMap<(LogIndex, Term), Known>,
    /// The initial configuration.
    genesis: Membership,
    /// All configurations ever in force on a member, perhaps before their entries are handed to the disk.
    announced: BTreeMap<LogIndex, Vec<Membership>>,
    leaders: BTreeMap<Term, usize>,
    /// An earlier state of a member's log, for the disk to return to.
    remembered: Option<(usize, Shadow)>,
}

/// A member's log.
#[derive(Clone, Debug, Default)]
struct Shadow {
    handed: Vec<Link>,
    /// The positions of configurations in `handed`.
    configurations: Vec<Position>,
    durable: Vec<Link>,
    /// Lost entries, until the member again holds all promised entries.
    forgotten: Vec<Link>,
    /// The last term in which the member can have promised the lost entries.
    forgotten_in: Term,
    hard_state: HardState,
    /// The index before the log's first entry.
    anchor: LogIndex,
    /// The last index of the state machine's newest snapshot. The log will begin after it, at the latest after the next
    /// start.
    installed: LogIndex,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Link {
    position: Position,
    chain: ChainDigest,
}

#[derive(Clone, Debug)]
struct Known {
    chain: ChainDigest,
    /// Blocks named by the entry, with payloads beside the log.
    beside: Vec<Multihash>,
    /// Blocks inlined in the entry.
    inlined: Vec<Multihash>,
    /// The configuration in the entry, if any.
    membership: Option<Membership>,
}

/// The changes of a batch, kept while the batch is on its way to the disk.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    hard_state: Option<HardState>,
    truncate_from: Option<LogIndex>,
    links: Vec<Link>,
}

impl Shadows {
    pub(crate) fn new(node_slots: usize, genesis: Membership) -> Self {
        Self {
            members: vec![Shadow::default(); node_slots],
            entries: BTreeMap::new(),
            genesis,
            announced: BTreeMap::new(),
            leaders: BTreeMap::new(),
            remembered: None,
        }
    }

    /// Takes in a batch on its way to the disk; `has` tells whether the member's store has a durable copy of a block.
    pub(crate) fn handed(
        &mut self,
        node: usize,
        batch: &LogWriteBatch,
        has: impl Fn(&Multihash) -> bool,
    ) -> Result<(Change, Truncation), (Invariant, String)> {
        let mut links = Vec::with_capacity(batch.entries.len());
        for entry in &batch.entries {
            self.check(node, entry, &has)?;
            links.push(Link { position: entry.head.position, chain: entry.head.chain });
        }
        let change = Change { hard_state: batch.hard_state, truncate_from: batch.truncate_from, links };
        let member = &mut self.members[node];
        let kept = change.truncate_from.map_or(member.handed.len(), |from| (from.0 as usize).saturating_sub(1));
        let dropped = member.handed.get(kept..).unwrap_or_default();
        let is_membership = |link: &Link| self.entries.get(&link.key()).is_some_and(|known| known.membership.is_some());
        let truncation = match dropped {
            [] => Truncation::Nothing,
            _ if dropped.iter().any(is_membership) => Truncation::DropsMembers,
            _ => Truncation::Drops,
        };
        change.apply(&mut member.handed);
        member.configurations.retain(|position| (position.index.0 as usize) <= kept);
        let brought = change.links.iter().filter(|link| is_membership(link)).map(|link| link.position);
        member.configurations.extend(brought);
        Ok((change, truncation))
    }

    fn check(&mut self, node: usize, entry: &Entry, has: impl Fn(&Multihash) -> bool) -> Verdict {
        let position = entry.head.position;
        let known = self.entries.entry((position.index, position.term)).or_insert_with(|| Known::of(entry));
        demand(known.chain == entry.head.chain, Invariant::LogMatching, || {
            format!("node {} has another entry at {position} than others had", node + 1)
        })?;
        match known.beside.iter().find(|name| !has(name)) {
            None => Ok(()),
            Some(name) => Err((
                Invariant::PayloadFirst,
                format!("node {} takes {position} into its log, but {name} isn't durable there", node + 1),
            )),
        }
    }

    /// Notes that the disk has written a batch.
    pub(crate) fn durable(&mut self, node: usize, change: &Change) -> Verdict {
        let member = &mut self.members[node];
        change.apply(&mut member.durable);
        if let Some(next) = change.hard_state {
            let HardState { term, voted_for } = member.hard_state;
            let kept = term < next.term || term == next.term && (voted_for.is_none() || voted_for == next.voted_for);
            demand(kept, Invariant::DurableVotes, || {
                format!("node {} writes {next:?} over {:?}", node + 1, member.hard_state)
            })?;
            member.hard_state = next;
        }
        Ok(())
    }

    /// Begins the log anew behind the committed entries, before the disk does; later batches follow behind.
    pub(crate) fn reset(&mut self, node: usize, committed: &[(Position, ChainDigest)]) {
        self.members[node].handed = links(committed);
        self.look_through(node);
    }

    /// Notes that the state machine has taken a snapshot.
    pub(crate) fn installed(&mut self, node: usize, index: LogIndex) {
        self.members[node].installed = index;
    }

    /// The last index of the state machine's newest snapshot.
    pub(crate) fn snapshot(&self, node: usize) -> LogIndex {
        self.members[node].installed
    }

    /// Notes that the disk has begun the log anew behind the committed entries.
    pub(crate) fn durably_reset(&mut self, node: usize, committed: &[(Position, ChainDigest)]) {
        let member = &mut self.members[node];
        member.durable = links(committed);
        member.anchor = LogIndex(committed.len() as u64);
    }

    /// Drops all entries that aren't durable, after a power cut.
    pub(crate) fn cut(&mut self, node: usize) {
        let member = &mut self.members[node];
        member.handed.clone_from(&member.durable);
        self.look_through(node);
    }

    /// Remembers the current log, for the disk to return to.
    pub(crate) fn remember(&mut self, node: usize) {
        self.remembered = Some((node, self.members[node].clone()));
    }

    /// The member with a remembered log, if any.
    pub(crate) fn remembered(&self) -> Option<usize> {
        self.remembered.as_ref().map(|(node_index, _)| *node_index)
    }

    /// Drops the remembered log of a node.
    pub(crate) fn forget_remembered(&mut self, node: usize) {
        self.remembered.take_if(|(node_index, _)| *node_index == node);
    }

    /// Returns the disk to the remembered log, except for term and vote; returns whether entries were lost.
    pub(crate) fn lose_tail(&mut self, node: usize) -> bool {
        let Some((_, older)) = self.remembered.take_if(|(node_index, _)| *node_index == node) else { return false };
        let member = &mut self.members[node];
        if older.durable.last() == member.durable.last() {
            return false;
        }
        // An earlier lost log that is longer and hasn't been recovered since remains the log to recover.
        if member.forgotten.len() <= member.durable.len() {
            member.forgotten.clone_from(&member.durable);
        }
        member.forgotten_in = member.hard_state.term;
        member.durable = older.durable;
        member.anchor = older.anchor;
        self.cut(node);
        true
    }

    /// Whether the member lost entries at the end of its log, and doesn't hold all promised entries again yet.
    pub(crate) fn is_recovering(&self, node: usize) -> bool {
        !self.members[node].forgotten.is_empty()
    }

    /// Checks a member's claim to hold all promised entries again.
    pub(crate) fn recovered(&mut self, node: usize, committed: &[(Position, ChainDigest)]) -> Verdict {
        let member = &mut self.members[node];
        let forgotten = core::mem::take(&mut member.forgotten);
        let durable = &member.durable;
        let is_later = durable.last().is_some_and(|link| member.forgotten_in < link.position.term);
        let committed = links(committed);
        let mut both = forgotten.iter().zip(&committed).filter(|(forgotten, committed)| forgotten == committed);
        let is_whole = both.all(|(_, link)| at(durable, link.position.index) == Some(*link));
        demand(forgotten.is_empty() || is_later && is_whole, Invariant::Recovery, || {
            format!("node {} says too early that it holds again what its log lost", node + 1)
        })
    }

    pub(crate) fn compacted(&mut self, node: usize, through: LogIndex) {
        let member = &mut self.members[node];
        member.anchor = member.anchor.max(through);
    }

    /// Checks the state that a member finds at its start.
    pub(crate) fn found(&mut self, node: usize, state: &LogState, committed: &[(Position, ChainDigest)]) -> Verdict {
        demand(state.lost_tail.is_none() || self.is_recovering(node), Invariant::Recovery, || {
            format!("node {} misses {:?}, and had lost nothing", node + 1, state.lost_tail)
        })?;
        if state.lost_tail.is_none() {
            // The log was recovered before a power cut, and the report was lost.
            self.recovered(node, committed)?;
        }
        let Shadow { durable, hard_state, anchor, .. } = &self.members[node];
        let last = durable.last().map_or(Position::ZERO, |link| link.position);
        let same = durable.last().is_none_or(|link| link.chain == state.last.chain)
            && (state.hard_state, state.last.position, state.anchor.position.index) == (*hard_state, last, *anchor);
        demand(same, Invariant::Recovery, || {
            format!("node {} finds {state:?}, and had {hard_state:?} and a log after {anchor} up to {last}", node + 1)
        })
    }

    /// Checks a member's leadership of `term`.
    pub(crate) fn leads(&mut self, node: usize, term: Term) -> Verdict {
        let leader = *self.leaders.entry(term).or_insert(node);
        demand(leader == node, Invariant::OneLeaderPerTerm, || {
            format!("nodes {} and {} both lead term {term}", leader + 1, node + 1)
        })
    }

    /// How many entries a member has handed to its disk.
    pub(crate) fn handed_len(&self, node: usize) -> usize {
        self.members[node].handed.len()
    }

    /// The index before the log's first entry.
    pub(crate) fn anchor(&self, node: usize) -> LogIndex {
        self.members[node].anchor
    }

    /// Whether the member's log has the entry, durable or not.
    pub(crate) fn holds(&self, node: usize, position: Position, chain: ChainDigest) -> bool {
        at(&self.members[node].handed, position.index) == Some(Link { position, chain })
    }

    /// The nodes that hold the entry durably. A member's lost entries count until their recovery, because it grants no
    /// vote before.
    pub(crate) fn holders(&self, position: Position, chain: ChainDigest) -> Vec<NodeId> {
        let wanted = Some(Link { position, chain });
        let holds = |node_index: &usize| {
            let Shadow { durable, forgotten, .. } = &self.members[*node_index];
            at(durable, position.index) == wanted || at(forgotten, position.index) == wanted
        };
        (0..self.members.len()).filter(holds).map(|node_index| NodeId(node_index as u64 + 1)).collect()
    }

    /// Whether a quorum holds the entry durably.
    ///
    /// The quorum may belong to the configuration in force at the entry in the log of `node`, or to a later
    /// configuration, because a leader counts by its newest.
    pub(crate) fn is_on_quorum(&self, node: usize, position: Position, chain: ChainDigest) -> bool {
        let holders = self.holders(position, chain);
        let holds = |node: NodeId| holders.contains(&node);
        let later = self.announced.range(position.index.next()..).flat_map(|(_, memberships)| memberships);
        let mut in_force = later.chain([self.in_force(node, position.index)]);
        in_force.any(|membership| is_quorum(membership, holds))
    }

    /// Notes a configuration that has come into force on a member.
    pub(crate) fn announced(&mut self, index: LogIndex, membership: &Membership) {
        let known = self.announced.entry(index).or_default();
        if !known.contains(membership) {
            known.push(membership.clone());
        }
    }

    /// Whether all other nodes were a quorum of every configuration so far.
    pub(crate) fn others_always_elect(&self, node: usize) -> bool {
        let mut all = self.announced.values().flatten().chain([&self.genesis]);
        all.all(|membership| is_quorum(membership, |other| other != node_at(node)))
    }

    /// The configuration in force at the end of a node's log.
    pub(crate) fn configuration(&self, node: usize) -> &Membership {
        self.in_force(node, LogIndex(u64::MAX))
    }

    /// The high-water mark of a node's disk, and the configuration in force at its end.
    pub(crate) fn on_disk(&self, node: usize) -> (HighWaterMark, &Membership) {
        let Shadow { durable, hard_state, .. } = &self.members[node];
        let brought = |link: &Link| self.entries.get(&link.key()).and_then(|known| known.membership.as_ref());
        let membership = durable.iter().rev().find_map(brought).unwrap_or(&self.genesis);
        (HighWaterMark::of_disk(*hard_state, LogIndex(durable.len() as u64)), membership)
    }

    fn in_force(&self, node: usize, index: LogIndex) -> &Membership {
        let newest = self.members[node].configurations.iter().rev().find(|position| position.index <= index);
        let known = newest.and_then(|position| self.entries.get(&(position.index, position.term)));
        known.and_then(|known| known.membership.as_ref()).unwrap_or(&self.genesis)
    }

    /// Finds the positions of configurations in `handed` again.
    fn look_through(&mut self, node: usize) {
        let member = &mut self.members[node];
        let brings = |link: &&Link| self.entries.get(&link.key()).is_some_and(|known| known.membership.is_some());
        member.configurations = member.handed.iter().filter(brings).map(|link| link.position).collect();
    }

    /// The entry of the member's uncompacted log that names the block, with its payload beside the log.
    pub(crate) fn names(&self, node: usize, name: &Multihash) -> Option<Position> {
        self.find(node, |known| known.beside.contains(name))
    }

    /// The entry of the member's uncompacted log with the inlined block.
    pub(crate) fn carries(&self, node: usize, name: &Multihash) -> Option<Position> {
        self.find(node, |known| known.inlined.contains(name))
    }

    fn find(&self, node: usize, is_it: impl Fn(&Known) -> bool) -> Option<Position> {
        let member = &self.members[node];
        let anchor = member.anchor.max(member.installed).0 as usize;
        let logs = member.durable.iter().skip(anchor).chain(member.handed.iter().skip(anchor));
        logs.map(|link| link.position)
            .find(|position| self.entries.get(&(position.index, position.term)).is_some_and(&is_it))
    }

    /// The leader's durable entry at `index`, as long as the leader's durable term is `term`.
    fn of_leader(&self, term: Term, leader: NodeId, index: LogIndex) -> Option<Link> {
        let node_index = self.leaders.get(&term).copied().filter(|node_index| *node_index as u64 + 1 == leader.0)?;
        let member = self.members.get(node_index).filter(|member| member.hard_state.term == term)?;
        at(&member.durable, index)
    }

    /// Checks a message: its promises must be durable.
    pub(crate) fn sent(&self, node: usize, to: NodeId, message: &Message) -> Verdict {
        let member = &self.members[node];
        let HardState { term: durable_term, voted_for } = member.hard_state;
        let me = NodeId(node as u64 + 1);
        let is_prevote = match message {
            Message::RequestVote(vote) => vote.ballot == ElectionPhase::PreVote,
            Message::RequestVoteReply(reply) => {
                reply.ballot == ElectionPhase::PreVote && reply.verdict == VoteVerdict::Granted
            }
            _ => false,
        };
        let broken =
            |what: &str| (Invariant::PromisesAreDurable, format!("node {me} sends {message:?} to {to}, but {what}"));
        if !is_prevote && durable_term < message.term() {
            return Err(broken("its durable term is lower"));
        }
        let voted = |candidate: NodeId| durable_term != message.term() || voted_for == Some(candidate);
        // A promise of an earlier term was kept until a later batch ended the term. A single sync may make both batches
        // durable. A message sent afterwards is then as good as a message sent in between and long delayed.
        let is_of_this_term = durable_term == message.term();
        match message {
            Message::RequestVote(vote) if vote.ballot == ElectionPhase::Vote && !voted(me) => {
                Err(broken("its own vote isn't durable"))
            }
            Message::RequestVoteReply(reply)
                if reply.ballot == ElectionPhase::Vote && reply.verdict == VoteVerdict::Granted && !voted(to) =>
            {
                Err(broken("that vote isn't durable"))
            }
            Message::AppendEntriesReply(reply) => match reply.verdict {
                AppendVerdict::Matched { match_index }
                    if is_of_this_term && member.durable.len() < match_index.0 as usize =>
                {
                    Err(broken("those entries aren't durable"))
                }
                // A leader's log only grows during its term; the end may not be durable yet.
                AppendVerdict::Matched { match_index }
                    if is_of_this_term
                        && self
                            .of_leader(reply.term, to, match_index)
                            .is_some_and(|link| at(&member.durable, match_index) != Some(link)) =>
                {
                    Err(broken("its entry there is another one"))
                }
                AppendVerdict::Matched { .. } | AppendVerdict::Conflict { .. } => Ok(()),
            },
            _ => Ok(()),
        }
    }
}

/// Whether a batch drops entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Truncation {
    Drops,
    /// Drops a configuration too.
    DropsMembers,
    Nothing,
}

impl Link {
    const fn key(&self) -> (LogIndex, Term) {
        (self.position.index, self.position.term)
    }
}

impl Change {
    fn apply(&self, log: &mut Vec<Link>) {
        if let Some(from) = self.truncate_from {
            log.truncate((from.0 as usize).saturating_sub(1));
        }
        for link in &self.links {
            log.truncate((link.position.index.0 as usize).saturating_sub(1));
            log.push(*link);
        }
    }
}

/// Whether the nodes with `holds` are a quorum: a majority of both halves.
pub(crate) fn is_quorum(membership: &Membership, holds: impl Fn(NodeId) -> bool) -> bool {
    [&membership.voters, &membership.outgoing].into_iter().all(|half| {
        let count = half.keys().filter(|node| holds(**node)).count();
        half.is_empty() || half.len() < 2 * count
    })
}

fn links(committed: &[(Position, ChainDigest)]) -> Vec<Link> {
    committed.iter().map(|(position, chain)| Link { position: *position, chain: *chain }).collect()
}

fn at(log: &[Link], index: LogIndex) -> Option<Link> {
    (index.0 as usize).checked_sub(1).and_then(|node_index| log.get(node_index)).copied()
}

impl Known {
    fn of(entry: &Entry) -> Self {
        let mut known = Self { chain: entry.head.chain, beside: Vec::new(), inlined: Vec::new(), membership: None };
        match &entry.head.kind {
            EntryKind::Command => {}
            EntryKind::Membership(membership) => {
                known.membership = Some((**membership).clone());
                return known;
            }
            EntryKind::Blank => return known,
        }
        for request in batch::decode(&entry.body).unwrap_or_default() {
            match request.command {
                AnyCommand::Basic(Command::Put { multihash, inline: None, .. }) => known.beside.push(multihash),
                AnyCommand::Basic(Command::Put { multihash, inline: Some(_), .. }) => known.inlined.push(multihash),
                _ => {}
            }
        }
        known
    }
}
