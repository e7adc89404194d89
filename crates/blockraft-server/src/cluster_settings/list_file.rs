//! How a large denylist is stored as a file in the block store.
//!
//! The setting's value is then one line with the file's root CID, followed by the rules that were appended since. That
//! line is itself a valid rule.
//!
//! A second value, the *index*, lists the blocks of every file that may exist for the list. The index is itself a
//! denylist, and is written before the blocks, so they are never served or announced.
//!
//! Appending an exception (`!`) or more than 32 KiB to such a list needs its current blocks.

use blockraft_blocks::{Block, Cid, Codec, HashCode, Multihash};
use blockraft_files::dag::dag_cbor;
use blockraft_files::dag::value::Value;

/// The blocks in which one version of a large denylist is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DenylistBlockFile {
    /// The root block: a DAG-CBOR array of links to the chunks, so that one pin protects them all.
    pub(super) root: Cid,
    pub(super) chunks: Vec<Multihash>,
}

/// The parts of a denylist's full text, in order: `before`, the text of the `chunks` blocks, and `after` on a new line.
pub(super) struct DenylistTextLayout<'a> {
    pub(super) before: &'a str,
    pub(super) chunks: Vec<Multihash>,
    pub(super) after: &'a str,
}

impl DenylistBlockFile {
    /// Splits a denylist of at most 64 MiB into blocks. Each chunk starts with `salt`, so no other content shares a
    /// block with the file, and nobody can guess its CIDs.
    pub(super) fn split(text: &str, salt: [u8; SALT_BYTES]) -> (Self, Vec<Block>) {
        let salted = text.as_bytes().chunks(CHUNK_BYTES).map(|chunk| [salt.as_slice(), chunk].concat());
        let mut blocks: Vec<Block> = salted.map(|bytes| Block::hash(HashCode::Sha2_256, bytes)).collect();
        let links = blocks.iter().map(|block| Value::Link(Box::new(block.cid(Codec::RAW)))).collect();
        let root = dag_cbor::encode(&Value::List(links)).expect("only a number can fail to encode");
        let root = Block::hash(HashCode::Sha2_256, root);
        let chunks = blocks.iter().map(|block| *block.multihash()).collect();
        let file = Self { root: root.cid(Codec::DAG_CBOR), chunks };
        blocks.push(root);
        (file, blocks)
    }

    /// The list text in a chunk, without the salt.
    pub(super) fn text_of(chunk: &Block) -> &[u8] {
        chunk.bytes().get(SALT_BYTES..).unwrap_or_default()
    }

    /// The setting value of a denylist that consists only of this file: one line with its root CID.
    pub(super) fn value(&self) -> String {
        format!("{FILE_RULE}{}\n", self.root)
    }

    /// This file's entry in the denylist's block index: one rule for each block, root first, and then a blank line.
    pub(super) fn index_entry(&self) -> String {
        let mut entry = format!("/ipfs/{}\n", self.root);
        entry.extend(self.chunks.iter().map(|chunk| format!("/ipfs/{}\n", Cid::v1(Codec::RAW, *chunk))));
        entry + "\n"
    }

    /// Parses a denylist's block index into the files that it lists.
    pub(super) fn all_in(index: &str) -> Vec<Self> {
        let file = |entry: &str| {
            let mut cids = entry.lines().map(|line| line.strip_prefix("/ipfs/")?.parse::<Cid>().ok());
            let root = cids.next()??;
            let chunks: Vec<Multihash> = cids.map(|cid| cid?.multihash().copied()).collect::<Option<_>>()?;
            (chunks.len() <= CHUNKS_MAX).then_some(Self { root, chunks })
        };
        index.split_terminator("\n\n").filter_map(file).collect()
    }
}

impl<'a> DenylistTextLayout<'a> {
    /// Splits a denylist's value around its file reference. Returns `None` if `index` lacks that file, or if the value
    /// refers to several files.
    pub(super) fn of(value: &'a str, index: &str) -> Option<Self> {
        let Some((before, rest)) = value.split_once(FILE_RULE) else {
            return Some(Self { before: value, chunks: Vec::new(), after: "" });
        };
        let (root, after) = rest.split_once('\n').unwrap_or((rest, ""));
        let root: Cid = root.parse().ok()?;
        let file = DenylistBlockFile::all_in(index).into_iter().find(|file| file.root == root)?;
        (!after.contains(FILE_RULE)).then_some(Self { before, chunks: file.chunks, after })
    }
}

/// Returns the rules that follow the file reference in a denylist's value; empty if the value refers to no file.
pub(super) fn appended(value: &str) -> &str {
    value.split_once(FILE_RULE).and_then(|(_, rest)| rest.split_once('\n')).map_or("", |(_, after)| after)
}

/// The setting key under which a denylist's block index is stored. It sorts after the list's own key.
pub(super) fn index_key(key: &str) -> String {
    format!("{key}:blocks")
}

/// The prefix of the line in a denylist's value that refers to a file of blocks. The file's root CID follows.
pub(super) const FILE_RULE: &str = "/ipns/upgrade-blockraft-to-read-these-rules.invalid/";

const SALT_BYTES: usize = 16;

const CHUNK_BYTES: usize = (1 << 20) - SALT_BYTES;

const CHUNKS_MAX: usize = blockraft_catalog::settings_records::VALUE_BYTES_MAX.div_ceil(CHUNK_BYTES);

#[cfg(test)]
mod tests {
    use blockraft_http::Denylist;

    use super::{DenylistBlockFile, DenylistTextLayout};

    #[test]
    fn the_root_has_the_bytes_that_release_0_5_wrote() {
        let (_, blocks) = DenylistBlockFile::split("#", [1; 16]);
        let link = blocks[0].cid(blockraft_blocks::Codec::RAW).to_bytes();
        assert_eq!(blocks[1].bytes()[..], [&[0x81, 0xd8, 42, 0x58, 37, 0][..], &link[..]].concat()[..]);
    }

    #[test]
    fn the_index_denies_every_block_and_the_value_is_a_rule_for_older_releases() {
        let ((old, _), (new, blocks)) =
            (DenylistBlockFile::split("# old", [1; 16]), DenylistBlockFile::split("# new", [2; 16]));
        let index = old.index_entry() + &new.index_entry();
        assert_eq!(DenylistBlockFile::all_in(&index), [old.clone(), new.clone()]);
        let denied: Denylist = index.parse().unwrap();
        assert!(blocks.iter().all(|block| denied.of_block(block.multihash()).is_some()));

        let value = new.value() + "/ipns/appended.test";
        assert_eq!(value.parse::<Denylist>().unwrap().len(), 2);
        let layout = DenylistTextLayout::of(&value, &index).unwrap();
        assert_eq!((layout.before, &layout.chunks, layout.after), ("", &new.chunks, "/ipns/appended.test"));
        assert!(DenylistTextLayout::of(&value, &old.index_entry()).is_none());
        assert!(DenylistTextLayout::of(&(old.value() + &value), &index).is_none());
    }
}
