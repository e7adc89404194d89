//! The end of a run: garbage goes, every tree is read from every node, and the cluster empties without pins.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::Result;
use blockraft_client::{Client, ClientConfig};
use futures::{StreamExt, stream};
use tokio::time::sleep;

use crate::files::operation::{Action, NAMES, Outcome, Phase, REFERENCES, Selection, Spelling};
use crate::files::site::{Site, SiteOptions};
use crate::files::tree::Tree;
use crate::files::{judge, native};

/// Adds the final state of a healed cluster to the history, and removes the pins of the load.
///
/// No collection is requested and no import is ended: the cluster has to clean up by itself.
///
/// # Errors
/// The cluster can't be reached, or the history can't be read or written.
pub async fn verify(config: ClientConfig, options: SiteOptions) -> Result<()> {
    let site = &Site::open(config, options, Phase::Ending)?;
    let client = &site.connect(0).await?;
    let trees: BTreeSet<u64> = site.history.operations.lock().iter().filter_map(|done| done.action.tree()).collect();
    // A run that has failed already isn't worth minutes of waiting.
    let is_violated = judge::is_violated(&site.history.operations.lock());
    let imports = until_zero(async || Ok(client.imports().await?.len()));
    let unpinned = until_zero(async || garbage(site, client, &trees).await);
    let is_clean = !is_violated
        && site.count(&Action::AwaitImports, imports).await == Outcome::Count(0)
        && site.count(&Action::AwaitGarbage, unpinned).await == Outcome::Count(0);
    for reference in REFERENCES {
        site.natively(client, &Action::Resolve { reference: reference.to_owned() }).await;
    }
    stream::iter(&trees).for_each_concurrent(TREES_AT_ONCE, |tree| read_back(site, client, *tree)).await;
    if is_clean && !judge::is_violated(&site.history.operations.lock()) {
        let unpin = |tree| async move { drop(site.natively(client, &Action::Unpin(Selection::all(tree))).await) };
        stream::iter(trees.iter().copied()).for_each_concurrent(TREES_AT_ONCE, unpin).await;
        site.count(&Action::AwaitGarbage, until_zero(async || Ok(native::stored(client).await?.len()))).await;
    }
    client.close().await;
    site.history.save()
}

async fn read_back(site: &Site, client: &Client, tree: u64) {
    for name in NAMES {
        site.natively(client, &Action::Look(Selection { tree, spelling: None, name: Some(name.to_owned()) })).await;
    }
    for rpc in &site.rpcs {
        for spelling in [Spelling::V0, Spelling::V1] {
            site.over_http(rpc, &Action::Look(Selection { tree, spelling: Some(spelling), name: None })).await;
        }
        site.over_http(rpc, &Action::Read { tree }).await;
    }
}

/// Counts the blocks outside of all trees with a pin. An incomplete pin holds blocks, too.
async fn garbage(site: &Site, client: &Client, trees: &BTreeSet<u64>) -> Result<usize> {
    let (mut pins, mut roots) = (client.pin_set().list(), BTreeSet::new());
    while let Some(pin) = pins.next().await? {
        roots.extend(pin.root.multihash().copied());
    }
    let pinned = trees.iter().map(|tree| Tree::new(site.seed, *tree)).filter(|tree| roots.contains(&tree.root));
    let held = pinned.flat_map(|tree| tree.multihashes()).collect();
    Ok(native::stored(client).await?.difference(&held).count())
}

async fn until_zero(count: impl AsyncFn() -> Result<usize>) -> Result<usize> {
    let end = Instant::now() + CLEAN_UP_TIME_MAX;
    loop {
        match count().await? {
            left if left == 0 || end < Instant::now() => return Ok(left),
            _ => sleep(LOOK_PERIOD).await,
        }
    }
}

/// Above the two minutes that collection waits for a stuck pin, and far below the lease of a client's import.
const CLEAN_UP_TIME_MAX: Duration = Duration::from_secs(180);
const LOOK_PERIOD: Duration = Duration::from_millis(500);
const TREES_AT_ONCE: usize = 8;
