//! Recomputes everything that the state stores twice, and panics at a difference.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_raft_blocks::{Cid, State};
use build_cache::records::{
    GARBAGE, Lease, Object, ObjectId, chunk, cost, get, name_key, queue_key, references_key, scan, usage,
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

pub(crate) fn objects(state: &State<'_>) -> BTreeMap<ObjectId, Object> {
    let id = |key: &[u8]| u64::from_str_radix(str::from_utf8(&key["object/".len()..]).unwrap(), 16).unwrap();
    state.scan("object/").map(|(key, value)| (ObjectId(id(&key)), postcard::from_bytes(&value).unwrap())).collect()
}

/// The size of every chunk in the simulation.
pub(crate) const CHUNK_BYTES: u64 = 2;
