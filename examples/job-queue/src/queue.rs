//! The replicated state machine: connects the queue's redb database to `RaftNode`.

use std::{fmt, io};

use blockraft_raft::{App, Database, Deduplicated, RaftNode, RequestTable, Snapshot, SnapshotReader};
use redb::{Durability, Error, ReadableDatabase, ReadableTable, TableDefinition, WriteTransaction};
use serde::{Deserialize, Serialize};

use crate::command::{Command, Job, Reply};
use crate::tables::{Tables, View};

/// A member of the queue's Raft group.
pub type Node = RaftNode<Deduplicated<Queue>>;

const POSITION: TableDefinition<(), &[u8]> = TableDefinition::new("raft_position");
const REQUESTS: TableDefinition<u64, &[u8]> = TableDefinition::new("raft_requests");

/// One replica of the queue.
pub struct Queue {
    /// The writes since the last commit. Declared first, so that it is dropped before the database.
    transaction: Option<WriteTransaction>,
    /// The first error in `apply`, which `commit` returns.
    failure: Option<io::Error>,
    database: redb::Database,
}

impl Queue {
    /// Uses a new or existing database. Fails if the tables can't be created.
    pub fn new(database: redb::Database) -> Result<Self, Error> {
        let transaction = database.begin_write()?;
        Tables::open(&transaction)?;
        transaction.open_table(POSITION)?;
        transaction.open_table(REQUESTS)?;
        transaction.commit()?;
        Ok(Self { transaction: None, failure: None, database })
    }

    /// Runs `read` on the last commit.
    pub fn read<T>(&self, read: impl FnOnce(View) -> Result<T, Error>) -> io::Result<T> {
        io_result(|| read(View(self.database.begin_read()?)))
    }

    /// Runs `write` in the open transaction, so that it sees all earlier writes.
    fn write<T>(&mut self, write: impl FnOnce(&WriteTransaction) -> Result<T, Error>) -> io::Result<T> {
        io_result(|| {
            let transaction = self.take_transaction()?;
            write(self.transaction.insert(transaction))
        })
    }

    fn take_transaction(&mut self) -> Result<WriteTransaction, Error> {
        match self.transaction.take() {
            Some(transaction) => Ok(transaction),
            None => Ok(self.database.begin_write()?),
        }
    }
}

fn io_result<T>(run: impl FnOnce() -> Result<T, Error>) -> io::Result<T> {
    run().map_err(io::Error::other)
}

impl App for Queue {
    type Command = Command;
    type Reply = Reply;

    fn apply(&mut self, command: Command) -> Reply {
        let result = self.write(|transaction| Tables::open(transaction)?.execute(command));
        result.unwrap_or_else(|error| {
            // `commit` will fail and stop this member, so no client sees this reply.
            self.failure.get_or_insert(error);
            Reply::NoJob
        })
    }

    fn snapshot(&self) -> Snapshot {
        // Begin the read transaction now. The closure runs later, while commands continue.
        let view = self.read(Ok);
        Snapshot::of_bytes(move |out| {
            io_result(|| {
                let view = view?;
                Snapshot::of_items([Item::LastId(view.last_id()?)]).write_to(out)?;
                for job in view.jobs()? {
                    Snapshot::of_items([Item::Job(job?)]).write_to(out)?;
                }
                Ok(())
            })
        })
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.write(|transaction| {
            let mut tables = Tables::recreate(transaction)?;
            for item in snapshot.items() {
                match item? {
                    Item::LastId(id) => tables.set_last_id(id)?,
                    Item::Job(job) => tables.insert(job)?,
                }
            }
            Ok(())
        })
    }

    fn database(&mut self) -> Option<&mut dyn Database> {
        Some(self)
    }

    fn app_version(&self) -> u32 {
        1
    }

    fn command_version(command: &Command) -> u32 {
        match command {
            Command::Submit { .. } | Command::Lease { .. } | Command::Complete { .. } | Command::Expire { .. } => 0,
            Command::Cancel { .. } => 1,
        }
    }
}

/// A part of a snapshot. It is an enum so that later versions can add variants.
#[derive(Serialize, Deserialize)]
enum Item {
    LastId(u64),
    Job(Job),
}

impl Database for Queue {
    fn position(&mut self) -> io::Result<Option<Vec<u8>>> {
        io_result(|| {
            let table = self.database.begin_read()?.open_table(POSITION)?;
            Ok(table.get(())?.map(|position| position.value().to_vec()))
        })
    }

    fn commit(&mut self, position: &[u8]) -> io::Result<()> {
        if let Some(error) = self.failure.take() {
            return Err(error);
        }
        io_result(|| {
            let mut transaction = self.take_transaction()?;
            transaction.open_table(POSITION)?.insert((), position)?;
            // The commands are already durable in the Raft log, which replays them after a crash.
            transaction.set_durability(Durability::None)?;
            Ok(transaction.commit()?)
        })
    }

    fn sync(&mut self) -> io::Result<()> {
        // redb's commits are durable by default, and a durable commit includes all earlier ones.
        io_result(|| Ok(self.database.begin_write()?.commit()?))
    }

    fn request_table(&mut self) -> Option<&mut dyn RequestTable> {
        Some(self)
    }
}

impl RequestTable for Queue {
    fn load(&mut self) -> io::Result<Vec<(u64, Vec<u8>)>> {
        io_result(|| {
            let mut records = Vec::new();
            for entry in self.database.begin_read()?.open_table(REQUESTS)?.iter()? {
                let (key, record) = entry?;
                records.push((key.value(), record.value().to_vec()));
            }
            Ok(records)
        })
    }

    fn store(&mut self, key: u64, record: Option<&[u8]>) -> io::Result<()> {
        self.write(|transaction| {
            let mut table = transaction.open_table(REQUESTS)?;
            match record {
                Some(record) => table.insert(key, record)?,
                None => table.remove(key)?,
            };
            Ok(())
        })
    }
}

impl fmt::Debug for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Queue").field("failure", &self.failure).finish_non_exhaustive()
    }
}
