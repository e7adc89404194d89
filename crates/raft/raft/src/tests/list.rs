//! The application of the tests: a list of numbers, in memory or in a database.

use std::io::{self, BufReader};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::app::{App, Database};
use crate::snapshot::{Snapshot, SnapshotReader};

#[derive(Default)]
pub(super) struct List {
    pub(super) numbers: Vec<u64>,
    host: Arc<Mutex<Host>>,
}

/// What outlasts a process.
#[derive(Default)]
pub(super) struct Host {
    pub(super) has_database: bool,
    pub(super) committed: Rows,
    pub(super) synced: Rows,
    pub(super) app_version: u32,
    pub(super) restores: u32,
    /// If set, a snapshot is written until its output fails. Counts those that have begun.
    pub(super) endless_snapshots: Option<u32>,
    pub(super) has_broken_snapshots: bool,
    /// A snapshot ends with so many bytes that say nothing.
    pub(super) snapshot_padding: usize,
    /// The method whose next call fails.
    pub(super) failing: Option<&'static str>,
}

/// The numbers and the position.
pub(super) type Rows = (Vec<u64>, Option<Vec<u8>>);

#[derive(Serialize, Deserialize)]
pub(super) enum Command {
    Push(u64),
    Ignore(String),
    /// Needs this application version.
    Since(u32),
    #[serde(skip_deserializing)]
    Unreadable,
}

impl List {
    pub(super) fn on(host: &Arc<Mutex<Host>>) -> Self {
        Self { numbers: host.lock().committed.0.clone(), host: Arc::clone(host) }
    }
}

impl Host {
    fn call(&mut self, method: &str) -> io::Result<()> {
        let failing = self.failing.take_if(|failing| *failing == method);
        failing.map_or(Ok(()), |_| Err(io::Error::other(format!("{method} is broken"))))
    }
}

impl App for List {
    type Command = Command;
    type Reply = usize;

    fn apply(&mut self, command: Command) -> usize {
        if let Command::Push(number) = command {
            self.numbers.push(number);
        }
        self.host.lock().call("apply").unwrap();
        self.numbers.len()
    }

    fn snapshot(&self) -> Snapshot {
        if let Some(count) = &mut self.host.lock().endless_snapshots {
            *count += 1;
            return Snapshot::of_bytes(|out| {
                loop {
                    out.write(&[]).map(|_| std::thread::yield_now())?;
                }
            });
        }
        let mut host = self.host.lock();
        match host.call("snapshot") {
            Ok(()) if host.has_broken_snapshots => Snapshot::of_bytes(|_| Err(io::Error::other("broken"))),
            Ok(()) if host.snapshot_padding > 0 => padded_snapshot(self.numbers.clone(), host.snapshot_padding),
            Ok(()) => Snapshot::of_items(self.numbers.clone()),
            Err(error) => Snapshot::of_bytes(|_| Err(error)),
        }
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        let mut host = self.host.lock();
        host.restores += 1;
        host.committed.0.clear();
        host.synced.0.clear();
        host.call("restore")?;
        let mut source = BufReader::new(snapshot);
        let items = SnapshotReader::new(&mut source).items::<u64>();
        self.numbers = items.take_while(|item| !matches!(item, Ok(PADDING_FOLLOWS))).collect::<io::Result<_>>()?;
        SnapshotReader::new(&mut source).items::<String>().try_for_each(|padding| padding.map(drop))
    }

    fn app_version(&self) -> u32 {
        self.host.lock().app_version
    }

    fn command_version(command: &Command) -> u32 {
        if let Command::Since(version) = command { *version } else { 0 }
    }

    fn database(&mut self) -> Option<&mut dyn Database> {
        if self.host.lock().has_database { Some(self) } else { None }
    }
}

impl Database for List {
    fn position(&mut self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.host.lock().committed.1.clone())
    }

    fn commit(&mut self, position: &[u8]) -> io::Result<()> {
        let mut host = self.host.lock();
        host.call("commit").map(|()| host.committed = (self.numbers.clone(), Some(position.to_vec())))
    }

    fn sync(&mut self) -> io::Result<()> {
        let mut host = self.host.lock();
        host.call("sync").map(|()| host.synced = host.committed.clone())
    }
}

/// The padding has large items, because each item costs time.
fn padded_snapshot(numbers: Vec<u64>, bytes: usize) -> Snapshot {
    // With its two length prefixes, this text takes 4,096 bytes.
    let padding = core::iter::repeat_n("x".repeat(4_090), bytes / 4_096);
    Snapshot::of_bytes(move |out| {
        Snapshot::of_items(numbers.into_iter().chain([PADDING_FOLLOWS])).write_to(out)?;
        Snapshot::of_items(padding).write_to(out)
    })
}

const PADDING_FOLLOWS: u64 = u64::MAX - 1;
