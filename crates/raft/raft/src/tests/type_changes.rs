//! Programs whose types differ from those of their stored or received data.

use core::marker::PhantomData;
use std::fs;
use std::io::{self, Read};
use std::sync::Arc;

use blockraft_transport::{Binding, TransportOpener};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use tempfile::{NamedTempFile, TempDir};
use tracing::Dispatch;

use crate::message::Message;
use crate::schema::TYPES;
use crate::schema::items::SNAPSHOT_TYPES;
use crate::tests::group::{assert_error, pass, soon};
use crate::tests::link::{Link, Traffic};
use crate::{
    App, Builder, Deduplicated, Error, ErrorKind, MemoryStorage, Network, NodeId, RaftConfig, RaftNode, Request,
    RequestError, Snapshot, SnapshotReader,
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
    let storage = MemoryStorage::new();
    let directory = TempDir::new().unwrap();
    let node = program::<Old, Old>(&storage).start().await.unwrap();
    let path = directory.path().join("backup");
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
    let network = Network::new();
    let list = "1=a:1,2=b:1,3=c:1";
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

#[tokio::test(start_paused = true)]
async fn an_edited_item_after_raw_bytes_is_refused() {
    #[derive(Default)]
    struct WithHeader<I>(PhantomData<I>);

    impl<I: Stored> App for WithHeader<I> {
        type Command = ();
        type Reply = ();

        fn apply(&mut self, (): ()) {}

        fn snapshot(&self) -> Snapshot {
            Snapshot::of_bytes(|out| {
                out.write_all(&[1]).and_then(|()| Snapshot::of_items([I::default()]).write_to(out))
            })
        }

        fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
            snapshot.read_exact(&mut [0])?;
            snapshot.item::<I>().map(drop)
        }
    }

    async fn restart<I: Stored>(storage: &MemoryStorage, accepted: &str) -> Result<(), Error> {
        let node = single(WithHeader::<I>::default(), storage).accept_type_change(accepted).start().await?;
        node.append_entry(()).await?;
        node.snapshot().await?;
        node.shutdown().await;
        Ok(())
    }

    let storage = MemoryStorage::new();
    restart::<(String, u32)>(&storage, "").await.unwrap();
    restart::<(String, u64)>(&storage, "").await.unwrap();
    let error = restart::<(String, i64)>(&storage, "").await.unwrap_err();
    assert_error(&error, ErrorKind::Failed, "has become a signed integer");
    restart::<(String, i64)>(&storage, &id_in(&error)).await.unwrap();
}

/// Adds a member with the program `A` to a group with a snapshot. The messages that `is_lost` selects are lost for two seconds.
async fn join_with_losses<A: App + Default>(is_lost: fn(&Message) -> bool) -> RaftNode<A> {
    fn builder<A: App + Default>(id: u64, network: &Network, traffic: &Arc<Mutex<Traffic>>) -> Builder<A> {
        let network = network.clone();
        let traffic = Arc::clone(traffic);
        let open = |binding: Binding| async move { Ok(Link::new(network.open(binding).await?, traffic)) };
        RaftNode::builder(NodeId(id), A::default()).transport(open).in_memory(&MemoryStorage::new())
    }

    let network = Network::new();
    let traffic = Arc::new(Mutex::new(Traffic { drops: Some(is_lost), ..Traffic::default() }));
    let first = builder::<Program<Old, Old>>(1, &network, &traffic).members("1=a:1").start().await.unwrap();
    first.append_entry(Old::Remove).await.unwrap();
    first.snapshot().await.unwrap();
    pass(3_000).await;
    let second = builder::<A>(2, &network, &traffic).members("1=a:1,2=b:1").start().await.unwrap();
    let end_losses = async {
        pass(2_000).await;
        traffic.lock().drops = None;
        pass(2_000).await;
    };
    let _added_or_not = tokio::join!(first.add_learner(NodeId(2), "b:1"), end_losses);
    second
}

#[tokio::test(start_paused = true)]
async fn a_new_member_waits_for_the_lost_types_of_its_group() {
    let is_lost = |message: &Message| matches!(message, Message::Types(_));
    let edited = join_with_losses::<Program<Inserted, Old>>(is_lost).await;
    assert_error(&soon(edited.stopped()).await, ErrorKind::Unsupported, MOVED);
    let same = join_with_losses::<Program<Old, Old>>(is_lost).await;
    assert_eq!(same.read_stale(|program| program.0).await.unwrap(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_member_waits_for_the_lost_description_of_a_snapshot() {
    let is_lost = |message: &Message| matches!(message, Message::SnapshotTypes(_));
    let edited = join_with_losses::<Program<Old, Inserted>>(is_lost).await;
    assert_error(&soon(edited.stopped()).await, ErrorKind::Failed, MOVED);
    let same = join_with_losses::<Program<Old, Old>>(is_lost).await;
    assert_eq!(same.read_stale(|program| program.0).await.unwrap(), 1);
}

/// The lines with `event` that `work` logs.
pub(super) async fn logged(event: &str, work: impl Future<Output = ()>) -> Vec<String> {
    // With a single subscriber, `tracing` lets another test's thread disable the event for all threads.
    let _second = Dispatch::new(tracing_subscriber::registry());
    let log = NamedTempFile::new().unwrap();
    let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(log.reopen().unwrap()).finish();
    let _default = tracing::subscriber::set_default(subscriber);
    work.await;
    fs::read_to_string(&log).unwrap().lines().filter(|line| line.contains(event)).map(str::to_owned).collect()
}

#[tokio::test(start_paused = true)]
async fn types_that_arrive_late_are_not_logged_as_unchecked() {
    let is_lost = |message: &Message| matches!(message, Message::Types(_) | Message::SnapshotTypes(_));
    let join = async {
        let node = join_with_losses::<Program<Old, Old>>(is_lost).await;
        assert_eq!(node.read_stale(|program| program.0).await.unwrap(), 1);
    };
    assert_eq!(logged("types_not_compared", join).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn the_parts_that_cannot_be_traced_are_logged_once() {
    #[derive(Default, Serialize, Deserialize)]
    #[serde(transparent)]
    struct Opaque(u8);

    let storage = MemoryStorage::new();
    let starts = async {
        for _ in 0..2 {
            run(single(Program::<Option<(Opaque, u8)>, Old>::default(), &storage)).await.unwrap();
        }
    };
    let lines = logged("type_partly_unchecked", starts).await;
    assert!(matches!(&lines[..], [line] if line.contains("Opaque") && line.contains("\"Some.1\"")), "{lines:?}");
}

#[tokio::test(start_paused = true)]
async fn without_the_check_no_type_is_traced_or_compared() {
    thread_local!(static ERRORS: core::cell::Cell<u32> = const { core::cell::Cell::new(0) });

    #[derive(Default, Serialize)]
    struct Strict(u8);

    impl<'de> Deserialize<'de> for Strict {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            u8::deserialize(deserializer).map(Self).inspect_err(|_| ERRORS.set(ERRORS.get() + 1))
        }
    }

    let storage = MemoryStorage::new();
    let directory = TempDir::new().unwrap();
    let strict = || single(Deduplicated::new(Program::<Strict, Strict, Strict>::default()), &storage);
    for _ in 0..2 {
        let node = strict().without_type_check().start().await.unwrap();
        node.append_entry(Request::new("id", Strict(1))).await.unwrap().unwrap();
        node.snapshot().await.unwrap();
        node.backup(directory.path().join("backup")).await.unwrap();
        node.shutdown().await;
    }
    assert_eq!(ERRORS.get(), 0);
    let lines = logged("types_not_compared", async { strict().start().await.unwrap().shutdown().await }).await;
    assert_eq!(lines.len(), 2, "{lines:?}");
    assert_ne!(ERRORS.get(), 0);

    let storage = MemoryStorage::new();
    run(with_command::<Old>(&storage)).await.unwrap();
    run(with_command::<Inserted>(&storage).without_type_check()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_skipped_variant_changes_no_command_and_no_stored_reply() {
    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    enum Skipping {
        #[serde(skip)]
        #[expect(dead_code, reason = "it only takes a position")]
        Local,
        #[default]
        Deposit,
        Withdraw,
    }

    let error = run(with_command::<Skipping>(&MemoryStorage::new())).await.unwrap_err();
    assert_error(&error, ErrorKind::Invalid, "becomes another variant");

    let program = Deduplicated::new(Program::<(), (), Skipping>::default());
    let node = single(program, &MemoryStorage::new()).start().await.unwrap();
    for expected in [Ok(Skipping::Deposit), Err(RequestError::ReplyDropped)] {
        assert_eq!(node.append_entry(Request::new("id", ())).await.unwrap(), expected);
    }
}

#[cfg(mutations)]
#[test]
fn each_injected_bug_of_the_type_check_is_caught() {
    let bugs: [(&str, fn()); 9] = [
        ("StoredTypesUnchecked", an_inserted_variant_is_refused_and_the_old_program_still_starts),
        ("RemovedVariantForgotten", a_rollback_starts_but_frees_no_position),
        ("ReceivedItemsUnchecked", a_new_member_refuses_other_commands_and_other_items),
        ("ReplacedItemUnchecked", an_edited_item_after_raw_bytes_is_refused),
        ("LostTypesNotAwaited", a_new_member_waits_for_the_lost_types_of_its_group),
        ("LostDescriptionNotAwaited", a_member_waits_for_the_lost_description_of_a_snapshot),
        ("UntracedPartsNotLogged", the_parts_that_cannot_be_traced_are_logged_once),
        ("DisabledCheckTraces", without_the_check_no_type_is_traced_or_compared),
        ("StoredReplyChangesVariant", a_skipped_variant_changes_no_command_and_no_stored_reply),
    ];
    for (bug, test) in bugs {
        crate::mutations::choose(Some(bug));
        assert!(std::panic::catch_unwind(test).is_err(), "nothing catches {bug}");
    }
}
