//! The background task that copies a volume's client records to the cluster, and the cluster's records to the volume.

use core::time::Duration;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::Context;
use blockraft_catalog::ReferenceTarget;
use blockraft_node::{Consistency, Node};
use blockraft_transport_quic::KeyFingerprint;
use blockraft_types::Position;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

use crate::certificates::{ADMIN_DIR, CaDirectory, ISSUED};
use crate::client_records::record::{COPY, CopiedClientRecord, IN_USE, IssuedKeyRecord, KEYS, encode_copy};
use crate::own_references::{self, ReferenceListing};
use crate::revoked_keys::REVOKED_KEYS_PREFIX;
use crate::{durable_file, file_access};

/// Keeps the client key records of `volume` and the cluster in sync until the node stops. Writes nothing while they
/// agree.
pub(crate) async fn run(node: Node, volume: PathBuf) {
    let mut task = ClientRecordReplicator {
        node,
        volume,
        scan: None,
        copied: None,
        settled: None,
        is_caught_up: false,
        warned: None,
    };
    loop {
        let pause = match Box::pin(task.step()).await {
            // After a change, sync again soon: a command may be waiting for its record to appear in the volume's local
            // copy.
            Ok(changes) if changes > 0 => INTERVAL / 10,
            Ok(_) => INTERVAL,
            Err(error) => {
                debug!(%error, "client_records_postponed");
                INTERVAL
            }
        };
        sleep(pause).await;
    }
}

struct ClientRecordReplicator {
    node: Node,
    volume: PathBuf,
    scan: Option<VolumeRecordScan>,
    /// The cluster's records as last written to the volume's local copy. `None` until that copy has been checked after
    /// the last volume scan.
    copied: Option<Vec<CopiedClientRecord>>,
    /// The applied log position at which the volume and the cluster were last found in sync. Reset by each new volume
    /// scan.
    settled: Option<Position>,
    is_caught_up: bool,
    warned: Option<Instant>,
}

/// The client key records that were found on the volume when it was last scanned.
struct VolumeRecordScan {
    at: Instant,
    modified: [Option<SystemTime>; 2],
    /// How long until the volume is scanned again, even if the modification times in `modified` don't change.
    lifetime: Duration,
    records: Vec<IssuedKeyRecord>,
    admin: Option<KeyFingerprint>,
}

impl ClientRecordReplicator {
    /// Synchronizes the volume and the cluster once, and returns the number of changed records.
    async fn step(&mut self) -> Result<usize, anyhow::Error> {
        if self.node.current_leader().is_none() {
            return Ok(0);
        }
        // If the volume can't be scanned, only warn: the cluster's records can still be copied to it.
        if let Err(error) = self.scan().await {
            self.warn(&format!("{error:#}"));
        }
        let applied = Some(self.node.status().last_applied());
        if self.settled == applied {
            return Ok(0);
        }
        // Make the first read linearizable: just after a start, the local catalog may be older than the volume's copy
        // of the records.
        let consistency = if self.is_caught_up { Consistency::Local } else { Consistency::Linearizable };
        let listing = own_references::list(&self.node, KEYS, consistency).await?;
        self.is_caught_up = true;
        let revoked = own_references::list(&self.node, REVOKED_KEYS_PREFIX, Consistency::Local).await?;
        let copied = self.copy(&listing, &revoked).await;
        if let Err(error) = &copied {
            self.warn(&format!("{error:#}"));
        }
        // Right after a scan of the volume, `publish` still withholds the `admin` keys, so don't treat the records as
        // fully replicated yet.
        let is_complete = copied.is_ok() && self.scan.as_ref().is_none_or(|scan| scan.at.elapsed() >= INTERVAL);
        let changes = self.publish(&listing).await?;
        self.settled = applied.filter(|_| is_complete && changes == 0);
        Ok(changes)
    }

    /// Rescans the volume's certificates if the last scan has expired, or if a directory's modification time shows that
    /// a file was replaced.
    async fn scan(&mut self) -> Result<(), anyhow::Error> {
        let last = self.scan.as_ref().map(|scan| scan.modified);
        let is_due = self.scan.as_ref().is_none_or(|scan| scan.lifetime <= scan.at.elapsed());
        let volume = self.volume.clone();
        let read = move || {
            let modified = [ISSUED, ADMIN_DIR].map(|name| fs::metadata(volume.join(name)).ok()?.modified().ok());
            let is_unchanged = last == Some(modified);
            if is_unchanged && !is_due {
                return Ok(None);
            }
            // If a directory has just changed, schedule the next scan sooner: with coarse timestamps, a second change
            // may leave its modification time unchanged.
            let lifetime = if is_unchanged { IDLE_RESCAN_INTERVAL } else { RESCAN_INTERVAL };
            let (records, admin) = CaDirectory::open(&volume)?.key_records()?;
            Ok::<_, anyhow::Error>(Some(VolumeRecordScan { at: Instant::now(), modified, lifetime, records, admin }))
        };
        if let Some(scan) = spawn_blocking(read).await?? {
            self.scan = Some(scan);
            self.copied = None;
            self.settled = None;
        }
        Ok(())
    }

    async fn copy(&mut self, listing: &ReferenceListing, revoked: &ReferenceListing) -> Result<(), anyhow::Error> {
        let records = listing.iter().filter_map(|(name, target)| IssuedKeyRecord::of_reference(name, target));
        // Don't copy the cluster's `admin` records to the volume. Each volume has its own `admin` credentials, and
        // `client list` must show this volume's instead of another member's.
        let records: Vec<_> = records
            .filter(|record| !record.is_admin())
            .map(|record| CopiedClientRecord { is_revoked: revoked.contains_key(&record.key.to_string()), record })
            .collect();
        if self.copied.as_ref() != Some(&records) {
            let volume = self.volume.clone();
            self.copied = Some(spawn_blocking(move || write_copy(&volume, &records).map(|()| records)).await??);
        }
        Ok(())
    }

    async fn publish(&mut self, listing: &ReferenceListing) -> Result<usize, anyhow::Error> {
        let (node, Some(scan)) = (&self.node, &self.scan) else { return Ok(0) };
        let in_use = own_references::list(node, IN_USE, Consistency::Local).await?;
        let admin = scan.admin.map(|key| ReferenceTarget::of_record(key.as_bytes())).transpose()?;
        own_references::set(node, IN_USE, &in_use, &node.status().node().to_string(), admin).await?;
        own_references::delete_those_of_removed(node, IN_USE, &in_use).await?;

        let now = UNIX_EPOCH + Duration::from_millis(node.cluster_time().now());
        // Withhold `admin` keys right after a scan. A renewal writes `issued/` before the credentials, so a new `admin`
        // key may not appear to be in use yet.
        let own = scan.records.iter().filter(|record| !record.is_admin() || scan.at.elapsed() >= INTERVAL);
        let ReferenceChanges { changes, left_out } = changes(own, listing, now, RECORDS_MAX);
        let count = changes.len();
        for (name, target) in changes {
            own_references::set(node, KEYS, listing, &name, target).await?;
        }
        if left_out > 0 {
            self.warn(&format!("the cluster records {RECORDS_MAX} client keys, and has no space for {left_out} more"));
        }
        Ok(count)
    }

    fn warn(&mut self, error: &str) {
        if self.warned.is_none_or(|warned| warned.elapsed() >= WARNING_INTERVAL) {
            self.warned = Some(Instant::now());
            warn!(error, "client_records_not_replicated");
        }
    }
}

/// The reference changes that publish a volume's client key records, in the order in which to apply them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ReferenceChanges {
    pub(super) changes: Vec<(String, Option<ReferenceTarget>)>,
    /// The number of keys that can't be recorded, because the cluster has reached its limit.
    pub(super) left_out: usize,
}

/// Computes the reference changes that add the unexpired `own` records that the cluster lacks.
///
/// An expired record is deleted only to make space, so that a wrong clock can't empty the list.
pub(super) fn changes<'a>(
    own: impl IntoIterator<Item = &'a IssuedKeyRecord>,
    listing: &ReferenceListing,
    now: SystemTime,
    records_max: usize,
) -> ReferenceChanges {
    let mut expired = listing
        .iter()
        .filter(|(name, target)| IssuedKeyRecord::of_reference(name, target).is_some_and(|it| it.validity.until < now));
    let unexpired = own.into_iter().filter(|record| now <= record.validity.until).map(IssuedKeyRecord::to_reference);
    let mut next = ReferenceChanges::default();
    let mut added = BTreeSet::new();
    for (name, target) in unexpired.filter(|(name, _)| !listing.contains_key(name)) {
        if added.len() >= ADDITIONS_MAX {
            break;
        }
        if added.contains(&name) {
            continue;
        }
        if listing.len() + added.len() >= records_max {
            let Some((old, _)) = expired.next() else {
                next.left_out += 1;
                continue;
            };
            next.changes.push((old.clone(), None));
        }
        added.insert(name.clone());
        next.changes.push((name, Some(target)));
    }
    next
}

fn write_copy(volume: &Path, records: &[CopiedClientRecord]) -> Result<(), anyhow::Error> {
    let path = volume.join(ISSUED).join(COPY);
    let text = encode_copy(records);
    let is_current = match fs::read(&path) {
        Ok(bytes) => bytes == text.as_bytes(),
        Err(error) => error.kind() == std::io::ErrorKind::NotFound && records.is_empty(),
    };
    if is_current {
        return Ok(());
    }
    file_access::create_subdirectory(volume, ISSUED)
        .and_then(|()| durable_file::replace(&path, text.as_bytes()))
        .with_context(|| format!("writing {}", path.display()))
}

/// The maximum number of client keys that a cluster records. It equals the number of keys that a cluster can revoke.
const RECORDS_MAX: usize = crate::revoked_keys::REVOKED_KEYS_MAX;

/// The maximum number of records that a member adds before it recounts the cluster's records. A member can exceed
/// `RECORDS_MAX` by at most this number.
const ADDITIONS_MAX: usize = 100;

const INTERVAL: Duration = Duration::from_secs(1);
const RESCAN_INTERVAL: Duration = Duration::from_secs(60);
/// How often an unchanged volume is rescanned. This is rare, because a scan verifies the signature of every
/// certificate.
const IDLE_RESCAN_INTERVAL: Duration = Duration::from_secs(900);
const WARNING_INTERVAL: Duration = Duration::from_secs(600);
