//! The state of an exploration: the real tracker, and a model of everything around it.

use core::hash::{Hash, Hasher};

use crate::ownership_record::OwnershipRecord;
use crate::tests::explore::bounds::{Bounds, Budget};
use crate::tests::explore::invariants::{Rule, Situation};
use crate::tests::explore::store::{Block, BlockSet, Content, File, Volume};
use crate::tracker::BlockTracker;
use crate::tracker::event::ReadResult;
use crate::tracker::facts::{BlockAbsenceVerdict, Durability, KeyCounts};
use crate::tracker::state::pending_writes::QueuePosition;
use crate::tracker::ticket::Ticket;

#[derive(Clone, Hash)]
pub(super) struct Model {
    pub(super) tracker: BlockTracker<Block, ()>,
    pub(super) rows: Rows,
    pub(super) running: Running,

    pub(super) volumes: [Volume; 2],
    /// The index of the volume that the store's path leads to.
    pub(super) mounted: usize,
    pub(super) record: OwnershipRecord,
    pub(super) saved: SavedState,
    /// The entries since the saved state.
    pub(super) log: Vec<Command>,
    /// How many entries of `log` the running process has applied.
    pub(super) applied: usize,
    pub(super) install: Option<Install>,

    pub(super) truth: Truth,
    pub(super) budget: Budget,
    pub(super) notes: Notes,
}

/// The list and the tracker's sets of keys, in the memory of the running process.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub(super) struct Rows {
    pub(super) listed: BlockSet,
    pub(super) missing: BlockSet,
    pub(super) lost: BlockSet,
    pub(super) unconfirmed: BlockSet,
    pub(super) deleted: BlockSet,
}

impl Rows {
    pub(super) const fn counts(self) -> KeyCounts {
        KeyCounts {
            listed: self.listed.size(),
            missing: self.missing.size(),
            lost: self.lost.size(),
            unconfirmed: self.unconfirmed.size(),
            deleted: self.deleted.size(),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, Hash)]
pub(super) struct SavedState {
    pub(super) listed: BlockSet,
    pub(super) missing: BlockSet,
    pub(super) deleted: BlockSet,
    /// The blocks whose bytes the state contains.
    pub(super) pending: BlockSet,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Command {
    Put(Block),
    Delete(Block),
    Adopt(Block),
}

/// A received snapshot that has only a list. It outlasts a restart, which restores it again.
#[derive(Clone, Copy, Hash)]
pub(super) struct Install {
    pub(super) list: BlockSet,
    pub(super) phase: InstallPhase,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum InstallPhase {
    /// The first key is restored, and the second isn't.
    Listing,
    Salvaging,
    Storing,
    Saving,
}

/// The operations that have begun and not ended. A restart forgets them.
#[derive(Clone, Copy, Default, Hash)]
pub(super) struct Running {
    pub(super) write: Option<Write>,
    pub(super) flush: Option<Ticket>,
    pub(super) save: Option<Save>,
    /// A step of the startup check, and the blocks that it has found absent.
    pub(super) check: Option<(Ticket, BlockSet)>,
    /// A read for the peer.
    pub(super) read: Option<Read>,
    pub(super) repair: Option<Repair>,
    /// The list of a full snapshot that is being written.
    pub(super) full_snapshot: Option<BlockSet>,
    /// Whether a write or a flush has failed, so that only a restart can follow.
    pub(super) has_stopped: bool,
}

#[derive(Clone, Copy, Hash)]
pub(super) struct Write {
    pub(super) ticket: Ticket,
    pub(super) kind: WriteKind,
    pub(super) blocks: BlockSet,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum WriteKind {
    Pending,
    Fetched,
    Removal,
}

#[derive(Clone, Copy, Hash)]
pub(super) struct Save {
    /// `None` for a save that the tracker hasn't asked for.
    pub(super) ticket: Option<Ticket>,
    pub(super) state: SavedState,
    /// How many log entries the state covers.
    pub(super) entries: usize,
    /// The end of the queue of pending blocks when the state was taken.
    pub(super) queue_end: QueuePosition,
    /// Whether the running flush is followed by the write of this state.
    pub(super) is_flushing: bool,
}

/// A read that has looked at the store, and hasn't told the tracker yet.
#[derive(Clone, Copy, Hash)]
pub(super) struct Read {
    pub(super) ticket: Ticket,
    pub(super) block: Block,
    pub(super) result: ReadResult,
    /// Whether a denial has been true at any moment of the read.
    pub(super) may_deny: bool,
}

/// A batch of repairs, as `RepairRunner::run` performs it.
#[derive(Clone, Copy, Hash)]
pub(super) struct Repair {
    pub(super) ticket: Ticket,
    /// The blocks to read next.
    pub(super) to_read: BlockSet,
    /// The blocks that the store says it lacks. They are read after the peer's response.
    pub(super) absent: BlockSet,
    /// The blocks to ask the peer for.
    pub(super) wanted: BlockSet,
    pub(super) unreadable: BlockSet,
    pub(super) read: Option<Read>,
    pub(super) own_verdicts: [BlockAbsenceVerdict; 2],
    pub(super) response: Option<Response>,
    /// Whether an inquiry has begun since the batch has.
    pub(super) is_outdated: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Response {
    Blocks,
    Denial,
    Silence,
}

/// What the invariants need to know about the past. Neither the tracker nor the modelled callers see it.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub(super) struct Truth {
    /// The blocks of which the member has had a durable copy, and that were neither deleted nor damaged since.
    pub(super) owed: BlockSet,
    /// The blocks whose file was damaged or unreadable, and hasn't been flushed intact since.
    pub(super) damaged: BlockSet,
    /// Those of `damaged` that no read of the running process has revealed.
    pub(super) unnoticed: BlockSet,
    /// The blocks whose deletes were in a save that found no space.
    pub(super) released: BlockSet,
    /// The index of the volume that the member has last claimed.
    pub(super) home: usize,
}

/// What isn't part of the state's identity.
#[derive(Clone, Copy)]
pub(super) struct Notes {
    pub(super) bounds: Bounds,
    /// The first rule that was broken on the way to this state.
    pub(super) broken: Option<Rule>,
    /// The situations on the way to this state, one bit for each.
    pub(super) situations: u64,
}

impl Hash for Notes {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl Model {
    /// A member that has nothing to do, or one that is about to join.
    pub(super) fn new(bounds: Bounds) -> Self {
        let empty = Volume { files: [File::ABSENT; 2], label: None };
        let mut model = Self {
            tracker: BlockTracker::new(Durability::Durable, KeyCounts::default()),
            rows: Rows::default(),
            running: Running::default(),
            volumes: [Volume { label: Some(1), ..empty }, empty],
            mounted: 0,
            record: OwnershipRecord {
                label: Some(1.to_string()),
                claims: 1,
                is_joining: bounds.is_joining,
                is_adopting: bounds.is_adopting,
                may_delete_untracked: bounds.brought.is_empty() || bounds.is_adopting,
                ..OwnershipRecord::default()
            },
            saved: SavedState { listed: bounds.stored, ..SavedState::default() },
            log: Vec::new(),
            applied: 0,
            install: None,
            truth: Truth { owed: bounds.stored, ..Truth::default() },
            budget: bounds.budget,
            notes: Notes { bounds, broken: None, situations: 0 },
        };
        for block in bounds.stored {
            *model.file_mut(block) = File::flushed(Content::Intact);
        }
        for block in bounds.brought {
            *model.file_mut(block) = File::BROUGHT;
        }
        model.start();
        while let Some(step) = model.own_steps().first().filter(|_| !bounds.is_joining) {
            model = model.after(*step);
        }
        model
    }

    pub(super) const fn bounds(&self) -> &Bounds {
        &self.notes.bounds
    }

    /// The blocks that have the same file as `block`, including itself.
    pub(super) const fn aliases(&self, block: Block) -> BlockSet {
        if self.bounds().shares_file { BlockSet::BOTH } else { BlockSet::of(block) }
    }

    pub(super) const fn file_index(&self, block: Block) -> usize {
        if self.bounds().shares_file { 0 } else { block }
    }

    pub(super) const fn file_on(&self, volume: usize, block: Block) -> File {
        self.volumes[volume].files[self.file_index(block)]
    }

    pub(super) const fn file(&self, block: Block) -> File {
        self.file_on(self.mounted, block)
    }

    pub(super) const fn file_mut(&mut self, block: Block) -> &mut File {
        let index = self.file_index(block);
        &mut self.volumes[self.mounted].files[index]
    }

    pub(super) fn is_pending(&self, block: Block) -> bool {
        self.tracker.pending_block(&self.key(block)).is_some()
    }

    pub(super) const fn require(&mut self, holds: bool, rule: Rule) {
        if !holds && self.notes.broken.is_none() {
            self.notes.broken = Some(rule);
        }
    }

    pub(super) const fn note(&mut self, is_reached: bool, situation: Situation) {
        self.notes.situations |= (is_reached as u64) << situation as u32;
    }

    /// One line of a trace.
    pub(super) fn describe(&self) -> String {
        let Rows { listed, missing, lost, deleted, .. } = self.rows;
        let saved = self.saved;
        let sets = [
            ("listed", listed),
            ("pending", BlockSet::matching(|block| self.is_pending(block))),
            ("missing", missing),
            ("lost", lost),
            ("deleted", deleted),
            ("intact files", BlockSet::matching(|block| self.file(block).content == Content::Intact)),
            ("durable files", BlockSet::matching(|block| self.file(block).is_durable())),
            ("torn files", BlockSet::matching(|block| self.file(block).content == Content::Torn)),
            ("saved as listed", saved.listed),
            ("saved as pending", saved.pending),
            ("saved as missing", saved.missing),
            ("saved as deleted", saved.deleted),
        ];
        let sets = sets.into_iter().filter(|(_, set)| !set.is_empty()).map(|(name, set)| format!("{name} {set:?}, "));
        let health = if self.tracker.status().report.health.is_complete() { "complete" } else { "incomplete" };
        format!("{}log {:?}, {health}", String::from_iter(sets), self.log)
    }
}
