//! Requests about a cluster's bucket, and its status.

use blockraft_types::NodeId;
use blockraft_types::frames::bounded;
use serde::{Deserialize, Serialize};

/// A request about the bucket. The response is the resulting [status](BucketStatus). Every request may be repeated.
///
/// The order of the variants is part of the wire format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum BucketOperation {
    /// Change nothing, and only return the status. The read is linearizable.
    Status,
    /// Attach the bucket at this address, once every member has verified its access to it. Also cancels a detachment.
    Attach(String),
    /// Start copying all blocks back to the members' disks. Done when the phase is [`BucketPhase::None`].
    Detach,
    /// Ask for a checkpoint. Done when [`BucketStatus::checkpoint_done`] reaches the response's `checkpoint_wanted`.
    Checkpoint,
    /// Ask for the removal of all bytes of deleted blocks. Done when [`BucketStatus::purge_done`] reaches the
    /// response's `purge_wanted`.
    Purge,
    /// Allow this cluster to delete the bucket's objects that date from before a forced recovery or a takeover.
    Adopt,
    /// Switch to a copy of the cluster's S3 prefix at this address: pause the uploads, and use the copy once every
    /// member has found it complete. After a failure, the uploads stay paused until the request succeeds, or until
    /// [`Attach`](Self::Attach) cancels it.
    Move(String),
    /// As [`Move`](Self::Move), after the loss of the bucket: the destination may be empty, or may lack the objects
    /// that can't be read from the old bucket. Missing packs are marked as damaged. Also cancels a detachment.
    MoveAcceptingLoss(String),
    /// As [`Adopt`](Self::Adopt), but fails if the old cluster saved a later state than the one that this cluster began
    /// with.
    AdoptIfNewest,
    /// As [`Move`](Self::Move), but fails before uploads pause if the address has no copy of the cluster's prefix.
    MoveIfFound(String),
}

/// Whether a cluster uses a bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum BucketPhase {
    /// The cluster has no bucket.
    #[default]
    None,
    /// The members are testing their access to a bucket.
    Probing,
    /// The bucket is in use.
    Attached,
    /// The members are copying all blocks from the bucket back to their disks.
    Detaching,
    /// A phase that only a later release knows.
    Unknown,
}

/// The state of a cluster's bucket, and one node's use of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "WireStatus", into = "WireStatus")]
#[non_exhaustive]
pub struct BucketStatus {
    /// Whether the bucket is in use.
    pub phase: BucketPhase,
    /// The cluster's location in the object store: bucket and prefix. After a detachment, the last location; empty if
    /// there was none.
    pub folder: String,
    /// The bucket status of each current member.
    pub members: Vec<MemberBucketStatus>,
    /// The number of blocks that aren't in a pack yet.
    pub backlog_blocks: u64,
    /// The total size of the blocks that aren't in a pack yet, in bytes.
    pub backlog_bytes: u64,
    /// The number of blocks in packs.
    pub cold_blocks: u64,
    /// The total size of the blocks in packs, in bytes.
    pub cold_bytes: u64,
    /// The number of packs.
    pub packs: u64,
    /// The total size of all packs in bytes, including the deleted blocks that they still contain.
    pub pack_bytes: u64,
    /// The number of packs that are missing or corrupt, and still contain live blocks.
    pub damaged_packs: u64,
    /// The number of checkpoints.
    pub checkpoints: u64,
    /// The time of the newest checkpoint, in seconds since 1970.
    pub last_checkpoint: Option<u64>,
    /// Whether the cluster's data has changed since the newest checkpoint.
    pub has_changed: bool,
    /// The sequence number of the latest checkpoint request. Later requests have greater numbers.
    pub checkpoint_wanted: u64,
    /// All checkpoint requests up to this sequence number are complete.
    pub checkpoint_done: u64,
    /// The sequence number of the latest purge request.
    pub purge_wanted: u64,
    /// All purge requests up to this sequence number are complete.
    pub purge_done: u64,
    /// Whether the bucket has objects from before a forced recovery or a takeover, which are kept until they are
    /// [adopted](BucketOperation::Adopt).
    pub awaits_adoption: bool,
    /// The node's size limit for local blocks.
    pub local_bytes_max: Option<u64>,
    /// The approximate size of the node's local blocks in bytes; only known if there is a limit.
    pub local_bytes: Option<u64>,
    /// The node's bucket traffic counters since it started.
    pub traffic: BucketTraffic,
    /// Whether puts through this node are currently delayed until running uploads to the bucket free local space.
    pub paces_puts: bool,
    /// The total size of the packed blocks that have no local copy on the node, as last measured; only known if the
    /// node has no size limit.
    pub lacking_bytes: Option<u64>,
    /// The seconds since the least recently checked pack was checked; only known on a leader that scrubs packs.
    pub scrub_age: Option<u64>,
    /// The node's configured interval between two checks of the same pack, in seconds.
    pub scrub_period: Option<u64>,
    /// The time of the newest restore point, in seconds since 1970.
    pub last_point: Option<u64>,
}

/// A member's view of the bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberBucketStatus {
    /// The member.
    pub node: NodeId,
    /// Whether the member has verified its access to the bucket; during a detachment, whether the member has local
    /// copies of all blocks.
    pub is_ready: bool,
    /// The member's current problem with the bucket, if any.
    pub trouble: Option<String>,
}

/// A node's counters of block reads and bucket requests since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BucketTraffic {
    /// The number of blocks that callers read, whether from a local copy or from the bucket.
    pub reads: u64,
    /// The number of cold reads: blocks that had no local copy, and were read from a pack in the bucket.
    pub cold_reads: u64,
    /// Cold reads that were served from the cache, or shared another read's bucket request.
    pub cache_hits: u64,
    /// The number of failed attempts to read a block from the bucket.
    pub failed_reads: u64,
    /// The total size of the local block copies that were evicted, in bytes.
    pub evicted_bytes: u64,
    /// The number of bucket requests that read an object.
    pub gets: u64,
    /// The number of bucket requests that write an object.
    pub puts: u64,
    /// Object listings. One listing may take several requests.
    pub lists: u64,
    /// The number of bucket requests that delete an object.
    pub deletes: u64,
    /// The number of bucket requests that failed. A missing object doesn't count as a failure.
    pub failures: u64,
    /// The number of bytes read from the bucket.
    pub read_bytes: u64,
    /// The number of bytes written to the bucket.
    pub written_bytes: u64,
}

impl MemberBucketStatus {
    /// Creates the bucket status of the member `node`.
    #[must_use]
    pub const fn new(node: NodeId, is_ready: bool, failure: Option<String>) -> Self {
        Self { node, is_ready, trouble: failure }
    }
}

/// The wire format of a `BucketStatus`.
#[derive(Serialize, Deserialize)]
struct WireStatus {
    cluster: ExtensibleFields,
    traffic: ExtensibleFields,
    #[serde(deserialize_with = "bounded::vec::<_, _, FIELDS_MAX>")]
    members: Vec<ExtensibleFields>,
}

/// A struct's fields in an extensible wire format. A later release can append numbers and strings, which this release
/// ignores.
#[derive(Serialize, Deserialize)]
struct ExtensibleFields {
    #[serde(deserialize_with = "bounded::vec::<_, _, FIELDS_MAX>")]
    numbers: Vec<Option<u64>>,
    #[serde(deserialize_with = "bounded::vec::<_, _, FIELDS_MAX>")]
    texts: Vec<Option<String>>,
}

impl ExtensibleFields {
    fn optional(&self, index: usize) -> Option<u64> {
        self.numbers.get(index).copied().flatten()
    }

    fn number(&self, index: usize) -> u64 {
        self.optional(index).unwrap_or(0)
    }

    fn text(&self, index: usize) -> Option<String> {
        self.texts.get(index).cloned().flatten()
    }
}

impl From<BucketStatus> for WireStatus {
    fn from(status: BucketStatus) -> Self {
        let numbers = vec![
            (0..).zip(PHASES).find(|(_, phase)| *phase == status.phase).map(|(number, _)| number),
            Some(status.backlog_blocks),
            Some(status.backlog_bytes),
            Some(status.cold_blocks),
            Some(status.cold_bytes),
            Some(status.packs),
            Some(status.pack_bytes),
            Some(status.damaged_packs),
            Some(status.checkpoints),
            status.last_checkpoint,
            Some(status.has_changed.into()),
            Some(status.checkpoint_wanted),
            Some(status.checkpoint_done),
            Some(status.purge_wanted),
            Some(status.purge_done),
            Some(status.awaits_adoption.into()),
            status.local_bytes_max,
            status.local_bytes,
            Some(status.paces_puts.into()),
            status.lacking_bytes,
            status.scrub_age,
            status.scrub_period,
            status.last_point,
        ];
        let member = |member: MemberBucketStatus| ExtensibleFields {
            numbers: vec![Some(member.node.0), Some(member.is_ready.into())],
            texts: vec![member.trouble],
        };
        Self {
            cluster: ExtensibleFields { numbers, texts: vec![Some(status.folder)] },
            traffic: status.traffic.fields(),
            members: status.members.into_iter().map(member).collect(),
        }
    }
}

impl From<WireStatus> for BucketStatus {
    fn from(WireStatus { cluster, traffic, members }: WireStatus) -> Self {
        let phase = (0..).zip(PHASES).find(|(number, _)| Some(*number) == cluster.optional(0));
        let member =
            |of: &ExtensibleFields| MemberBucketStatus::new(NodeId(of.number(0)), of.number(1) != 0, of.text(0));
        Self {
            phase: phase.map_or(BucketPhase::Unknown, |(_, phase)| phase),
            folder: cluster.text(0).unwrap_or_default(),
            members: members.iter().map(member).collect(),
            backlog_blocks: cluster.number(1),
            backlog_bytes: cluster.number(2),
            cold_blocks: cluster.number(3),
            cold_bytes: cluster.number(4),
            packs: cluster.number(5),
            pack_bytes: cluster.number(6),
            damaged_packs: cluster.number(7),
            checkpoints: cluster.number(8),
            last_checkpoint: cluster.optional(9),
            has_changed: cluster.number(10) != 0,
            checkpoint_wanted: cluster.number(11),
            checkpoint_done: cluster.number(12),
            purge_wanted: cluster.number(13),
            purge_done: cluster.number(14),
            awaits_adoption: cluster.number(15) != 0,
            local_bytes_max: cluster.optional(16),
            local_bytes: cluster.optional(17),
            paces_puts: cluster.number(18) != 0,
            lacking_bytes: cluster.optional(19),
            scrub_age: cluster.optional(20),
            scrub_period: cluster.optional(21),
            last_point: cluster.optional(22),
            traffic: BucketTraffic::of(&traffic),
        }
    }
}

impl BucketTraffic {
    fn fields(mut self) -> ExtensibleFields {
        ExtensibleFields { numbers: self.counters().map(|counter| Some(*counter)).into(), texts: Vec::new() }
    }

    fn of(fields: &ExtensibleFields) -> Self {
        let mut traffic = Self::default();
        for (index, counter) in traffic.counters().into_iter().enumerate() {
            *counter = fields.number(index);
        }
        traffic
    }

    /// The counters in their order on the wire.
    const fn counters(&mut self) -> [&mut u64; 12] {
        [
            &mut self.reads,
            &mut self.cold_reads,
            &mut self.cache_hits,
            &mut self.failed_reads,
            &mut self.evicted_bytes,
            &mut self.gets,
            &mut self.puts,
            &mut self.lists,
            &mut self.deletes,
            &mut self.failures,
            &mut self.read_bytes,
            &mut self.written_bytes,
        ]
    }
}

/// The bucket phases, indexed by their number on the wire.
const PHASES: [BucketPhase; 4] =
    [BucketPhase::None, BucketPhase::Probing, BucketPhase::Attached, BucketPhase::Detaching];

const FIELDS_MAX: usize = 128;
