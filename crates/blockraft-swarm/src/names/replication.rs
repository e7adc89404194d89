//! Replicates every IPNS key to every member that has a swarm.
//!
//! The catalog has one [`KeyRecord`] per key: its name, and whether it is deleted. The private key travels only over the
//! authenticated connections between members, so it is in no log, snapshot, bucket or unencrypted backup. Records are
//! plain references.
//!
//! Every second, each member makes its files agree with the records. It deletes the files of deleted keys, renames
//! misnamed files, adds a record for each file that has none, and fetches the keys that it lacks. So it doesn't matter
//! how a key file was created. A damaged file counts as missing, and the fetched key replaces it. A peer key (`self`)
//! is replicated only once a name is published under it.
//!
//! A client's new key or rename gets its name through a [`KeyClaim`], so each name belongs to one key. Several records
//! have the same name only if release 0.6.0 or earlier stored them, or a key file was copied in. The health report
//! shows that.
//!
//! # Why no key is lost
//!
//! - A file is deleted only because of a tombstone for that very key, and only a client's removal writes one. A missing
//!   record deletes nothing. Neither `self` nor a published key is ever deleted. A refused addition deletes only the
//!   file that it has just written.
//! - Giving up a lost key removes its record, and writes no tombstone. If a copy turns up, the key is recorded again.
//! - A key is on disk, under its [`interim_name`], before its name is claimed. After a failure in between, the key
//!   keeps the interim name.
//! - The tombstone is read linearizably, under the lock that an import holds until its record is committed. A lagging
//!   replica therefore can't delete a key that was imported again.
//! - No intact file is overwritten. Where another key has the name, a key is stored under its [`second_name`]. It keeps
//!   that name when the first becomes free, because requests name keys, and a late removal must not hit the other key.
//! - A new key is acknowledged once a majority of the voters has it on disk, so it survives the loss of a minority.
//!   Voters without a swarm can't hold keys, and count as having it; otherwise no key could be created.
//!
//! # Why a deleted key stays deleted
//!
//! - The tombstone is committed before any file is deleted. A member that was down finds it, and deletes its file.
//! - A member records its files by compare-and-swap against "no record", which fails on a tombstone. A tombstone is
//!   replaced only if the key is imported again, or if a name is published under it.
//! - The newest [`TOMBSTONES_MAX`] tombstones are kept. A member that missed more removals brings the oldest keys back.
//!
//! A member needn't trust the sender of a fetched key: its id is derived from its bytes, and it is stored only under a
//! live record of that id.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_input::shell::ShellCommand;
use blockraft_node::internal::{IpnsKeyProblems, KeyRequest, KeyRequestSender, KeyResponse, PrivateKey};
use blockraft_node::swarm::SwarmError;
use blockraft_node::swarm::SwarmErrorKind::{Absent, Failed, Invalid};
use blockraft_node::{Consistency, Node};
use futures::future::{FutureExt, join};
use futures::stream::{self, FuturesUnordered, StreamExt};
use libp2p::PeerId;
use tokio::sync::{Mutex, mpsc};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

use crate::address::{ipns_name, parse_id};
use crate::counters::SwarmCounters;
use crate::names::binding::IndexedNameBinding;
use crate::names::key_claim::KeyClaim;
use crate::names::key_format::decode;
use crate::names::key_record::KeyRecord;
use crate::names::key_view::{IpnsKeyView, interim_name, second_name};
use crate::names::keys::{KeyStore, OWN, generate_key, name_taken, not_own};

#[derive(Debug)]
pub(crate) struct IpnsKeyReplication {
    node: Node,
    keys: Arc<KeyStore>,
    counters: Arc<SwarmCounters>,
    /// Keeps key files and records consistent. It is held from reading a record until the files match it, and from
    /// changing a file until its record matches.
    lock: Mutex<()>,
}

/// The key operations that clients request.
impl IpnsKeyReplication {
    pub(crate) fn new(node: Node, keys: Arc<KeyStore>, counters: Arc<SwarmCounters>) -> Self {
        Self { node, keys, counters, lock: Mutex::new(()) }
    }

    /// Imports the key in `bytes` under `name`, or generates one for `None`. Succeeds once a majority of the voters has
    /// stored it.
    pub(crate) async fn add(&self, name: &str, bytes: Option<Vec<u8>>) -> Result<PeerId, SwarmError> {
        let lock = self.lock.lock().await;
        let mut view = self.update_files(Consistency::Linearizable).await?;
        let (key, bytes) = decode(&bytes.map_or_else(generate_key, Ok)?)?;
        let id = key.public().to_peer_id();
        if view.record(&id) == Some(&KeyRecord::live(name)) && view.lacking().contains(&id) {
            let owned = name.to_owned();
            let copy = bytes.clone();
            if self.keys.with(move |keys| keys.repair(&owned, &copy)).await? {
                view.files.insert(name.to_owned(), id);
            }
        }
        let is_live = view.record(&id).is_some_and(|record| !record.is_deleted);
        if view.files.get(not_own(name)?) != Some(&id) {
            self.check_free(&view, name, id).await?;
            self.keys.with(move |keys| keys.add(&interim_name(id), Some(bytes))).await?;
            let claimed = KeyClaim::claim(&self.node, id, view.record(&id), name).await;
            let is_new = !is_live && !view.files.contains_key(&interim_name(id));
            if is_new && claimed.as_ref().is_err_and(|error| error.kind == Invalid) {
                self.keys.with(move |keys| keys.remove(&interim_name(id))).await?;
            }
            claimed?;
            let owned = name.to_owned();
            self.keys.with(move |keys| keys.rename(&interim_name(id), &owned)).await?;
        } else if !is_live {
            KeyClaim::claim(&self.node, id, view.record(&id), name).await?;
        }
        drop(lock);
        if self.announce(id).await {
            return Ok(id);
        }
        Err(Failed.because(format!(
            "the key {name:?} is stored, but not yet on a majority of the voters; the members keep copying it: \
             see `blockraft key list`"
        )))
    }

    /// Replaces this node's peer key, `self`. The former peer key is kept under another name, and is replicated like
    /// any other key.
    pub(crate) async fn set_own(&self, bytes: Vec<u8>) -> Result<PeerId, SwarmError> {
        let _lock = self.lock.lock().await;
        let view = self.update_files(Consistency::Linearizable).await?;
        let id = decode(&bytes)?.0.public().to_peer_id();
        // The former peer key has a tombstone if its copies on other members were removed, and only the file name
        // `self` protects it from deletion. So replace the tombstone with a live record before the file is renamed;
        // otherwise a failure in between would get the key deleted.
        let is_deleted = |former: &&PeerId| view.record(former).is_some_and(|record| record.is_deleted);
        if let Some(former) = view.files.get(OWN).filter(|former| **former != id).filter(is_deleted) {
            KeyRecord::live(&format!("former-{former}")).set(&self.node, *former).await?;
        }
        self.keys.with(move |keys| keys.set_own(&bytes)).await?;
        Ok(id)
    }

    /// Deletes a key from the cluster. A key that this node doesn't have must be specified by its IPNS name, which is
    /// unambiguous.
    ///
    /// Clients send the removal to every member that has the key, so it also succeeds if the key was already deleted
    /// through another member.
    pub(crate) async fn remove(&self, name: &str) -> Result<PeerId, SwarmError> {
        let lock = self.lock.lock().await;
        let view = self.update_files(Consistency::Linearizable).await?;
        let lost = parse_id(name).filter(|id| view.files.values().all(|held| held != id));
        let id = match (self.id_of(not_own(name)?).await, lost) {
            (Err(error), Some(id)) if error.kind == Absent => id,
            (Err(error), None) if error.kind == Absent => {
                let is_meant = |id, record: &KeyRecord| record.name == name || second_name(&record.name, id) == name;
                let found = view.tombstones().into_iter().find(|(id, stored)| is_meant(*id, &stored.record));
                // No key file has this name. If a tombstone has it, the key was already removed, so succeed. But fail
                // if the cluster has a newer key with the same name, which this node hasn't fetched yet.
                return found.map(|(id, _)| id).filter(|_| view.lacking_named(name).is_none()).ok_or(error);
            }
            (id, _) => id?,
        };
        if view.published.contains(&id) {
            let advice = format!("run `{}` first", ShellCommand::new("blockraft name unpublish").option("--key", name));
            return Err(Invalid.because(format!("the key is in use: {advice}")));
        }
        if lost == Some(id) {
            if let Some(record) = view.record(&id).filter(|record| !record.is_deleted) {
                KeyClaim::remove_record(&self.node, id, record).await?;
            }
            drop(lock);
            self.announce(id).await;
            return Ok(id);
        }
        // If an operator has copied the key to a second file, only this file is removed, and the key remains under the
        // other file's name.
        let other = view.files.iter().find(|(file, held)| **held == id && ![name, OWN].contains(&file.as_str()));
        match (other, view.record(&id)) {
            (None, _) => KeyRecord::deleted(name).set(&self.node, id).await?,
            (Some((other, _)), Some(record)) if record.name == name => {
                KeyRecord::change(&self.node, id, Some(record), Some(&KeyRecord::live(other))).await?;
            }
            (Some(_), _) => {}
        }
        let owned = name.to_owned();
        self.keys.with(move |keys| keys.remove(&owned)).await?;
        drop(lock);
        self.announce(id).await;
        Ok(id)
    }

    /// Renames a key in the cluster. Succeeds too if the same rename was already made through another member.
    pub(crate) async fn rename(&self, old: &str, new: &str) -> Result<PeerId, SwarmError> {
        let lock = self.lock.lock().await;
        let old = not_own(old)?;
        let new = not_own(new)?;
        let view = self.update_files(Consistency::Linearizable).await?;
        let id = match self.id_of(old).await {
            Err(error) if error.kind == Absent => {
                let former = |id: &PeerId| Some(view.records.get(id)?.previous.as_ref()?.name.as_str());
                let is_meant =
                    |id: &&PeerId| former(id).is_some_and(|name| name == old || second_name(name, **id) == old);
                return view.files.get(new).filter(is_meant).copied().ok_or(error);
            }
            id => id?,
        };
        if old != new {
            self.check_free(&view, new, id).await?;
        }
        // If the key has no record yet, create one with the old name first, so that the other members that have the key
        // can see what it was called.
        let before = view.record(&id).cloned().unwrap_or_else(|| KeyRecord::live(old));
        if view.record(&id).is_none() {
            KeyRecord::change(&self.node, id, None, Some(&before)).await?;
        }
        KeyClaim::claim(&self.node, id, Some(&before), new).await?;
        let from = old.to_owned();
        let to = new.to_owned();
        self.keys.with(move |keys| keys.rename(&from, &to)).await?;
        drop(lock);
        self.announce(id).await;
        Ok(id)
    }

    /// Brings the key files up to date with the cluster. Called before publishing or unpublishing, so that a key name
    /// refers to the right key.
    pub(crate) async fn catch_up(&self) -> Result<(), SwarmError> {
        let _lock = self.lock.lock().await;
        self.update_files(Consistency::Linearizable).await.map(drop)
    }

    /// Returns the latest key records and the local key files, after trying to update the files to match the records.
    pub(crate) async fn current_view(&self) -> Result<IpnsKeyView, SwarmError> {
        let _lock = self.lock.lock().await;
        let view = self.view(Consistency::Linearizable).await?;
        Ok(self.update_files(Consistency::Local).await.unwrap_or(view))
    }

    /// Replicates a key that was just published, if the catalog has no record of the key, or only a tombstone. That
    /// normally happens only for the key `self`.
    pub(crate) async fn published(&self, id: PeerId) {
        let record = KeyRecord::read(&self.node, id, Consistency::Local).await;
        if record.is_ok_and(|record| record.is_none_or(|record| record.is_deleted)) {
            // Ignore a failure: the background task retries the sync, and reports errors.
            let _ = self.sync(Consistency::Linearizable).await;
            self.announce(id).await;
        }
    }

    /// Immediately updates the IPNS key status in this node's health report.
    pub(crate) async fn report(&self) {
        // Take the lock, so that a report from an older view of the keys can't overwrite a newer one.
        let _lock = self.lock.lock().await;
        // If the key directory can't be read, report all keys as missing.
        let files = self.keys.with(KeyStore::ids).await.unwrap_or_default();
        if let Ok(view) = self.view_without_files(Consistency::Local).await.map(|view| IpnsKeyView { files, ..view }) {
            self.report_view(&view).await;
        }
    }

    /// Reports the missing, damaged and conflicting keys in `view` to the node. The caller must hold `lock`.
    async fn report_view(&self, view: &IpnsKeyView) {
        let mut damaged = None;
        if !view.lacking().is_empty() {
            damaged = view.damaged(&self.keys.with(KeyStore::file_names).await.unwrap_or_default());
        }
        self.node.report_keys(view.report(), IpnsKeyProblems { conflict: view.conflict(), damaged });
    }

    /// Asks the other members to sync their keys. Returns whether a majority of the voters then has the key `id`.
    async fn announce(&self, id: PeerId) -> bool {
        self.report().await;
        let own = self.node.status().identity.node;
        let membership = self.node.memberships().borrow().membership.clone();
        let ask = |peer| async move { (peer, self.node.request_keys(peer, KeyRequest::Sync(id.to_bytes())).await) };
        let mut responses: FuturesUnordered<_> =
            membership.members().map(|(peer, _)| peer).filter(|peer| *peer != own).map(ask).collect();
        let mut holders = BTreeSet::from([own]);
        let deadline = Instant::now() + SLOW_MEMBER_TIMEOUT;
        loop {
            let is_majority = [&membership.voters, &membership.outgoing].into_iter().all(|voters| {
                voters.is_empty() || voters.len() < 2 * voters.keys().filter(|voter| holders.contains(voter)).count()
            });
            let next = if is_majority {
                timeout_at(deadline, responses.next()).await.ok().flatten()
            } else {
                responses.next().await
            };
            match next {
                Some((peer, Some(KeyResponse::Has(true) | KeyResponse::Unsupported))) => drop(holders.insert(peer)),
                Some(_) => {}
                None => return is_majority,
            }
        }
    }

    /// Fails unless the key `id` can take `name`: the name must be valid, and not be used by a local file or by another
    /// key that this node hasn't fetched yet.
    async fn check_free(&self, view: &IpnsKeyView, name: &str, id: PeerId) -> Result<(), SwarmError> {
        let owned = name.to_owned();
        self.keys.with(move |keys| keys.check_free(&owned)).await?;
        let Some(other) = view.lacking_named(name).filter(|_| view.record(&id) != Some(&KeyRecord::live(name))) else {
            return Ok(());
        };
        let hint = "which this node lacks: see `blockraft key list`";
        Err(Invalid.because(format!("{}, as {}, {hint}", name_taken(name), ipns_name(other))))
    }

    async fn id_of(&self, name: &str) -> Result<PeerId, SwarmError> {
        let name = name.to_owned();
        Ok(self.keys.with(move |keys| keys.get(&name)).await?.public().to_peer_id())
    }
}

/// The background task that replicates the keys.
impl IpnsKeyReplication {
    /// Keeps this node's key files in sync with the catalog, and responds to the other members' requests for keys.
    pub(crate) async fn run(self: Arc<Self>, requests: mpsc::Receiver<(KeyRequestSender, KeyRequest)>) {
        let requests = stream::unfold(requests, |mut requests| async { Some((requests.recv().await?, requests)) });
        let serving =
            requests.for_each_concurrent(REQUESTS_MAX, |(caller, request)| self.serve(caller, request)).boxed();
        let syncing = async {
            let mut has_failed = false;
            loop {
                let failure = self.sync(Consistency::Local).await.err();
                if failure.is_some() {
                    self.report().await;
                }
                // Report only consecutive failures, since a single one is normal during an election or a shutdown.
                let is_repeated = core::mem::replace(&mut has_failed, failure.is_some());
                let problem = failure.filter(|_| is_repeated).map(|error| format!("replicating IPNS keys: {error}"));
                self.counters.note("keys", problem);
                sleep(PERIOD).await;
            }
        };
        join(serving, syncing).await;
    }

    async fn serve(&self, caller: KeyRequestSender, request: KeyRequest) {
        let response = match request {
            KeyRequest::Fetch(ids) => KeyResponse::Keys(self.export(&ids).await.unwrap_or_default()),
            KeyRequest::Sync(id) => {
                // Ignore a sync failure: it may concern another key, and the background task reports it.
                let _ = self.sync(Consistency::Linearizable).await;
                let files = self.keys.with(KeyStore::ids).await.unwrap_or_default();
                KeyResponse::Has(files.values().any(|held| held.to_bytes() == id))
            }
            _ => KeyResponse::Unsupported,
        };
        self.node.respond_with_keys(caller, response);
    }

    /// Returns up to `RESPONSE_KEYS_MAX` of the requested keys. Only local keys with a live record are included, so an
    /// unpublished `self` key is never sent.
    async fn export(&self, ids: &[Vec<u8>]) -> Result<Vec<PrivateKey>, SwarmError> {
        let mut files = self.keys.with(KeyStore::ids).await?;
        let mut found = Vec::new();
        files.retain(|_, id| ids.contains(&id.to_bytes()));
        for (name, id) in files {
            if KeyRecord::read(&self.node, id, Consistency::Local).await?.is_some_and(|record| !record.is_deleted) {
                found.extend(PrivateKey::new(self.keys.with(move |keys| keys.export(&name)).await?));
            }
            if found.len() == RESPONSE_KEYS_MAX {
                break;
            }
        }
        Ok(found)
    }

    /// Runs one round of key replication: updates the files, records new keys, and fetches missing ones. If nothing has
    /// changed, the round only reads.
    async fn sync(&self, consistency: Consistency) -> Result<(), SwarmError> {
        let lock = self.lock.lock().await;
        let view = self.update_files(consistency).await?;
        self.report_view(&view).await;
        drop(lock);
        let (recorded, fetched) = join(self.update_records(&view), self.fetch(&view)).await;
        recorded.and(fetched)
    }

    /// Deletes and renames key files to match the records, and returns the resulting view. The caller must hold `lock`.
    async fn update_files(&self, consistency: Consistency) -> Result<IpnsKeyView, SwarmError> {
        KeyClaim::finish(&self.node, consistency).await?;
        let mut view = self.view(consistency).await?;
        if view.deleted().is_empty() && view.misnamed().is_empty() {
            return Ok(view);
        }
        KeyClaim::finish(&self.node, Consistency::Linearizable).await?;
        view = self.view(Consistency::Linearizable).await?;
        let deleted = view.deleted();
        let misnamed = view.misnamed();
        let update = move |keys: &KeyStore| {
            for (name, id) in deleted {
                keys.remove(&name)?;
                info!(key = name, name = ipns_name(id), "deleted_ipns_key");
            }
            // Rename through temporary names, since keys may have swapped names. A key whose name is taken gets a
            // suffix.
            for (name, id, _) in &misnamed {
                let _ = keys.rename(name, &interim_name(*id));
            }
            let files = keys.ids()?;
            for (_, id, wanted) in &misnamed {
                if let Some((name, _)) = files.iter().find(|(name, held)| *held == id && *name != OWN) {
                    let _ = keys.rename(name, wanted).or_else(|_| keys.rename(name, &second_name(wanted, *id)));
                }
            }
            keys.ids()
        };
        view.files = self.keys.with(update).await?;
        Ok(view)
    }

    /// Creates records for unrecorded keys, and prunes the oldest tombstones. This needs neither the lock nor an
    /// up-to-date `view`, since each change is a compare-and-swap against the record in `view`.
    async fn update_records(&self, view: &IpnsKeyView) -> Result<(), SwarmError> {
        for (id, record) in view.unrecorded(&format!("self-of-node-{}", self.node.status().identity.node)) {
            KeyRecord::change(&self.node, id, view.record(&id), Some(&record)).await?;
            // Wait for the local catalog to apply the change, so that the next request for the key finds the record.
            KeyRecord::read(&self.node, id, Consistency::Linearizable).await?;
        }
        for (id, stored) in view.tombstones().into_iter().skip(TOMBSTONES_MAX) {
            KeyRecord::change(&self.node, id, Some(&stored.record), None).await?;
        }
        Ok(())
    }

    /// Asks all other members for the keys that this node lacks. A key that can't be stored doesn't stop the others.
    async fn fetch(&self, view: &IpnsKeyView) -> Result<(), SwarmError> {
        let mut lacking = view.lacking();
        lacking.retain(|id| view.record(id).is_some_and(|record| !record.is_deleted));
        let own = self.node.status().identity.node;
        let membership = self.node.memberships().borrow().membership.clone();
        let peers: Vec<_> = membership.members().map(|(peer, _)| peer).filter(|peer| *peer != own).collect();
        let mut outcome = Ok(());
        for chunk in lacking.chunks(REQUEST_KEYS_MAX) {
            let mut wanted: Vec<Vec<u8>> = chunk.iter().map(|id| id.to_bytes()).collect();
            while !wanted.is_empty() {
                let request = KeyRequest::Fetch(wanted.clone());
                let ask = |peer| timeout(FETCH_TIMEOUT, self.node.request_keys(peer, request.clone()));
                let mut responses: FuturesUnordered<_> = peers.iter().copied().map(ask).collect();
                let before = wanted.len();
                // Stop waiting at the first response that contains a wanted key, so that a stalled member causes no
                // delay.
                while wanted.len() == before
                    && let Some(response) = responses.next().await
                {
                    let Ok(Some(KeyResponse::Keys(keys))) = response else { continue };
                    for key in keys {
                        let Ok((key, bytes)) = decode(key.expose()) else { continue };
                        let id = key.public().to_peer_id();
                        if let Some(at) = wanted.iter().position(|wanted| *wanted == id.to_bytes()) {
                            wanted.remove(at);
                            outcome = outcome.and(self.store(id, bytes).await);
                        }
                    }
                }
                if wanted.len() == before {
                    break;
                }
                self.report().await;
            }
        }
        outcome
    }

    async fn store(&self, id: PeerId, bytes: Vec<u8>) -> Result<(), SwarmError> {
        let _lock = self.lock.lock().await;
        let record = KeyRecord::read(&self.node, id, Consistency::Local).await?;
        let Some(KeyRecord { name, is_deleted: false }) = record else { return Ok(()) };
        // If a key file already has this name, sync the files with the catalog first: the file may belong to a key that
        // was just renamed or deleted.
        if self.keys.with(KeyStore::ids).await?.contains_key(&name) {
            self.update_files(Consistency::Local).await?;
        }
        let store = move |keys: &KeyStore| {
            let files = keys.ids()?;
            if files.values().all(|held| *held != id) {
                let name = if files.contains_key(&name) { second_name(&name, id) } else { name };
                if keys.repair(&name, &bytes)? {
                    warn!(key = name, name = ipns_name(id), "repaired_ipns_key");
                } else {
                    keys.add(&name, Some(bytes))?;
                    info!(key = name, name = ipns_name(id), "fetched_ipns_key");
                }
            }
            Ok(())
        };
        self.keys.with(store).await
    }

    async fn view(&self, consistency: Consistency) -> Result<IpnsKeyView, SwarmError> {
        let view = self.view_without_files(consistency).await?;
        Ok(IpnsKeyView { files: self.keys.with(KeyStore::ids).await?, ..view })
    }

    async fn view_without_files(&self, consistency: Consistency) -> Result<IpnsKeyView, SwarmError> {
        let records = KeyRecord::all(&self.node, consistency).await?;
        // A local read suffices: after the read above, the local catalog is at least as new as `records`.
        let published = IndexedNameBinding::all(&self.node, Consistency::Local).await?.into_keys().collect();
        Ok(IpnsKeyView { files: BTreeMap::new(), records, published })
    }
}

const PERIOD: Duration = Duration::from_secs(1);

/// How long a key change waits for all members, even if a majority has already responded. This lets a client's next
/// request find the change at any member.
const SLOW_MEMBER_TIMEOUT: Duration = Duration::from_secs(2);

const FETCH_TIMEOUT: Duration = Duration::from_secs(3);

/// The maximum number of records of deleted keys that are kept: four times the number of keys that a node can store.
const TOMBSTONES_MAX: usize = 4_000;

const REQUESTS_MAX: usize = 64;

const REQUEST_KEYS_MAX: usize = 128;

/// The maximum number of keys in one response. Even with the largest keys, the response then fits into one frame.
const RESPONSE_KEYS_MAX: usize = 4;
