//! Checks in virtual time that an action result is served only together with its parts.

use blockraft_test_inputs::check_parser;
use build_cache::bazel::Format;
use build_cache::cache::CHUNK_BYTES;
use build_cache::error::Error;
use build_cache::logic::STEPS_MAX;
use build_cache::records::{cost, usage};
use prost::encoding::encode_varint;

use crate::members::{get, hash_of, name_of, names, start, store};

#[tokio::test(start_paused = true)]
async fn a_hit_renews_every_part() {
    let (result, parts) = result_with_every_kind_of_part();
    let [member, other, _] = start((parts.len() as u64 + 4) * cost(0)).await;
    for part in &parts {
        store(&member, &name_of(part), part).await;
    }
    store(&member, "ac/result", &result).await;
    store(&member, "ac/unused", b"").await;
    for round in 0..12 {
        store(&member, &format!("ac/{round}"), b"").await;
        if round < 6 {
            assert_eq!(get(&other, "ac/result").await.unwrap(), result);
        } else {
            assert_eq!(other.size("ac/result").await.unwrap(), result.len() as u64);
        }
    }
    let names = names(&member).await;
    assert!(parts.iter().all(|part| names.contains(&name_of(part))));
    assert!(!names.contains(&"ac/unused".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_result_is_a_miss_while_any_part_is_absent() {
    let (result, parts) = result_with_every_kind_of_part();
    let [member, other, _] = start(1 << 20).await;
    store(&member, "ac/result", &result).await;
    for part in &parts {
        store(&member, &name_of(part), part).await;
    }
    for part in &parts {
        member.delete(&name_of(part)).await.unwrap();
        let clock = member.read(usage).await.unwrap().clock;
        assert!(matches!(get(&other, "ac/result").await, Err(Error::NotFound)), "{}", part.escape_ascii());
        assert!(matches!(other.size("ac/result").await, Err(Error::NotFound)));
        assert_eq!(member.read(usage).await.unwrap().clock, clock, "a miss has renewed an entry");
        store(&member, &name_of(part), part).await;
        assert_eq!(get(&other, "ac/result").await.unwrap(), result);
    }
}

#[tokio::test(start_paused = true)]
async fn a_result_may_need_several_chunks_and_several_commands() {
    let parts = Vec::from_iter((0..=STEPS_MAX).map(|index| index.to_string().into_bytes()));
    let mut result = field(5, &vec![b'x'; CHUNK_BYTES]);
    result.extend(parts.iter().flat_map(|part| field(2, &node(part))));
    let [member, ..] = start(1 << 30).await;
    store(&member, "ac/result", &result).await;
    assert!(matches!(get(&member, "ac/result").await, Err(Error::NotFound)));
    for part in &parts {
        store(&member, &name_of(part), part).await;
    }
    let clock = member.read(usage).await.unwrap().clock;
    assert!(get(&member, "ac/result").await.unwrap() == result);
    assert_eq!(member.read(usage).await.unwrap().clock - clock, parts.len() as u64 + 1);
}

#[tokio::test(start_paused = true)]
async fn a_result_that_no_client_could_use_is_a_miss() {
    let [member, ..] = start(1 << 20).await;
    store(&member, &name_of(b"text"), b"text").await;
    let wrong_size = field(6, &digest(&hash_of(b"text"), 5));
    let wrong_hash = field(6, &digest("text", 4));
    let text_as_tree = field(3, &field(3, &digest_of(b"text")));
    for result in [wrong_size, wrong_hash, text_as_tree] {
        store(&member, "ac/result", &result).await;
        assert!(matches!(get(&member, "ac/result").await, Err(Error::NotFound)), "{}", result.escape_ascii());
    }
}

#[tokio::test(start_paused = true)]
async fn other_entries_are_served_unchecked() {
    let [member, ..] = start(1 << 20).await;
    let (result, _) = result_with_every_kind_of_part();
    let of_ccache = [&[0xcc, 0xac, 1, 0], &result[..]].concat();
    let of_older_ccache = [b"cCrS", &result[..]].concat();
    for entry in [&of_ccache[..], &of_older_ccache, &result[..result.len() - 1], b""] {
        store(&member, "ac/entry", entry).await;
        assert_eq!(get(&member, "ac/entry").await.unwrap(), entry);
    }
    store(&member, &name_of(&result), &result).await;
    assert_eq!(get(&member, &name_of(&result)).await.unwrap(), result);
}

#[test]
fn mutated_messages_are_decoded_or_refused() {
    let (result, parts) = result_with_every_kind_of_part();
    for (format, sample) in [(Format::ActionResult, &result), (Format::Tree, &parts[0]), (Format::Directory, &parts[1])]
    {
        check_parser(&[sample], |bytes| {
            format.parts(bytes).inspect(|parts| assert!(parts.iter().all(|part| part.size > 0))).is_some()
        });
    }
}

/// The result also has an empty output, which nobody uploads. The first parts are a tree and a directory.
fn result_with_every_kind_of_part() -> (Vec<u8>, Vec<Vec<u8>>) {
    let files = ["output", "stdout", "stderr", "in the root", "in a child", "listed", "listed in a child"];
    let [output, stdout, stderr, in_root, in_child, listed, listed_in_child] = files.map(str::as_bytes);
    let tree_child = field(1, &node(in_child));
    let tree_root = [field(1, &node(in_root)), field(2, &node(&tree_child))].concat();
    let tree = [field(1, &tree_root), field(2, &tree_child)].concat();
    let child = field(1, &node(listed_in_child));
    let directory = [field(1, &node(listed)), field(2, &node(&child))].concat();
    let result = [
        field(2, &node(output)),
        field(2, &node(b"")),
        field(3, &field(3, &digest_of(&tree))),
        field(3, &field(5, &digest_of(&directory))),
        field(6, &digest_of(stdout)),
        field(8, &digest_of(stderr)),
    ];
    (result.concat(), [tree, directory, child].into_iter().chain(files.map(Vec::from)).collect())
}

/// A file or a directory with its name.
fn node(content: &[u8]) -> Vec<u8> {
    [field(1, b"name"), field(2, &digest_of(content))].concat()
}

fn digest_of(content: &[u8]) -> Vec<u8> {
    digest(&hash_of(content), content.len())
}

fn digest(hash: &str, size: usize) -> Vec<u8> {
    let mut bytes = field(1, hash.as_bytes());
    bytes.push(2 << 3);
    encode_varint(size as u64, &mut bytes);
    bytes
}

/// Encodes by hand, so that the cache's own message types aren't their own checker.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    let mut bytes = vec![number << 3 | 2];
    encode_varint(content.len() as u64, &mut bytes);
    bytes.extend_from_slice(content);
    bytes
}
