//! Programs whose types differ from those of their stored or received data.

use core::marker::PhantomData;
use std::io;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

use crate::schema::TYPES;
use crate::schema::items::SNAPSHOT_TYPES;
use crate::tests::group::{assert_error, pass, soon};
use crate::{
    App, Builder, Deduplicated, Error, ErrorKind, MemoryStorage, Network, NodeId, RaftConfig, RaftNode, Snapshot,
    SnapshotReader,
};

#[derive(Default, Serialize, Deserialize)]
enum Old {
    #[default]
    Add,
    Remove,
}

#[derive(Default, Serialize, Deserialize)]
enum Inserted {
    #[default]
    Add,
    Promote,
    Remove,
}

#[derive(Default, Serialize, Deserialize)]
enum Appended {
    #[default]
    Add,
    Remove,
    Promote,
}

#[derive(Default, Serialize, Deserialize)]
enum AppendedOther {
    #[default]
    Add,
    Remove,
    Ban,
}

trait Stored: Default + Serialize + DeserializeOwned + Send + Sync + 'static {}

impl<T: Default + Serialize + DeserializeOwned + Send + Sync + 'static> Stored for T {}

/// Counts commands of the type `C`. Its snapshots have an item of the type `I`, and its replies the type `R`.
#[derive(Default)]
struct Program<C, I = (), R = ()>(u64, PhantomData<(C, I, R)>);

impl<C: Stored, I: Stored, R: Stored> App for Program<C, I, R> {
    type Command = C;
    type Reply = R;

    fn apply(&mut self, _: C) -> R {
        self.0 += 1;
        R::default()
    }

    fn snapshot(&self) -> Snapshot {
        let count = Snapshot::of_items([self.0]);
        Snapshot::of_bytes(|out| count.write_to(out).and_then(|()| Snapshot::of_items([I::default()]).write_to(out)))
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.0 = snapshot.item()?;
        snapshot.item::<I>().map(drop)
    }
}

fn single<A: App>(app: A, storage: &MemoryStorage) -> Builder<A> {
    RaftNode::builder(NodeId(1), app).members("1=a:1").transport(Network::new()).in_memory(storage)
}

fn with_command<C: Stored>(storage: &MemoryStorage) -> Builder<Program<C>> {
    single(Program::default(), storage)
}

fn with_item<I: Stored>(storage: &MemoryStorage) -> Builder<Program<(), I>> {
    single(Program::default(), storage)
}

/// Starts the member, applies a command and stops. Returns the number of all commands.
async fn run<C: Stored, I: Stored>(builder: Builder<Program<C, I>>) -> Result<u64, Error> {
    let node = builder.start().await?;
    node.append_entry(C::default()).await?;
    let count = node.read(|program| program.0).await;
    node.shutdown().await;
    count
}

async fn write_snapshot<I: Stored>(builder: Builder<Program<(), I>>) {
    let node = builder.start().await.unwrap();
    node.append_entry(()).await.unwrap();
    node.snapshot().await.unwrap();
    node.shutdown().await;
}

fn id_in(error: &Error) -> String {
    error.to_string().split('"').nth(1).unwrap().to_owned()
}

const MOVED: &str = "Inserted` has changed: the variant `Remove` has moved from position 1 to 2";

#[tokio::test(start_paused = true)]
async fn an_inserted_variant_is_refused_and_the_old_program_still_starts() {
    let storage = MemoryStorage::new();
    run(with_command::<Old>(&storage)).await.unwrap();
    for _ in 0..2 {
        assert_error(&with_command::<Inserted>(&storage).start().await.unwrap_err(), ErrorKind::Unsupported, MOVED);
    }
    assert_eq!(run(with_command::<Old>(&storage)).await.unwrap(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_rollback_starts_but_frees_no_position() {
    let storage = MemoryStorage::new();
    run(with_command::<Old>(&storage)).await.unwrap();
    run(with_command::<Appended>(&storage)).await.unwrap();
    run(with_command::<Old>(&storage)).await.unwrap();
    let error = run(with_command::<AppendedOther>(&storage)).await.unwrap_err();
    assert_error(&error, ErrorKind::Unsupported, "`Ban` has the position of the removed variant `Promote`");
    assert_eq!(run(with_command::<Appended>(&storage)).await.unwrap(), 4);
}

#[tokio::test(start_paused = true)]
async fn the_override_accepts_one_change() {
    let storage = MemoryStorage::new();
    run(with_command::<Old>(&storage)).await.unwrap();
    let id = id_in(&run(with_command::<Inserted>(&storage)).await.unwrap_err());
    run(with_command::<Inserted>(&storage).accept_type_change("other")).await.unwrap_err();
    run(with_command::<Inserted>(&storage).accept_type_change(&id)).await.unwrap();
    run(with_command::<Appended>(&storage).accept_type_change(&id)).await.unwrap_err();
    run(with_command::<Inserted>(&storage)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_storage_without_intact_records_gets_them_at_its_next_start() {
    for is_missing in [true, false] {
        let storage = MemoryStorage::new();
        write_snapshot(with_item::<Old>(&storage)).await;
        for name in [TYPES, SNAPSHOT_TYPES] {
            let files = storage.open().0;
            if is_missing { files.remove(name) } else { files.replace(name, b"damaged") }.unwrap();
        }
        run(with_item::<Old>(&storage)).await.unwrap();
        assert_error(&run(with_item::<Inserted>(&storage)).await.unwrap_err(), ErrorKind::Failed, MOVED);
        let error = run(single(Program::<u8, Old>::default(), &storage)).await.unwrap_err();
        assert_error(&error, ErrorKind::Unsupported, "the command type `u8`");
    }
}

#[tokio::test(start_paused = true)]
async fn a_changed_item_is_refused_until_it_is_accepted() {
    let storage = MemoryStorage::new();
    write_snapshot(with_item::<Old>(&storage)).await;
    run(with_item::<Appended>(&storage)).await.unwrap();
    let error = run(with_item::<Inserted>(&storage)).await.unwrap_err();
    assert!(error.to_string().contains("the snapshot item type"), "{error}");
    run(with_item::<Inserted>(&storage).accept_type_change(id_in(&error))).await.unwrap();
    run(with_item::<Inserted>(&storage)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn no_power_cut_leaves_a_snapshot_without_its_types() {
    for changes in 0..8 {
        let storage = MemoryStorage::new();
        write_snapshot(with_item::<Old>(&storage)).await;
        let node = with_item::<Old>(&storage).start().await.unwrap();
        node.append_entry(()).await.unwrap();
        storage.cut_power_after(Some(changes));
        let _may_fail = node.snapshot().await;
        node.shutdown().await;
        storage.cut_power_after(None);
        assert_error(&run(with_item::<Inserted>(&storage)).await.unwrap_err(), ErrorKind::Failed, MOVED);
    }
}

#[tokio::test(start_paused = true)]
async fn backups_and_stored_replies_are_checked() {
    fn program<I: Stored, R: Stored>(storage: &MemoryStorage) -> Builder<Deduplicated<Program<(), I, R>>> {
        single(Deduplicated::new(Program::default()), storage)
    }
    let (storage, directory) = (MemoryStorage::new(), TempDir::new().unwrap());
    let (node, path) = (program::<Old, Old>(&storage).start().await.unwrap(), directory.path().join("backup"));
    node.backup(&path).await.unwrap();
    node.shutdown().await;
    let error = program::<Old, Inserted>(&storage).start().await.unwrap_err();
    assert_error(&error, ErrorKind::Unsupported, "the reply type");

    let storage = MemoryStorage::new();
    let error = program::<Old, Inserted>(&storage).bootstrap_from(&path).start().await.unwrap_err();
    assert_error(&error, ErrorKind::Unsupported, MOVED);
    let error = program::<Inserted, Old>(&storage).bootstrap_from(&path).start().await.unwrap_err();
    assert_error(&error, ErrorKind::Failed, MOVED);
    program::<Appended, Appended>(&storage).bootstrap_from(&path).start().await.unwrap();
}

async fn member<A: App + Default>(id: u64, list: &str, network: &Network) -> RaftNode<A> {
    let builder = RaftNode::builder(NodeId(id), A::default()).members(list).transport(network.clone());
    let config = RaftConfig::default().with_max_log_entries(16);
    builder.config(config).in_memory(&MemoryStorage::new()).start().await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_member_with_another_command_type_takes_no_part_in_a_bootstrap() {
    let (network, list) = (Network::new(), "1=a:1,2=b:1,3=c:1");
    let first = member::<Program<Old>>(1, list, &network).await;
    let _second = member::<Program<Appended>>(2, list, &network).await;
    let third = member::<Program<Inserted>>(3, list, &network).await;
    assert_error(&soon(third.stopped()).await, ErrorKind::Unsupported, MOVED);
    first.append_entry(Old::Remove).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_new_member_refuses_other_commands_and_other_items() {
    let network = Network::new();
    let first = member::<Program<Old, Old>>(1, "1=a:1", &network).await;
    for _ in 0..50 {
        first.append_entry(Old::Remove).await.unwrap();
    }
    pass(1_000).await;
    let second = member::<Program<Inserted, Old>>(2, "1=a:1,2=b:1", &network).await;
    let _added_or_not = first.add_learner(NodeId(2), "b:1").await;
    assert_error(&soon(second.stopped()).await, ErrorKind::Unsupported, MOVED);
    let third = member::<Program<Old, Inserted>>(3, "1=a:1,3=c:1", &network).await;
    let _added_or_not = first.add_learner(NodeId(3), "c:1").await;
    assert_error(&soon(third.stopped()).await, ErrorKind::Failed, MOVED);
}

#[tokio::test(start_paused = true)]
async fn a_program_may_try_an_item_that_an_older_snapshot_lacks() {
    struct Extended(Program<()>);

    impl App for Extended {
        type Command = ();
        type Reply = ();

        fn apply(&mut self, (): ()) {}

        fn snapshot(&self) -> Snapshot {
            self.0.snapshot()
        }

        fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
            (self.0.0, ()) = (snapshot.item()?, snapshot.item()?);
            assert_eq!(snapshot.item::<String>().unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
            Ok(())
        }
    }

    let storage = MemoryStorage::new();
    write_snapshot(with_item::<()>(&storage)).await;
    let node = single(Extended(Program::default()), &storage).start().await.unwrap();
    assert_eq!(node.read(|app| app.0.0).await.unwrap(), 1);
}

#[cfg(seeded_bugs)]
#[test]
fn each_injected_bug_of_the_type_check_is_caught() {
    let bugs: [(&str, fn()); 3] = [
        ("StoredTypesUnchecked", an_inserted_variant_is_refused_and_the_old_program_still_starts),
        ("RemovedVariantForgotten", a_rollback_starts_but_frees_no_position),
        ("ReceivedItemsUnchecked", a_new_member_refuses_other_commands_and_other_items),
    ];
    for (bug, test) in bugs {
        crate::planted::choose(Some(bug));
        assert!(std::panic::catch_unwind(test).is_err(), "nothing catches {bug}");
    }
}
