//! What each command does to the records and the blocks.
//!
//! An object lives while it has a name or a lease, and a block lives while a chunk refers to it. Eviction takes the name of an
//! object without leases. Its chunks are deleted only afterwards, a limited number per command.

use blockraft_raft_blocks::{AttachedBlock, State, StateLogic, Transaction};

use crate::command::{Command, Reply};
use crate::records::{
    GARBAGE, Lease, LeaseId, Object, ObjectId, USAGE_KEY, Usage, chunk, chunk_key, content_hash, cost, find,
    first_in_queue, get, lease_key, name_key, object_key, queue_key, references_key, scan, set, usage,
};

/// The cache's state machine. One command deletes or renews at most `STEPS` names, chunks and objects.
#[derive(Debug)]
pub struct Logic<const STEPS: usize = STEPS_MAX>;

impl<const STEPS: usize> StateLogic for Logic<STEPS> {
    type Command = Command;
    type Reply = Reply;

    fn apply(transaction: &mut Transaction<'_>, command: Command, blocks: Vec<AttachedBlock>) -> Reply {
        let mut change = Change { usage: usage(transaction), transaction, steps: STEPS };
        let reply = match command {
            Command::Begin { lease, name, size } => Some(change.begin(lease, name, size, None)),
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
            Command::Start { lease, name, size } => Some(change.start(lease, name, size)),
            Command::Reserve { object, size } => change.reserve(object, size),
            Command::Touch { names } => change.touch(&names),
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
    fn start(&mut self, lease: LeaseId, name: String, size: u64) -> Reply {
        if let Some(earlier) = self.lease(lease) {
            let is_present = self.object(earlier.object).is_some_and(|object| object.is_committed);
            return if is_present { Reply::Present } else { Reply::Leased(earlier.object) };
        }
        if content_hash(&name).is_some() {
            if self.open(lease, &name).is_some() {
                return Reply::Present;
            }
            if self.uploads().any(|(_, upload)| upload.name == name) {
                return Reply::Duplicate;
            }
        }
        let replaced = self.replaced_by(&name);
        self.begin(lease, name, size, replaced)
    }

    fn begin(&mut self, lease: LeaseId, name: String, size: u64, replaced: Option<ObjectId>) -> Reply {
        if let Some(earlier) = self.lease(lease) {
            return Reply::Leased(earlier.object);
        }
        if let Err(refusal) = self.allocate(cost(size), replaced) {
            return refusal;
        }
        self.usage.clock += 1;
        self.add_lease(lease, ObjectId(self.usage.clock), Object { name, size, ..Object::default() })
    }

    fn reserve(&mut self, id: ObjectId, size: u64) -> Option<Reply> {
        let mut object = self.leased_object(id)?;
        if size <= object.size {
            return Some(Reply::Done);
        }
        if object.is_committed {
            return Some(Reply::Invalid);
        }
        if cost(size) > self.usage.limit {
            return Some(Reply::TooLarge);
        }
        let growth = size - object.size;
        match self.allocate(growth, self.replaced_by(&object.name)) {
            // Uploads that wait for each other's space would all fail, so only the oldest one waits.
            Err(Reply::Full) if self.uploads().any(|(other, _)| other < id) => return Some(Reply::Crowded),
            Err(refusal) => return Some(refusal),
            Ok(()) => {}
        }
        self.usage.leased += growth;
        object.size = size;
        set(self.transaction, object_key(id), &object);
        Some(Reply::Done)
    }

    /// Adds `bytes` to the space in use, after evicting what is necessary.
    fn allocate(&mut self, bytes: u64, mut first_victim: Option<ObjectId>) -> Result<(), Reply> {
        let Some(left) = self.usage.limit.checked_sub(bytes) else {
            return Err(if self.usage.limit == 0 { Reply::Full } else { Reply::TooLarge });
        };
        if self.usage.leased > left {
            return Err(Reply::Full);
        }
        for _ in 0..self.steps {
            if self.usage.used > left {
                self.reclaim(&mut first_victim);
            }
        }
        if self.usage.used > left {
            return Err(Reply::Again);
        }
        self.usage.used += bytes;
        Ok(())
    }

    /// The entry that an upload of `name` makes obsolete, if evicting it would free space.
    fn replaced_by(&self, name: &str) -> Option<ObjectId> {
        let (id, object) = find(self.transaction, name)?;
        (object.leases == 0 && content_hash(name).is_none()).then_some(id)
    }

    /// The running uploads. Each member has only a few leases, so this scan is short.
    fn uploads(&self) -> impl Iterator<Item = (ObjectId, Object)> {
        let leases = scan::<Lease>(self.transaction, "lease/");
        leases.filter_map(|lease| Some((lease.object, self.object(lease.object).filter(|it| !it.is_committed)?)))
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
        let (id, object) = find(self.transaction, name)?;
        Some(self.add_lease(lease, id, object))
    }

    fn touch(&mut self, names: &[String]) -> Option<Reply> {
        if names.len() > self.steps {
            return Some(Reply::Invalid);
        }
        let ids: Option<Vec<ObjectId>> = names.iter().map(|name| get(self.transaction, name_key(name))).collect();
        for id in ids? {
            // A leased object moves to the back of the queue when its last lease ends.
            if let Some(object) = self.object(id).filter(|object| object.leases == 0) {
                self.usage.clock += 1;
                self.move_in_queue(id, object, self.usage.clock);
            }
        }
        Some(Reply::Done)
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
        let object = self.object(id).filter(|object| self.has_name(id, object))?;
        self.transaction.remove(name_key(&object.name));
        if object.leases == 0 {
            self.move_in_queue(id, object, GARBAGE);
        }
        Some(Reply::Done)
    }

    fn move_in_queue(&mut self, id: ObjectId, object: Object, rank: u64) {
        self.transaction.remove(queue_key(object.rank, id));
        set(self.transaction, queue_key(rank, id), &id);
        set(self.transaction, object_key(id), &Object { rank, ..object });
    }

    fn sweep(&mut self) -> Reply {
        for _ in 0..self.steps {
            if !needs_sweep(self.transaction, self.usage) {
                return Reply::Done;
            }
            self.reclaim(&mut None);
        }
        Reply::Again
    }

    /// Takes one step toward deleting the first object in the queue: its name, then each chunk, then the object itself.
    /// If there is no garbage, `first_victim` loses its name instead.
    fn reclaim(&mut self, first_victim: &mut Option<ObjectId>) {
        let Some((id, mut object)) = first_in_queue(self.transaction) else { return };
        if object.rank != GARBAGE {
            self.remove_name(first_victim.take().unwrap_or(id));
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

/// Limits the work of one command.
pub const STEPS_MAX: usize = 256;
