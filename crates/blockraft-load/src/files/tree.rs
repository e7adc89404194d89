//! Small folders that are made from a seed. Each shares a file with the folder before and with the folder after.

use blockraft_blocks::{Block, Cid, Codec, Multihash};
use blockraft_graph::directory::DirectoryBuilder;
use blockraft_graph::file::FileBuilder;
use blockraft_graph::profile::Profile;
use blockraft_history::material;
use bytes::Bytes;

use crate::files::operation::Spelling;

/// A folder, as files and as blocks.
pub(crate) struct Tree {
    pub(crate) files: [(&'static str, Bytes); 3],
    /// The first block is in no other tree.
    pub(crate) blocks: Vec<Block>,
    pub(crate) root: Multihash,
}

impl Tree {
    pub(crate) fn new(seed: u64, number: u64) -> Self {
        let bytes = |file, length| material::block(seed, file, length).into_bytes();
        let shared = |file| bytes(file, CHUNK_BYTES + 500);
        let files =
            [("own", bytes(2 * number + 1, 300)), ("left", shared(2 * number)), ("right", shared(2 * number + 2))];
        let mut profile = Profile::UNIXFS_V0_2015;
        profile.chunk_bytes = CHUNK_BYTES;
        let (mut folder, mut blocks) = (DirectoryBuilder::new(profile), Vec::new());
        for (name, bytes) in &files {
            let mut file = FileBuilder::new(profile);
            blocks.extend(file.push(bytes.clone()));
            let mut file = file.finish();
            blocks.append(&mut file.blocks);
            folder.add(file.into_entry(*name)).expect("the names are plain words");
        }
        let folder = folder.finish().expect("three entries need no shards");
        let root = *folder.cid.multihash().expect("the profile inlines no block");
        Self { files, blocks: blocks.into_iter().chain(folder.blocks).map(|named| named.block).collect(), root }
    }

    pub(crate) fn cid(&self, spelling: Spelling) -> Cid {
        match spelling {
            Spelling::V0 => Cid::v0(self.root).expect("the profile hashes with SHA-256"),
            Spelling::V1 => Cid::v1(Codec::DAG_PB, self.root),
        }
    }

    pub(crate) fn multihashes(&self) -> Vec<Multihash> {
        self.blocks.iter().map(|block| *block.multihash()).collect()
    }
}

/// A whole chunk is too long to travel in the log, and the rest of a file isn't.
pub(crate) const CHUNK_BYTES: usize = 20_000;
