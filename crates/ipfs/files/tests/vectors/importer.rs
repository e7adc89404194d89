//! The CIDs of `ipfs-unixfs-importer`, the importer of IPFS in JavaScript.
//!
//! `tests/clients/unixfs/answers.js` makes the same trees from the same seeds: change both generators together.

use blockraft_blocks::Cid;
use blockraft_files::dag::directory::{DirectoryBuilder, symlink};
use blockraft_files::dag::entry::Entry;
use blockraft_files::dag::file::{BuiltFile, FileBuilder};
use blockraft_files::dag::profile::UnixFsProfile;
use serde_json::Value;

const NAMES: [&str; 12] = [
    "a",
    "B",
    ".hidden",
    "with space",
    "100%25",
    "ünïcödé",
    "日本語",
    "🦀",
    "new\nline",
    "\"quoted\"",
    "-rf",
    "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx",
];

#[test]
fn every_tree_has_the_cid_of_the_importer_in_javascript() {
    let cases: Vec<Value> = serde_json::from_str(include_str!("importer.json")).unwrap();
    assert!(cases.len() > 300);
    for case in &cases {
        let number = |field: &str| case[field].as_u64().unwrap_or_default() as usize;
        let profile = match case["profile"].as_str().unwrap() {
            "kubo-cid-v1" => UnixFsProfile::KUBO_CID_V1,
            "unixfs-v1-2025" => UnixFsProfile::UNIXFS_V1_2025,
            "unixfs-v0-2015" => UnixFsProfile::UNIXFS_V0_2015,
            other => panic!("unknown profile {other}"),
        };
        let chunk_bytes = number("chunk");
        let links_per_node = number("width");
        let random = &mut Random::new(number("seed") as u32);
        let found: Cid = match case["shape"].as_str().unwrap() {
            "file" => {
                assert_eq!((profile.chunk_bytes, profile.links_per_node), (chunk_bytes, links_per_node));
                file(&profile, content(random, number("size"))).cid
            }
            shape => {
                let profile =
                    UnixFsProfile { chunk_bytes, links_per_node, directory_bytes_max: number("limit"), ..profile };
                match shape {
                    "tree" => tree(random, 0, &profile, "root".to_owned()).cid,
                    "many" => many(random, number("entries"), &profile),
                    other => panic!("unknown shape {other}"),
                }
            }
        };
        assert_eq!(found.to_string(), case["cid"], "{case}");
    }
}

/// Xorshift with 32 bits.
struct Random(u32);

impl Random {
    fn new(seed: u32) -> Self {
        Self(seed.wrapping_mul(2_654_435_761).max(1))
    }

    fn next(&mut self) -> u32 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 17;
        self.0 ^= self.0 << 5;
        self.0
    }

    fn below(&mut self, limit: usize) -> usize {
        self.next() as usize % limit
    }

    fn name(&mut self) -> &'static str {
        NAMES[self.below(NAMES.len())]
    }
}

fn content(random: &mut Random, size: usize) -> Vec<u8> {
    (0..size).map(|_| (random.next() >> 24) as u8).collect()
}

/// Builds a file from pieces of odd sizes.
fn file(profile: &UnixFsProfile, content: Vec<u8>) -> BuiltFile {
    let mut builder = FileBuilder::new(*profile).with_batches_of(3);
    for piece in content.chunks(profile.chunk_bytes * 5 / 3 + 1) {
        builder.push(piece.to_vec());
    }
    builder.finish()
}

fn tree(random: &mut Random, depth: usize, profile: &UnixFsProfile, name: String) -> Entry {
    let mut directory = DirectoryBuilder::new(*profile);
    for index in 0..random.below(6) + usize::from(depth == 0) {
        let name = format!("{}{index}", random.name());
        let entry = match random.below(8) {
            0 | 1 if depth < 4 => tree(random, depth + 1, profile, name),
            2 => symlink(profile, format!("../{name}")).into_entry(name),
            _ => {
                let chunks = random.below(profile.links_per_node * profile.links_per_node + 2);
                let size = (chunks * profile.chunk_bytes + random.below(3)).saturating_sub(1);
                let seed = random.next();
                file(profile, content(&mut Random::new(seed), size)).into_entry(name)
            }
        };
        directory.add(entry).expect("a safe name");
    }
    directory.finish().expect("no equal hashes").into_entry(name)
}

fn many(random: &mut Random, entries: usize, profile: &UnixFsProfile) -> Cid {
    let mut directory = DirectoryBuilder::new(*profile);
    for index in 0..entries {
        let name = format!("{index}-{}", random.name());
        let byte = (random.next() >> 24) as u8;
        directory.add(file(profile, vec![byte]).into_entry(name)).expect("a safe name");
    }
    directory.finish().expect("no equal hashes").cid
}
