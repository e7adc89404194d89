//! Compares the pins of Kubo or of a pinset with those of the cluster.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};

use blockraft_blocks::Cid;
use blockraft_client::{Client, CoveringPin, PinExtent, PinOptions, PinSearch};
use blockraft_input::escape::escaped;
use futures::{StreamExt, TryStreamExt, stream};

use crate::commands::pin::failure;
use crate::commands::pin::outcome::extent_name;
use crate::exit::CommandError;
use crate::migration::block_copier::{BlockCopier, MigrationRunMode};
use crate::migration::foreign_pin::{ForeignPin, ForeignPinKind};
use crate::migration::pin_list::PinList;
use crate::output::{Output, OutputFormat};

/// How the cluster's existing pins match a requested pin.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClusterPinMatch {
    /// The cluster has a complete pin with the same root, extent, name and metadata.
    pub(crate) is_equal: bool,
    /// The cluster has a pin that differs from the requested one only in its metadata.
    pub(crate) has_other_meta: bool,
    /// Besides the requested pin, the cluster has an unnamed pin of the same root, which would keep the blocks after
    /// the requested pin is removed.
    has_nameless: bool,
}

/// The number of pins with each kind of difference.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PinDifferenceCounts {
    pub(crate) lacking: u64,
    pub(crate) only_in_cluster: u64,
    pub(crate) other_expiry: u64,
}

/// Compares the source's pins with the cluster's, and reports the differences. A dry run omits differences that a real
/// migration would resolve.
pub(crate) async fn compare(
    copier: &BlockCopier<'_>,
    pins: &mut PinList,
    output: &Output,
) -> Result<PinDifferenceCounts, CommandError> {
    let mut differences = check_cluster(copier, pins, output).await?;
    if copier.effect == MigrationRunMode::Move {
        let (equal, lacking) = check_source(copier.client, pins, output).await?;
        let remedy = match lacking {
            0 => "",
            _ if copier.has_denied_blocks() => {
                "; keep the source. Denied content fails until you remove its pin or its denylist rule there"
            }
            _ => "; keep the source, and repeat the command",
        };
        output.remark(format_args!("Compared both sides: the cluster has {equal} of {} pins{remedy}", equal + lacking));
        differences.lacking = lacking;
    }
    for (count, what, advice) in [
        (differences.only_in_cluster, "only in the cluster", "remove unwanted ones with `blockraft pin rm`"),
        (differences.other_expiry, "with a different expiry", "change it with `blockraft pin expire`"),
    ] {
        if count > 0 {
            let rest = if count > NAMED_MAX { " (--json lists all)" } else { "" };
            output.remark(format_args!("Pins {what}: {count}{rest}; {advice}"));
        }
    }
    Ok(differences)
}

/// Looks up each pin of the cluster in `pins`, the pin list of the migration's source, and counts the differences.
async fn check_cluster(
    copier: &BlockCopier<'_>,
    pins: &mut PinList,
    output: &Output,
) -> Result<PinDifferenceCounts, CommandError> {
    let hasher = RandomState::new();
    let key = |root: &Cid, extent: PinExtent, name: &str| pin_key(&hasher, root, extent, name);
    let mut expiries = Vec::new();
    for pin in pins.read()? {
        let pin = pin?;
        if let Some(root) = pin.cid.parse::<Cid>().ok().filter(|_| pin.kind != ForeignPinKind::Shard) {
            expiries.push((key(&root, pin.extent(), &pin.name), pin.expires.map_or(NEVER, |time| time / 1_000)));
        }
    }
    // If the migration's source lists a pin twice, keep only the entry with the later expiry.
    expiries.sort_unstable_by_key(|(key, expiry)| (*key, Reverse(*expiry)));
    expiries.dedup_by_key(|(key, _)| *key);

    let mut found = PinDifferenceCounts::default();
    let mut search = PinSearch::default();
    loop {
        let page = copier.client.pin_set().search(&search).await.map_err(|error| failure(&error))?;
        for pin in page.pins.iter().filter(|pin| pin.reference.is_none()) {
            let index = expiries.binary_search_by_key(&key(&pin.cid, pin.extent, &pin.name), |(key, _)| *key);
            let ours = pin.expires.unwrap_or(NEVER);
            let (count, difference) = match index.ok().and_then(|index| expiries.get(index)) {
                None => (&mut found.only_in_cluster, "is pinned only in the cluster"),
                Some(&(_, theirs)) if theirs < ours => (&mut found.other_expiry, "expires earlier in the source"),
                Some(&(_, theirs)) if ours < theirs && copier.effect == MigrationRunMode::Move => {
                    (&mut found.other_expiry, "expires earlier in the cluster")
                }
                Some(_) => continue,
            };
            *count += 1;
            if *count <= NAMED_MAX || output.format() == OutputFormat::Json {
                let owner = pin.owner.as_ref().map(|owner| format!(", owner {owner}")).unwrap_or_default();
                let name = if pin.name.is_empty() { "no name".to_owned() } else { format!("name {:?}", pin.name) };
                output.warn(format_args!("{} ({}, {name}{owner}) {difference}", pin.cid, extent_name(pin.extent)));
            }
        }
        search.after = page.next;
        if search.after.is_none() {
            return Ok(found);
        }
    }
}

/// Looks up each of the source's pins in the cluster. Returns the number of matching pins and the number of missing
/// pins.
async fn check_source(client: &Client, pins: &mut PinList, output: &Output) -> Result<(u64, u64), CommandError> {
    let look = |pin: Result<ForeignPin, CommandError>| async move {
        let pin = pin?;
        let Ok((root, options)) = pin.request() else { return Ok((pin, ClusterPinMatch::default())) };
        ClusterPinMatch::find(client, &root, &options).await.map(|found| (pin, found))
    };
    let now = client.cluster_time().await.now();
    let mut looks = stream::iter(pins.read()?).map(look).buffered(LOOKS_MAX);
    let mut equal = 0_u64;
    let mut lacking = 0;
    while let Some((pin, found)) = looks.try_next().await? {
        if found.has_nameless && found.is_equal && pin.line.is_some() {
            let direct = if pin.kind == ForeignPinKind::Direct { " --direct" } else { "" };
            let remedy = format!("`blockraft pin rm --nameless{direct}` removes that");
            output.warn(format_args!("{} also has a pin without a name; {remedy}", escaped(&pin.cid)));
        }
        if pin.is_needless(now) {
            continue;
        }
        equal += u64::from(found.is_equal);
        lacking += u64::from(!found.is_equal);
        if !found.is_equal && lacking <= NAMED_MAX {
            output.complain(format_args!("{} has no equal pin in the cluster", escaped(pin.title())));
        }
    }
    Ok((equal, lacking))
}

/// Tracks which pins exist in the cluster only under an owner. A migration doesn't rely on those, and adds its own pin.
#[derive(Debug)]
pub(crate) struct TenantOwnedPins {
    hasher: RandomState,
    /// Maps the hash of a pin's root, extent and name to whether all of the cluster's pins with those values have an
    /// owner.
    pins: BTreeMap<u64, bool>,
}

impl TenantOwnedPins {
    pub(crate) async fn of(client: &Client) -> Result<Self, CommandError> {
        let mut found = Self { hasher: RandomState::new(), pins: BTreeMap::new() };
        // Fast path: if there are no owners, no pin belongs to a tenant, so skip listing the pins. Ignore errors of
        // this check, since the pin listing below reports them.
        if client.owners(None).await.is_ok_and(|owners| owners.is_empty()) {
            return Ok(found);
        }
        let mut search = PinSearch::default();
        loop {
            let page = client.pin_set().search(&search).await.map_err(|error| failure(&error))?;
            for pin in &page.pins {
                let key = pin_key(&found.hasher, &pin.cid, pin.extent, &pin.name);
                *found.pins.entry(key).or_insert(true) &= pin.owner.is_some();
            }
            search.after = page.next;
            if search.after.is_none() {
                return Ok(found);
            }
        }
    }

    pub(crate) fn contains(&self, root: &Cid, pin: &ForeignPin) -> bool {
        self.pins.get(&pin_key(&self.hasher, root, pin.extent(), &pin.name)) == Some(&true)
    }
}

fn pin_key(hasher: &RandomState, root: &Cid, extent: PinExtent, name: &str) -> u64 {
    hasher.hash_one((root.codec(), root.target(), extent, name))
}

impl ClusterPinMatch {
    pub(crate) async fn find(client: &Client, root: &Cid, options: &PinOptions) -> Result<Self, CommandError> {
        let mut found = Self::default();
        let mut after = None;
        loop {
            let page = client.pin_set().covering(root, after).await.map_err(|error| failure(&error))?;
            for CoveringPin { pin, meta, .. } in page.pins {
                if (pin.root.target(), pin.root.codec(), pin.extent) != (root.target(), root.codec(), options.extent) {
                    continue;
                }
                if pin.name != options.name {
                    found.has_nameless |= pin.name.is_empty();
                } else if options.meta.iter().all(|note| meta.get(&note.key) == Some(&note.value)) {
                    found.is_equal |= pin.is_complete;
                } else {
                    found.has_other_meta = true;
                }
            }
            after = page.next;
            if after.is_none() {
                return Ok(found);
            }
        }
    }
}

const LOOKS_MAX: usize = 64;

const NEVER: u64 = u64::MAX;

/// The maximum number of pins printed for each kind of difference. Pins that failed were already printed during the
/// migration.
const NAMED_MAX: u64 = 10;
