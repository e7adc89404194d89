//! Pins.

use blockraft_blocks::Cid;
use blockraft_catalog::{DagNodeId, Label, Notes, PinRoot};
use blockraft_node::{PinError, PinExtent, PinOptions};
use serde_json::json;

use crate::rpc::tests::client::{Served, serve};
use crate::tests::settle::WATCHDOG;

/// Adds a file of several blocks without a pin, and tells the root and a block below.
async fn add(served: &Served, bytes: &[u8]) -> (String, String) {
    let root = served.upload("add?pin=false&chunker=size-10", &[("", bytes)]).await.json()["Hash"].clone();
    let root = root.as_str().unwrap().to_owned();
    let below = served.post(&format!("refs?arg={root}")).await.lines()[0]["Ref"].as_str().unwrap().to_owned();
    (root, below)
}

#[tokio::test]
async fn pins_are_set_listed_and_taken_away() {
    let served = serve().await;
    let (root, below) = add(&served, b"a file of more than ten bytes").await;
    let not_pinned = served.post(&format!("pin/ls?arg={root}")).await.failure();
    assert_eq!(not_pinned, format!("path '/ipfs/{root}' is not pinned"));

    let kind = async |cid: &str| served.post(&format!("pin/ls?arg={cid}")).await.json()["Keys"][cid]["Type"].clone();
    assert_eq!(served.post(&format!("pin/add?arg={root}&recursive=false")).await.json(), json!({ "Pins": [root] }));
    assert_eq!(kind(&root).await, "direct");
    assert_eq!(served.post(&format!("pin/add?arg=/ipfs/{root}&name=x")).await.json(), json!({ "Pins": [root] }));
    assert_eq!(kind(&root).await, "recursive");
    assert_eq!(kind(&below).await, format!("indirect through {root}"));
    let direct = served.post(&format!("pin/add?arg={root}&recursive=false")).await.failure();
    assert!(direct.contains("already pinned recursively"), "{direct}");

    let all = served.post("pin/ls").await.json();
    assert_eq!((&all["Keys"][&root]["Type"], &all["Keys"][&below]["Type"]), (&json!("recursive"), &json!("indirect")));
    let lines = served.post("pin/ls?type=recursive&stream=true&names=true").await.lines();
    assert_eq!(lines, [json!({ "Cid": root, "Type": "recursive", "Name": "x" })]);
    assert_eq!(served.post("pin/ls?type=direct").await.json(), json!({ "Keys": {} }));
    let named = json!({ "Keys": { &root: { "Type": "recursive", "Name": "x" } } });
    assert_eq!(served.post("pin/ls?name=x").await.json(), named);
    assert_eq!(served.post(&format!("pin/ls?names=true&arg={root}")).await.json(), named);
    assert_eq!(served.post("pin/ls?name=y").await.json(), json!({ "Keys": {} }));

    for (cid, reason) in [(&root, "pinned: recursive".to_owned()), (&below, format!("pinned via {root}"))] {
        assert_eq!(served.post(&format!("block/rm?arg={cid}")).await.json(), json!({ "Hash": cid, "Error": reason }));
    }
    assert_eq!(served.post(&format!("pin/rm?arg={root}")).await.json(), json!({ "Pins": [root] }));
    for cid in [&root, &below] {
        let again = served.post(&format!("pin/rm?arg={cid}")).await.failure();
        assert_eq!(again, "not pinned or pinned indirectly");
    }
}

fn dag_node(cid: &str) -> DagNodeId {
    DagNodeId::of(&cid.parse::<Cid>().unwrap()).unwrap()
}

#[tokio::test]
async fn a_block_is_pinned_through_the_oldest_complete_pin_without_a_walk() {
    let served = serve().await;
    // The files share their first block.
    let (gap, below) = add(&served, b"a file of blocks that get lost").await;
    let lost = served.post(&format!("refs?arg={gap}")).await.lines()[1]["Ref"].clone();
    served.post(&format!("block/rm?arg={}", lost.as_str().unwrap())).await.json();
    let incomplete = served
        .node
        .pin_set()
        .pin_request(PinRoot::any(dag_node(&gap)), Label::default(), Notes::default())
        .await
        .unwrap()
        .pin;
    let advanced = served.node.advance_pin(incomplete, WATCHDOG).await;
    assert!(matches!(advanced, Err(PinError::Incomplete { .. })), "{advanced:?}");

    let mut roots = [add(&served, b"a file of few words").await.0, add(&served, b"a file of many words").await.0];
    // A walk begins with the least root.
    roots.sort_by_key(|root| core::cmp::Reverse(dag_node(root)));
    for root in &roots {
        served.post(&format!("pin/add?arg={root}&name=x")).await.json();
    }
    let kind = served.post(&format!("pin/ls?arg={below}")).await.json()["Keys"][&below]["Type"].clone();
    assert_eq!(kind, format!("indirect through {}", roots[0]));
    let kept = served.post(&format!("block/rm?arg={below}")).await.json();
    assert_eq!(kept["Error"], format!("pinned via {}", roots[0]));
}

#[tokio::test]
async fn a_pin_moves_to_a_new_root() {
    let served = serve().await;
    let ((old, _), (new, _)) =
        (add(&served, b"the old file, somewhat long").await, add(&served, b"the new file, also long").await);
    assert!(served.post(&format!("pin/update?arg={old}&arg={new}")).await.failure().contains("not recursively pinned"));
    served.post(&format!("pin/add?arg={old}")).await.json();
    assert_eq!(served.post(&format!("pin/update?arg={old}&arg={new}")).await.json(), json!({ "Pins": [old, new] }));
    let pins = served.post("pin/ls?type=recursive").await.json();
    assert_eq!(pins["Keys"].as_object().unwrap().keys().collect::<Vec<_>>(), [&new]);
    assert!(served.post("pin/verify").await.lines().is_empty());
    assert_eq!(served.post("pin/verify?verbose=true").await.json(), json!({ "Cid": new, "Ok": true, "BadNodes": [] }));
}

#[tokio::test]
async fn a_dag_with_a_missing_block_is_not_pinned() {
    let served = serve().await;
    let (root, below) = add(&served, b"a file of more than ten bytes").await;
    served.post(&format!("block/rm?arg={below}")).await.json();
    let refused = served.post(&format!("pin/add?arg={root}")).await.failure();
    // Blocks have no CID version in the catalog.
    assert!(refused.starts_with("block was not found locally (offline): ipld: could not find Qm"), "{refused}");
    assert_eq!(served.post("pin/ls").await.json(), json!({ "Keys": {} }));
}

#[tokio::test]
async fn the_command_line_of_kubo_sends_a_list_of_arguments() {
    let served = serve().await;
    let first = add(&served, b"the first file, with blocks").await.0;
    let second = add(&served, b"the second file, with blocks").await.0;
    let third = add(&served, b"the third file, with blocks").await.0;
    // The first line comes as an argument of the address.
    let command = format!("pin/add?arg={first}");
    for rest in [format!("{second}\n{third}\n"), format!("{second}\r\n{third}")] {
        let pinned = served.upload(&command, &[("stdin", rest.as_bytes())]).await.json();
        assert_eq!(pinned, json!({ "Pins": [first, second, third] }));
    }
    let all = [&first, &second, &third].map(|cid| format!("{cid}\n")).concat();
    let removed = served.upload("pin/rm", &[("stdin", all.as_bytes())]).await.json();
    assert_eq!(removed, json!({ "Pins": [first, second, third] }));
    assert!(served.upload("pin/rm", &[("stdin", b"\n")]).await.failure().contains("required"));
    assert!(served.upload("pin/rm", &[("stdin", b"\xff")]).await.failure().contains("not valid UTF-8"));
    assert!(served.upload("pin/rm", &[("stdin", &vec![b'x'; 2 << 20])]).await.failure().contains("1048576 bytes"));
    assert!(served.upload("pin/rm", &[("stdin", &b"x\n".repeat(40_000))]).await.failure().contains("32768 arguments"));
}

#[tokio::test]
async fn hundreds_of_arguments_fit_into_an_address() {
    let served = serve().await;
    let root = served.upload("add?cid-version=1", &[("", b"a file")]).await.json()["Hash"].clone();
    let arguments = vec![format!("arg={}", root.as_str().unwrap()); 500].join("&");
    let listed = served.post(&format!("pin/ls?stream=true&{arguments}")).await.lines();
    assert!(listed.len() == 500 && listed.iter().all(|line| line["Cid"] == root));
}

#[tokio::test]
async fn an_upload_names_its_pin() {
    let served = serve().await;
    let added = served.upload("add?pin-name=photos", &[("may", b"a file")]).await.json();
    let root = added["Hash"].as_str().unwrap();
    let listed = served.post("pin/ls?names=true").await.json();
    assert_eq!(listed, json!({ "Keys": { root: { "Type": "recursive", "Name": "photos" } } }));
}

#[tokio::test]
async fn a_pin_moves_to_and_from_identity_roots() {
    let served = serve().await;
    let (root, _) = add(&served, b"a file of more than ten bytes").await;
    served.post(&format!("pin/add?arg={root}")).await.json();
    // A CID of DAG-CBOR that holds one link.
    let around = |cid: &Cid| {
        let link = cid.to_bytes();
        let length = u8::try_from(link.len()).unwrap();
        Cid::from_bytes(&[vec![1, 0x71, 0, length + 5, 0xd8, 42, 0x58, length + 1, 0], link].concat()).unwrap()
    };
    let inline = around(&root.parse().unwrap());
    let outer = around(&inline).to_string();
    let inner = inline.to_string();
    served.post(&format!("pin/update?arg={root}&arg={inner}")).await.json();
    served.post(&format!("pin/update?arg={inner}&arg={outer}")).await.json();
    let all = served.post("pin/ls").await.json();
    assert_eq!([&outer, &inner, &root].map(|cid| &all["Keys"][cid]["Type"]), ["recursive", "indirect", "indirect"]);
    for cid in [&inner, &root] {
        let listed = served.post(&format!("pin/ls?arg={cid}")).await.json();
        assert_eq!(listed["Keys"][cid]["Type"], format!("indirect through {outer}"));
    }
    let verified = served.post("pin/verify?verbose=true").await.lines();
    assert_eq!(verified, [json!({ "Cid": outer, "Ok": true, "BadNodes": [] })]);
    served.post(&format!("pin/update?arg={outer}&arg={root}")).await.json();
    let listed = served.post("pin/ls?type=recursive").await.json();
    assert_eq!(listed, json!({ "Keys": { root: { "Type": "recursive", "Name": "" } } }));
}

#[tokio::test]
async fn a_recursive_pin_leaves_direct_pins_with_names() {
    let served = serve().await;
    let (root, _) = add(&served, b"a file of more than ten bytes").await;
    served.post(&format!("pin/add?arg={root}&recursive=false&name=mine")).await.json();
    served.post(&format!("pin/add?arg={root}")).await.json();
    assert_eq!(served.post("pin/ls?type=direct&names=true").await.json()["Keys"][&root]["Name"], "mine");
    assert_eq!(served.post("pin/ls").await.text().matches(root.as_str()).count(), 1);
}

#[tokio::test]
async fn no_other_name_or_type_hides_a_mark() {
    let served = serve().await;
    for recursive in [true, false] {
        let (root, _) = add(&served, b"a file of more than ten bytes").await;
        served.post(&format!("pin/add?arg={root}&name=public/report&recursive={recursive}")).await.json();
        let private = PinOptions::default().named("private/report").exact_cid();
        served.node.pin_set().add(&root.parse().unwrap(), &private).await.unwrap();
        for (query, name) in [("names", "public"), ("name=public/", "public"), ("name=priv", "private")] {
            for argument in [String::new(), format!("&arg={root}")] {
                let listed = served.post(&format!("pin/ls?{query}{argument}")).await.json();
                assert_eq!(listed["Keys"][&root]["Name"], format!("{name}/report"), "{query}{argument}");
            }
        }
        served.post(&format!("pin/rm?arg={root}")).await.json();
    }
}

#[tokio::test]
async fn a_new_name_replaces_only_public_names_and_shortens_no_life() {
    let served = serve().await;
    let (root, _) = add(&served, b"a file of more than ten bytes").await;
    let pins = async || {
        let pins = served.node.pin_set().of(&root.parse().unwrap()).await.unwrap();
        Vec::from_iter(pins.iter().map(|pin| format!("{}:{:?}", pin.name, pin.expires)))
    };
    for name in ["backup", "public/a", "public/a", "", "public/b"] {
        served.post(&format!("pin/add?arg={root}&name={name}")).await.json();
    }
    assert_eq!(pins().await, ["backup:None", ":None", "public/b:None"]);
    served.post(&format!("pin/add?arg={root}&name=private&expire-in=1h")).await.json();
    assert_eq!(pins().await, ["backup:None", ":None", "private:None"]);
}

#[tokio::test]
async fn arguments_are_listed_as_by_kubo() {
    let served = serve().await;
    let (root, below) = add(&served, b"a file of more than ten bytes").await;
    served.post(&format!("pin/add?arg={below}&recursive=false")).await.json();
    let refused = served.post(&format!("pin/ls?arg={below}&arg={root}")).await.failure();
    assert_eq!(refused, format!("path '/ipfs/{root}' is not pinned"));
    served.post(&format!("pin/add?arg={root}")).await.json();
    let indirect = format!("pin/ls?type=indirect&stream=true&arg={below}");
    let line = json!({ "Cid": below, "Type": format!("indirect through {root}") });
    assert_eq!(served.post(&indirect).await.lines(), [line]);
    served.post(&format!("pin/add?arg={below}")).await.json();
    assert!(served.post(&indirect).await.failure().ends_with("is not pinned"));
}

#[tokio::test]
async fn names_move_with_their_pins() {
    let served = serve().await;
    let old = add(&served, b"the old file, long").await.0;
    let new = add(&served, b"the new file, long").await.0;
    for name in ["b", "", "a"] {
        served.post(&format!("pin/add?arg={old}&name={name}")).await.json();
    }
    served.post(&format!("pin/update?arg={old}&arg={new}")).await.json();
    let moved = served.node.pin_set().of(&new.parse().unwrap()).await.unwrap();
    assert_eq!(moved.iter().filter(|pin| !pin.name.as_str().is_empty()).count(), 2);
    let lines = served.post("pin/ls?type=recursive&stream=true&names=true").await.lines();
    assert_eq!(lines, [json!({ "Cid": new, "Type": "recursive", "Name": "a" })]);
}

#[tokio::test]
async fn progress_counts_blocks() {
    for name in ["", "x"] {
        let served = serve().await;
        let (root, _) = add(&served, b"a file of more than ten bytes").await;
        let lines = served.post(&format!("pin/add?arg={root}&progress=true&name={name}")).await.lines();
        assert_eq!(lines.last().unwrap()["Progress"], 4, "{name:?}");
    }
}

#[tokio::test]
async fn a_pin_without_a_name_is_known_to_the_blocks_below() {
    let served = serve().await;
    served.upload("add?pin-name=first", &[("", b"the first gradual pin")]).await.json();
    let (root, below) = add(&served, b"a file of more than ten bytes").await;
    served.post(&format!("pin/add?arg={root}")).await.json();
    let cover = served.node.pin_set().covering(dag_node(&below).multihash, None, 10).await.unwrap().value;
    assert_eq!(cover.pins.iter().map(|pin| pin.root.dag_node()).collect::<Vec<_>>(), [dag_node(&root)]);
    assert_eq!(served.post("pin/ls").await.json()["Keys"][&root]["Type"], "recursive");
}

#[tokio::test]
async fn a_root_with_both_modes_of_a_native_client_is_listed_once() {
    let served = serve().await;
    let (root, _) = add(&served, b"a file of more than ten bytes").await;
    served.post(&format!("pin/add?arg={root}")).await.json();
    served.node.pin_set().add(&root.parse().unwrap(), &PinOptions::new(PinExtent::Direct)).await.unwrap();
    assert_eq!(served.post("pin/ls").await.text().matches(root.as_str()).count(), 1);
    assert_eq!(served.post("pin/ls").await.json()["Keys"][&root]["Type"], "recursive");
}
