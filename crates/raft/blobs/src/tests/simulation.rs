//! Seeded simulations: clients call `Blobs` during crashes, partitions, lost and late commands, cancellations and wrong clocks.

use core::cell::{Cell, RefCell};
use core::ops::Bound;
use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_raft::{ErrorKind, Network, NodeId};
use blockraft_test_inputs::{replay_hint, rounds, seeds};
use blockraft_testkit::rand::rngs::StdRng;
use blockraft_testkit::rand::{RngExt, SeedableRng};
use bytes::Bytes;
use futures::{FutureExt, StreamExt};
use futures::future::join_all;
use tokio::time::{sleep, timeout};

use crate::blobs::Blobs;
use crate::chunks::{HashedPage, page_bytes, version_of};
use crate::command::BlobAction;
use crate::error::BlobError;
use crate::info::{BlobInfo, BlobVersion};
use crate::options::Condition;
use crate::tests::CHUNK_BYTES;
use crate::tests::audit::audit;
use crate::tests::group::{Fault, Group, SECOND, in_pieces, read, until};
use crate::tests::history::{Guard, NAMES, Operation, Request, Response, is_linearizable};

#[test]
fn no_fault_breaks_a_reference_leaks_a_chunk_or_repeats_a_call() {
    for seed in seeds(0..rounds(4, 100)) {
        println!("{}", replay_hint(seed));
        run(seed, |_| {});
    }
}

#[test]
#[should_panic(expected = "isn't linearizable")]
fn a_call_that_is_repeated_without_its_lease_is_noticed() {
    for seed in 0..20 {
        run(seed, |action| {
            if let BlobAction::Change { call, .. } = action {
                *call = None;
            }
        });
    }
}

#[test]
#[should_panic(expected = "outlives its last use")]
fn a_lease_that_never_expires_is_noticed() {
    for seed in 0..20 {
        run(seed, |action| {
            if let BlobAction::Suspect { leases, .. } = action {
                leases.clear();
            }
        });
    }
}

/// `mutate` injects a bug into the commands. Each seed has its own runtime, which ends the members that still run.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn run(seed: u64, mutate: fn(&mut BlobAction)) {
    CHUNK_BYTES.set(Some(4));
    let mut rng = StdRng::seed_from_u64(seed);
    let mut group = Group::planned(rng.random());
    group.config = group.config.with_max_log_entries([20, 100_000][rng.random_range(0..2)]);
    for id in 1..=3 {
        group.machines.get_mut(&id).unwrap().second =
            [SECOND / 10, SECOND / 3, SECOND, SECOND, SECOND * 2][rng.random_range(0..5)];
        let mut rng = StdRng::from_rng(&mut rng);
        group.plan_faults(id, move |action| {
            mutate(action);
            random_fault(&mut rng)
        });
    }
    let mut group = group.started().await;
    let clients = Clients::new(&mut rng, &group);
    let work = join_all([(); CLIENTS].map(|()| clients.work(StdRng::from_rng(&mut rng))));
    let has_ended = Cell::new(false);
    let work = async { has_ended.set(!work.await.is_empty()) };
    let faults = async {
        while !has_ended.get() {
            disturb(&mut group, &clients, &mut rng).await;
        }
    };
    tokio::join!(biased; work, faults);

    for id in 1..=3 {
        group.plan_faults(id, move |action| {
            mutate(action);
            Fault::None
        });
    }
    // A late command may open a lease, so wait for those.
    sleep(DELAY_MAX).await;
    group.settle().await;
    until(async || group[1].usage().await.is_ok()).await;
    let began = clients.now();
    let listed = clients.send(&group[1], Request::List, &mut rng).await.unwrap();
    let mut history = clients.history.take();
    history.push(Operation { request: Request::List, began, end: Some((clients.now(), listed)) });
    assert!(is_linearizable(&history), "the history isn't linearizable: {history:?}");
    for info in group[2].list_page("", Bound::Unbounded, NAMES).await.unwrap() {
        assert_eq!(read(&group[rng.random_range(1..=3)], &info.name).await, clients.bodies[clients.body_of(&info)].0);
    }
    println!(
        "{} of {} calls have a response",
        history.iter().filter(|it| it.end.is_some()).count(),
        CLIENTS * CALLS + 1
    );
}

fn random_fault(rng: &mut StdRng) -> Fault {
    let time = random_delay(rng);
    match rng.random_range(0..100) {
        0..3 => Fault::Unavailable,
        3..9 => Fault::LostReply(time),
        9..15 => Fault::Late(time),
        15..30 => Fault::Slow(time / 8),
        _ => Fault::None,
    }
}

/// Mostly short.
fn random_delay(rng: &mut StdRng) -> Duration {
    DELAY_MAX / (1 << rng.random_range(0..9))
}

/// Injects one fault, audits all members, and ends the fault.
async fn disturb(group: &mut Group, clients: &Clients, rng: &mut StdRng) {
    let id = rng.random_range(1..=3);
    let other = id % 3 + 1;
    let mut crashed = Vec::new();
    match rng.random_range(0..8) {
        0 | 1 => crashed.push(id),
        2 => crashed.extend([id, other]),
        3 | 4 => group.set_links(id, Network::disconnect),
        5 => group.network.cut(NodeId(id), NodeId(other)),
        _ => {}
    }
    for id in &crashed {
        group.crash(*id).await;
    }
    sleep(random_delay(rng) + SECOND * 2).await;
    for node in group.nodes.values() {
        assert_eq!(node.stopped().now_or_never().map(|error| error.to_string()), None);
        node.read_stale(audit).await.unwrap_or(Ok(())).unwrap();
    }
    group.set_links(id, Network::reconnect);
    group.network.heal(NodeId(id), NodeId(other));
    for id in crashed {
        group.start(id).await;
    }
    clients.handles.replace(group.handles.clone());
    sleep(SECOND * rng.random_range(4..20)).await;
}

struct Clients {
    handles: RefCell<BTreeMap<u64, Blobs>>,
    /// They share many chunks. The last one is too large for one command to free.
    bodies: Vec<(Bytes, BlobVersion)>,
    history: RefCell<Vec<Operation>>,
    clock: Cell<u64>,
}

impl Clients {
    fn new(rng: &mut StdRng, group: &Group) -> Self {
        let body = |size| {
            let bytes =
                Bytes::from_iter((0..size).map(|offset| if offset % 4 == 0 { rng.random_range(0..30) } else { 0 }));
            let pages =
                bytes.chunks(page_bytes() as usize).map(|page| HashedPage::of_bytes(&bytes.slice_ref(page)).digest());
            let version = version_of(pages, size);
            (bytes, version)
        };
        let bodies = [0, 3, 9, 32, 33, 70, 100, 33 * 32].map(body).into();
        Self { handles: group.handles.clone().into(), bodies, history: RefCell::default(), clock: Cell::new(0) }
    }

    fn now(&self) -> u64 {
        self.clock.replace(self.clock.get() + 1)
    }

    async fn work(&self, mut rng: StdRng) {
        for _ in 0..CALLS {
            sleep(random_delay(&mut rng) / 16).await;
            let blobs = self.handles.borrow()[&rng.random_range(1..=3)].clone();
            let request = self.random_request(&mut rng);
            let time_limit = if rng.random_bool(0.1) { random_delay(&mut rng) / 64 } else { Duration::from_secs(600) };
            let began = self.now();
            let response = match timeout(time_limit, self.send(&blobs, request, &mut rng)).await {
                Ok(Ok(response)) => Some(response),
                Ok(Err(BlobError::NotFound { .. })) => Some(Response::NotFound),
                Ok(Err(BlobError::AlreadyExists { .. } | BlobError::VersionMismatch { .. })) => {
                    Some(Response::ConditionFailed)
                }
                Ok(Err(error)) if error.is_outcome_unknown() => None,
                Ok(Err(error)) => {
                    let is_fault = matches!(
                        error.raft_kind(),
                        Some(ErrorKind::Unavailable | ErrorKind::Failed | ErrorKind::Unsupported)
                    );
                    let is_unfetched = matches!(request, Request::Get { .. }) && matches!(error, BlobError::Block(_));
                    assert!(is_fault || is_unfetched || matches!(error, BlobError::Expired), "{request:?}: {error:?}");
                    continue;
                }
                Err(_) => {
                    assert!(time_limit < DELAY_MAX, "{request:?} hangs");
                    None
                }
            };
            self.history.borrow_mut().push(Operation { request, began, end: response.map(|it| (self.now(), it)) });
        }
    }

    fn random_request(&self, rng: &mut StdRng) -> Request {
        let [name, to] = [(); 2].map(|()| rng.random_range(0..NAMES));
        let body = rng.random_range(0..self.bodies.len());
        let last_seen = self.history.borrow().iter().rev().find_map(|it| match it.end? {
            (_, Response::Body(body)) => Some(body),
            _ => None,
        });
        let guard = [Guard::Always, Guard::Always, Guard::Only(None), Guard::Only(last_seen)][rng.random_range(0..4)];
        match rng.random_range(0..12) {
            0..4 => Request::Put { name, body, guard },
            4 | 5 => Request::Delete { name, guard },
            6 => Request::Copy { from: name, to, guard },
            7 => Request::Rename { from: name, to, guard },
            8..11 => Request::Get { name },
            _ => Request::List,
        }
    }

    async fn send(&self, blobs: &Blobs, request: Request, rng: &mut StdRng) -> Result<Response, BlobError> {
        let condition = |guard| match guard {
            Guard::Always => Condition::Always,
            Guard::Only(None) => Condition::IfAbsent,
            Guard::Only(Some(body)) => Condition::IfVersion(self.bodies[body].1),
        };
        let text = |name: usize| name.to_string();
        let pause = random_delay(rng) / 2;
        let info = match request {
            Request::Put { name, body, guard } if rng.random_bool(0.7) => {
                blobs.put_stream(&text(name), in_pieces(&self.bodies[body].0, 25), condition(guard)).await?
            }
            Request::Put { name, body, guard } => {
                let mut upload = blobs.upload(in_pieces(&self.bodies[body].0, 25)).await?;
                sleep(pause).await;
                match upload.commit(&text(name), condition(guard)).await {
                    Err(error) if error.is_outcome_unknown() => upload.commit(&text(name), condition(guard)).await?,
                    result => result?,
                }
            }
            Request::Delete { name, guard } => {
                return blobs.delete(&text(name), condition(guard)).await.map(|()| Response::Deleted);
            }
            Request::Copy { from, to, guard } => blobs.copy(&text(from), &text(to), condition(guard)).await?,
            Request::Rename { from, to, guard } => blobs.rename(&text(from), &text(to), condition(guard)).await?,
            Request::Get { name } => {
                let mut download = blobs.get(&text(name)).await?;
                let mut expected = self.bodies[self.body_of(download.info())].0.clone();
                sleep(pause).await;
                while let Some(piece) = download.next().await.transpose()? {
                    assert_eq!(expected.split_to(piece.len()), piece, "a download has wrong bytes");
                }
                assert!(expected.is_empty(), "a download is short");
                download.info().clone()
            }
            Request::List => {
                let listed = blobs.list_page("", Bound::Unbounded, NAMES).await?;
                let body = |name| listed.iter().find(|info| info.name == text(name)).map(|info| self.body_of(info));
                return Ok(Response::Listed(core::array::from_fn(body)));
            }
        };
        Ok(Response::Body(self.body_of(&info)))
    }

    fn body_of(&self, info: &BlobInfo) -> usize {
        self.bodies
            .iter()
            .position(|(bytes, version)| *version == info.version && bytes.len() as u64 == info.size)
            .unwrap()
    }
}

const CLIENTS: usize = 4;
const CALLS: usize = 15;

/// Longer than a lease lasts.
const DELAY_MAX: Duration = SECOND.saturating_mul(80);
