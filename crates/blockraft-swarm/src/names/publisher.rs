//! Keeps the records of published references in the DHT.
//!
//! Every member with the key publishes. Members agree on the sequence of a value, so publishing needs no leader.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use blockraft_node::swarm::SwarmErrorKind::{Absent, Failed, Invalid, Off, Unreachable};
use blockraft_node::swarm::{Publishing, SwarmError, SwarmKey};
use blockraft_node::{Consistency, Node};
use libp2p::PeerId;
use libp2p::identity::Keypair;
use time::OffsetDateTime;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use tracing::info;

use crate::address::ipns_name;
use crate::counters::Counters;
use crate::host::Host;
use crate::names::binding::{Binding, Bound, Current, REFERENCE_BYTES_MAX};
use crate::names::keys::{Keys, OWN};
use crate::names::record::{Record, dht_key};

#[derive(Clone, Debug)]
pub(crate) struct Publisher {
    pub(crate) node: Node,
    pub(crate) host: Host,
    pub(crate) has_dht: bool,
    pub(crate) keys: Arc<Keys>,
    pub(crate) counters: Arc<Counters>,
}

/// The last attempt for a name.
struct Attempt {
    /// `None` for a missing reference.
    sequence: Option<u64>,
    /// When to publish the same again; `None` while the attempt runs.
    due: Option<Instant>,
}

impl Publisher {
    /// Works on the key files, beside the runtime.
    pub(crate) async fn with_keys<T: Send + 'static>(
        &self,
        act: impl FnOnce(&Keys) -> Result<T, SwarmError> + Send + 'static,
    ) -> Result<T, SwarmError> {
        let keys = Arc::clone(&self.keys);
        spawn_blocking(move || act(&keys)).await.map_err(|error| Failed.from_error(&error))?
    }

    pub(crate) async fn key(&self, name: &str) -> Result<Keypair, SwarmError> {
        let name = name.to_owned();
        self.with_keys(move |keys| keys.get(&name)).await
    }

    pub(crate) async fn list(&self) -> Result<Vec<SwarmKey>, SwarmError> {
        let mut bound = Bound::all(&self.node, Consistency::Linearizable).await?;
        let mut listed = Vec::new();
        for (name, key) in self.with_keys(Keys::all).await? {
            let id = key.public().to_peer_id();
            listed.push(describe(Some(&name), id, bound.remove(&id).map(|bound| bound.binding.reference)));
        }
        listed.extend(bound.into_iter().map(|(id, bound)| describe(None, id, Some(bound.binding.reference))));
        Ok(listed)
    }

    pub(crate) async fn publish(&self, name: &str, reference: &str, times: Publishing) -> Result<SwarmKey, SwarmError> {
        if !self.has_dht {
            return Err(Off.because("publishing a name needs the DHT: set swarm_bootstrap in blockraft.toml"));
        }
        if REFERENCE_BYTES_MAX < reference.len() || reference.starts_with("blockraft/") {
            let rule = format!("at most {REFERENCE_BYTES_MAX} bytes, and doesn't begin with blockraft/");
            return Err(Invalid.because(format!("the name of a published reference has {rule}")));
        }
        times.check()?;
        let [lifetime_seconds, ttl_seconds] = [times.lifetime, times.ttl].map(|time| time.as_secs() as u32); // ten years at most
        let (key, mut binding) = (
            self.key(name).await?,
            Binding {
                reference: reference.to_owned(),
                offset: 0,
                lifetime_seconds,
                ttl_seconds,
                is_of_member: name == OWN,
            },
        );
        let id = key.public().to_peer_id();
        binding.read_reference(&self.node, Consistency::Linearizable).await?;
        self.rebind(id, |before| Some(Binding { offset: before.map_or(0, |before| before.offset), ..binding.clone() }))
            .await?;
        timeout(FIRST_RECORD_PATIENCE, self.sign_and_put(&key))
            .await
            .map_err(|_| Unreachable.because(NOT_STORED))??;
        Ok(describe(Some(name), id, Some(core::mem::take(&mut binding.reference))))
    }

    /// Works without the key, so that the publishing under a lost key can be ended.
    pub(crate) async fn unpublish(&self, name: Option<&str>, id: PeerId) -> Result<SwarmKey, SwarmError> {
        let before = self.rebind(id, |_| None).await?;
        let before = before.ok_or_else(|| Absent.because("no reference is published under this key"))?;
        Ok(describe(name, id, Some(before.reference)))
    }

    /// Changes the binding of a name, and returns the earlier binding.
    async fn rebind(
        &self,
        id: PeerId,
        new: impl Fn(Option<&Binding>) -> Option<Binding>,
    ) -> Result<Option<Binding>, SwarmError> {
        for _ in 0..ATTEMPTS_MAX {
            let before = Bound::read(&self.node, id, Consistency::Linearizable).await?.map(|bound| bound.binding);
            let after = new(before.as_ref());
            if after == before || Binding::change(&self.node, id, before.as_ref(), after.as_ref()).await? {
                return Ok(before);
            }
        }
        Err(Failed.because("others change this name at the same time: try again"))
    }

    /// Puts the name's record into the DHT, above any record that is there.
    async fn sign_and_put(&self, key: &Keypair) -> Result<(), SwarmError> {
        let id = key.public().to_peer_id();
        for _ in 0..ATTEMPTS_MAX {
            let Some((binding, Current { value, sequence })) = self.current(id).await? else { return Ok(()) };
            let record =
                Record { sequence, end: OffsetDateTime::now_utc() + binding.lifetime(), value, ttl: binding.ttl() };
            let signed = record.sign(key).ok_or_else(|| Failed.because("the key can't sign"))?;
            self.host.put(dht_key(id), signed).await;
            let found =
                self.host.get(dht_key(id), |bytes| Record::validate(id, bytes, OffsetDateTime::now_utc())).await;
            let found = found.unwrap_or_default();
            let Some((binding, now)) = self.current(id).await? else { return Ok(()) };
            // The sequence may have grown meanwhile, and a record in between may be an earlier publisher's.
            let is_signed = |found: &Record| (found.sequence, &found.value) == (sequence, &record.value);
            let is_there = found.iter().any(|found| is_signed(found) || now.sequence <= found.sequence);
            let outranks = |found: &&Record| {
                now.sequence < found.sequence || (now.sequence == found.sequence && now.value != found.value)
            };
            if let Some(highest) = found.iter().filter(outranks).map(|found| found.sequence).max() {
                let offset =
                    binding.offset.checked_add(highest - now.sequence).and_then(|offset| offset.checked_add(1));
                let offset = offset.filter(|_| highest < u64::MAX / 2);
                let offset =
                    offset.ok_or_else(|| Failed.because("the DHT has a record with too high a sequence number"))?;
                if Binding::change(&self.node, id, Some(&binding), Some(&Binding { offset, ..binding.clone() })).await?
                {
                    info!(name = ipns_name(id), above = highest, "raised_ipns_sequence");
                }
            } else if is_there {
                self.counters.change(|status| status.published += 1);
                return Ok(());
            } else if now.sequence == sequence {
                return Err(Unreachable.because(NOT_STORED));
            }
        }
        Err(Unreachable.because("another publisher of this key keeps coming first: stop it"))
    }

    async fn current(&self, id: PeerId) -> Result<Option<(Binding, Current)>, SwarmError> {
        let Some(bound) = Bound::read(&self.node, id, Consistency::Linearizable).await? else { return Ok(None) };
        let current = bound.current(&self.node).await?;
        Ok(Some((bound.binding, current)))
    }

    /// Follows the published references.
    pub(crate) async fn run(self) {
        let (mut attempts, mut running) = (HashMap::<PeerId, Attempt>::new(), JoinSet::new());
        let (mut keys, mut keys_read, mut keyless) = (BTreeMap::new(), None::<(Instant, usize)>, BTreeSet::new());
        let mut looks = interval(LOOK_PERIOD);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                Some(Ok((id, pause))) = running.join_next() => {
                    attempts.entry(id).and_modify(|attempt| attempt.due = Some(Instant::now() + pause));
                    continue;
                }
                _ = looks.tick() => {}
            }
            let Ok(all) = Bound::all(&self.node, Consistency::Local).await else { continue };
            for (id, _) in attempts.extract_if(|id, attempt| !all.contains_key(id) && attempt.due.is_some()) {
                self.counters.note(&ipns_name(id), None);
            }
            // A key may be added, or copied as a file, at any time.
            if all.keys().any(|id| !keys.contains_key(id))
                && keys_read.is_none_or(|(then, names)| names != all.len() || KEYS_PERIOD <= then.elapsed())
            {
                let read = self.with_keys(Keys::all).await.unwrap_or_default().into_values();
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
                let Some(key) = keys.get(&id).filter(|_| running.len() < SIDE_BY_SIDE_MAX) else { continue };
                let sequence = bound.current(&self.node).await.ok().map(|current| current.sequence);
                let is_due =
                    |last: &Attempt| last.due.is_some_and(|due| last.sequence != sequence || due <= Instant::now());
                if attempts.get(&id).is_none_or(is_due) {
                    attempts.insert(id, Attempt { sequence, due: None });
                    running.spawn(self.clone().renew(key.clone(), bound.binding));
                }
            }
        }
    }

    /// A name lapses once no running member has its key, as after a restore.
    async fn note_keyless(&self, ids: &[PeerId]) {
        if ids.is_empty() {
            return;
        }
        let fault = self.with_keys(Keys::check).await.err().map(|error| format!("; {error}")).unwrap_or_default();
        for name in ids.iter().map(|id| ipns_name(*id)) {
            self.counters.note(&name, Some(format!("publishing {name}: {NO_KEY}{fault}")));
        }
    }

    /// Returns the name, and the time until the next record.
    async fn renew(self, key: Keypair, binding: Binding) -> (PeerId, Duration) {
        let (id, failure) = (key.public().to_peer_id(), self.sign_and_put(&key).await.err());
        let pause = if failure.is_some() { FAILURE_PAUSE } else { RENEWAL_PERIOD.min(binding.lifetime() / 4) };
        let name = ipns_name(id);
        self.counters.note(&name, failure.map(|error| format!("publishing {name}: {error}")));
        (id, pause)
    }
}

pub(crate) fn describe(name: Option<&str>, id: PeerId, reference: Option<String>) -> SwarmKey {
    let mut key = SwarmKey::default();
    (key.name, key.id, key.peer_id, key.reference) =
        (name.map(str::to_owned), ipns_name(id), id.to_string(), reference);
    key
}

const NOT_STORED: &str =
    "no peer of the DHT has taken the record yet, and the cluster keeps trying: check swarm_bootstrap and swarm_dht";

const NO_KEY: &str = "this node lacks the key: run `blockraft key copy`, or `blockraft key import` if no member has it";

const RENEWAL_PERIOD: Duration = Duration::from_secs(4 * 3_600);

/// Less than a native client waits.
const FIRST_RECORD_PATIENCE: Duration = Duration::from_secs(80);

const LOOK_PERIOD: Duration = Duration::from_millis(500);

const KEYS_PERIOD: Duration = Duration::from_secs(2);

const FAILURE_PAUSE: Duration = Duration::from_secs(5);

const SIDE_BY_SIDE_MAX: usize = 16;

const ATTEMPTS_MAX: usize = 8;
