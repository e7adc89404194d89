//! Which pins stop a collection.

#![expect(deprecated, reason = "these tests also cover the released ways to pin")]

use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_catalog::{GraphCommand, GraphOutcome, Label, Links, Notes, PinMode};
use blockraft_objects::{ErrorKind, MemoryObjects, ObjectError, ObjectStore};
use futures::future::join_all;
use tokio::time::{self, Instant};

use super::{FillingPins, PATIENCE};
use crate::pins::graph::PinError;
use crate::pins::graph::tests::{HOUR, block, leaf, lone_node, root, until};
use crate::{BucketOpener, BucketOperation, ColdPolicy};

#[tokio::test]
async fn a_pin_counts_until_it_is_complete_or_has_not_moved_for_a_while() {
    let node = lone_node(HOUR).await;
    let (mut pins, begun) = (FillingPins::default(), Instant::now());
    let mut is_any_moving = |now| pins.is_any_moving(&node.shared.rows, now).expect("readable");
    assert!(!is_any_moving(begun));
    // More pins than a call reads.
    for number in 0..300 {
        let name = Label::new(format!("{number}")).expect("short");
        node.open_pin(leaf(1), PinMode::Direct, name, Notes::default()).await.expect("opened");
    }
    assert!(!is_any_moving(begun), "their root is absent");
    node.put(block(0)).await.expect("put");
    node.link(root(), Links::new([leaf(2)]).expect("few")).await.expect("linked");
    let last = node.open_pin(root(), PinMode::Recursive, Label::default(), Notes::default()).await.expect("opened");
    assert!(is_any_moving(begun));
    assert!(is_any_moving(begun + PATIENCE / 2));
    let later = begun + PATIENCE;
    assert!(!is_any_moving(later), "all of them wait for a block");

    // An attempt in vain changes the frontier, and so does success.
    assert!(matches!(node.advance_pin(last.pin, HOUR).await, Err(PinError::Incomplete { .. })));
    assert!(is_any_moving(later) || is_any_moving(later));
    assert!(!is_any_moving(later + PATIENCE) && !is_any_moving(later + PATIENCE));
    node.put(block(2)).await.expect("put");
    node.advance_pin(last.pin, HOUR).await.expect("complete");
    assert!(!is_any_moving(later + PATIENCE) && !is_any_moving(later + PATIENCE));
    node.shutdown().await;
}

#[tokio::test]
async fn a_small_change_of_the_mutable_folders_stops_no_collection() {
    let node = lone_node(HOUR).await;
    node.put(block(0)).await.expect("put");
    node.link(root(), Links::new([leaf(2)]).expect("few")).await.expect("linked");
    for (name, is_moving) in [(Label::folders_pin(), false), (Label::default(), true)] {
        node.open_pin(root(), PinMode::Recursive, name, Notes::default()).await.expect("opened");
        assert_eq!(FillingPins::default().is_any_moving(&node.shared.rows, Instant::now()).ok(), Some(is_moving));
    }
    node.shutdown().await;
}

#[tokio::test]
async fn a_pin_that_moves_again_counts_at_once_however_many_others_wait() {
    let node = lone_node(HOUR).await;
    let (mut pins, begun) = (FillingPins::default(), Instant::now());
    // More than two calls read in turn.
    let others = (0..600).map(|number| {
        let name = Label::new(format!("{number}")).expect("short");
        node.open_pin(leaf(1), PinMode::Direct, name, Notes::default())
    });
    for opened in join_all(others).await {
        opened.expect("opened");
    }
    let last = node.open_pin(root(), PinMode::Recursive, Label::default(), Notes::default()).await.expect("opened");
    let later = begun + PATIENCE;
    let mut is_any_moving = |now| pins.is_any_moving(&node.shared.rows, now).expect("readable");
    assert!(!is_any_moving(begun), "their roots are absent");
    assert!(!is_any_moving(later), "all of them wait for a block");
    assert!(!is_any_moving(later), "the last pin was read in turn");

    node.put(block(0)).await.expect("put");
    node.link(root(), Links::new([leaf(2)]).expect("few")).await.expect("linked");
    let advanced = node.graph_command(GraphCommand::AdvancePin { pin: last.pin }).await.expect("advanced");
    assert_eq!(advanced.0, GraphOutcome::PinGoesOn { wanted: 1 });
    assert!(is_any_moving(later));
    assert!(!is_any_moving(later + PATIENCE));
    node.shutdown().await;
}

#[derive(Debug, Default)]
struct Server {
    objects: MemoryObjects,
    is_down: AtomicBool,
}

#[async_trait]
impl BucketOpener for Server {
    async fn open(&self, _: &str) -> Result<Arc<dyn ObjectStore>, ObjectError> {
        match self.is_down.load(Ordering::Relaxed) {
            true => Err(ObjectError::new(ErrorKind::Refused, "down")),
            false => Ok(Arc::new(self.objects.clone())),
        }
    }
}

#[tokio::test]
async fn a_pin_that_stands_still_counts_while_the_bucket_fails() {
    let (node, server, mut policy) = (lone_node(HOUR).await, Arc::<Server>::default(), ColdPolicy::default());
    policy.beat = Duration::from_millis(1);
    node.set_cold_policy(policy);
    node.set_bucket_opener(server.clone());
    node.bucket(BucketOperation::Attach("s3://bucket/prefix".into())).await.expect("attached");
    node.put(block(0)).await.expect("put");
    node.link(root(), Links::new([leaf(2)]).expect("few")).await.expect("linked");
    let pin = node.open_pin(root(), PinMode::Recursive, Label::default(), Notes::default()).await.expect("opened");
    assert!(matches!(node.advance_pin(pin.pin, HOUR).await, Err(PinError::Incomplete { .. })));
    let is_pinning = || node.shared.collection.is_pinning(&node.shared.rows).expect("readable");
    assert!(is_pinning());
    time::pause();
    time::advance(PATIENCE).await;
    time::resume();
    assert!(!is_pinning());

    server.is_down.store(true, Ordering::Relaxed);
    node.set_bucket_opener(server);
    until(is_pinning).await;
    node.shutdown().await;
}
