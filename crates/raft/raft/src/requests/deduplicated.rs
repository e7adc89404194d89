//! An application wrapper that executes each request id once.

use core::fmt;
use core::iter::Peekable;
use core::ops::Deref;
use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, Read};

use blockraft_types::LogIndex;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::app::{App, BackgroundSync, Database, RequestTable, incomplete_batch};
use crate::external::data::ExternalData;
use crate::external::store::BlockRepairer;
use crate::requests::history::{Record, RequestHistory};
use crate::requests::request::{Key, Request, RequestError};
use crate::schema::notes::note_bytes;
use crate::schema::types::StoredType;
use crate::snapshot::{Snapshot, SnapshotReader, decode, encode, encode_readable, write_item};

/// Wraps an [`App`], so that a [`Request`] that a client repeats takes effect once and gets the first reply.
///
/// The group remembers an id **for at least a minute at any load**, or for six request timeouts if that is longer, and beyond that
/// while it is among the last 100,000. The ids and up to 32 MiB of their replies are part of the replicated state, so a retry may
/// go to any member, also after a restart. An application with a [`Database`] must provide [`Database::request_table`].
///
/// The age of an id comes from the log entry of its `Request`. So an `App` that wraps this one must have the `Request`
/// in its own command, and pass it on. Requests that it builds within `apply` are remembered only by count.
///
/// The wrapper changes the encoding of commands. To add it to an existing group, bootstrap a new group from a backup.
#[doc(alias = "Session", alias = "IdempotencyKey", alias = "ExactlyOnce")]
pub struct Deduplicated<A> {
    app: A,
    history: RequestHistory,
    /// The keys of the request table that the next commit must write or delete.
    unsaved: BTreeSet<u64>,
}

impl<A> Deduplicated<A> {
    /// Wraps `app`.
    pub fn new(app: A) -> Self {
        Self { app, history: RequestHistory::default(), unsaved: BTreeSet::new() }
    }

    /// The application, which is also available through [`Deref`].
    pub const fn inner(&self) -> &A {
        &self.app
    }

    /// The number of requests with an id executed so far, for [`Request::since`]. It is fine to get this value through
    /// `read_stale`.
    pub fn request_mark(&self) -> u64 {
        self.history.next()
    }
}

impl<A: App<Reply: Serialize + DeserializeOwned>> Deduplicated<A> {
    /// Returns the stored reply to an earlier attempt of this request, or the error that refuses it. Returns `None` if
    /// the request should be executed.
    fn known_reply(&self, key: &Key) -> Option<Result<A::Reply, RequestError>> {
        // Decode the stored reply, and use it only if it survives another encode and decode. That check catches a reply
        // that was misread as a different enum variant.
        let reply = |first: &Record| decode(first.reply.as_ref()?).ok().filter(|reply| encode_readable(reply).is_ok());
        Some(self.history.find(key).transpose()?.and_then(|first| reply(first).ok_or(RequestError::ReplyDropped)))
    }

    fn remember(&mut self, key: Key, reply: &A::Reply) {
        let has_database = self.app.database().is_some();
        self.history.push(key, encode(reply).ok(), |number| self.unsaved.extend(has_database.then_some(number)));
    }

    /// Applies new requests as one batch, and stops before the first one whose outcome may depend on an earlier request
    /// of that batch.
    ///
    /// Each request is pulled from `requests` only when the application asks for it, so that an error reports the right
    /// log entry.
    fn apply_new(
        &mut self,
        requests: &mut Peekable<impl Iterator<Item = (LogIndex, Request<A::Command>)>>,
    ) -> io::Result<Vec<A::Reply>> {
        let mut keys = Vec::new();
        let mut ids = BTreeSet::new();
        let next = || {
            let is_new = |key: &Key| self.history.stays_new(key, ids.len()) && ids.insert(key.id.clone());
            let (index, request) = requests.next_if(|(_, request)| request.key.as_ref().is_none_or(is_new))?;
            keys.push(request.key);
            Some((index, request.command))
        };
        let mut commands = core::iter::from_fn(next).fuse();
        let replies = self.app.apply_batch(&mut commands)?;
        if commands.next().is_some() || replies.len() != keys.len() {
            return Err(incomplete_batch());
        }
        for (key, reply) in keys.into_iter().zip(&replies) {
            if let Some(key) = key {
                self.remember(key, reply);
            }
        }
        Ok(replies)
    }

    fn with_history(&self, inner: Snapshot) -> Snapshot {
        let first = self.history.first;
        let records = self.history.records.clone();
        let format = format_of(&self.history);
        let is_of_block_list = inner.is_of_block_list;
        let mut snapshot = Snapshot::of_bytes(move |out| {
            out.write_all(MAGIC)?;
            note_bytes(MAGIC.len());
            write_item(out, &(format, first, records.len()))?;
            for record in records {
                if format == TIMED { write_item(out, &record.timed()) } else { write_item(out, record.as_ref()) }?;
            }
            inner.write_to(out)
        });
        // Keep the inner snapshot's claim that the on-disk replicated block list stores all of its contents. That stays
        // true with the request history added, which the list's database stores in its request table.
        snapshot.is_of_block_list = is_of_block_list;
        snapshot
    }
}

impl<A: App<Reply: Serialize + DeserializeOwned>> App for Deduplicated<A> {
    type Command = Request<A::Command>;
    type Reply = Result<A::Reply, RequestError>;

    fn apply(&mut self, Request { key, command, .. }: Self::Command) -> Self::Reply {
        let Some(key) = key else { return Ok(self.app.apply(command)) };
        self.known_reply(&key).unwrap_or_else(|| {
            let reply = self.app.apply(command);
            self.remember(key, &reply);
            Ok(reply)
        })
    }

    /// Passes new requests to the application in one batch. A request whose outcome may depend on them waits until they
    /// are applied.
    fn apply_batch(
        &mut self,
        requests: &mut dyn Iterator<Item = (LogIndex, Self::Command)>,
    ) -> io::Result<Vec<Self::Reply>> {
        let (mut replies, mut requests) = (Vec::new(), requests.peekable());
        while let Some((_, request)) = requests.peek() {
            if let Some(reply) = request.key.as_ref().and_then(|key| self.known_reply(key)) {
                replies.push(reply);
                requests.next();
            } else {
                replies.extend(self.apply_new(&mut requests)?.into_iter().map(Ok));
            }
        }
        Ok(replies)
    }

    fn snapshot(&self) -> Snapshot {
        self.with_history(self.app.snapshot())
    }

    fn local_snapshot(&self) -> Option<Snapshot> {
        self.app.local_snapshot().map(|inner| self.with_history(inner))
    }

    /// Covers the request ids and the application's fingerprint. Omits the replies, and whether they are still stored:
    /// both depend on their encoding, which may differ between members.
    fn fingerprint(&self) -> Snapshot {
        let first = self.history.first;
        let records = self.history.records.clone();
        let inner = self.app.fingerprint();
        Snapshot::of_bytes(move |out| {
            write_item(out, &(first, records.len()))?;
            records.iter().enumerate().try_for_each(|(index, record)| write_item(out, &(index, record.request())))?;
            inner.write_to(out)
        })
    }

    fn external_data(&self) -> Option<ExternalData<Self, Self::Command>> {
        let data = self.app.external_data()?;
        Some(data.wrap(Self::inner, |request| core::slice::from_ref(&request.command), Self::with_history))
    }

    fn repairer(&self) -> Option<BlockRepairer> {
        self.app.repairer()
    }

    /// Restores the request history and the application. Also accepts a snapshot that the application wrote without
    /// this wrapper.
    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        let mut start = Vec::new();
        snapshot.by_ref().take(MAGIC.len() as u64).read_to_end(&mut start)?;
        self.history = RequestHistory::default();
        if start == MAGIC {
            start.clear();
            let (format, first, count) = snapshot.own_item::<(u8, u64, usize)>()?;
            let is_timed = is_timed(format)?;
            self.history = RequestHistory::starting_at(first);
            for _ in 0..count {
                let record = if is_timed { Record::of_timed(snapshot.own_item()?) } else { snapshot.own_item()? };
                self.history.append(record);
            }
        }
        let mut rest = BufReader::new(start.as_slice().chain(snapshot));
        self.app.restore(SnapshotReader::new(&mut rest))?;
        if !rest.fill_buf()?.is_empty() {
            return Err(io::Error::other("`App::restore` must read all that `App::snapshot` wrote"));
        }
        if self.app.database().is_some() {
            let old = table(&mut self.app)?.load()?.into_iter().map(|(key, _)| key);
            self.unsaved = old.chain(self.history.first..self.history.next()).collect();
        }
        Ok(())
    }

    fn database(&mut self) -> Option<&mut dyn Database> {
        if self.app.database().is_some() { Some(self) } else { None }
    }

    fn app_version(&self) -> u32 {
        self.app.app_version()
    }

    fn command_version(request: &Self::Command) -> u32 {
        A::command_version(&request.command)
    }

    fn stored_reply(&self) -> Option<StoredType> {
        Some(StoredType::of::<A::Reply>())
    }
}

/// Stores the range of the request table's keys along with the applied position, so that lost records are detected at
/// the next start.
impl<A: App> Database for Deduplicated<A> {
    /// Returns the stored position, and also loads the request table.
    fn position(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut rows = table(&mut self.app)?.load()?;
        let stored = database(&mut self.app)?.position()?;
        let header = stored.as_deref().and_then(|bytes| bytes.strip_prefix(MAGIC)).map(decode).transpose()?;
        let (format, first, next, position) = header.unwrap_or((UNTIMED, 0, 0, stored));
        let is_timed = is_timed(format)?;
        rows.sort_unstable_by_key(|(key, _)| *key);
        if !rows.iter().map(|(key, _)| *key).eq(first..next) {
            return Err(io::Error::other(
                "the request table doesn't match the applied position: `RequestTable::store` must write and delete in the \
                 transaction of `Database::commit`; fix it and replace this member",
            ));
        }
        self.history = RequestHistory::starting_at(first);
        for (_, row) in rows {
            self.history.append(Record::of_row(&row, is_timed)?);
        }
        Ok(position)
    }

    fn commit(&mut self, position: &[u8]) -> io::Result<()> {
        let table = table(&mut self.app)?;
        for key in core::mem::take(&mut self.unsaved) {
            table.store(key, self.history.get(key).map(Record::to_row).transpose()?.as_deref())?;
        }
        let format = format_of(&self.history);
        let position = encode(&(MAGIC, format, self.history.first, self.history.next(), Some(position)))?;
        database(&mut self.app)?.commit(&position)
    }

    fn sync(&mut self) -> io::Result<()> {
        database(&mut self.app)?.sync()
    }

    fn is_block_list(&mut self) -> bool {
        self.app.database().is_some_and(Database::is_block_list)
    }

    fn background_sync(&mut self) -> Option<BackgroundSync> {
        self.app.database()?.background_sync()
    }
}

impl<A> Deref for Deduplicated<A> {
    type Target = A;

    fn deref(&self) -> &A {
        &self.app
    }
}

impl<A: fmt::Debug> fmt::Debug for Deduplicated<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Deduplicated").field("app", &self.app).finish_non_exhaustive()
    }
}

fn database(app: &mut impl App) -> io::Result<&mut dyn Database> {
    app.database().ok_or_else(|| {
        io::Error::other("request deduplication needs the `Database` of the wrapped `App`, which has none")
    })
}

fn table(app: &mut impl App) -> io::Result<&mut dyn RequestTable> {
    let missing = || io::Error::other("`Deduplicated` can't store request ids: implement `Database::request_table`");
    database(app)?.request_table().ok_or_else(missing)
}

fn format_of(history: &RequestHistory) -> u8 {
    if history.is_timed() { TIMED } else { UNTIMED }
}

fn is_timed(format: u8) -> io::Result<bool> {
    match format {
        UNTIMED | TIMED => Ok(format == TIMED),
        _ => Err(io::Error::other("a newer release stored the request ids: upgrade this member")),
    }
}

/// Distinguishes the wrapper's snapshots and positions from those of the unwrapped application. It is framed as an
/// item, so that `compare_replicas` still finds the application's items and ignores their order.
const MAGIC: &[u8; 16] = b"\x0c\0\0\0\xffblkraft-ids";

/// The history format of release 0.7.0, in which records have no age. It is written until the first request of protocol
/// 2 is applied.
const UNTIMED: u8 = 1;
/// The history format in which each record is followed by the log index that determines its age.
const TIMED: u8 = 2;
