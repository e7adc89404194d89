//! Single blocks.

use serde_json::json;

use crate::rpc::tests::client::serve;

#[tokio::test]
async fn blocks_are_put_read_measured_and_removed() {
    let served = serve().await;
    let put = served.upload("block/put", &[("", b"hello world"), ("", b"other")]).await.lines();
    let key = "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e";
    assert_eq!(put[0], json!({ "Key": key, "Size": 11 }));
    assert_eq!(put[1]["Size"], 5);
    let get = served.post(&format!("block/get?arg=/ipfs/{key}")).await;
    assert_eq!(get.text(), "hello world");
    assert!(get.head.contains("application/vnd.ipld.raw") && get.head.contains("x-stream-output: 1"), "{}", get.head);
    assert_eq!(served.post(&format!("block/stat?arg={key}")).await.json(), put[0]);
    assert_eq!(served.post("block/get?arg=bafkqabtimvwgy3yk").await.text(), "hello\n", "bytes inside of the CID");

    let other = put[1]["Key"].as_str().unwrap();
    let removed = served.post(&format!("block/rm?arg={key}&arg={other}")).await.lines();
    assert_eq!(removed, [json!({ "Hash": key }), json!({ "Hash": other })]);
    let again = served.post(&format!("block/rm?arg={key}")).await.json();
    assert_eq!(again, json!({ "Hash": key, "Error": format!("ipld: could not find {key}") }));
    assert_eq!(served.post(&format!("block/rm?arg={key}&force=true")).await.json(), json!({ "Hash": key }));
    assert!(served.post(&format!("refs?arg={key}")).await.failure().contains("could not find"));
}

#[tokio::test]
async fn a_block_gets_the_name_that_the_client_wants() {
    let served = serve().await;
    for (options, start) in [
        ("", "bafkrei"),
        ("?cid-codec=dag-cbor", "bafyrei"),
        ("?format=v0", "Qm"),
        ("?format=protobuf&mhtype=sha2-256&mhlen=-1", "bafybei"),
        ("?mhtype=blake3&mhlen=32", "bafkr4i"),
    ] {
        let key =
            served.upload(&format!("block/put{options}"), &[("", b"\x0a\x02\x08\x01")]).await.json()["Key"].clone();
        assert!(key.as_str().unwrap().starts_with(start), "{options}: {key}");
    }
    for bad in ["mhtype=md5", "mhlen=20", "cid-codec=odd", "format=v0&mhtype=blake3"] {
        assert_eq!(served.upload(&format!("block/put?{bad}"), &[("", b"x")]).await.status, 400, "{bad}");
    }
}

#[tokio::test]
async fn a_block_that_no_peer_takes_is_refused_before_it_is_stored() {
    let served = serve().await;
    let long = vec![1; (2 << 20) + 1];
    let refused = served.upload("block/put", &[("", &long)]).await.failure();
    assert!(refused.contains("produced block is over 2MiB"), "{refused}");
    assert_eq!(served.upload("block/put", &[("", &long[1..])]).await.json()["Size"], 2 << 20);
    assert_eq!(served.post("repo/stat").await.json()["NumObjects"], 1);
}
