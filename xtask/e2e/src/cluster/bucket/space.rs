//! The stage that replaces the data, and expects the bucket's space back.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, anyhow};

use crate::cluster::bucket::check::Check;
use crate::cluster::bucket::fixture::{BucketFixture, mib};
use crate::s3::content::BLOCK_BYTES;

/// Replaces a random half of the blocks in every round, and makes a checkpoint. In the end, all objects under the
/// cluster's prefix count against the blocks that are live or in a checkpoint with a manifest. A block counts once.
pub(crate) fn check(fixture: &mut BucketFixture<'_>) -> Result<()> {
    let manifests = format!("{}/manifests", fixture.data.tenant.prefix()?);
    let mut checkpoints = BTreeMap::<String, Vec<u64>>::new();
    for round in 1..=ROUNDS {
        fixture.data.replace_half(&mut fixture.rng, &mut fixture.fresh)?;
        fixture.data.tenant.work("bucket checkpoint")?;
        // Keys sort by time.
        let (newest, _) = fixture.objects.list(&manifests)?.pop_last().context("the checkpoint has no manifest")?;
        checkpoints.insert(newest, fixture.data.live.keys().copied().collect());
        fixture.passed(&format!("round {round}: replaced half of {}, made a checkpoint", mib(fixture.data.bytes())))?;
    }
    let listing = fixture.rest()?;
    let retained: Vec<_> = checkpoints.iter().filter(|(key, _)| listing.contains_key(*key)).collect();
    let needed: BTreeSet<_> = retained.iter().flat_map(|(_, blocks)| *blocks).chain(fixture.data.live.keys()).collect();
    let held = listing.values().map(|object| object.bytes).sum();
    let needed = needed.len() as u64 * BLOCK_BYTES;
    let ratio = held as f64 / needed as f64;
    fixture.passed(&format!(
        "the folder lists {} in {} objects: {ratio:.2} times the {} of blocks that are live ({}) or in the {} retained \
         checkpoints, each block counted once",
        mib(held),
        listing.len(),
        mib(needed),
        mib(fixture.data.bytes()),
        retained.len(),
    ))?;
    if ratio > RATIO_MAX {
        return Err(anyhow!("{ratio:.2} times the needed bytes, and the limit is {RATIO_MAX}").context(Check::Space));
    }
    fixture.data.read_through(1, usize::MAX).context(Check::Reads).map(drop)
}

const ROUNDS: u32 = 5;
const RATIO_MAX: f64 = 2.2;
