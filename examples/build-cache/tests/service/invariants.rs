//! Recomputes everything that the state stores twice, checks what a command has evicted, and panics at a violation.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_raft_blocks::{Cid, State};
use build_cache::command::{Command, Reply};
use build_cache::records::{
    GARBAGE, Lease, LeaseId, Object, ObjectId, Usage, chunk, content_hash, cost, find, get, name_key, queue_key,
    references_key, scan, usage,
};

/// Returns the blocks that the state needs.
pub(crate) fn check(state: &State<'_>) -> BTreeSet<Cid> {
    let objects = objects(state);
    let leases: Vec<Lease> = scan(state, "lease/").collect();
    let named: BTreeSet<ObjectId> = scan(state, "name/").collect();
    let needed = BTreeSet::from_iter(named.iter().copied().chain(leases.iter().map(|lease| lease.object)));
    assert!(needed.iter().all(|id| objects.contains_key(id)), "a name or a lease refers to a deleted object");

    let mut references = BTreeMap::<Cid, u64>::new();
    let mut queue = BTreeSet::new();
    for (&id, object) in &objects {
        for index in 0..object.chunks {
            let cid = chunk(state, id, index).expect("an object has all of its chunks");
            assert!(state.has_block(&cid), "an object refers to a deleted block");
            *references.entry(cid).or_default() += 1;
        }
        if needed.contains(&id) {
            assert_eq!(object.chunks * CHUNK_BYTES, object.received, "an object in use has lost a chunk");
        }
        if named.contains(&id) {
            assert_eq!(get(state, name_key(&object.name)), Some(id));
            assert_eq!(object.received, object.size, "an incomplete object has a name");
        }
        assert_eq!(object.leases, leases.iter().filter(|lease| lease.object == id).count() as u64);
        if object.leases == 0 {
            assert_eq!(object.rank == GARBAGE, !named.contains(&id));
            queue.insert(queue_key(object.rank, id).into_bytes());
        }
    }
    assert_eq!(queue, state.scan("queue/").map(|(key, _)| key).collect());
    assert_eq!(state.scan("chunk/").count() as u64, references.values().sum::<u64>());
    assert_eq!(state.scan("references/").count(), references.len(), "a reference count is wrong");
    for (cid, count) in &references {
        assert_eq!(get(state, references_key(cid)), Some(*count), "a reference count is wrong");
    }
    let total = |leases_min| objects.values().filter(|it| it.leases >= leases_min).map(|it| cost(it.size)).sum::<u64>();
    assert_eq!((usage(state).used, usage(state).leased), (total(0), total(1)), "the totals are wrong");
    references.into_keys().collect()
}

/// The state before a command, to check what it has evicted and renewed.
pub(crate) struct Before {
    objects: BTreeMap<ObjectId, Object>,
    names: BTreeMap<String, ObjectId>,
    leases: BTreeSet<LeaseId>,
    usage: Usage,
}

impl Before {
    pub(crate) fn of(state: &State<'_>) -> Self {
        let objects = objects(state);
        let names = scan(state, "name/").map(|id| (objects[&id].name.clone(), id)).collect();
        let leases = scan::<Lease>(state, "lease/").map(|lease| lease.id).collect();
        Self { objects, names, leases, usage: usage(state) }
    }

    pub(crate) fn check(&self, state: &State<'_>, command: &Command, reply: Reply) {
        if let Command::Start { lease, name, size } = command
            && !self.leases.contains(lease)
        {
            let is_known = |(id, object): (&ObjectId, &Object)| {
                object.name == *name && (self.names.get(name) == Some(id) || object.leases > 0 && !object.is_committed)
            };
            if content_hash(name).is_some() && self.objects.iter().any(is_known) {
                let is_unchanged = usage(state).used == self.usage.used && self.evicted(state).is_empty();
                assert!(is_unchanged, "a repeated upload has taken space");
            }
            self.check_evictions(state, name, cost(*size));
        }
        if let Command::Reserve { object, size } = command
            && let Some(object) = self.objects.get(object)
        {
            self.check_evictions(state, &object.name, size.saturating_sub(object.size));
        }
        if let Command::Touch { names } = command {
            assert_eq!(reply == Reply::Done, names.iter().all(|name| self.names.contains_key(name)));
            for (name, _) in self.names.iter().filter(|(_, id)| self.objects[id].leases == 0) {
                let is_renewed = find(state, name).unwrap().1.rank > self.usage.clock;
                assert_eq!(is_renewed, reply == Reply::Done && names.contains(name), "the wrong entries are renewed");
            }
        }
    }

    fn check_evictions(&self, state: &State<'_>, name: &str, bytes: u64) {
        let evicted = self.evicted(state);
        let Some(largest) = evicted.iter().map(|object| cost(object.size)).max() else { return };
        let is_live = |object: &&Object| object.leases > 0 || object.rank != GARBAGE;
        let live: u64 = self.objects.values().filter(is_live).map(|object| cost(object.size)).sum();
        let freed: u64 = evicted.iter().map(|object| cost(object.size)).sum();
        assert!(live - (freed - largest) + bytes > self.usage.limit, "an entry was evicted without need");
        let is_spared = find(state, name).is_some_and(|(_, object)| object.leases == 0);
        assert!(content_hash(name).is_some() || !is_spared, "an entry was evicted before the replaced one");
    }

    pub(crate) fn evicted(&self, state: &State<'_>) -> Vec<&Object> {
        self.names.iter().filter(|(name, _)| find(state, name).is_none()).map(|(_, id)| &self.objects[id]).collect()
    }
}

pub(crate) fn objects(state: &State<'_>) -> BTreeMap<ObjectId, Object> {
    let id = |key: &[u8]| u64::from_str_radix(str::from_utf8(&key["object/".len()..]).unwrap(), 16).unwrap();
    state.scan("object/").map(|(key, value)| (ObjectId(id(&key)), postcard::from_bytes(&value).unwrap())).collect()
}

/// The size of every chunk in the simulation.
pub(crate) const CHUNK_BYTES: u64 = 2;
