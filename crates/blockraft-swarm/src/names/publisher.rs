//! Publishes and renews the IPNS records of published references, in the DHT and at delegated routers.
//!
//! Every member that has the key publishes. All members compute the same sequence number for a value, so publishing
//! needs no leader.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use blockraft_catalog::ReservedReferenceKind;
use blockraft_node::swarm::SwarmErrorKind::{Absent, Failed, Invalid, Off, Unreachable};
use blockraft_node::swarm::{Publishing, SwarmError, SwarmKey};
use blockraft_node::{Consistency, Node};
use futures::future::{join_all, select_ok};
use libp2p::PeerId;
use libp2p::identity::Keypair;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use tracing::info;

use crate::address::ipns_name;
use crate::counters::SwarmCounters;
use crate::names::binding::{CurrentNameValue, IndexedNameBinding, NameBinding, REFERENCE_BYTES_MAX};
use crate::names::keys::{KeyStore, OWN};
use crate::names::record::{IpnsRecord, SignedRecord};
use crate::names::replication::IpnsKeyReplication;
use crate::names::routing::IpnsRecordRouting;

#[derive(Clone, Debug)]
pub(crate) struct NamePublisher {
    pub(crate) node: Node,
    pub(crate) routings: Arc<[IpnsRecordRouting]>,
    pub(crate) keys: Arc<KeyStore>,
    pub(crate) replication: Arc<IpnsKeyReplication>,
    pub(crate) counters: Arc<SwarmCounters>,
}

/// The latest attempt to publish the record of one IPNS name.
struct PublishAttempt {
    /// The sequence number that the attempt published; `None` if the bound reference was missing.
    sequence: Option<u64>,
    /// When to republish the record if it hasn't changed; `None` while the attempt is running.
    due: Option<Instant>,
    /// The number of consecutive failed attempts with this sequence number.
    failures: u32,
}

impl PublishAttempt {
    fn end(&mut self, routing: &IpnsRecordRouting, renewal: Duration, outcome: Result<(), ()>) {
        let (pause, failures) = match outcome {
            Ok(()) => (renewal, 0),
            Err(()) => (renewal.min(routing.failure_pause(self.failures)), self.failures.saturating_add(1)),
        };
        self.due = Some(Instant::now() + pause);
        self.failures = failures;
    }
}

impl NamePublisher {
    pub(crate) async fn key(&self, name: &str) -> Result<Keypair, SwarmError> {
        let name = name.to_owned();
        self.keys.with(move |keys| keys.get(&name)).await
    }

    /// Builds the response for a key that was just stored or renamed: its name, its id and the reference that it
    /// publishes.
    pub(crate) async fn stored(&self, name: &str, id: PeerId) -> Result<SwarmKey, SwarmError> {
        let bound = IndexedNameBinding::read(&self.node, id, Consistency::Local).await?;
        Ok(describe(Some(name), id, bound.map(|bound| bound.binding.reference)))
    }

    /// Lists this node's keys, followed by the cluster's keys that this node doesn't have. The latter are listed
    /// without a name.
    pub(crate) async fn list(&self) -> Result<Vec<SwarmKey>, SwarmError> {
        let view = self.replication.current_view().await?;
        let bound = IndexedNameBinding::all(&self.node, Consistency::Local).await?;
        // Omit the files that are about to be deleted, or a client might copy the deleted key back to other members.
        let deleted = view.deleted();
        let held = view.files.iter().filter(|(name, _)| deleted.iter().all(|(file, _)| file != *name));
        let held = held.map(|(name, id)| (Some(name.as_str()), *id));
        let all = held.chain(view.lacking().into_iter().map(|id| (None, id)));
        Ok(all.map(|(name, id)| describe(name, id, bound.get(&id).map(|it| it.binding.reference.clone()))).collect())
    }

    pub(crate) async fn publish(
        &self,
        name: &str,
        reference: &str,
        options: Publishing,
    ) -> Result<SwarmKey, SwarmError> {
        if self.routings.is_empty() && !options.allows_offline {
            return Err(Off.because(NO_ROUTING));
        }
        if reference.len() > REFERENCE_BYTES_MAX || ReservedReferenceKind::covers(reference) {
            let rule = format!("at most {REFERENCE_BYTES_MAX} bytes, and must not begin with blockraft/");
            return Err(Invalid.because(format!("the name of a published reference must have {rule}")));
        }
        options.check()?;
        self.replication.catch_up().await?;
        let [lifetime_seconds, ttl_seconds] = [options.lifetime, options.ttl].map(|time| time.as_secs() as u32); // ten years at most
        let key = self.key(name).await?;
        let mut binding = NameBinding {
            reference: reference.to_owned(),
            offset: 0,
            lifetime_seconds,
            ttl_seconds,
            is_of_member: name == OWN,
        };
        let id = key.public().to_peer_id();
        let index = binding.read_reference(&self.node, Consistency::Linearizable).await?.set.index.0;
        // Start the sequence number at the current time in microseconds, so that it exceeds the counter of any earlier
        // publisher, whose records may be unreachable.
        let clock = self.node.cluster_time().now().saturating_add(1).saturating_mul(1_000);
        let least = options.sequence.unwrap_or(clock).saturating_sub(index);
        self.rebind(id, |before| {
            Some(NameBinding { offset: before.map_or(least, |before| before.offset.max(least)), ..binding.clone() })
        })
        .await?;
        self.replication.published(id).await;
        match self.first_record(&key).await {
            Err(error) if error.kind == Unreachable && options.allows_offline => {}
            stored => stored?,
        }
        Ok(describe(Some(name), id, Some(core::mem::take(&mut binding.reference))))
    }

    /// Publishes the record, and waits until the DHT or any one router has accepted it. [`run`](Self::run) later
    /// publishes it to the rest.
    async fn first_record(&self, key: &Keypair) -> Result<(), SwarmError> {
        let puts: Vec<_> = self.routings.iter().map(|routing| Box::pin(self.sign_and_put(key, routing))).collect();
        if puts.is_empty() {
            return Ok(());
        }
        match timeout(FIRST_RECORD_TIMEOUT, select_ok(puts)).await.map_err(|_| Unreachable.because(TOO_SLOW))? {
            // Report `Off` as `Unreachable`: the IPNS name is already bound to its reference in the catalog, so the
            // caller must not conclude that nothing was changed.
            Err(error) if error.kind == Off => Err(Unreachable.because(error.message)),
            stored => stored.map(drop),
        }
    }

    /// Stops publishing the IPNS name `id`. This doesn't need the private key, so it also works after the key was lost.
    pub(crate) async fn unpublish(&self, name: Option<&str>, id: PeerId) -> Result<SwarmKey, SwarmError> {
        let before = self.rebind(id, |_| None).await?;
        let before = before.ok_or_else(|| Absent.because("no reference is published under this key"))?;
        self.replication.report().await;
        Ok(describe(name, id, Some(before.reference)))
    }

    /// Changes the binding of a name, and returns the earlier binding.
    async fn rebind(
        &self,
        id: PeerId,
        new: impl Fn(Option<&NameBinding>) -> Option<NameBinding>,
    ) -> Result<Option<NameBinding>, SwarmError> {
        for _ in 0..ATTEMPTS_MAX {
            let before =
                IndexedNameBinding::read(&self.node, id, Consistency::Linearizable).await?.map(|bound| bound.binding);
            let after = new(before.as_ref());
            if after == before || NameBinding::change(&self.node, id, before.as_ref(), after.as_ref()).await? {
                return Ok(before);
            }
        }
        Err(Failed.because("this name is being changed concurrently: try again"))
    }

    /// Signs and publishes the name's record. If `routing` has a record that outranks it, raises the sequence number
    /// and publishes again.
    async fn sign_and_put(&self, key: &Keypair, routing: &IpnsRecordRouting) -> Result<(), SwarmError> {
        let id = key.public().to_peer_id();
        for _ in 0..ATTEMPTS_MAX {
            let Some((binding, current)) = self.current(id).await? else { return Ok(()) };
            let SignedRecord { record: IpnsRecord { sequence, value, end, .. }, bytes } =
                binding.sign(current, self.node.cluster_time(), key)?;
            let put = routing.put(id, bytes).await;
            let found: Vec<IpnsRecord> =
                routing.get(id).await.into_iter().flatten().map(|found| found.record).collect();
            let Some((binding, now)) = self.current(id).await? else { return Ok(()) };
            // Whether a record that was read back is the one just signed. Compare the value too, not only the sequence
            // number: the name's number may have advanced meanwhile, and a record with a number in between may come
            // from an earlier publisher.
            let is_signed = |found: &IpnsRecord| (found.sequence, &found.value) == (sequence, &value);
            let is_there = match routing {
                IpnsRecordRouting::Dht(_) => {
                    found.iter().any(|found| is_signed(found) || now.sequence <= found.sequence)
                }
                // Also require the new expiry time: a router may respond from a cache, and an older record with this
                // sequence number doesn't prove that the renewal was stored.
                IpnsRecordRouting::Router(_) => {
                    put.is_ok() || found.iter().any(|found| is_signed(found) && end <= found.end)
                }
            };
            let outranks = |found: &&IpnsRecord| {
                now.sequence < found.sequence || (now.sequence == found.sequence && now.value != found.value)
            };
            if let Some(highest) = found.iter().filter(outranks).map(|found| found.sequence).max() {
                let offset =
                    binding.offset.checked_add(highest - now.sequence).and_then(|offset| offset.checked_add(1));
                let offset = offset.filter(|_| highest < u64::MAX / 2);
                let offset =
                    offset.ok_or_else(|| Failed.because("a record of this name has too high a sequence number"))?;
                if NameBinding::change(&self.node, id, Some(&binding), Some(&NameBinding { offset, ..binding.clone() }))
                    .await?
                {
                    info!(name = ipns_name(id), above = highest, "raised_ipns_sequence");
                }
            } else if is_there {
                self.counters.change(|status| status.published += 1);
                return Ok(());
            } else if now.sequence == sequence {
                return put;
            }
        }
        Err(Unreachable.because("another publisher of this key keeps publishing newer records: stop it"))
    }

    async fn current(&self, id: PeerId) -> Result<Option<(NameBinding, CurrentNameValue)>, SwarmError> {
        let Some(bound) = IndexedNameBinding::read(&self.node, id, Consistency::Linearizable).await? else {
            return Ok(None);
        };
        let current = bound.current(&self.node).await?;
        Ok(Some((bound.binding, current)))
    }

    /// Keeps the records of all published references up to date. The DHT and each router have their own loop, so none
    /// delays another.
    pub(crate) async fn run(self) {
        let loops: Vec<_> =
            self.routings.iter().enumerate().map(|(number, routing)| self.follow(number, routing)).collect();
        join_all(loops).await;
    }

    async fn follow(&self, number: usize, routing: &IpnsRecordRouting) {
        let subject = |id| format!("{} {number}", ipns_name(id));
        let mut attempts = HashMap::<PeerId, PublishAttempt>::new();
        let mut running = JoinSet::new();
        let mut keys = BTreeMap::new();
        let mut keys_read = None::<(Instant, usize)>;
        let mut keyless = BTreeSet::new();
        let mut looks = interval(POLL_PERIOD);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                Some(Ok((id, renewal, outcome))) = running.join_next() => {
                    attempts.entry(id).and_modify(|attempt| attempt.end(routing, renewal, outcome));
                    continue;
                }
                _ = looks.tick() => {}
            }
            let Ok(all) = IndexedNameBinding::all(&self.node, Consistency::Local).await else { continue };
            for (id, _) in attempts.extract_if(|id, attempt| !all.contains_key(id) && attempt.due.is_some()) {
                self.counters.note(&subject(id), None);
            }
            // Periodically reread the key files while a published name has no key here, since the key may be added or
            // copied in at any time.
            if all.keys().any(|id| !keys.contains_key(id))
                && keys_read.is_none_or(|(then, names)| names != all.len() || then.elapsed() >= KEYS_PERIOD)
            {
                let read = self.keys.with(KeyStore::all).await.unwrap_or_default().into_values();
                keys = read.map(|key| (key.public().to_peer_id(), key)).collect();
                keys_read = Some((Instant::now(), all.len()));
                let lacking = all.iter().filter(|(id, bound)| !bound.binding.is_of_member && !keys.contains_key(*id));
                let lacking: Vec<PeerId> = lacking.map(|(id, _)| *id).collect();
                self.note_keyless(&lacking).await;
                keyless.extend(lacking);
            }
            for id in keyless.extract_if(.., |id| keys.contains_key(id) || !all.contains_key(id)) {
                self.counters.note(&ipns_name(id), None);
            }
            keys.retain(|id, _| all.contains_key(id));
            for (id, bound) in all {
                let Some(key) = keys.get(&id).filter(|_| running.len() < CONCURRENCY_MAX) else { continue };
                let sequence = bound.current(&self.node).await.ok().map(|current| current.sequence);
                let is_due = |last: &PublishAttempt| {
                    last.due.is_some_and(|due| last.sequence != sequence || due <= Instant::now())
                };
                if attempts.get(&id).is_none_or(is_due) {
                    let failures =
                        attempts.get(&id).filter(|last| last.sequence == sequence).map_or(0, |last| last.failures);
                    attempts.insert(id, PublishAttempt { sequence, due: None, failures });
                    running.spawn(self.clone().renew(key.clone(), bound.binding, routing.clone(), subject(id)));
                }
            }
        }
    }

    /// Reports a problem for each published name in `ids`, whose key this node doesn't have. The name's record expires
    /// if no running member has the key, which can happen after a restore.
    async fn note_keyless(&self, ids: &[PeerId]) {
        if ids.is_empty() {
            return;
        }
        let fault = self.keys.with(KeyStore::check).await.err().map(|error| format!("; {error}")).unwrap_or_default();
        for name in ids.iter().map(|id| ipns_name(*id)) {
            self.counters.note(&name, Some(format!("publishing {name}: {NO_KEY}{fault}")));
        }
    }

    /// Publishes one name's record. Returns the name, the time until its next renewal, and whether publishing
    /// succeeded.
    async fn renew(
        self,
        key: Keypair,
        binding: NameBinding,
        routing: IpnsRecordRouting,
        subject: String,
    ) -> (PeerId, Duration, Result<(), ()>) {
        let id = key.public().to_peer_id();
        let failure = self.sign_and_put(&key, &routing).await.err();
        // A router that accepts no IPNS records is no failure: it may be configured only to find providers.
        let failure = failure.filter(|error| error.kind != Off);
        let outcome = if failure.is_some() { Err(()) } else { Ok(()) };
        self.counters.note(&subject, failure.map(|error| format!("publishing {}: {error}", ipns_name(id))));
        (id, RENEWAL_PERIOD.min(binding.lifetime() / 4), outcome)
    }
}

pub(crate) fn describe(name: Option<&str>, id: PeerId, reference: Option<String>) -> SwarmKey {
    let mut key = SwarmKey::default();
    (key.name, key.id, key.peer_id, key.reference) =
        (name.map(str::to_owned), ipns_name(id), id.to_string(), reference);
    key
}

const NO_ROUTING: &str = "publishing a name needs swarm_bootstrap or swarm_routers in blockraft.toml; \
    with --allow-offline, only the cluster's gateways serve the name";

const TOO_SLOW: &str = "no peer or router has accepted the record yet, and the cluster keeps trying: check swarm_bootstrap and swarm_routers";

const NO_KEY: &str = "this node lacks the key: if no member has it, run `blockraft key import`";

const RENEWAL_PERIOD: Duration = Duration::from_secs(4 * 3_600);

/// How long a publish request waits for the record to be accepted. It is shorter than the native client's timeout.
const FIRST_RECORD_TIMEOUT: Duration = Duration::from_secs(80);

const POLL_PERIOD: Duration = Duration::from_millis(500);

const KEYS_PERIOD: Duration = Duration::from_secs(2);

const CONCURRENCY_MAX: usize = 16;

const ATTEMPTS_MAX: usize = 8;
