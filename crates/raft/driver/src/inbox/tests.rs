use std::collections::VecDeque;
use std::time::{Duration, Instant};

use blockraft_types::NodeId;

use super::{Inbox, InboxItem};

const MESSAGES_MAX: usize = 3;
const BYTES_MAX: usize = 100;

type Queue = Inbox<(), u32>;

fn queue() -> Queue {
    Inbox::new(MESSAGES_MAX, BYTES_MAX)
}

fn taken(queue: &Queue) -> Vec<u32> {
    let mut items = VecDeque::new();
    queue.take(&mut items, Instant::now());
    let gate = |item| if let InboxItem::Gate(event) = item { Some(event) } else { None };
    items.into_iter().filter_map(gate).collect()
}

#[test]
fn a_flood_of_peers_is_dropped_and_what_the_node_sends_itself_never_is() {
    let queue = queue();
    let queued: Vec<bool> = (0..5).map(|event| queue.push_gate_message(event, 1)).collect();
    assert_eq!(queued, [true, true, true, false, false]);
    assert_eq!(queue.messages_dropped(), 2);
    (10..20).for_each(|event| queue.push(InboxItem::Gate(event)).unwrap());
    queue.push(InboxItem::PeerConnected(NodeId(1))).unwrap();
    assert_eq!(taken(&queue), [0, 1, 2, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19]);

    assert!(queue.push_gate_message(1, 5 * BYTES_MAX), "a single message always fits");
    assert!(!queue.push_gate_message(2, 1), "the bytes count as well");
}

#[test]
fn a_quiet_item_keeps_its_place_and_wakes_no_thread() {
    let queue = queue();
    let ends_early = |wait: Duration| {
        let mut items = VecDeque::new();
        let deadline = Instant::now() + wait;
        queue.take(&mut items, deadline);
        assert!(matches!(items.front(), Some(InboxItem::Gate(1))));
        Instant::now() < deadline
    };
    queue.push_quietly(InboxItem::Gate(1)).unwrap();
    queue.push(InboxItem::Gate(2)).unwrap();
    assert!(ends_early(Duration::from_secs(60)));

    queue.push_quietly(InboxItem::Gate(1)).unwrap();
    queue.wake();
    assert!(ends_early(Duration::from_secs(60)));

    queue.wake();
    queue.push_quietly(InboxItem::Gate(1)).unwrap();
    assert!(!ends_early(Duration::from_millis(10)));
}

#[tokio::test]
async fn payloads_wait_for_capacity_and_none_is_dropped() {
    let queue = queue();
    assert!(queue.push_gate_payload(1, BYTES_MAX).await);
    let mut waiting = looked_at(queue.push_gate_payload(2, 1));
    assert!(!waiting.is_done().await, "there is no room");
    assert!(queue.push_gate_message(3, 1), "messages have room of their own");
    assert_eq!(taken(&queue), [1, 3]);
    assert!(waiting.is_done().await);
    assert_eq!(taken(&queue), [2]);

    assert!(queue.push_gate_payload(4, BYTES_MAX).await);
    let mut waiting = looked_at(queue.push_gate_payload(5, 1));
    assert!(!waiting.is_done().await);
    queue.end();
    assert!(waiting.is_done().await, "a loop that ended lets nobody wait");
}

/// A future that is looked at now and then.
struct Looked<F>(std::pin::Pin<Box<F>>);

fn looked_at<F: Future>(future: F) -> Looked<F> {
    Looked(Box::pin(future))
}

impl<F: Future> Looked<F> {
    async fn is_done(&mut self) -> bool {
        tokio::select! {
            biased;
            _ = &mut self.0 => true,
            () = std::future::ready(()) => false,
        }
    }
}
