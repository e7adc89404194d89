//! The stage with a restored cluster beside the living original.

use std::time::Instant;

use anyhow::{Context, Result, anyhow, ensure};
use xtask::live::ports::free_address;
use xtask::live::{number_format, wait};
use xtask::process;

use crate::cluster::bucket::check::{BucketControl, Check};
use crate::cluster::bucket::fixture::{BucketFixture, LEVEL_TIME_MAX, mib};
use crate::s3::tenant::{give_keys, target};

/// Restores a checkpoint into the same prefix. The new cluster returns all blocks, replaces half, and purges.
pub(crate) fn check(fixture: &mut BucketFixture<'_>) -> Result<()> {
    let original = fixture.data.tenant.clone();
    original.work("bucket checkpoint")?;
    let before = fixture.rest()?;
    let begun = Instant::now();
    let dir = fixture.members.dir().join("restored");
    let address = free_address()?;
    let mut restore = original.command(&format!("backup restore {0} --bucket {0} --address {address}", target()));
    process::capture(restore.arg("--data").arg(&dir))?;
    let took = number_format::time(begun.elapsed());

    let mut copy = fixture.data.clone();
    copy.tenant.client = dir.join("client");
    give_keys(&dir, fixture.proxy.address())?;
    let node = copy.tenant.serve(&dir, &fixture.settings(), fixture.members.dir().join("logs/restored.log"))?;
    wait::until(LEVEL_TIME_MAX, || copy.tenant.status(0).ok()).context("the restored node doesn't answer")?;
    copy.read_through(0, usize::MAX).context("in the restored cluster")?;
    fixture.passed(&format!("restored {} in {took}, and read every byte from the new cluster", mib(copy.bytes())))?;

    let own = copy.tenant.prefix()?;
    let restored = fixture.objects.list(&own)?;
    copy.replace_half(&mut fixture.rng, &mut fixture.fresh).context("in the restored cluster")?;
    copy.tenant.work("bucket purge")?;
    copy.read_through(0, usize::MAX).context("in the restored cluster, after the purge")?;
    let left = fixture.objects.list(&own)?;
    let removed = restored.keys().filter(|key| key.ends_with(".car") && !left.contains_key(*key)).count();
    ensure!(removed > 0, "the purge of the restored cluster removed no pack");
    if fixture.control == Some(BucketControl::TouchedOriginal) {
        fixture.objects.delete(before.keys().next_back().context("the folder is empty")?)?;
    }
    drop(node);

    let after = fixture.objects.list(&original.prefix()?)?;
    if let Some(key) = before.keys().chain(after.keys()).find(|key| before.get(*key) != after.get(*key)) {
        return Err(anyhow!("{key} was {:?}, and is {:?}", before.get(key), after.get(key)).context(Check::Original));
    }
    fixture.data.read_through(0, usize::MAX).context(Check::Reads)?;
    fixture.passed(&format!(
        "the new cluster replaced half, purged, and removed {removed} packs; the original's {} objects are unchanged",
        after.len()
    ))
}
