//! Uploads over HTTP while the leader dies.

use blockraft_blocks::{Block, Codec, HashCode};

use crate::harness::run_in;
use crate::trio::Trio;

#[test]
fn an_upload_to_a_follower_succeeds_without_a_retry_while_the_leader_is_killed() {
    let mut trio = Trio::start();
    for seed in [1, 2] {
        let (bytes, first_leaf) = file(seed);
        let leader = trio.leader();
        let follower = leader % 3 + 1;
        let third = (leader + 1) % 3 + 1;
        let mut upload = trio.http(follower).begin_upload("add?cid-version=1", bytes.len());
        let (start, rest) = bytes.split_at(START_BYTES);
        upload.send(start);
        trio.wait_until("the first put", |trio| trio.run(&["has", &first_leaf]).code == 0);
        let (middle, end) = rest.split_at(rest.len() / 2);
        upload.send(middle);
        trio.kill(leader);
        upload.send(end);
        let added = upload.finish().done().remove(0);
        let root = added["Hash"].as_str().unwrap();

        let other = trio.http(third);
        other.rpc("repo/gc").done();
        assert!(other.rpc(&format!("cat?arg={root}")).body == bytes);
        assert_eq!(run_in(trio.dir(), &["add", "--quiet", "--only-hash"], &bytes).text().trim(), root);
        trio.serve(leader);
        assert_eq!(trio.done(&["imports", "ls"]).len(), 0);
    }
}

/// A file of 6 MiB without equal chunks, and the CIDv1 of its first chunk.
pub(crate) fn file(seed: u32) -> (Vec<u8>, String) {
    let bytes =
        (0..1_536).map(|page: u32| (page + (seed << 24)).to_le_bytes().repeat(1_024)).collect::<Vec<_>>().concat();
    let first_leaf = Block::hash(HashCode::Sha2_256, bytes[..1 << 18].to_vec()).cid(Codec::RAW).to_string();
    (bytes, first_leaf)
}

/// So much of a file lets an upload put the first chunk.
pub(crate) const START_BYTES: usize = 4 << 20;
