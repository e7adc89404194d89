//! A command that a member's program lacks is refused, although no version declares it.

use core::marker::PhantomData;
use std::io;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::schema::members::MEMBER_TYPES;
use crate::tests::group::{assert_error, pass, until};
use crate::{
    App, Deduplicated, Error, ErrorKind, MemoryStorage, Network, NodeId, RaftNode, Request, Snapshot, SnapshotReader,
};

#[derive(Serialize, Deserialize)]
enum Command<C> {
    Clear,
    Paint { name: String, colours: Vec<C> },
}

#[derive(Serialize, Deserialize)]
enum OldColour {
    Red,
}

#[derive(Serialize, Deserialize)]
enum NewColour {
    Red,
    Blue,
}

type Old = Program<Command<OldColour>>;
type New = Program<Command<NewColour>>;

/// Takes commands of the type `C`, and has no state.
pub(super) struct Program<C>(PhantomData<fn(C)>);

impl<C> Default for Program<C> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<C: Serialize + DeserializeOwned + 'static> App for Program<C> {
    type Command = C;
    type Reply = ();

    fn apply(&mut self, _: C) {}

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_bytes(|_| Ok(()))
    }

    fn restore(&mut self, _: SnapshotReader<'_>) -> io::Result<()> {
        Ok(())
    }
}

#[derive(Default)]
struct Site {
    network: Network,
    storages: [MemoryStorage; 4],
}

impl Site {
    async fn start<A: App>(&self, id: u64, app: A) -> RaftNode<A> {
        let list = if id == 4 { "1=a:1,2=b:1,3=c:1,4=d:1" } else { "1=a:1,2=b:1,3=c:1" };
        let builder = RaftNode::builder(NodeId(id), app).members(list).transport(self.network.clone());
        builder.in_memory(&self.storages[id as usize - 1]).start().await.unwrap()
    }

    async fn start_all<A: App>(&self, app: impl Fn() -> A) -> [RaftNode<A>; 3] {
        let nodes = [self.start(1, app()).await, self.start(2, app()).await, self.start(3, app()).await];
        until(|| nodes.iter().all(|node| node.last_entry().is_some())).await;
        nodes
    }

    async fn upgrade<A: App>(&self, id: u64, node: &RaftNode<A>) -> RaftNode<New> {
        node.shutdown().await;
        self.start(id, New::default()).await
    }
}

fn paint(last: NewColour) -> Command<NewColour> {
    Command::Paint { name: "door".to_owned(), colours: vec![NewColour::Red, last] }
}

async fn assert_only_blue_is_refused(node: &RaftNode<New>, words: &str) {
    let error = node.append_entry(paint(NewColour::Blue)).await.unwrap_err();
    assert_error(&error, ErrorKind::Unsupported, &format!("needs the variant `Blue` on all members, but {words}"));
    assert_error(
        &node.append_entries([Command::Clear, paint(NewColour::Blue)]).await.unwrap_err(),
        error.kind(),
        words,
    );
    node.append_entries([Command::Clear, paint(NewColour::Red)]).await.unwrap();
}

async fn paint_blue(node: &RaftNode<New>) -> Result<(), Error> {
    node.append_entry(paint(NewColour::Blue)).await
}

#[tokio::test(start_paused = true)]
async fn a_nested_variant_is_refused_until_the_last_member_has_it() {
    let site = Site::default();
    let old = site.start_all(Old::default).await;
    let first = site.upgrade(1, &old[0]).await;
    assert_only_blue_is_refused(&first, "member ").await;
    let second = site.upgrade(2, &old[1]).await;
    pass(1_000).await;
    assert_only_blue_is_refused(&first, "member 3 runs a program without it:").await;
    let third = site.upgrade(3, &old[2]).await;
    paint_blue(&third).await.unwrap();
    pass(2_000).await;
    for (node, storage) in [&first, &second, &third].into_iter().zip(&site.storages) {
        paint_blue(node).await.unwrap();
        assert!(node.shared().schema.members.accepts_all());
        assert!(storage.copy().open().0.length(MEMBER_TYPES).is_err());
    }
    // A rollback, to a program that hasn't seen the variant in its log.
    third.snapshot().await.unwrap();
    third.shutdown().await;
    let _third = site.start(3, Old::default()).await;
    pass(2_000).await;
    assert_only_blue_is_refused(&first, "member 3 runs a program without it:").await;
}

#[tokio::test(start_paused = true)]
async fn an_older_member_that_is_down_is_remembered_over_restarts_until_it_is_removed() {
    let site = Site::default();
    let old = site.start_all(Old::default).await;
    old[2].shutdown().await;
    let first = site.upgrade(1, &old[0]).await;
    let _second = site.upgrade(2, &old[1]).await;
    let first = site.upgrade(1, &first).await;
    pass(5_000).await;
    assert_only_blue_is_refused(&first, "member 3 is unreachable").await;
    let fourth = site.start(4, New::default()).await;
    first.add_learner(NodeId(4), "d:1").await.unwrap();
    pass(2_000).await;
    assert_only_blue_is_refused(&fourth, "member 3 is unreachable").await;
    first.remove_member(NodeId(3)).await.unwrap();
    paint_blue(&first).await.unwrap();
    paint_blue(&fourth).await.unwrap();
    until(|| first.shared().schema.members.accepts_all()).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_that_is_down_with_the_same_program_blocks_nothing() {
    let site = Site::default();
    let new = site.start_all(New::default).await;
    new[2].shutdown().await;
    paint_blue(&site.upgrade(1, &new[0]).await).await.unwrap();

    let site = Site::default();
    let old = site.start_all(Old::default).await;
    let third = site.upgrade(3, &old[2]).await;
    pass(2_000).await;
    third.shutdown().await;
    let first = site.upgrade(1, &old[0]).await;
    let _second = site.upgrade(2, &old[1]).await;
    pass(5_000).await;
    paint_blue(&first).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_older_initial_member_is_known_from_the_bootstrap() {
    let site = Site::default();
    let first = site.start(1, New::default()).await;
    let second = site.start(2, New::default()).await;
    let third = site.start(3, Old::default()).await;
    until(|| first.last_entry().is_some()).await;
    third.shutdown().await;
    pass(5_000).await;
    for node in [first.clone(), second.clone()] {
        assert_only_blue_is_refused(&node, "member 3 is unreachable").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_with_a_new_variant_is_refused() {
    let site = Site::default();
    let old = site.start_all(|| Deduplicated::new(Old::default())).await;
    old[0].shutdown().await;
    let first = site.start(1, Deduplicated::new(New::default())).await;
    let error = first.append_entry(Request::new("a", paint(NewColour::Blue))).await.unwrap_err();
    assert_error(&error, ErrorKind::Unsupported, "the variant `Blue`");
    first.append_entry(Request::new("a", paint(NewColour::Red))).await.unwrap().unwrap();
}

#[cfg(mutations)]
#[test]
fn each_mutation_of_the_command_check_is_caught() {
    let remembered = an_older_member_that_is_down_is_remembered_over_restarts_until_it_is_removed;
    for (mutation, test) in [
        ("LackingCommandCommitted", a_nested_variant_is_refused_until_the_last_member_has_it as fn()),
        ("RolledBackVariantCounts", a_nested_variant_is_refused_until_the_last_member_has_it),
        ("MemberTypesForgotten", remembered),
        ("NewcomerIgnoresOlderMembers", remembered),
        ("MemberTypesNotStored", a_member_that_is_down_with_the_same_program_blocks_nothing),
    ] {
        crate::mutations::choose(Some(mutation));
        assert!(std::panic::catch_unwind(test).is_err(), "nothing catches {mutation}");
    }
}
