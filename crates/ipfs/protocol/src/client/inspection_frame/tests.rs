//! Golden bytes of inspections, and the health of a later release.

use blockraft_blocks::{HashCode, Multihash};
use blockraft_types::NodeId;

use crate::client::cluster_time::ClusterTime;
use crate::client::health::{NodeHealth, StoreHealth};
use crate::client::inspection::{InspectionRequest, InspectionResult, ScrubCursor, ScrubPage, SettingStatus};
use crate::client::leadership::{LeaderTransfer, LeaderTransferRefusal};

const HEALTH: NodeHealth = NodeHealth {
    store: StoreHealth::Full,
    free_bytes: Some(3),
    damaged: 4,
    repaired: 5,
    unrepairable: 6,
    lacks_copies: true,
    last_scrub: Some(7),
    scrub_blocks: None,
    snapshot_blocks: Some(8),
    is_shutting_down: false,
    unrepairable_digest: None,
};

#[test]
fn inspections_and_results_have_golden_bytes() {
    let next = Some(ScrubCursor { begun: 7, checked: 8, after: None });
    let key = Multihash::wrap(HashCode::Sha2_256, &[7; 32]).unwrap();
    let setting = [&[14_u8, 9, 34, 0x12, 32][..], &[7; 32]].concat();
    for (request, golden) in [
        (InspectionRequest::Health, &[0][..]),
        (InspectionRequest::Scrub(next), &[1, 1, 7, 8, 0]),
        (InspectionRequest::Bucket, &[14, 2]),
        (InspectionRequest::BucketFailure(None), &[14, 3, 0]),
        (InspectionRequest::Time, &[14, 5]),
        (InspectionRequest::Report, &[14, 6]),
        (InspectionRequest::TransferLeadership(None), &[14, 7, 0]),
        (InspectionRequest::TransferLeadership(Some(NodeId(7))), &[14, 7, 1, 7]),
        (InspectionRequest::TrustsLoopback, &[14, 8]),
        (InspectionRequest::Setting(key), &setting[..]),
    ] {
        let (head, tail) = request.encode().unwrap().into_parts();
        assert!(head.ends_with(golden), "{head:?}");
        assert_eq!(InspectionRequest::decode_parts(head, tail).unwrap(), request);
    }
    let page = ScrubPage { checked: 5, repaired: 4, unrepairable: Vec::new(), next };
    for (result, golden) in [
        (InspectionResult::Health(HEALTH), &[0, 9, 1, 2, 1, 3, 1, 4, 1, 5, 1, 6, 1, 1, 1, 7, 0, 1, 8][..]),
        (InspectionResult::Health(NodeHealth { is_shutting_down: true, ..HEALTH }), &[1, 7, 0, 1, 8, 1, 1]),
        (InspectionResult::Health(NodeHealth { unrepairable_digest: Some(9), ..HEALTH }), &[1, 7, 0, 1, 8, 0, 1, 9]),
        (InspectionResult::Scrubbed(page), &[1, 5, 4, 0, 1, 7, 8, 0]),
        (InspectionResult::failed("a"), &[2, 1, b'a']),
        (InspectionResult::failed(&"€".repeat(9_999)), &[]),
        (InspectionResult::Bucket(Box::default()), &[]),
        (InspectionResult::bucket_failure("a"), &[12, 4, 1, b'a']),
        (InspectionResult::Time(Some(ClusterTime::new(7, 8))), &[12, 6, 1, 7, 8]),
        (InspectionResult::Leadership(Ok(LeaderTransfer::Changed(NodeId(7)))), &[12, 8, 0, 0, 7]),
        (InspectionResult::Leadership(Ok(LeaderTransfer::AlreadySo(NodeId(7)))), &[12, 8, 0, 1, 7]),
        (InspectionResult::Leadership(Err(LeaderTransferRefusal::NotLeader)), &[12, 8, 1, 0]),
        (InspectionResult::Leadership(Err(LeaderTransferRefusal::NotAMember(NodeId(7)))), &[12, 8, 1, 1, 7]),
        (InspectionResult::Leadership(Err(LeaderTransferRefusal::NotAVoter(NodeId(7)))), &[12, 8, 1, 2, 7]),
        (InspectionResult::Leadership(Err(LeaderTransferRefusal::Down(NodeId(7)))), &[12, 8, 1, 3, 7]),
        (InspectionResult::Leadership(Err(LeaderTransferRefusal::DiskFull(NodeId(7)))), &[12, 8, 1, 4, 7]),
        (InspectionResult::Leadership(Err(LeaderTransferRefusal::Behind(NodeId(7)))), &[12, 8, 1, 5, 7]),
        (InspectionResult::Leadership(Err(LeaderTransferRefusal::NoCandidate)), &[12, 8, 1, 6]),
        (InspectionResult::Leadership(Err(LeaderTransferRefusal::NotElected(NodeId(7)))), &[12, 8, 1, 7, 7]),
        (InspectionResult::TrustsLoopback(true), &[12, 9, 1]),
        (InspectionResult::Setting(SettingStatus::InForce), &[12, 10, 0]),
        (InspectionResult::Setting(SettingStatus::Loading), &[12, 10, 1]),
        (InspectionResult::Setting(SettingStatus::Unusable), &[12, 10, 2]),
        (InspectionResult::Setting(SettingStatus::Unconfirmed), &[12, 10, 3]),
    ] {
        let (head, tail) = result.clone().encode().unwrap().into_parts();
        assert!(head.ends_with(golden), "{head:?}");
        assert_eq!(InspectionResult::decode_parts(head, tail).unwrap(), result);
    }
}

#[test]
fn the_health_of_a_later_release_is_read() {
    let later = [12, 1, 99, 1, 3, 1, 4, 1, 5, 1, 6, 1, 1, 1, 7, 0, 1, 8, 0, 0, 1, 42];
    let read: (NodeHealth, _) = postcard::take_from_bytes(&later).unwrap();
    assert_eq!((read.0, read.1.len()), (NodeHealth { store: StoreHealth::Unknown, ..HEALTH }, 0));
}
