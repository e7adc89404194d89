//! The blocks that a scrub couldn't repair, with the pins and references that depend on them.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use blockraft_blocks::{Cid, Codec, Multihash};
use blockraft_catalog::{MFS_PIN, MFS_REFERENCE};
use blockraft_client::{Client, Consistency, NamedPin, PinExtent};
use blockraft_files::dag::links::{LinksLimits, links, stored};
use blockraft_server::internal::denylist_blocks;
use blockraft_types::NodeId;
use futures::future::join_all;

use crate::commands::cluster_config;
use crate::commands::pin::failure;
use crate::exit::{CliExitCode, CommandError};

#[derive(Debug, Default)]
pub(super) struct LostBlocks {
    /// The unrepairable blocks, limited to the [`LISTED_MAX`] lowest multihashes. Selecting by multihash ensures that
    /// each listed block has the reports of all members.
    pub(super) blocks: BTreeMap<Multihash, LostBlock>,
    pub(super) has_more: bool,
    /// The number of blocks, pins and references that the search has visited so far, limited by `STEPS_MAX`.
    steps: usize,
}

#[derive(Debug, Default)]
pub(super) struct LostBlock {
    /// The ids of the members that have no intact copy of the block.
    pub(super) nodes: BTreeSet<u64>,
    /// The root CID and the name of each pin that depends on the block.
    pub(super) pins: BTreeSet<(String, String)>,
    pub(super) references: BTreeSet<String>,
    /// If the block stores a cluster-wide denylist, the setting key of that denylist.
    pub(super) denylist: Option<String>,
}

impl LostBlocks {
    pub(super) fn note(&mut self, node: NodeId, names: &[Multihash]) {
        for name in names {
            self.blocks.entry(*name).or_default().nodes.insert(node.0);
            if self.blocks.len() > LISTED_MAX {
                self.blocks.pop_last();
                self.has_more = true;
            }
        }
    }

    /// Whether a lost block belongs to MFS, whose pin no command removes.
    pub(super) fn affect_mfs(&self) -> bool {
        self.blocks
            .values()
            .any(|loss| loss.references.contains(MFS_REFERENCE) || loss.pins.iter().any(|(_, name)| name == MFS_PIN))
    }

    /// Finds the pins and references that depend on each lost block. After an error, the results found so far are kept.
    pub(super) async fn trace(&mut self, client: &Client) -> Result<(), CommandError> {
        for (name, key) in denylist_blocks(client).await.map_err(cluster_config::failure)? {
            self.blocks.entry(name).and_modify(|loss| loss.denylist = Some(key));
        }
        let mut has_untraced = false;
        for name in self.blocks.keys().copied().collect::<Vec<_>>() {
            let cid = Cid::v1(Codec::RAW, name);
            let mut after = None;
            loop {
                let page = client.pin_set().covering(&cid, after).await.map_err(|error| failure(&error))?;
                page.pins.iter().try_for_each(|found| self.note_pin(name, &found.pin))?;
                // Note whether the block may be covered by pins whose roots the node can't list. It counts those in
                // `untraced` only if all pins fit on one page, so with several pages assume that some exist.
                has_untraced |= page.untraced > 0 || page.next.is_some();
                after = page.next;
                if after.is_none() {
                    break;
                }
            }
        }
        self.trace_references(client).await?;
        let mut pins = client.pin_set().list();
        while has_untraced && let Some(pin) = pins.next().await.map_err(|error| failure(&error))? {
            if pin.extent == PinExtent::Recursive && pin.name.is_empty() {
                self.below(client, &pin.root).await?.into_iter().try_for_each(|name| self.note_pin(name, &pin))?;
            }
        }
        Ok(())
    }

    async fn trace_references(&mut self, client: &Client) -> Result<(), CommandError> {
        let mut after: Option<String> = None;
        loop {
            let page = client.references("", after.as_deref(), u32::MAX, Consistency::Confirmed).await;
            let page = page.map_err(|error| failure(&error))?;
            for reference in page.references {
                for name in self.below(client, &reference.current.target).await? {
                    self.blocks.entry(name).or_default().references.insert(reference.name.clone());
                    self.step()?;
                }
            }
            after = page.next;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    fn note_pin(&mut self, name: Multihash, pin: &NamedPin) -> Result<(), CommandError> {
        // Normalise the root to CIDv1, so that a pin isn't recorded twice: listings may give the same root in different
        // CID versions.
        let root = pin.root.multihash().map(|root| Cid::v1(pin.root.codec(), *root).to_string());
        let root = root.unwrap_or_else(|| pin.root.to_string());
        self.blocks.entry(name).or_default().pins.extend([(root, pin.name.clone())]);
        self.step()
    }

    /// Walks the DAG of `root`, and returns the lost blocks in it, except those that are reachable only through another
    /// lost block.
    async fn below(&mut self, client: &Client, root: &Cid) -> Result<BTreeSet<Multihash>, CommandError> {
        let mut found = BTreeSet::new();
        let mut seen = HashSet::new();
        let mut unread = Vec::new();
        let mut linked = vec![root.clone()];
        loop {
            let cids = stored(std::mem::take(&mut linked), LinksLimits::NONE);
            for cid in cids.map_err(|error| CommandError::failed("reading links", &error))? {
                let Some(&name) = cid.multihash() else { continue };
                if self.blocks.contains_key(&name) {
                    found.insert(name);
                } else if cid.codec() != Codec::RAW && seen.insert((cid.codec(), name)) {
                    self.step()?;
                    unread.push((cid.codec(), name));
                }
            }
            if unread.is_empty() {
                return Ok(found);
            }
            let batch = unread.split_off(unread.len().saturating_sub(READS_MAX));
            let blocks = join_all(batch.iter().map(|(_, name)| client.get(name, Consistency::Confirmed))).await;
            for ((codec, _), block) in batch.iter().zip(blocks) {
                if let Some(block) = block.map_err(|error| CommandError::failed("reading links", &error))? {
                    // Treat a block whose links can't be decoded as a leaf, since pins don't follow its links either.
                    linked.extend(links(*codec, block.bytes(), LinksLimits::NONE).unwrap_or_default());
                }
            }
        }
    }

    fn step(&mut self) -> Result<(), CommandError> {
        self.steps += 1;
        if self.steps <= STEPS_MAX {
            return Ok(());
        }
        let message = format!("the search stopped at its limit of {STEPS_MAX} blocks, pins and references");
        Err(CommandError::new(CliExitCode::Failed, message))
    }
}

pub(super) const LISTED_MAX: usize = 10_000;
/// The maximum number of blocks, pins and references visited in the search for pins that depend on a lost block; beyond
/// it, the search stops with a warning. The search can't follow the links of an unrepairable block, and ignores
/// reference history.
const STEPS_MAX: usize = 1_000_000;
const READS_MAX: usize = 16;
