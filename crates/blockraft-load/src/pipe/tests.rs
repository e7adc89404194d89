use blockraft_blocks::{Block, BlockStore, HashCode};
use blockraft_client::{Client, ClientConfig};
use blockraft_transport_quic::ClientConnection;
use blockraft_types::Position;
use blockraft_wire::client::{
    Answer, GiveUpReason, Operation, PutOutcome, Refusal, Request, Response, UnverifiedBlock,
};
use bytes::Bytes;

use super::{Disks, LARGE_BYTES_MIN, Pipe, Storage, answered, copy_header, read_copy};

async fn open(folder: &tempfile::TempDir, storage: Storage) -> (ClientConfig, Vec<Disks>) {
    let pipe = Pipe::open_with(folder.path(), 3, storage).await.unwrap();
    let disks = pipe.receivers.iter().map(|receiver| receiver.disks.clone()).collect();
    tokio::spawn(pipe.serve());
    (ClientConfig::load(&folder.path().join("client")).unwrap(), disks)
}

#[tokio::test]
async fn an_answered_put_is_in_the_stores_of_a_majority() {
    for storage in [Storage::Segments, Storage::Naive] {
        let folder = tempfile::tempdir().unwrap();
        let (config, disks) = open(&folder, storage).await;
        let client = Client::connect(config).await.unwrap();
        let block = Block::hash(HashCode::Sha2_256, "hello");
        client.put(block.clone()).await.unwrap();
        let mut copies = 0;
        for disks in disks {
            copies += usize::from(disks.get(*block.multihash()).await.unwrap().is_some());
        }
        assert!(2 <= copies, "{storage:?}: {copies}");
        client.close().await;
    }
}

#[tokio::test]
async fn a_put_that_only_one_receiver_can_store_is_not_answered() {
    let folder = tempfile::tempdir().unwrap();
    let (config, disks) = open(&folder, Storage::Segments).await;
    let put = |content: &'static str| {
        let operation = Operation::Put { blocks: vec![Block::hash(HashCode::Sha2_256, content).into()] };
        Request { position: Position::default(), operation }.encode().unwrap().into_parts()
    };
    let first = config.members.first().unwrap();
    let connection = ClientConnection::connect(&first.address, &config.credentials, config.cluster).await.unwrap();
    let (header, body) = put("while all three can");
    connection.request(header, body).await.unwrap();
    for disks in disks.iter().skip(1) {
        let Disks::Segments(store) = disks else { panic!("it was opened with segments") };
        store.close().await.unwrap();
    }
    let (header, body) = put("when only one can");
    connection.request(header, body).await.unwrap_err();
}

#[test]
fn a_copy_that_changed_on_the_way_is_none() {
    let blocks = vec![Block::hash(HashCode::Sha2_256, "as it was sent").into()];
    let operation = Operation::Put { blocks: blocks.clone() };
    let (header, body) = Request { position: Position::default(), operation }.encode().unwrap().into_parts();
    let header = copy_header(&header, &blocks);
    assert_eq!(read_copy(header.clone(), body.clone()).unwrap().len(), 1);
    assert!(read_copy(header.clone(), Bytes::from(vec![0; body.len()])).is_none());
    assert!(read_copy(Bytes::new(), body).is_none());
}

#[tokio::test]
async fn a_put_by_name_is_answered_only_for_a_stored_block() {
    let folder = tempfile::tempdir().unwrap();
    let (config, disks) = open(&folder, Storage::Segments).await;
    let address = &config.members.first().unwrap().address;
    let connection = ClientConnection::connect(address, &config.credentials, config.cluster).await.unwrap();
    let put = async |block: UnverifiedBlock| {
        let operation = Operation::Put { blocks: vec![block] };
        let (header, body) = Request { position: Position::default(), operation }.encode().unwrap().into_parts();
        let (header, body) = connection.request(header, body).await.unwrap();
        Response::decode_parts(header, body).unwrap()
    };
    let block = Block::hash(HashCode::Sha2_256, vec![7; LARGE_BYTES_MIN]);
    let name = UnverifiedBlock { multihash: *block.multihash(), bytes: Bytes::new() };
    let refusal = Refusal::GiveUp { reason: GiveUpReason::HashMismatch { number: 0 } };
    assert_eq!(put(name.clone()).await, Response::Refused(refusal));
    disks.first().unwrap().put(vec![block.clone().into()]).await.unwrap();
    for again in [name, block.into()] {
        assert_eq!(put(again).await, answered(Answer::Put { outcomes: vec![PutOutcome::AlreadyPresent] }));
    }
}
