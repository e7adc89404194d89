//! Golden bytes of requests about the bucket, and the status of other releases.

use blockraft_types::NodeId;
use blockraft_types::frames::frame::PRELUDE_BYTES;

use crate::client::bucket::{BucketOperation, BucketPhase, BucketStatus, BucketTraffic, MemberBucketStatus};
use crate::client::bucket_result::BucketResult;

fn status() -> BucketStatus {
    BucketStatus {
        phase: BucketPhase::Attached,
        folder: "/a".to_owned(),
        members: vec![
            MemberBucketStatus::new(NodeId(7), true, None),
            MemberBucketStatus::new(NodeId(8), false, Some("b".into())),
        ],
        backlog_blocks: 11,
        backlog_bytes: 12,
        cold_blocks: 13,
        cold_bytes: 14,
        packs: 15,
        pack_bytes: 16,
        damaged_packs: 17,
        checkpoints: 18,
        last_checkpoint: Some(19),
        has_changed: true,
        checkpoint_wanted: 21,
        checkpoint_done: 22,
        purge_wanted: 23,
        purge_done: 24,
        awaits_adoption: false,
        local_bytes_max: Some(26),
        local_bytes: None,
        paces_puts: true,
        lacking_bytes: Some(27),
        scrub_age: Some(28),
        scrub_period: Some(29),
        last_point: Some(30),
        traffic: BucketTraffic {
            reads: 31,
            cold_reads: 32,
            cache_hits: 33,
            failed_reads: 34,
            evicted_bytes: 35,
            gets: 36,
            puts: 37,
            lists: 38,
            deletes: 39,
            failures: 40,
            read_bytes: 41,
            written_bytes: 42,
        },
    }
}

const STATUS: &[&[u8]] = &[
    &[23, 1, 2, 1, 11, 1, 12, 1, 13, 1, 14, 1, 15, 1, 16, 1, 17, 1, 18, 1, 19, 1, 1, 1, 21, 1, 22, 1, 23, 1, 24],
    &[1, 0, 1, 26, 0, 1, 1, 1, 27, 1, 28, 1, 29, 1, 30, 1, 1, 2, b'/', b'a'],
    &[12, 1, 31, 1, 32, 1, 33, 1, 34, 1, 35, 1, 36, 1, 37, 1, 38, 1, 39, 1, 40, 1, 41, 1, 42, 0],
    &[2, 2, 1, 7, 1, 1, 1, 0, 2, 1, 8, 1, 0, 1, 1, 1, b'b'],
];

#[test]
fn requests_have_golden_bytes() {
    for (request, golden) in [
        (BucketOperation::Status, &[0][..]),
        (BucketOperation::Attach("/a".to_owned()), &[1, 2, b'/', b'a']),
        (BucketOperation::Detach, &[2]),
        (BucketOperation::Checkpoint, &[3]),
        (BucketOperation::Purge, &[4]),
        (BucketOperation::Adopt, &[5]),
        (BucketOperation::Move("/b".to_owned()), &[6, 2, b'/', b'b']),
        (BucketOperation::MoveAcceptingLoss("/b".to_owned()), &[7, 2, b'/', b'b']),
        (BucketOperation::AdoptIfNewest, &[8]),
        (BucketOperation::MoveIfFound("/b".to_owned()), &[9, 2, b'/', b'b']),
    ] {
        let (head, tail) = request.encode().unwrap().into_parts();
        assert_eq!(head[PRELUDE_BYTES..], [&[0, 0, 15], golden].concat());
        assert_eq!(BucketOperation::decode_parts(head, tail).unwrap(), request);
    }
    assert!(BucketOperation::Attach("a".repeat(4_097)).encode().is_err());
}

#[test]
fn results_have_golden_bytes() {
    for (result, golden) in [
        (BucketResult::Status(status().into()), [vec![0], STATUS.concat()].concat()),
        (BucketResult::failed("a"), vec![1, 1, b'a']),
        (BucketResult::unknown("a"), vec![2, 1, b'a']),
    ] {
        let (head, tail) = result.clone().encode().unwrap().into_parts();
        assert_eq!(head[PRELUDE_BYTES..], [vec![0, 0, 0, 13], golden].concat());
        assert_eq!(BucketResult::decode_parts(head, tail).unwrap(), result);
    }
    let (head, tail) = BucketResult::failed(&"€".repeat(9_999)).encode().unwrap().into_parts();
    assert!(matches!(BucketResult::decode_parts(head, tail), Ok(BucketResult::Failed(_))));
}

#[test]
fn the_status_of_an_earlier_release_is_read() {
    let earlier = [&[18], &STATUS[0][1..], &[1, 0, 1, 26, 0, 1, 1, 2, b'/', b'a'], STATUS[2], STATUS[3]].concat();
    let expected = BucketStatus {
        paces_puts: false,
        lacking_bytes: None,
        scrub_age: None,
        scrub_period: None,
        last_point: None,
        ..status()
    };
    assert_eq!(postcard::from_bytes::<BucketStatus>(&earlier).unwrap(), expected);
}

#[test]
fn the_status_of_a_later_release_is_read() {
    type Fields = (Vec<Option<u64>>, Vec<Option<String>>);
    let mut later: (Fields, Fields, Vec<Fields>) = postcard::from_bytes(&STATUS.concat()).unwrap();
    later.0.0[0] = Some(99);
    for (numbers, texts) in [&mut later.0, &mut later.1].into_iter().chain(&mut later.2) {
        numbers.push(Some(42));
        texts.push(Some("new".to_owned()));
    }
    let bytes = postcard::to_vec(&later).unwrap();
    let read: (BucketStatus, _) = postcard::take_from_bytes(&bytes).unwrap();
    assert_eq!((read.0, read.1.len()), (BucketStatus { phase: BucketPhase::Unknown, ..status() }, 0));
}
