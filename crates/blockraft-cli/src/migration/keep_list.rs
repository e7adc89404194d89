//! A DAG that links to every block of an imported repository, so that one pin protects them all.
//!
//! A repository records no codecs, so each block is linked as a raw leaf. The same blocks in the same order give the same
//! root, and a repeated import therefore adds no second pin.

use blockraft_blocks::{Block, Cid, Codec, HashCode, Multihash};
use blockraft_client::{Client, UnknownOutcomePolicy};
use blockraft_files::dag::dag_pb::{PbLink, PbNode};

use crate::exit::CommandError;
use crate::file_failure::file_failure;

/// The DAG under construction. Its memory use grows with the logarithm of the number of blocks.
#[derive(Debug, Default)]
pub(super) struct KeepAllBlocksDag {
    /// For each level of the DAG, from the leaves up: the links that haven't been written to a list block (an inner
    /// node) yet.
    levels: Vec<Vec<Cid>>,
    /// The finished inner nodes of the DAG that haven't been put into the cluster yet.
    unstored: Vec<Block>,
}

impl KeepAllBlocksDag {
    pub(super) fn add(&mut self, block: Multihash) {
        self.link(0, Cid::v1(Codec::RAW, block));
    }

    /// Completes the DAG, and returns its root; `None` if it has no block.
    pub(super) fn finish(&mut self) -> Option<Cid> {
        let mut top = None;
        for mut links in core::mem::take(&mut self.levels) {
            links.extend(top.take());
            top = (!links.is_empty()).then(|| self.seal(links));
        }
        top
    }

    /// Puts the DAG's finished inner nodes into the cluster.
    pub(super) async fn store(&mut self, client: &Client) -> Result<(), CommandError> {
        if self.unstored.is_empty() {
            return Ok(());
        }
        for outcome in client.put_many(core::mem::take(&mut self.unstored), UnknownOutcomePolicy::Resolve).await {
            outcome.map_err(|error| file_failure("storing the list of imported blocks", &error))?;
        }
        Ok(())
    }

    fn link(&mut self, level: usize, cid: Cid) {
        self.levels.resize_with(self.levels.len().max(level + 1), Vec::new);
        self.levels[level].push(cid);
        if self.levels[level].len() == LINKS_PER_BLOCK {
            let links = core::mem::take(&mut self.levels[level]);
            let list = self.seal(links);
            self.link(level + 1, list);
        }
    }

    fn seal(&mut self, links: Vec<Cid>) -> Cid {
        let links = links.into_iter().map(|cid| PbLink { name: None, cid, size: None }).collect();
        let block = Block::hash(HashCode::Sha2_256, PbNode { links, data: None }.encode());
        let cid = block.cid(Codec::DAG_PB);
        self.unstored.push(block);
        cid
    }
}

const LINKS_PER_BLOCK: usize = 256;

#[cfg(test)]
mod tests {
    use blockraft_blocks::{Codec, HashCode, Multihash};
    use blockraft_files::dag::dag_pb::PbNode;

    use super::{KeepAllBlocksDag, LINKS_PER_BLOCK};

    #[test]
    fn the_root_leads_to_every_block() {
        for count in [0, 1, LINKS_PER_BLOCK, LINKS_PER_BLOCK + 1, LINKS_PER_BLOCK * LINKS_PER_BLOCK + 1] {
            let mut names = Vec::from_iter((0..count).map(|it| Multihash::of(HashCode::Sha2_256, &it.to_le_bytes())));
            let mut list = KeepAllBlocksDag::default();
            for name in &names {
                list.add(*name);
            }
            let mut ahead = Vec::from_iter(list.finish());
            let mut found = Vec::new();
            while let Some(cid) = ahead.pop() {
                let name = *cid.multihash().unwrap();
                if cid.codec() == Codec::RAW {
                    found.push(name);
                    continue;
                }
                let block = list.unstored.iter().find(|block| *block.multihash() == name).unwrap();
                ahead.extend(PbNode::decode(block.bytes()).unwrap().links.into_iter().map(|link| link.cid));
            }
            names.sort_unstable();
            found.sort_unstable();
            assert!(found == names, "{count} blocks");
        }
    }
}
