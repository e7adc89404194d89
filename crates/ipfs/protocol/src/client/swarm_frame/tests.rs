//! Golden bytes of requests about the IPFS network.

use blockraft_blocks::Cid;
use blockraft_types::frames::frame::PRELUDE_BYTES;
use blockraft_types::{LogIndex, NodeId, Position, Term};

use crate::client::dag::{PinId, PinProgress};
use crate::client::owner::PinOwnerAndLifetime;
use crate::client::pin_options::PinOptions;
use crate::client::swarm::{
    FetchPhase, FetchStatus, IpnsKey, ORIGINS_MAX, PRIVATE_KEY_BYTES_MAX, PrivateKey, SwarmFailureKind, SwarmOperation,
    SwarmResult,
};

const PIN: PinId = PinId { opened: LogIndex(7), number: 8 };

fn root() -> Cid {
    "bafkqaaa".parse().unwrap()
}

fn key() -> IpnsKey {
    IpnsKey { name: Some("a".into()), id: "k".into(), reference: None }
}

fn fetch_request(origins: Vec<String>) -> SwarmOperation {
    SwarmOperation::OrderFetch { root: root(), options: PinOptions::default(), origins }
}

#[test]
fn requests_have_golden_bytes() {
    let lifetime_seconds = Some(9);
    let ttl_seconds = None;
    for (request, golden) in [
        (fetch_request(vec!["o".into()]), &[0, 4, 1, 0x55, 0, 0, 1, 0, 0, 0, 0, 1, 1, b'o'][..]),
        (SwarmOperation::Fetch(PIN), &[1, 7, 8]),
        (SwarmOperation::FetchOf(root(), PinOptions::default()), &[2, 4, 1, 0x55, 0, 0, 1, 0, 0, 0, 0]),
        (SwarmOperation::Keys(Some(key())), &[3, 1, 1, 1, b'a', 1, b'k', 0]),
        (SwarmOperation::AddKey("a".into(), PrivateKey::new(vec![200])), &[4, 1, b'a', 1, 1, 200]),
        (SwarmOperation::ExportKey("a".into()), &[5, 1, b'a']),
        (SwarmOperation::RemoveKey("a".into()), &[6, 1, b'a']),
        (
            SwarmOperation::Publish { key: "a".into(), reference: "r".into(), lifetime_seconds, ttl_seconds },
            &[7, 1, b'a', 1, b'r', 1, 9, 0],
        ),
        (SwarmOperation::Unpublish("a".into()), &[8, 1, b'a']),
        (SwarmOperation::Resolve { name: "k".into(), may_be_cached: true }, &[9, 1, b'k', 1]),
        (
            SwarmOperation::OrderFetchWith {
                root: root(),
                options: PinOptions::default(),
                origins: vec!["o".into()],
                terms: PinOwnerAndLifetime { owner: Some("a".into()), expires: Some(9), created: None },
            },
            &[10, 4, 1, 0x55, 0, 0, 1, 0, 0, 0, 0, 1, 1, b'o', 1, 1, b'a', 1, 9, 0],
        ),
        (
            SwarmOperation::PublishWith {
                key: "a".into(),
                reference: "r".into(),
                lifetime_seconds,
                ttl_seconds,
                sequence: Some(7),
                allows_offline: true,
            },
            &[11, 1, b'a', 1, b'r', 1, 9, 0, 1, 7, 1],
        ),
        (SwarmOperation::SetPeerKey(PrivateKey::new(vec![200]).unwrap()), &[12, 1, 200]),
        (SwarmOperation::RenameKey { old: "a".into(), new: "b".into() }, &[13, 1, b'a', 1, b'b']),
    ] {
        let (head, tail) = request.encode().unwrap().into_parts();
        assert_eq!(head[PRELUDE_BYTES..], [&[0, 0, 16], golden].concat());
        assert_eq!(SwarmOperation::decode_parts(head, tail).unwrap(), request);
    }
}

#[test]
fn results_have_golden_bytes() {
    let fetch = |phase| SwarmResult::Fetch(Box::new(FetchStatus { phase, ..FetchStatus::default() }));
    let stuck = FetchStatus {
        phase: FetchPhase::Running(NodeId(3)),
        progress: Some(PinProgress { blocks: 4, bytes: 5, wanted: 6 }),
        missing: Some(root()),
        asked: vec!["p".into()],
    };
    for (result, golden) in [
        (SwarmResult::failed(SwarmFailureKind::Invalid, "a"), &[0, 0, 1, b'a'][..]),
        (SwarmResult::failed(SwarmFailureKind::Off, ""), &[0, 1, 0]),
        (SwarmResult::failed(SwarmFailureKind::Absent, ""), &[0, 2, 0]),
        (SwarmResult::failed(SwarmFailureKind::Unreachable, ""), &[0, 3, 0]),
        (SwarmResult::failed(SwarmFailureKind::Failed, ""), &[0, 4, 0]),
        (SwarmResult::Ordered(PIN), &[1, 7, 8]),
        (fetch(FetchPhase::Gone), &[2, 0, 0, 0, 0]),
        (fetch(FetchPhase::Complete), &[2, 1, 0, 0, 0]),
        (fetch(FetchPhase::Unordered), &[2, 2, 0, 0, 0]),
        (SwarmResult::Fetch(Box::new(stuck)), &[2, 3, 3, 1, 4, 5, 6, 1, 4, 1, 0x55, 0, 0, 1, 1, b'p']),
        (fetch(FetchPhase::Failed("a".into())), &[2, 4, 1, b'a', 0, 0, 0]),
        (SwarmResult::Keys(vec![key()]), &[3, 1, 1, 1, b'a', 1, b'k', 0]),
        (SwarmResult::Key(key()), &[4, 1, 1, b'a', 1, b'k', 0]),
        (SwarmResult::PrivateKey(PrivateKey::new(vec![200]).unwrap()), &[5, 1, 200]),
        (SwarmResult::Resolved { path: "p".into(), ttl_seconds: 9 }, &[6, 1, b'p', 9]),
    ] {
        let position = Position { term: Term(1), index: LogIndex(1) };
        let (head, tail) = result.clone().encode(position).unwrap().into_parts();
        assert_eq!(head[PRELUDE_BYTES..], [&[0, 1, 1, 14], golden].concat());
        assert_eq!(SwarmResult::decode_parts(head, tail).unwrap(), (position, result));
    }
}

#[test]
fn requests_are_bounded() {
    assert!(fetch_request(vec![String::new(); ORIGINS_MAX]).encode().is_ok());
    assert!(fetch_request(vec![String::new(); ORIGINS_MAX + 1]).encode().is_err());
    assert!(SwarmOperation::ExportKey("a".repeat(32 << 10)).encode().is_err());
    assert_eq!(PrivateKey::new(vec![0; PRIVATE_KEY_BYTES_MAX + 1]), None);
}

#[test]
fn debug_output_has_no_key() {
    let printed = format!("{:?}", SwarmOperation::AddKey("a".into(), PrivateKey::new(vec![123; 4])));
    assert_eq!(printed, r#"AddKey("a", Some(PrivateKey(..)))"#);
}
