//! Checks that the cluster's prefix was copied completely before the cluster moves to another bucket. Each member
//! compares the copy with its catalog, whose packs don't change meanwhile.
//!
//! The move fails if the copy lacks an object that the old bucket has. An object that is missing from both is
//! tolerated. If the old bucket is unreachable or has no marker, the move needs `--accept-data-loss`. Afterwards the
//! leader lists the new prefix, marks missing packs as damaged, and writes a checkpoint. Missing packs can still be
//! copied in later. A copy that another cluster has taken over is refused.

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::tiering::{BucketTier, CommandPosition, PackState};

use crate::packs::chunk;
use crate::packs::layout::{CATALOGS, INDEXES, MANIFESTS, MOVE_NOTICE, PACKS, POINTS, PackId};
use crate::packs::manifest::{self, BackupManifest};
use crate::tiering::error::TieringError;
use crate::tiering::prefix::{BucketPrefix, checkpoint_id, object_of};
use crate::tiering::tiering_context::TieringTaskRound;

impl BucketPrefix {
    /// Turns a random number into the id of a bucket move that accepts data loss, by setting its upper 32 bits. Members
    /// recognize such a move by its id.
    ///
    /// To test whether a move accepts data loss, check that this function leaves its id unchanged.
    #[must_use]
    pub const fn lossy_move_id(random: u64) -> u64 {
        random | 0xffff_ffff_0000_0000
    }

    /// Writes a notice with the destination of `tier`'s bucket move to this prefix, so that a later restore can show
    /// it. If there is no move, deletes the notice.
    ///
    /// # Errors
    /// A request failed, or the marker is missing.
    pub async fn update_move_notice(&self, tier: &BucketTier) -> Result<(), TieringError> {
        self.check_marker().await?;
        let Some(moved) = tier.moved().filter(|moved| moved.address != tier.address) else {
            return self.delete_unmarked(MOVE_NOTICE).await;
        };
        let last = manifest::id(tier.checkpoint_time, u32::MAX);
        let bucket = moved.address.as_str().trim_end_matches('/');
        self.put_unmarked(MOVE_NOTICE, format!("{last}\n{bucket}/{}\n", self.name).into()).await
    }
}

/// Fails unless this member can use the destination prefix `moved`, and finds each needed object there with the right
/// length.
///
/// A move that accepts data loss needs only the objects that can still be copied from the old prefix.
pub(crate) async fn check(round: &TieringTaskRound<'_>, moved: &BucketTier) -> Result<(), TieringError> {
    let open = async {
        let copy = round.host.prefix(moved).await?;
        copy.refuse_rival().await.map(|()| copy)
    };
    let copy = match open.await {
        Err(TieringError::TakenOver { key }) => {
            let (_, marker) = key.split_once('/').unwrap_or_default();
            return Err(TieringError::Local(format!(
                "another cluster owns the copied bucket prefix: use another prefix, or see `blockraft backup undo-takeover --help` ({marker})"
            )));
        }
        Err(TieringError::Unmarked { key }) => return Err(TieringError::NotCopied { key }),
        opened => opened?,
    };
    copy.probe(round.member.node(), round.host.random()).await?;
    // Continue without the old bucket if it is unreachable: the member's credentials may work only for the new server.
    let old = match round.prefix().await {
        Ok(old) => old.check_marker().await.is_ok().then_some(old),
        Err(_) => None,
    };
    let accepts_loss = BucketPrefix::lossy_move_id(moved.id) == moved.id;
    if accepts_loss && old.is_none() {
        return Ok(());
    }
    let prefixes = ComparedPrefixes { copy, old };
    let compare = async {
        prefixes.check_packs(round).await?;
        prefixes.check_checkpoints(&round.tier).await
    };
    match compare.await {
        Err(TieringError::NotCopied { key }) if accepts_loss => {
            Err(TieringError::Local(format!("the copy lacks {key}, which the old bucket still has: copy it first")))
        }
        // A bucket request failed, perhaps because the old bucket served its marker but fails other requests. The move
        // accepts data loss, so only check that the copy in the new bucket is reachable.
        Err(TieringError::Bucket(_)) if accepts_loss => prefixes.copy.check_marker().await,
        checked => checked,
    }
}

struct ComparedPrefixes {
    copy: BucketPrefix,
    old: Option<BucketPrefix>,
}

impl ComparedPrefixes {
    async fn check_packs(&self, round: &TieringTaskRound<'_>) -> Result<(), TieringError> {
        let packs = self.copy.list(PACKS, |name| PackId::parse(name.strip_suffix(".car")?)).await?;
        let indexes = self.copy.list(INDEXES, PackId::parse).await?;
        let mut after = CommandPosition::ZERO;
        loop {
            let page = round.host.scan(move |rows| rows.packs(after, LIST_LIMIT_MAX)).await?;
            let Some(last) = page.last() else { return Ok(()) };
            after = last.id;
            for pack in page.iter().filter(|pack| pack.is_verified) {
                if matches!(pack.state, PackState::Condemned { .. }) || pack.is_damaged && pack.live.blocks == 0 {
                    continue;
                }
                let object = object_of(pack);
                let length = pack.length.into();
                if packs.get(&object) != Some(&length) {
                    self.excuse(&object.pack_key(), length).await?;
                }
                if !indexes.contains_key(&object) {
                    self.excuse(&object.index_key(), 1).await?;
                }
            }
        }
    }

    async fn check_checkpoints(&self, tier: &BucketTier) -> Result<(), TieringError> {
        let chunks = self.copy.list(CATALOGS, |name| Some(format!("{CATALOGS}/{name}"))).await?;
        let point = tier.history.map(|history| history.newest.time).filter(|time| *time > 0);
        let point = point.map(|time| (POINTS, manifest::id(time, tier.epoch.0)));
        for (prefix, id) in tier.published().map(|it| (MANIFESTS, checkpoint_id(it))).chain(point).collect::<Vec<_>>() {
            let length = self.copy.list(prefix, manifest::parse_id).await?.remove(&id).unwrap_or(0);
            let key = format!("{prefix}/{id}");
            let Ok(backup) = BackupManifest::decode(&id, &self.copy.read(&key, 0..length).await?.unwrap_or_default())
            else {
                self.excuse(&key, length + 1).await?;
                continue;
            };
            for layer in backup.layers() {
                for (number, (length, _)) in layer.chunks.iter().enumerate() {
                    let key = chunk::key(&layer.id, number);
                    if chunks.get(&key) != Some(length) {
                        self.excuse(&key, *length).await?;
                    }
                }
            }
        }
        // The catalog doesn't list every restore point, so compare with the old prefix to find those that weren't
        // copied.
        let Some(old) = &self.old else { return Ok(()) };
        let end = manifest::id(tier.history.map_or(0, |history| history.newest.time).saturating_add(1), 0);
        for prefix in [POINTS, CATALOGS] {
            let key = |name: &str| (name < end.as_str()).then(|| format!("{prefix}/{name}"));
            let copied = self.copy.list(prefix, key).await?;
            for (key, length) in old.list(prefix, key).await? {
                if copied.get(&key) != Some(&length) {
                    self.excuse(&key, length).await?;
                }
            }
        }
        Ok(())
    }

    /// Handles an object that the copy lacks. Fails unless the old prefix is reachable and lacks the object too, or has
    /// it with fewer than `length` bytes.
    async fn excuse(&self, key: &str, length: u64) -> Result<(), TieringError> {
        match &self.old {
            Some(old) if old.read(key, length.saturating_sub(1)..length).await?.is_none() => old.check_marker().await,
            Some(_) | None => Err(TieringError::NotCopied { key: key.to_owned() }),
        }
    }
}
