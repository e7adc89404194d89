//! The IPNS keys of a cluster. Members replicate keys in the background. The client also sends each change to each
//! member, so that it can tell where the change has taken effect.

use std::collections::BTreeMap;
use std::time::Duration;

use blockraft_protocol::client::MemberKind;
use blockraft_protocol::client::swarm::{IpnsKey, KEYS_MAX, PrivateKey, SwarmFailureKind, SwarmOperation, SwarmResult};
use blockraft_types::NodeId;
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use crate::client::Client;
use crate::key_list::{ClusterKey, KeyList, SELF_KEY};
use crate::pins::DagError;
use crate::pool::MemberResponse;
use crate::status::{StatusError, furthest};
use crate::swarm::{SwarmError, unexpected};

/// The IPNS keys of the members, as they were when [`Client::key_set`] asked. Ask again after a change.
///
/// No call overwrites a key. Only the client `admin` may store, export, rename and remove keys, and publish and unpublish names.
///
/// # Examples
/// ```
/// use blockraft_client::{Client, IpnsRecordOptions, SwarmError};
///
/// async fn publish(client: &Client) -> Result<String, SwarmError> {
///     client.key_set().await?.generate("site").await?;
///     Ok(client.key_set().await?.publish("site", "www", IpnsRecordOptions::default()).await?.id)
/// }
/// ```
#[derive(Clone, Debug)]
pub struct KeySet {
    client: Client,
    list: KeyList,
    holder: Option<NodeId>,
}

/// The result of a change at several members.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct KeyChangeOutcome {
    /// The IPNS name of the key.
    pub id: String,
    /// The members that have stored, or removed, the key.
    pub changed: Vec<NodeId>,
    /// The members that haven't made the key change yet, each with its error. They catch up through background
    /// replication.
    pub left: BTreeMap<NodeId, SwarmError>,
    /// Whether the change is committed and, if it stored a key, a majority of the voters has the key. Voters whose
    /// swarm is known to be disabled don't count.
    #[doc(hidden)]
    pub is_durable: bool,
}

/// Options for the records of an IPNS name. Durations are in whole seconds. `None` uses the node's default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct IpnsRecordOptions {
    /// How long each published IPNS record is valid.
    pub lifetime: Option<Duration>,
    /// How long resolvers may cache an IPNS record.
    pub ttl: Option<Duration>,
    /// The minimum sequence number of the published IPNS record.
    pub sequence: Option<u64>,
    /// Whether publishing counts as successful even if the record reached neither the DHT nor a router.
    pub allows_offline: bool,
}

impl Client {
    /// Asks all members for their keys.
    ///
    /// # Errors
    ///
    /// [`SwarmError::NoMember`] if no member lists its keys.
    pub async fn key_set(&self) -> Result<KeySet, SwarmError> {
        let list = self.key_list(None).await;
        if list.asked.is_empty() {
            return Err(SwarmError::NoMember { reasons: list.unasked.values().map(ToString::to_string).collect() });
        }
        Ok(KeySet { client: self.clone(), list, holder: None })
    }

    /// Copies the cluster's keys to a new member, and returns a warning for each key that the member didn't get. Safe
    /// to repeat.
    ///
    /// A key is copied only if it is published, or if every responding voter has it. Any other key may be a removed key
    /// that is left on a member that was down during the removal.
    #[doc(hidden)]
    pub async fn copy_keys_to(&self, member: NodeId) -> Vec<String> {
        let set = KeySet { client: self.clone(), list: self.key_list(Some(member)).await, holder: None };
        let mut warnings = Vec::new();
        let deadline = Instant::now() + self.pool.options.request_time_max;
        let lacks = |keys: &str, error: &SwarmError| {
            format!("node {member} may lack {keys}: {error}; afterwards, run `blockraft key copy`")
        };
        if set.list.asked.is_empty() && !set.list.unasked.values().any(has_no_swarm) {
            warnings.extend(set.list.unasked.values().next().map(|error| lacks("the IPNS keys", error)));
        }
        for key in &set.list.keys {
            let Some(name) = key.name.as_deref().filter(|name| *name != SELF_KEY) else { continue };
            if key.reference.is_none() && !key.lacking.is_empty() {
                warnings.push(format!(
                    "the key {name:?} wasn't copied to node {member}, because only some voters have it: \
                     run `blockraft key copy` to keep it, or `blockraft key rm` to finish its removal"
                ));
                continue;
            }
            match set.copy_to(member, name, &key.holders, deadline).await {
                Ok(()) => {}
                Err(error @ SwarmError::Failed { fault: SwarmFailureKind::Invalid | SwarmFailureKind::Absent, .. }) => {
                    warnings.push(lacks(&format!("the key {name:?}"), &error));
                }
                Err(error) => {
                    warnings.push(lacks("the IPNS keys", &error));
                    break;
                }
            }
        }
        warnings
    }

    /// Exports every private key that the members provide, with its name and the first member that has it. Also returns
    /// a message for each key that may be missing from the export.
    #[doc(hidden)]
    pub async fn export_keys(&self) -> (Vec<(String, NodeId, PrivateKey)>, Vec<String>) {
        let set = KeySet { client: self.clone(), list: self.key_list(None).await, holder: None };
        let mut keys = Vec::new();
        let mut missing = Vec::new();
        for (node, error) in &set.list.unasked {
            if !has_no_swarm(error) {
                missing.push(format!("any key that only node {node} has, such as its peer key ({error})"));
            }
        }
        for key in &set.list.keys {
            let (Some(name), Some(&holder)) = (&key.name, key.holders.first()) else {
                missing.push(format!("the key of the name {}, which no responding member has", key.id));
                continue;
            };
            match set.export_from(&key.holders, name).await {
                Ok(private) => keys.push((name.clone(), holder, private)),
                Err(error) => missing.push(format!("the key {name:?} of node {holder} ({error})")),
            }
        }
        (keys, missing)
    }

    /// Lists the keys of all members or, if `new_member` is given, of the voters other than that member.
    async fn key_list(&self, new_member: Option<NodeId>) -> KeyList {
        let statuses = self.status_all().await;
        let group = furthest(&statuses).and_then(|status| status.groups.first());
        let kinds: BTreeMap<_, _> =
            group.iter().flat_map(|group| &group.members).map(|member| (member.node, member.kind)).collect();
        let is_voter = |node: &NodeId| matches!(kinds.get(node), Some(MemberKind::Voter | MemberKind::Leaving));
        let voters = kinds.keys().copied().filter(is_voter).collect();
        let mut members: BTreeMap<NodeId, Option<StatusError>> = kinds.keys().map(|node| (*node, None)).collect();
        members.extend(statuses.into_iter().map(|(member, status)| (member.node, status.err())));
        if let Some(new) = new_member {
            members.retain(|node, _| *node != new && is_voter(node));
        }
        let mut requests = Vec::new();
        for (node, error) in members {
            requests.push(async move {
                if let Some(StatusError::Unreachable(away)) = error {
                    return (node, Err(SwarmError::Away { node, failure: away.failure }));
                }
                (node, self.keys_of(node).await)
            });
        }
        KeyList { voters, ..KeyList::of(join_all(requests).await.into_iter().collect()) }
    }

    /// Lists the keys under which a reference is published. Only one member with a swarm has to respond, so a member
    /// that is down causes no wait. Keys that the responding member doesn't have are listed without a name.
    ///
    /// # Errors
    ///
    /// [`SwarmError::NoMember`] if no member has a swarm.
    pub async fn published_keys(&self) -> Result<Vec<IpnsKey>, SwarmError> {
        let MemberResponse { node, result } = self.ask_any(&SwarmOperation::Keys(None)).await?;
        let mut keys = self.keys_from(node, result).await?;
        keys.retain(|key| key.reference.is_some());
        Ok(keys)
    }

    async fn keys_of(&self, node: NodeId) -> Result<Vec<IpnsKey>, SwarmError> {
        self.keys_from(node, self.ask_member(node, &SwarmOperation::Keys(None)).await?).await
    }

    /// Fetches the remaining pages of a member's key list, given its first page `result`, and returns all keys.
    async fn keys_from(&self, node: NodeId, mut result: SwarmResult) -> Result<Vec<IpnsKey>, SwarmError> {
        let mut keys: Vec<IpnsKey> = Vec::new();
        for _ in 0..PAGES_MAX {
            let SwarmResult::Keys(page) = result else { break };
            let is_last = page.len() < KEYS_MAX;
            keys.extend(page);
            if is_last {
                return Ok(keys);
            }
            result = self.ask_member(node, &SwarmOperation::Keys(keys.last().cloned())).await?;
        }
        Err(unexpected(node))
    }
}

impl KeySet {
    /// The cluster's keys, and the members that didn't list theirs.
    #[must_use]
    pub const fn list(&self) -> &KeyList {
        &self.list
    }

    /// Makes key names resolve to the keys stored on `node`, in case members have different keys under the same name.
    #[must_use]
    pub fn of_member(self, node: NodeId) -> Self {
        Self { holder: Some(node), ..self }
    }

    /// The key with this name.
    ///
    /// # Errors
    ///
    /// See [`KeyList::find`].
    pub fn get(&self, name: &str) -> Result<&ClusterKey, SwarmError> {
        self.list.find(name, self.holder)
    }

    /// Makes an Ed25519 key under a new name, and stores it on all members.
    ///
    /// # Errors
    ///
    /// [`SwarmError`]. After an unknown outcome one member may have the key: [`copy`](Self::copy) it.
    pub async fn generate(&self, name: &str) -> Result<KeyChangeOutcome, SwarmError> {
        if let Some(taken) = self.list.keys.iter().find(|key| key.name.as_deref() == Some(name)) {
            return Err(SwarmError::Invalid { reason: format!("the key {name:?} exists, as {}", taken.id) });
        }
        let (node, key) = self.at_first(&self.list.asked, &SwarmOperation::AddKey(name.to_owned(), None)).await?;
        let others: Vec<_> = self.list.asked.iter().copied().filter(|other| *other != node).collect();
        let mut change = match self.export_from(&[node], name).await {
            Ok(private) => self.at_all(key.id, &others, &SwarmOperation::AddKey(name.to_owned(), Some(private))).await,
            Err(error) => {
                let left = others.iter().map(|other| (*other, error.clone())).chain(self.list.unasked.clone());
                KeyChangeOutcome { id: key.id, changed: Vec::new(), left: left.collect(), is_durable: false }
            }
        };
        change.changed.push(node);
        change.changed.sort();
        Ok(KeyChangeOutcome { is_durable: self.list.is_durable_at(&change.changed), ..change })
    }

    /// Stores a key on all members. May be repeated.
    ///
    /// # Errors
    ///
    /// [`SwarmError`]: the bytes aren't a valid key, or a member has a different key under `name`.
    pub async fn import(&self, name: &str, key: PrivateKey) -> Result<KeyChangeOutcome, SwarmError> {
        // If a member already has a key with this name, send the key there first. If the two keys differ, that member
        // rejects the import before any other member has stored the new key.
        let first = match self.list.find(shared(name)?, None) {
            Ok(known) => &known.holders,
            Err(SwarmError::NoKey { .. }) => &self.list.asked,
            Err(error) => return Err(error),
        };
        let storing = SwarmOperation::AddKey(name.to_owned(), Some(key));
        let (_, key) = self.at_first(first, &storing).await?;
        let change = self.at_all(key.id, &self.list.asked, &storing).await;
        Ok(KeyChangeOutcome { is_durable: self.list.is_durable_at(&change.changed), ..change })
    }

    /// Installs `key` as the peer key (named `self`) of `member`. The member keeps its former peer key under another
    /// name. May be repeated.
    ///
    /// The peer id changes at the member's next start. The caller ensures that no other peer has that id; see
    /// [`list`](Self::list).
    ///
    /// # Errors
    ///
    /// [`SwarmError`].
    pub async fn set_peer_key(&self, member: NodeId, key: PrivateKey) -> Result<IpnsKey, SwarmError> {
        Ok(self.at_first(&[member], &SwarmOperation::SetPeerKey(key)).await?.1)
    }

    /// Copies a key to the members that lack it. May be repeated.
    ///
    /// # Errors
    ///
    /// [`SwarmError`].
    pub async fn copy(&self, name: &str) -> Result<KeyChangeOutcome, SwarmError> {
        let key = self.list.find(shared(name)?, None)?;
        if key.lacking.is_empty() {
            return Ok(KeyChangeOutcome {
                id: key.id.clone(),
                changed: Vec::new(),
                left: self.list.unasked.clone(),
                is_durable: false,
            });
        }
        let storing = SwarmOperation::AddKey(name.to_owned(), Some(self.export_from(&key.holders, name).await?));
        Ok(self.at_all(key.id.clone(), &key.lacking, &storing).await)
    }

    /// The private key. For `self`, [choose a member](Self::of_member).
    ///
    /// # Errors
    ///
    /// [`SwarmError`].
    pub async fn export(&self, name: &str) -> Result<PrivateKey, SwarmError> {
        self.export_from(&self.get(name)?.holders, name).await
    }

    /// Deletes a key from all members that hold it. The key must not be published.
    ///
    /// To make the cluster forget a lost key, which no member has any more, pass its IPNS name. All members must then
    /// respond.
    ///
    /// # Errors
    ///
    /// [`SwarmError`], if no member is known to have deleted the key.
    pub async fn remove(&self, name: &str) -> Result<KeyChangeOutcome, SwarmError> {
        let lost = self.list.keys.iter().find(|key| key.name.is_none() && key.id == name);
        let key = lost.map_or_else(|| self.get(shared(name)?), Ok)?;
        if let Some(reference) = &key.reference {
            let reason = format!("the key {name:?} publishes the reference {reference:?}: unpublish the name first");
            return Err(SwarmError::Invalid { reason });
        }
        // Refuse to forget a supposedly lost key while an unreachable member may still have it. Once the key is
        // forgotten, `backup prune` stops keeping its last backup.
        if let Some((node, error)) = self.list.unasked.iter().find(|(_, error)| lost.is_some() && !has_no_swarm(error))
        {
            let reason = format!("node {node} may still have the key ({error}): start or remove that member first");
            return Err(SwarmError::Invalid { reason });
        }
        self.at_holders(key, &SwarmOperation::RemoveKey(name.to_owned())).await
    }

    /// Renames a key at all members that hold it under the old name. Its IPNS name stays the same, and stays published.
    ///
    /// # Errors
    ///
    /// [`SwarmError`], if another key has the new name, or no member is known to have renamed the key.
    pub async fn rename(&self, old: &str, new: &str) -> Result<KeyChangeOutcome, SwarmError> {
        let key = self.get(shared(old)?)?;
        let new = shared(new)?;
        if let Some(taken) =
            self.list.keys.iter().find(|other| other.name.as_deref() == Some(new) && other.id != key.id)
        {
            return Err(SwarmError::Invalid { reason: format!("the key {new:?} exists, as {}", taken.id) });
        }
        self.at_holders(key, &SwarmOperation::RenameKey { old: old.to_owned(), new: new.to_owned() }).await
    }

    /// Sends a key change to the members that hold the key, or to all members if none holds it.
    async fn at_holders(&self, key: &ClusterKey, request: &SwarmOperation) -> Result<KeyChangeOutcome, SwarmError> {
        let members = if key.holders.is_empty() { &self.list.asked } else { &key.holders };
        let change = self.at_all(key.id.clone(), members, request).await;
        match members.iter().find_map(|node| change.left.get(node)) {
            Some(error) if change.changed.is_empty() => Err(error.clone()),
            // The change is durable, because a member confirms a removal or a rename only after it is committed.
            _ => Ok(KeyChangeOutcome { is_durable: true, ..change }),
        }
    }

    /// Starts publishing a reference under a key's IPNS name, through a member that has the key, and waits until the
    /// first record is in the DHT.
    ///
    /// # Errors
    ///
    /// [`SwarmError`]. After [`SwarmFailureKind::Unreachable`] the reference is published, and the record follows later.
    pub async fn publish(&self, key: &str, reference: &str, times: IpnsRecordOptions) -> Result<IpnsKey, SwarmError> {
        let IpnsRecordOptions { lifetime, ttl, sequence, allows_offline } = times;
        let [lifetime_seconds, ttl_seconds] = [lifetime, ttl].map(|time| time.map(|time| time.as_secs()));
        let holders = &self.get(key)?.holders;
        let key = key.to_owned();
        let reference = reference.to_owned();
        let publishing = if sequence.is_some() || allows_offline {
            SwarmOperation::PublishWith { key, reference, lifetime_seconds, ttl_seconds, sequence, allows_offline }
        } else {
            SwarmOperation::Publish { key, reference, lifetime_seconds, ttl_seconds }
        };
        Ok(self.at_first(holders, &publishing).await?.1)
    }

    /// Stops publishing under a key. `key` is the key's name or its IPNS name. The IPNS name works even if no member
    /// has the key.
    ///
    /// # Errors
    ///
    /// [`SwarmError`].
    pub async fn unpublish(&self, key: &str) -> Result<IpnsKey, SwarmError> {
        let is_id = self.list.keys.iter().any(|known| known.id == key);
        let members = if is_id { &self.list.asked } else { &self.get(key)?.holders };
        Ok(self.at_first(members, &SwarmOperation::Unpublish(key.to_owned())).await?.1)
    }

    /// Copies a key to a member. Waits until `deadline` if the member is still starting.
    async fn copy_to(
        &self,
        member: NodeId,
        name: &str,
        holders: &[NodeId],
        deadline: Instant,
    ) -> Result<(), SwarmError> {
        let storing = SwarmOperation::AddKey(name.to_owned(), Some(self.export_from(holders, name).await?));
        loop {
            match self.client.ask_member(member, &storing).await {
                Err(SwarmError::Away { .. } | SwarmError::Cluster(DagError::Unknown { .. }))
                    if Instant::now() < deadline => {}
                stored => return stored.map(drop),
            }
            sleep(START_PAUSE).await;
        }
    }

    async fn export_from(&self, holders: &[NodeId], name: &str) -> Result<PrivateKey, SwarmError> {
        match self.ask_first(holders, &SwarmOperation::ExportKey(name.to_owned())).await? {
            (_, SwarmResult::PrivateKey(key)) => Ok(key),
            (node, _) => Err(unexpected(node)),
        }
    }

    async fn at_first(&self, members: &[NodeId], change: &SwarmOperation) -> Result<(NodeId, IpnsKey), SwarmError> {
        match self.ask_first(members, change).await? {
            (node, SwarmResult::Key(key)) => Ok((node, key)),
            (node, _) => Err(unexpected(node)),
        }
    }

    /// Tries `members` one after the other, beginning with the client's current member, until one accepts the request.
    async fn ask_first(
        &self,
        members: &[NodeId],
        request: &SwarmOperation,
    ) -> Result<(NodeId, SwarmResult), SwarmError> {
        let mut members = members.to_vec();
        let mut reasons = Vec::new();
        let mut unknown = None;
        members.sort_by_key(|node| *node != self.client.pool.current());
        // A request to generate a key must not be retried at a second member, which would generate a different key.
        let is_repeatable = !matches!(request, SwarmOperation::AddKey(_, None));
        let is_export = matches!(request, SwarmOperation::ExportKey(_));
        for node in members {
            match self.client.ask_member(node, request).await {
                Err(error @ (SwarmError::Away { .. } | SwarmError::Failed { fault: SwarmFailureKind::Off, .. })) => {
                    reasons.push(error.to_string());
                }
                Err(error @ SwarmError::Cluster(DagError::Unknown { .. })) if is_repeatable => unknown = Some(error),
                // Try the next member: this member's copy of the key may be damaged.
                Err(error @ SwarmError::Failed { fault: SwarmFailureKind::Failed, .. }) if is_export => {
                    unknown = Some(error);
                }
                result => return Ok((node, result?)),
            }
        }
        Err(unknown.unwrap_or(SwarmError::NoMember { reasons }))
    }

    async fn at_all(&self, id: String, members: &[NodeId], request: &SwarmOperation) -> KeyChangeOutcome {
        let mut change =
            KeyChangeOutcome { id, changed: Vec::new(), left: self.list.unasked.clone(), is_durable: false };
        let ask = async |node: NodeId| (node, self.client.ask_member(node, request).await);
        for (node, result) in join_all(members.iter().copied().map(ask)).await {
            match result {
                Ok(SwarmResult::Key(_)) => change.changed.push(node),
                other => drop(change.left.insert(node, other.err().unwrap_or(unexpected(node)))),
            }
        }
        change
    }
}

const fn has_no_swarm(error: &SwarmError) -> bool {
    matches!(error, SwarmError::Failed { fault: SwarmFailureKind::Off, .. })
}

/// Returns `name`, or an error if it is `self`, the name of each member's own key.
fn shared(name: &str) -> Result<&str, SwarmError> {
    let reason = || format!("the key {SELF_KEY:?} is a member's peer id, and can't leave that member");
    if name == SELF_KEY { Err(SwarmError::Invalid { reason: reason() }) } else { Ok(name) }
}

/// The maximum number of pages read from a node's key list: far more than a node's keys can fill.
const PAGES_MAX: usize = 1_000;

/// The pause between two attempts to copy a key to a member that is still starting.
const START_PAUSE: Duration = Duration::from_millis(200);
