//! An application that records its batches and the kinds of snapshot that it restores.

use core::marker::PhantomData;
use std::io;
use std::sync::Arc;

use blockraft_driver::RaftConfig;
use blockraft_transport::Network;
use blockraft_types::{LogIndex, NodeId};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::app::App;
use crate::builder::Builder;
use crate::node::RaftNode;
use crate::snapshot::{Snapshot, SnapshotReader};
use crate::storage::memory::MemoryStorage;

/// Ignores its commands, which have the type `C`, and replies with their count.
#[derive(Default)]
pub(super) struct Journal<C = u8> {
    /// The log index of each command.
    pub(super) indexes: Vec<LogIndex>,
    /// The lengths of the batches since the start.
    pub(super) batches: Vec<usize>,
    pub(super) restored: Arc<Mutex<Vec<Kind>>>,
    /// Whether it has a local snapshot.
    pub(super) is_durable: bool,
    pub(super) flaw: Option<Flaw>,
    pub(super) command: PhantomData<C>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Kind {
    Full,
    Local,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Flaw {
    /// Takes one command, and returns this many replies.
    TakesOne(usize),
    OmitsReply,
    FailsAt(LogIndex),
    PanicsAt(LogIndex),
}

impl Journal {
    pub(super) fn new() -> Self {
        Self::default()
    }

    pub(super) fn durable() -> Self {
        Self { is_durable: true, ..Self::new() }
    }

    pub(super) fn with(flaw: Flaw) -> Self {
        Self { flaw: Some(flaw), ..Self::new() }
    }
}

impl<C: Serialize + DeserializeOwned + Send + Sync + 'static> App for Journal<C> {
    type Command = C;
    type Reply = usize;

    fn apply(&mut self, _: C) -> usize {
        self.indexes.push(LogIndex::ZERO);
        self.indexes.len()
    }

    fn apply_batch(&mut self, commands: &mut dyn Iterator<Item = (LogIndex, C)>) -> io::Result<Vec<usize>> {
        let mut replies = Vec::new();
        for (index, _) in commands {
            self.indexes.push(index);
            match self.flaw {
                Some(Flaw::TakesOne(replies)) => return Ok(vec![0; replies]),
                Some(Flaw::OmitsReply) if self.indexes.len() == 1 => {}
                Some(Flaw::FailsAt(at)) if at == index => return Err(io::Error::other("the disk is full")),
                Some(Flaw::PanicsAt(at)) if at == index => panic!("a bug"),
                _ => replies.push(self.indexes.len()),
            }
        }
        self.batches.push(replies.len());
        Ok(replies)
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items([(Kind::Full, self.indexes.clone())])
    }

    fn local_snapshot(&self) -> Option<Snapshot> {
        self.is_durable.then(|| Snapshot::of_items([(Kind::Local, self.indexes.clone())]))
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        let kind: Kind;
        (kind, self.indexes) = snapshot.item()?;
        self.restored.lock().push(kind);
        Ok(())
    }
}

/// The member `id` of the members 1 to `size`.
pub(super) fn member<A: App>(id: u64, size: u64, app: A, storage: &MemoryStorage, network: &Network) -> Builder<A> {
    let config = RaftConfig::default().with_max_log_entries(16);
    let builder = RaftNode::builder(NodeId(id), app).config(config).in_memory(storage).transport(network.clone());
    (1..=size).fold(builder, |builder, id| builder.members(format!("{id}=host:{id}")))
}

pub(super) fn single<A: App>(app: A, storage: &MemoryStorage) -> Builder<A> {
    member(1, 1, app, storage, &Network::new())
}
