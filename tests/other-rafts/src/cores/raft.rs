//! The members of the crate `raft`, over a log without locks.

use std::collections::VecDeque;

use anyhow::{Result, anyhow};
use raft::prelude::{ConfState, Entry, HardState, Message, MessageType, RawNode, Snapshot};
use raft::{Config, GetEntriesContext, RaftState, StateRole, Storage, StorageError};
use slog::{Discard, Logger, o};

use crate::cores::{APPEND_BYTES_MAX, APPENDS_MAX, Count, Members};

pub(crate) struct Theirs {
    members: [Member; 3],
    sent: Vec<Message>,
}

struct Member {
    node: RawNode<Log>,
    count: Count,
    is_told: bool,
}

impl Members for Theirs {
    fn start() -> Result<Self> {
        let member = |id| {
            let config = Config {
                id,
                max_size_per_msg: APPEND_BYTES_MAX,
                max_inflight_msgs: APPENDS_MAX,
                check_quorum: true,
                pre_vote: true,
                // Entries that wait for a follower leave in a single message.
                batch_append: true,
                ..Config::default()
            };
            let node = RawNode::new(&config, Log::default(), &Logger::root(Discard, o!()))?;
            Ok::<_, anyhow::Error>(Member { node, count: Count::default(), is_told: false })
        };
        let mut theirs = Self { members: [member(1)?, member(2)?, member(3)?], sent: Vec::new() };
        theirs.members[0].node.campaign()?;
        theirs.members[0].is_told = true;
        for _ in 0..ELECTION_ROUNDS_MAX {
            if theirs.members[0].node.raft.state == StateRole::Leader {
                return Ok(theirs);
            }
            theirs.round()?;
        }
        Err(anyhow!("the first member isn't elected"))
    }

    fn propose(&mut self, commands: Vec<Vec<u8>>) -> Result<()> {
        let entry = |command: Vec<u8>| Entry { data: command.into(), ..Entry::default() };
        let mut message = Message { from: 1, ..Message::default() };
        message.set_msg_type(MessageType::MsgPropose);
        message.entries = commands.into_iter().map(entry).collect::<Vec<_>>().into();
        self.members[0].is_told = true;
        Ok(self.members[0].node.step(message)?)
    }

    fn round(&mut self) -> Result<()> {
        for member in &mut self.members {
            if core::mem::take(&mut member.is_told) {
                member.settle(&mut self.sent)?;
            }
        }
        for message in self.sent.drain(..) {
            let member = &mut self.members[message.to as usize - 1];
            member.is_told = true;
            member.node.step(message)?;
        }
        Ok(())
    }

    fn applied(&self) -> u64 {
        self.members.iter().map(|member| member.count.0).min().unwrap_or_default()
    }

    fn compact(&mut self) -> Result<()> {
        let applied = self.members.iter().map(|member| member.node.raft.raft_log.applied);
        let through = applied.min().unwrap_or_default();
        self.members.iter_mut().for_each(|member| member.node.mut_store().compact(through));
        Ok(())
    }
}

impl Member {
    /// Does all work that the node requests. Written data is durable.
    fn settle(&mut self, sent: &mut Vec<Message>) -> Result<()> {
        while self.node.has_ready() {
            let mut ready = self.node.ready();
            sent.append(&mut ready.take_messages());
            self.apply(&ready.take_committed_entries())?;
            let log = self.node.mut_store();
            log.append(ready.take_entries());
            if let Some(hard_state) = ready.hs() {
                log.hard_state = hard_state.clone();
            }
            sent.append(&mut ready.take_persisted_messages());
            let mut light = self.node.advance_append(ready);
            sent.append(&mut light.take_messages());
            self.apply(&light.take_committed_entries())?;
            self.node.advance_apply();
        }
        Ok(())
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<()> {
        // A leader begins its term with an entry without data.
        entries.iter().filter(|entry| !entry.data.is_empty()).try_for_each(|entry| self.count.apply(&entry.data))
    }
}

/// A log in memory, owned by a single thread.
#[derive(Default)]
struct Log {
    hard_state: HardState,
    /// Index and term of the last compacted entry.
    anchor: (u64, u64),
    entries: VecDeque<Entry>,
}

impl Log {
    fn last(&self) -> u64 {
        self.anchor.0 + self.entries.len() as u64
    }

    fn append(&mut self, entries: Vec<Entry>) {
        if let Some(first) = entries.first() {
            self.entries.truncate((first.index - self.anchor.0 - 1) as usize);
        }
        self.entries.extend(entries);
    }

    fn compact(&mut self, through: u64) {
        let dropped = through.saturating_sub(self.anchor.0) as usize;
        if let Some(last) = self.entries.drain(..dropped).next_back() {
            self.anchor = (last.index, last.term);
        }
    }
}

impl Storage for Log {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState::new(self.hard_state.clone(), ConfState::from((vec![1, 2, 3], Vec::new()))))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        bytes_max: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        let first = low.checked_sub(self.anchor.0 + 1).ok_or(StorageError::Compacted)? as usize;
        let range = self.entries.range(first..first + (high - low) as usize);
        let Some(mut budget) = bytes_max.into().filter(|bytes_max| *bytes_max < u64::MAX) else {
            return Ok(range.cloned().collect());
        };
        let mut entries = Vec::with_capacity(range.len());
        for entry in range {
            let bytes = entry.data.len() as u64;
            if bytes > budget && !entries.is_empty() {
                break;
            }
            budget = budget.saturating_sub(bytes);
            entries.push(entry.clone());
        }
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index == self.anchor.0 {
            return Ok(self.anchor.1);
        }
        let at = index.checked_sub(self.anchor.0 + 1).ok_or(StorageError::Compacted)?;
        Ok(self.entries.get(at as usize).ok_or(StorageError::Unavailable)?.term)
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.anchor.0 + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last())
    }

    fn snapshot(&self, _: u64, _: u64) -> raft::Result<Snapshot> {
        Err(StorageError::SnapshotTemporarilyUnavailable.into())
    }
}

/// Rounds within which a campaigning member is elected.
const ELECTION_ROUNDS_MAX: u32 = 100;
