//! Runs the logic under simulated crashes, partitions and membership changes, and checks it after every command.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use blockraft_raft_blocks::{
    AttachedBlock, BlocksWithState, ByMultihash, CidBlocks, MemoryStore, State, StateCommand, StateLogic, Transaction,
    cid_of,
};
use blockraft_test_inputs::rounds;
use blockraft_testkit::{Failure, Report, Simulation};
use build_cache::command::{Command, Reply};
use build_cache::logic::Logic;
use build_cache::records::{
    Lease, LeaseId, Object, ObjectId, USAGE_KEY, Usage, chunk, cost, find, get, lease_key, object_key, scan, set, usage,
};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use crate::invariants::{self, Before, CHUNK_BYTES};

#[test]
fn no_name_refers_to_a_deleted_block_and_the_counts_and_the_limit_hold() {
    let report = simulate::<NO_BUG>(rounds(6, 200)).unwrap();
    let seen = SEEN.lock().unwrap();
    println!("{report:?}\n{seen:?}");
    assert!(report.crashes > 0 && report.partitions > 0 && report.installed_snapshots > 0);
    let situations = ["commit", "eviction", "shared block", "abandoned upload", "deleted in use", "again", "full"];
    let of_uploads = ["present", "duplicate", "crowded", "replaced", "eviction by a chunk", "renewal", "absent part"];
    assert_eq!(*seen, situations.into_iter().chain(of_uploads).collect());
}

#[test]
fn the_checks_detect_injected_bugs() {
    for (result, expected) in [
        (simulate::<DELETES_SHARED_BLOCKS>(20), "refers to a deleted block"),
        (simulate::<COUNTS_ONCE>(20), "a reference count is wrong"),
        (simulate::<IGNORES_THE_LIMIT>(20), "the cache has grown beyond its limit"),
        (simulate::<STORES_BLOBS_AGAIN>(20), "a repeated upload has taken space"),
        (simulate::<SPARES_THE_REPLACED_ENTRY>(20), "evicted before the replaced one"),
        (simulate::<RESERVES_AHEAD>(20), "evicted without need"),
        (simulate::<RENEWS_NOTHING>(20), "the wrong entries are renewed"),
    ] {
        let failure = result.expect_err(expected).to_string();
        assert!(failure.contains(expected), "{failure}");
    }
}

const NO_BUG: u8 = 0;
const DELETES_SHARED_BLOCKS: u8 = 1;
const COUNTS_ONCE: u8 = 2;
const IGNORES_THE_LIMIT: u8 = 3;
const STORES_BLOBS_AGAIN: u8 = 4;
const SPARES_THE_REPLACED_ENTRY: u8 = 5;
const RESERVES_AHEAD: u8 = 6;
const RENEWS_NOTHING: u8 = 7;

/// Small, so that deleting an object takes several commands.
const STEPS: usize = 3;

/// The situations that the runs without a bug have reached.
static SEEN: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());

fn simulate<const BUG: u8>(seeds: u64) -> Result<Report, Failure> {
    type App<const BUG: u8> = BlocksWithState<Checked<BUG>, ByMultihash>;
    let new = || CidBlocks::volatile(ByMultihash::new(Arc::new(MemoryStore::new()))).with_state();
    let command = |rng: &mut StdRng, app: &App<BUG>| random_command(rng, &app.state());
    let fingerprint = |app: &App<BUG>| (rows(&app.state()), Vec::from_iter(app.blocks().list(None)));
    Simulation::with_state(new, command, fingerprint).seeds(0..seeds).check()
}

/// The real logic, with checks around each command.
struct Checked<const BUG: u8>;

impl<const BUG: u8> StateLogic for Checked<BUG> {
    type Command = Command;
    type Reply = Reply;

    fn apply(transaction: &mut Transaction<'_>, command: Command, blocks: Vec<AttachedBlock>) -> Reply {
        let used = usage(transaction).used;
        let objects = invariants::objects(transaction);
        let names = transaction.scan("name/").count();
        let cids =
            Vec::from_iter(objects.iter().filter_map(|(id, it)| chunk(transaction, *id, it.chunks.checked_sub(1)?)));
        let before = rows(transaction);
        let earlier = Before::of(transaction);

        let reply = apply_with_bug(BUG, transaction, command.clone(), blocks);

        let needed = invariants::check(transaction);
        earlier.check(transaction, &command, reply);
        assert!(cids.iter().all(|cid| needed.contains(cid) || !transaction.has_block(cid)), "a block has leaked");
        let usage = usage(transaction);
        assert!(usage.used <= usage.limit || usage.used <= used, "the cache has grown beyond its limit");
        let after = rows(transaction);
        assert!(before.keys().filter(|key| !after.contains_key(*key)).count() <= 2 * STEPS, "too much work");
        if reply != Reply::Again && !matches!(command, Command::Renew { .. } | Command::Touch { .. }) {
            apply_with_bug(BUG, transaction, command.clone(), Vec::new());
            assert_eq!(rows(transaction), after, "repeating {command:?} has changed the state");
        }

        let has_lost_name = transaction.scan("name/").count() < names;
        let evicted = earlier.evicted(transaction);
        let ended_upload = |lease| {
            let lease: Lease = postcard::from_bytes(before.get(lease_key(lease).as_bytes())?).ok()?;
            objects
                .get(&lease.object)
                .filter(|object| reply == Reply::Done && object.chunks > 0 && !object.is_committed)
        };
        let situations = [
            ("commit", matches!(command, Command::Commit { .. }) && reply == Reply::Done),
            ("eviction", matches!(command, Command::Start { .. }) && has_lost_name),
            ("eviction by a chunk", matches!(command, Command::Reserve { .. }) && has_lost_name),
            ("replaced", matches!(&command, Command::Start { name, .. } if evicted.iter().any(|it| it.name == *name))),
            ("present", reply == Reply::Present),
            ("duplicate", reply == Reply::Duplicate),
            ("crowded", reply == Reply::Crowded),
            ("renewal", matches!(command, Command::Touch { .. }) && reply == Reply::Done),
            ("absent part", matches!(command, Command::Touch { .. }) && reply == Reply::NotFound),
            ("shared block", scan::<u64>(transaction, "references/").any(|count| count > 1)),
            ("abandoned upload", matches!(command, Command::Expire { lease, .. } if ended_upload(lease).is_some())),
            (
                "deleted in use",
                matches!(command, Command::Delete { object } if has_lost_name && objects[&object].leases > 0),
            ),
            ("again", reply == Reply::Again),
            ("full", reply == Reply::Full && usage.limit > 0),
        ];
        let reached = situations.into_iter().filter(|(_, is_reached)| BUG == NO_BUG && *is_reached);
        SEEN.lock().unwrap().extend(reached.map(|(name, _)| name));
        reply
    }
}

fn apply_with_bug(bug: u8, transaction: &mut Transaction<'_>, command: Command, blocks: Vec<AttachedBlock>) -> Reply {
    let command = match (bug, command) {
        (STORES_BLOBS_AGAIN, Command::Start { lease, name, size }) if name.starts_with("cas/") => {
            Command::Begin { lease, name, size }
        }
        (SPARES_THE_REPLACED_ENTRY, Command::Start { lease, name, size }) if name.starts_with("ac/") => {
            Command::Begin { lease, name, size }
        }
        (RENEWS_NOTHING, Command::Touch { names }) if names.iter().all(|name| find(transaction, name).is_some()) => {
            Command::Touch { names: Vec::new() }
        }
        (_, command) => command,
    };
    let limit = usage(transaction).limit;
    let wrong_limit = match (bug, &command) {
        (IGNORES_THE_LIMIT, Command::Start { .. }) => Some(u64::MAX),
        (RESERVES_AHEAD, Command::Start { .. }) => Some(limit.saturating_sub(cost(0))),
        _ => None,
    };
    let set_limit = |transaction: &mut Transaction<'_>, limit| {
        let usage = Usage { limit, ..usage(transaction) };
        set(transaction, USAGE_KEY, &usage);
    };
    if let Some(wrong_limit) = wrong_limit {
        set_limit(transaction, wrong_limit);
    }
    let chunks = Vec::from_iter(transaction.scan("chunk/"));
    let reply = Logic::<STEPS>::apply(transaction, command, blocks);
    if wrong_limit.is_some() {
        set_limit(transaction, limit);
    }
    for (key, cid) in chunks {
        if bug == DELETES_SHARED_BLOCKS && transaction.get(key).is_none() {
            transaction.delete_block(&cid.try_into().unwrap());
        }
    }
    if bug == COUNTS_ONCE {
        for (key, _) in Vec::from_iter(transaction.scan("references/")) {
            set(transaction, key, &1_u64);
        }
    }
    reply
}

/// Mostly continues a transfer. Commands are applied late, so many of them are also stale or repeated.
fn random_command(rng: &mut StdRng, state: &State<'_>) -> StateCommand<Command, ByMultihash> {
    let [name, other_name] =
        [(); 2].map(|()| format!("{}/{}", ["ac", "cas"].choose(rng).unwrap(), rng.random_range(0..3)));
    let size = rng.random_range(0..4) * CHUNK_BYTES;
    let new_lease = LeaseId(rng.random_range(0..50));
    let any_object = ObjectId(rng.random_range(0..=usage(state).clock));
    let leases: Vec<Lease> = scan(state, "lease/").collect();
    let command = match (rng.random_range(0..50), leases.choose(rng).copied()) {
        (choice, _) if choice == 0 || usage(state).limit == 0 => {
            Command::SetLimit { bytes: rng.random_range(3..6) * cost(4 * CHUNK_BYTES) }
        }
        (1, _) => Command::Sweep,
        (2, _) => Command::Commit { object: any_object },
        (3, _) => Command::Delete { object: any_object },
        (4, _) => Command::Append { object: any_object, index: rng.random_range(0..3) },
        (5..8, _) => Command::Open { lease: new_lease, name },
        (8, _) => Command::Begin { lease: new_lease, name, size },
        (40..43, _) => Command::Touch { names: vec![name, other_name] },
        (43, _) => Command::Reserve { object: any_object, size },
        (9..12, _) | (_, None) => Command::Start { lease: new_lease, name, size },
        // As much as whole entries cost, so that growing uploads evict entries and crowd each other.
        (44..46, Some(lease)) => Command::Reserve { object: lease.object, size: rng.random_range(1..4) * cost(size) },
        (46.., Some(lease)) => Command::Reserve { object: lease.object, size: size + CHUNK_BYTES },
        (12, Some(lease)) => Command::Renew { lease: lease.id },
        (13..15, Some(lease)) => Command::Delete { object: lease.object },
        (15..18, Some(lease)) => Command::Expire { lease: lease.id, renewals: lease.renewals },
        (_, Some(lease)) => {
            let object: Object = get(state, object_key(lease.object)).unwrap();
            // An upload with a large reservation would take too many commands to finish.
            if object.is_committed || object.size >= cost(0) {
                Command::Close { lease: lease.id }
            } else if object.received < object.size {
                Command::Append { object: lease.object, index: object.chunks }
            } else {
                Command::Commit { object: lease.object }
            }
        }
    };
    let bytes = vec![rng.random_range(0..4_u8); CHUNK_BYTES as usize];
    let block = matches!(command, Command::Append { .. }).then(|| (cid_of(0x55, &bytes), bytes));
    StateCommand::with_blocks(command, block).unwrap()
}

fn rows(state: &State<'_>) -> BTreeMap<Vec<u8>, Vec<u8>> {
    state.scan("").collect()
}
