//! How often a large command crosses the links, and what happens if its sender no longer has it.

use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_transport::internal::{HookedTransport, TransportHooks};
use blockraft_transport::{Binding, SendError, Transport, TransportOpener};
use blockraft_types::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::tests::group::{Group, pass, until};
use crate::tests::link::Link;
use crate::tests::list::Command;

#[tokio::test(start_paused = true)]
async fn a_large_command_crosses_two_links_wherever_it_is_appended() {
    let group = Group::of(3).await;
    for at in group.roles() {
        for bytes in [8 << 10, BYTES, 4_000_000] {
            assert_eq!(transfers(&group, bytes, append(&group, at, bytes)).await, 2, "{bytes} bytes at member {at}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_commands_of_all_members_cross_two_links_each() {
    let group = Group::of(3).await;
    let calls = |at| {
        let group = &group;
        async move { tokio::join!(append(group, at, BYTES), append(group, at, 4 * BYTES), append(group, at, BYTES)) }
    };
    let all = async { tokio::join!(calls(1), calls(2), calls(3)) };
    assert_eq!(transfers(&group, BYTES, all).await, 2 * 3 * 6);
}

#[tokio::test(start_paused = true)]
async fn a_sender_that_no_longer_has_the_body_gets_it_without_waiting_for_a_heartbeat() {
    for restarts in [false, true] {
        let mut group = Group::planned(3);
        let taps = Taps::default();
        for id in 1..=3 {
            start_tapped(&mut group, id, &taps).await;
        }
        group.check().await;
        let [leader, sender, other] = group.roles();
        let term = group[leader].current_term();
        append(&group, sender, BYTES).await;
        let forward = taps.lock()[&sender].0.forward.lock().clone();
        if restarts {
            group.crash(sender).await;
            start_tapped(&mut group, sender, &taps).await;
        }
        group.write(sender, 1).await;
        // The commit now depends on the sender.
        group.isolate(other);
        let applied = group[leader].stats().last_applied;
        let began = Instant::now();
        let late_copy = async {
            let tap = Arc::clone(&taps.lock()[&sender]);
            forward.into_iter().for_each(|part| tap.send(NodeId(leader), part).unwrap());
            until(|| applied < group[leader].stats().last_applied).await;
            assert!(began.elapsed() < group.config.heartbeat_interval, "{:?}", began.elapsed());
        };
        assert_eq!(transfers(&group, BYTES, late_copy).await, 2, "the forward, and the repeated append");
        group.write(sender, 1).await;
        assert_eq!(group[leader].current_term(), term);
        group.reconnect(other);
        group.check().await;
    }
}

async fn append(group: &Group, at: u64, bytes: usize) {
    group[at].append_entry(Command::Ignore("x".repeat(bytes))).await.unwrap();
}

/// The traffic of `work`, in whole multiples of `bytes`.
async fn transfers(group: &Group, bytes: usize, work: impl Future) -> usize {
    let before = group.traffic.lock().bytes;
    work.await;
    pass(20).await;
    (group.traffic.lock().bytes - before) / bytes
}

async fn start_tapped(group: &mut Group, id: u64, taps: &Taps) {
    let network = group.network.clone();
    let traffic = Arc::clone(&group.traffic);
    let taps = Arc::clone(taps);
    let open = move |binding: Binding| async move {
        let inner = Link::new(network.open(binding).await?, traffic);
        let tap = Arc::new(HookedTransport(Tap { inner, forward: Mutex::default() }));
        taps.lock().insert(id, Arc::clone(&tap));
        Ok(tap)
    };
    group.start_with(id, |builder| builder.transport(open)).await.unwrap();
}

type Taps = Arc<Mutex<BTreeMap<u64, Arc<HookedTransport<Tap>>>>>;

/// Records the parts of a member's forwards.
#[derive(Debug)]
struct Tap {
    inner: Arc<dyn Transport>,
    forward: Mutex<Vec<Bytes>>,
}

impl TransportHooks for Tap {
    fn inner(&self) -> &dyn Transport {
        &*self.inner
    }

    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        self.forward.lock().extend(frame.starts_with(b"bP\x02").then(|| frame.clone()));
        self.inner.send(to, frame)
    }
}

const BYTES: usize = 256 << 10;
