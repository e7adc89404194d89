//! What each command does to the records and the blocks.
//!
//! An object lives while it has a name or a lease, and a block lives while a chunk refers to it. Eviction takes the name of an
//! object without leases. Its chunks are deleted only afterwards, a limited number per command.

use blockraft_raft_blocks::{AttachedBlock, State, StateLogic, Transaction};

use crate::command::{Command, Reply};
use crate::records::{
    GARBAGE, Lease, LeaseId, Object, ObjectId, USAGE_KEY, Usage, chunk, chunk_key, cost, first_in_queue, get,
    lease_key, name_key, object_key, queue_key, references_key, set, usage,
};

/// The cache's state machine. One command deletes at most `STEPS` names, chunks and objects.
#[derive(Debug)]
pub struct Logic<const STEPS: usize = 256>;

impl<const STEPS: usize> StateLogic for Logic<STEPS> {
    type Command = Command;
    type Reply = Reply;

    fn apply(transaction: &mut Transaction<'_>, command: Command, blocks: Vec<AttachedBlock>) -> Reply {
        let mut change = Change { usage: usage(transaction), transaction, steps: STEPS };
        let reply = match command {
            Command::Begin { lease, name, size } => change.begin(lease, name, size),
            Command::Append { object, index } => change.append(object, index, blocks),
            Command::Commit { object } => change.commit(object),
            Command::Open { lease, name } => change.open(lease, &name),
            Command::Renew { lease } => change.renew(lease),
            Command::Close { lease } => change.close(lease, u64::MAX),
            Command::Expire { lease, renewals } => change.close(lease, renewals),
            Command::Delete { object } => change.remove_name(object),
            Command::Sweep => Some(change.sweep()),
            Command::SetLimit { bytes } => {
                change.usage.limit = bytes;
                Some(Reply::Done)
            }
        };
        set(change.transaction, USAGE_KEY, &change.usage);
        reply.unwrap_or(Reply::NotFound)
    }
}

/// One command in progress. Its methods return `None` if a record doesn't exist.
struct Change<'a, 'b> {
    transaction: &'a mut Transaction<'b>,
    usage: Usage,
    steps: usize,
}

impl Change<'_, '_> {
    fn begin(&mut self, lease: LeaseId, name: String, size: u64) -> Option<Reply> {
        if let Some(earlier) = self.lease(lease) {
            return Some(Reply::Leased(earlier.object));
        }
        let Some(left) = self.usage.limit.checked_sub(cost(size)) else {
            return Some(if self.usage.limit == 0 { Reply::Full } else { Reply::TooLarge });
        };
        if self.usage.leased > left {
            return Some(Reply::Full);
        }
        for _ in 0..self.steps {
            if self.usage.used > left {
                self.reclaim();
            }
        }
        if self.usage.used > left {
            return Some(Reply::Again);
        }
        self.usage.used += cost(size);
        self.usage.clock += 1;
        Some(self.add_lease(lease, ObjectId(self.usage.clock), Object { name, size, ..Object::default() }))
    }

    fn append(&mut self, id: ObjectId, index: u64, mut blocks: Vec<AttachedBlock>) -> Option<Reply> {
        let mut object = self.leased_object(id)?;
        if index < object.chunks {
            return Some(Reply::Done);
        }
        let expected = 1..=object.size - object.received;
        let block =
            blocks.pop().filter(|block| index == object.chunks && expected.contains(&(block.bytes().len() as u64)));
        let Some(block) = block else { return Some(Reply::Invalid) };

        object.chunks += 1;
        object.received += block.bytes().len() as u64;
        set(self.transaction, object_key(id), &object);
        let references: u64 = get(self.transaction, references_key(block.cid())).unwrap_or(0);
        set(self.transaction, references_key(block.cid()), &(references + 1));
        self.transaction.insert(chunk_key(id, index), block.cid().to_bytes());
        self.transaction.put_block(block);
        Some(Reply::Done)
    }

    fn commit(&mut self, id: ObjectId) -> Option<Reply> {
        let mut object = self.leased_object(id)?;
        if object.received < object.size {
            return Some(Reply::Invalid);
        }
        if !object.is_committed {
            if let Some(older) = get(self.transaction, name_key(&object.name)) {
                self.remove_name(older);
            }
            object.is_committed = true;
            set(self.transaction, object_key(id), &object);
            set(self.transaction, name_key(&object.name), &id);
        }
        Some(Reply::Done)
    }

    fn open(&mut self, lease: LeaseId, name: &str) -> Option<Reply> {
        if let Some(earlier) = self.lease(lease) {
            return Some(Reply::Leased(earlier.object));
        }
        let id = get(self.transaction, name_key(name))?;
        Some(self.add_lease(lease, id, self.object(id)?))
    }

    fn add_lease(&mut self, lease: LeaseId, id: ObjectId, mut object: Object) -> Reply {
        if object.leases == 0 {
            self.transaction.remove(queue_key(object.rank, id));
            self.usage.leased += cost(object.size);
        }
        object.leases += 1;
        set(self.transaction, object_key(id), &object);
        set(self.transaction, lease_key(lease), &Lease { id: lease, object: id, renewals: 0 });
        Reply::Leased(id)
    }

    fn renew(&mut self, id: LeaseId) -> Option<Reply> {
        let mut lease = self.lease(id)?;
        lease.renewals += 1;
        set(self.transaction, lease_key(id), &lease);
        Some(Reply::Done)
    }

    fn close(&mut self, lease: LeaseId, renewals_max: u64) -> Option<Reply> {
        let id = self.lease(lease).filter(|lease| lease.renewals <= renewals_max)?.object;
        let mut object = self.object(id)?;
        self.transaction.remove(lease_key(lease));
        object.leases -= 1;
        if object.leases == 0 {
            self.usage.leased -= cost(object.size);
            self.usage.clock += 1;
            object.rank = if self.has_name(id, &object) { self.usage.clock } else { GARBAGE };
            set(self.transaction, queue_key(object.rank, id), &id);
        }
        set(self.transaction, object_key(id), &object);
        Some(Reply::Done)
    }

    fn remove_name(&mut self, id: ObjectId) -> Option<Reply> {
        let mut object = self.object(id).filter(|object| self.has_name(id, object))?;
        self.transaction.remove(name_key(&object.name));
        if object.leases == 0 {
            self.transaction.remove(queue_key(object.rank, id));
            object.rank = GARBAGE;
            set(self.transaction, queue_key(object.rank, id), &id);
            set(self.transaction, object_key(id), &object);
        }
        Some(Reply::Done)
    }

    fn sweep(&mut self) -> Reply {
        for _ in 0..self.steps {
            if !needs_sweep(self.transaction, self.usage) {
                return Reply::Done;
            }
            self.reclaim();
        }
        Reply::Again
    }

    /// Takes one step toward deleting the first object in the queue: its name, then each chunk, then the object itself.
    fn reclaim(&mut self) {
        let Some((id, mut object)) = first_in_queue(self.transaction) else { return };
        if object.rank != GARBAGE {
            self.remove_name(id);
        } else if object.chunks > 0 {
            object.chunks -= 1;
            self.remove_chunk(id, object.chunks);
            set(self.transaction, object_key(id), &object);
        } else {
            self.transaction.remove(queue_key(GARBAGE, id));
            self.transaction.remove(object_key(id));
            self.usage.used -= cost(object.size);
        }
    }

    fn remove_chunk(&mut self, id: ObjectId, index: u64) {
        let Some(cid) = chunk(self.transaction, id, index) else { return };
        self.transaction.remove(chunk_key(id, index));
        let references: u64 = get(self.transaction, references_key(&cid)).unwrap_or(0);
        if references > 1 {
            set(self.transaction, references_key(&cid), &(references - 1));
        } else {
            self.transaction.remove(references_key(&cid));
            self.transaction.delete_block(&cid);
        }
    }

    fn has_name(&self, id: ObjectId, object: &Object) -> bool {
        get(self.transaction, name_key(&object.name)) == Some(id)
    }

    fn object(&self, id: ObjectId) -> Option<Object> {
        get(self.transaction, object_key(id))
    }

    fn leased_object(&self, id: ObjectId) -> Option<Object> {
        self.object(id).filter(|object| object.leases > 0)
    }

    fn lease(&self, id: LeaseId) -> Option<Lease> {
        get(self.transaction, lease_key(id))
    }
}

/// Whether [`Command::Sweep`] has work to do.
pub fn needs_sweep(state: &State<'_>, usage: Usage) -> bool {
    first_in_queue(state).is_some_and(|(_, object)| object.rank == GARBAGE || usage.used > usage.limit)
}
