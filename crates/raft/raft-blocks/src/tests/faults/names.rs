//! An application with names for its blocks, and a client whose uploads evict the oldest names.

use std::collections::BTreeMap;

use blockraft_raft::RaftNode;
use blockraft_testkit::rand::RngExt;
use blockraft_testkit::rand::rngs::StdRng;
use blockraft_testkit::rand::seq::IndexedRandom;
use cid::Cid;

use crate::tests::faults::checks::number_in;
use crate::tests::faults::clients::Model;
use crate::tests::faults::growth::Notes;
use crate::tests::faults::history::Change;
use crate::tests::group::{pass, soon};
use crate::tests::store::{Store, cid, data};
use crate::{AttachedBlock, BlocksWithState, State, StateCommand, StateLogic, StateNode, Transaction};

/// Each name lists some blocks, and each block has a count of its uses. The negative control ignores those counts.
pub(super) struct Names<const COUNTS_USES: bool>;

pub(super) type Named<const COUNTS_USES: bool> = BlocksWithState<Names<COUNTS_USES>, Store>;

#[derive(serde::Serialize, serde::Deserialize)]
pub(super) enum NameCommand {
    /// Gives the attached blocks this name. Names rise, so the first one is the oldest.
    Upload(u32),
    /// Puts the attached block without a name.
    Put,
    /// Deletes a block that has no name.
    Delete(u32),
    InsertNote(u32),
    /// Also inserts an entry that is smaller than the note.
    RemoveNote(u32),
}

/// The command for a change of the rivals.
pub(super) fn logic_command(change: Change, number: u32) -> StateCommand<NameCommand, Store> {
    if change == Change::LogicPut {
        StateCommand::with_blocks(NameCommand::Put, [(cid(number), data(number))]).unwrap()
    } else {
        StateCommand::new(NameCommand::Delete(number))
    }
}

pub(super) fn notes<const C: bool>() -> Notes<Named<C>> {
    Notes {
        insert: |number| StateCommand::new(NameCommand::InsertNote(number)),
        remove: |number| StateCommand::new(NameCommand::RemoveNote(number)),
        has: |app, number| app.state().scan("o").any(|(key, _)| key == note_key(number)),
    }
}

impl<const COUNTS_USES: bool> StateLogic for Names<COUNTS_USES> {
    type Command = NameCommand;
    type Reply = ();

    fn apply(transaction: &mut Transaction<'_>, command: NameCommand, blocks: Vec<AttachedBlock>) {
        let name = match command {
            NameCommand::Upload(name) => name,
            NameCommand::Put => return blocks.into_iter().for_each(|block| _ = transaction.put_block(block)),
            NameCommand::InsertNote(number) => return transaction.insert(note_key(number), "note"),
            NameCommand::RemoveNote(number) => {
                if transaction.get(note_key(number)).is_some() {
                    transaction.remove(note_key(number));
                    transaction.insert("r", [1]);
                }
                return;
            }
            NameCommand::Delete(number) => {
                transaction.delete_block(&cid(number));
                return;
            }
        };
        transaction.insert(name_key(name), blocks.iter().flat_map(|block| block.cid().to_bytes()).collect::<Vec<u8>>());
        for block in blocks {
            transaction.insert(uses_key(block.cid()), [uses(transaction, block.cid()) + 1]);
            transaction.put_block(block);
        }
        let evicted = Vec::from_iter(names(transaction).into_iter().rev().skip(NAMES_MAX));
        for (key, cids) in evicted {
            transaction.remove(key);
            for cid in cids {
                let left = uses(transaction, &cid).saturating_sub(1);
                if COUNTS_USES && left > 0 {
                    transaction.insert(uses_key(&cid), [left]);
                } else {
                    transaction.remove(uses_key(&cid));
                    transaction.delete_block(&cid);
                }
            }
        }
    }
}

fn name_key(name: u32) -> Vec<u8> {
    [&b"n"[..], &name.to_be_bytes()].concat()
}

fn note_key(number: u32) -> Vec<u8> {
    [&b"o"[..], &number.to_be_bytes()].concat()
}

fn uses_key(cid: &Cid) -> Vec<u8> {
    [&b"u"[..], &cid.to_bytes()].concat()
}

fn uses(state: &State<'_>, cid: &Cid) -> u8 {
    state.get(uses_key(cid)).map_or(0, |count| count[0])
}

fn names(state: &State<'_>) -> BTreeMap<Vec<u8>, Vec<Cid>> {
    let cids = |bytes: Vec<u8>| bytes.chunks(cid(0).encoded_len()).map(|cid| Cid::try_from(cid).unwrap()).collect();
    state.scan("n").map(|(key, value)| (key, cids(value))).collect()
}

/// Makes one upload at a time. Its blocks overlap with those of the last uploads, and no other client uses them.
pub(super) struct Uploader {
    rng: StdRng,
    next_name: u32,
    /// The newest name whose upload was acknowledged.
    acknowledged: Option<u32>,
}

impl Uploader {
    pub(super) const fn new(rng: StdRng) -> Self {
        Self { rng, next_name: 0, acknowledged: None }
    }

    pub(super) async fn work<const C: bool>(&mut self, model: &Model<Named<C>>) {
        for _ in 0..8 {
            pass(self.rng.random_range(0..200)).await;
            let node = model.nodes.borrow().choose(&mut self.rng).unwrap().clone();
            // A member that lags or has just restarted must not have a name without its blocks either.
            let _unless_stopped = node.read_stale(check_names).await;
            let numbers = [(); 2].map(|()| FIRST_NUMBER + self.next_name + self.rng.random_range(0..6));
            if soon(
                node.execute_with(
                    NameCommand::Upload(self.next_name),
                    numbers.map(|number| (cid(number), data(number))),
                ),
            )
            .await
            .is_ok()
            {
                self.acknowledged = Some(self.next_name);
            }
            self.next_name += 1;
        }
    }

    /// Once the faults have ended, all members have the same names, up to the last acknowledged one, and each can be read.
    pub(super) async fn check<const C: bool>(&self, nodes: impl Iterator<Item = &RaftNode<Named<C>>>) {
        let mut first = None;
        for node in nodes {
            let names = node.read(check_names).await.unwrap();
            assert!(self.acknowledged.map(name_key).as_ref() <= names.keys().last(), "an acknowledged name is lost");
            for cid in names.values().flatten() {
                let bytes = soon(node.read(|app| app.blocks().get(cid)).await.unwrap()).await.unwrap();
                assert!(bytes.is_some_and(|bytes| number_in(cid, &bytes).is_some()));
            }
            assert_eq!(first.get_or_insert_with(|| names.clone()), &names);
        }
    }
}

fn check_names<const C: bool>(app: &Named<C>) -> BTreeMap<Vec<u8>, Vec<Cid>> {
    let state = app.state();
    let names = names(&state);
    let mut counts = BTreeMap::<Vec<u8>, Vec<u8>>::new();
    for cid in names.values().flatten() {
        assert!(state.has_block(cid), "a name refers to the deleted block {cid}");
        counts.entry(uses_key(cid)).or_insert_with(|| vec![0])[0] += 1;
    }
    assert!(names.len() <= NAMES_MAX && state.scan("u").eq(counts), "the counts don't match the names");
    names
}

const NAMES_MAX: usize = 4;

/// Above the numbers of the other clients.
const FIRST_NUMBER: u32 = 9 << 20;
