//! Mutated snapshot rows, and mutated headers of the client frames that `hostile` has no samples of.

use std::fmt::Debug;

use blockraft_blocks::{Cid, Codec, HashCode, Multihash};
use blockraft_protocol::client::dag::{PinExtent, PinId};
use blockraft_protocol::client::swarm::{FetchStatus, PrivateKey, SwarmFailureKind, SwarmOperation, SwarmResult};
use blockraft_protocol::client::{
    AnyRequest, BucketOperation, BucketResult, DagChange, DagOperation, DagRequest, DagResponse, DagResult, DumpResult,
    Histogram, InspectionRequest, InspectionResult, OwnerUpdate, PinOptions, PinOwnerAndLifetime, PinRow, PinRows,
    PutProgress, PutProgressRequest, PutStageDurations, PutStageLatencies, UnpinExtentFilter, UnpinOptions,
};
use blockraft_protocol::snapshot::{SnapshotRow, decode_rows, encode_rows};
use blockraft_test_inputs::check_parser;
use blockraft_types::frames::frame::PRELUDE_BYTES;
use blockraft_types::frames::{DecodeError, EncodeError, Frame};
use blockraft_types::{ImportId, LogIndex, Position, RequestSequencer, SessionId, SessionSequenceNumber};
use bytes::Bytes;

#[test]
fn mutated_snapshot_rows_round_trip() {
    let row = |block_refs: &'static str| SnapshotRow {
        multihash: name(),
        length: 300,
        created: AT,
        block_refs: block_refs.into(),
    };
    let samples =
        [encode_rows(&[row("")], b""), encode_rows(&[row("")], b"a"), encode_rows(&[row("b"), row("")], b"a")];
    check_parser(&samples, |bytes| {
        let Ok((rows, clients)) = decode_rows(&Bytes::copy_from_slice(bytes)) else { return false };
        assert_eq!(decode_rows(&encode_rows(&rows, &clients).into()), Ok((rows, clients)));
        true
    });
}

#[test]
fn mutated_dag_requests_and_responses_round_trip() {
    let request_id =
        RequestSequencer::new(SessionId { opened: LogIndex(3), number: 0 }).request_id(SessionSequenceNumber(9));
    let mut update = OwnerUpdate::default();
    (update.quota, update.grant) = (Some(Some(9)), vec!["g".into()]);
    let changes = [
        DagChange::AddPinWith(root(), options(), terms()),
        DagChange::RemovePins(root(), UnpinOptions::new(UnpinExtentFilter::Both).named("n").if_pinned(root())),
        DagChange::SetOwner("o".into(), update),
        DagChange::EndImport(ImportId { opened: LogIndex(7), number: 2 }),
    ];
    let operations = changes.map(|change| DagOperation::InSession { turn: request_id, change: Box::new(change) });
    let operations = operations.into_iter().chain([DagOperation::Survey { after: Some(name()), limit: 9 }]);
    let requests = operations.map(|operation| DagRequest { position: AT, operation });
    round_trips(requests, |request| request.encode(), DagRequest::decode_parts);

    let mut row = PinRow::new(root(), PinExtent::Recursive);
    let mut rows = PinRows::default();
    row.owner = Some("o".into());
    row.expires = Some(7);
    rows.pins = vec![row];
    rows.next = Some("a".into());
    let results = [DagResult::PinRows(rows), DagResult::PinRefused { reason: "r".into() }];
    let responses = results.map(|result| DagResponse::Success { position: AT, result });
    round_trips(responses, |response| response.encode(), DagResponse::decode_parts);
}

#[test]
fn mutated_swarm_requests_and_responses_round_trip() {
    let requests = [
        SwarmOperation::OrderFetchWith { root: root(), options: options(), origins: vec!["o".into()], terms: terms() },
        SwarmOperation::Fetch(PinId { opened: LogIndex(7), number: 2 }),
        SwarmOperation::AddKey("a".into(), PrivateKey::new(vec![200])),
    ];
    round_trips(requests, |request| request.encode(), SwarmOperation::decode_parts);
    let mut status = FetchStatus::default();
    (status.missing, status.asked) = (Some(root()), vec!["p".into()]);
    let results = [SwarmResult::Fetch(Box::new(status)), SwarmResult::failed(SwarmFailureKind::Invalid, "a")];
    round_trips(results.map(|result| (AT, result)), |(at, result)| result.encode(at), SwarmResult::decode_parts);
}

#[test]
fn mutated_operator_requests_and_responses_round_trip() {
    round_trips([BucketOperation::Attach("s3://b".into())], |request| request.encode(), BucketOperation::decode_parts);
    let results = [BucketResult::Status(Box::default()), BucketResult::failed("a")];
    round_trips(results, BucketResult::encode, BucketResult::decode_parts);
    round_trips(
        [InspectionRequest::Scrub(None), InspectionRequest::Bucket],
        InspectionRequest::encode,
        InspectionRequest::decode_parts,
    );
    let results = [InspectionResult::Bucket(Box::default()), InspectionResult::failed("a")];
    round_trips(results, InspectionResult::encode, InspectionResult::decode_parts);
    let blocks = DumpResult::Blocks(vec![Some("ab".into()), None, Some("c".into())]);
    round_trips([blocks], DumpResult::encode, DumpResult::decode_parts);
}

#[test]
fn mutated_put_statistics_round_trip() {
    let request = PutProgressRequest { multihashes: vec![name()] };
    round_trips([request], PutProgressRequest::encode, PutProgressRequest::decode_parts);
    round_trips([PutProgress { delivered_bytes: Some(300) }], PutProgress::encode, PutProgress::decode_parts);
    let stage = PutStageDurations { stage: "entry".into(), times: Histogram { counts: vec![0, 300, 1] } };
    round_trips([PutStageLatencies { stages: vec![stage] }], |times| times.encode(), PutStageLatencies::decode_parts);
}

/// Mutates the headers of the samples, which have the same body, and corrects the length in the prelude.
fn round_trips<T: Clone + PartialEq + Debug>(
    samples: impl IntoIterator<Item = T>,
    encode: impl Fn(T) -> Result<Frame, EncodeError>,
    decode: impl Fn(Bytes, Bytes) -> Result<T, DecodeError>,
) {
    let frames: Vec<_> = samples.into_iter().map(|sample| encode(sample).unwrap().into_parts()).collect();
    let (head, body) = &frames[0];
    check_parser(&frames.iter().map(|(head, _)| &head[PRELUDE_BYTES..]).collect::<Vec<_>>(), |header| {
        let length = (header.len() as u32).to_le_bytes();
        let head = Bytes::from([&head[..4], &length, &head[8..PRELUDE_BYTES], header].concat());
        // A server reads every request with this decoder.
        let _may_be_a_response = AnyRequest::decode_parts(head.clone(), body.clone());
        let Ok(value) = decode(head, body.clone()) else { return false };
        let (head, body) = encode(value.clone()).unwrap().into_parts();
        assert_eq!(decode(head, body), Ok(value));
        true
    });
}

fn name() -> Multihash {
    Multihash::of(HashCode::Sha2_256, b"a")
}

fn root() -> Cid {
    Cid::v1(Codec::RAW, name())
}

fn options() -> PinOptions {
    PinOptions::default().named("n").with_meta("k", "v")
}

fn terms() -> PinOwnerAndLifetime {
    let mut terms = PinOwnerAndLifetime::default();
    (terms.owner, terms.expires) = (Some("o".into()), Some(9));
    terms
}

const AT: Position = Position::ZERO;
