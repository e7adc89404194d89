//! Values, links and CAR files.

use blockraft_files::dag::dag_pb::{PbLink, PbNode};
use serde_json::{Value, json};

use crate::rpc::tests::client::{Served, serve};

async fn put(served: &Served, value: &Value) -> String {
    let put = served.upload("dag/put", &[("", value.to_string().as_bytes())]).await.json();
    put["Cid"]["/"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn ls_lists_the_links_of_a_value() {
    let served = serve().await;
    let leaf = put(&served, &json!({ "number": 7 })).await;
    let directory = "bafyaabakaieac";
    let root = put(&served, &json!({ "a": { "/": leaf }, "b": [{ "/": directory }] })).await;
    let listed = served.post(&format!("ls?arg={root}")).await.json();
    let links = listed["Objects"][0]["Links"].as_array().unwrap();
    let seen = Vec::from_iter(links.iter().map(|link| json!([link["Hash"], link["Name"], link["Type"]])));
    assert_eq!(seen, [json!([leaf, "", 0]), json!([directory, "", 1])]);
    assert_eq!(served.post(&format!("ls?arg={leaf}")).await.json()["Objects"][0]["Links"], json!([]));
}

#[tokio::test]
async fn values_are_put_read_along_paths_and_resolved() {
    let served = serve().await;
    let leaf = put(&served, &json!({ "number": 7 })).await;
    assert!(leaf.starts_with("bafyrei"), "dag-cbor by default");
    let root = put(&served, &json!({ "deep": { "leaf": { "/": leaf } }, "list": [1, 2] })).await;
    let get = async |path: &str| -> Value {
        serde_json::from_slice(&served.post(&format!("dag/get?arg={root}{path}")).await.body).unwrap()
    };
    assert_eq!(get("/deep/leaf/number").await, 7);
    assert_eq!(get("/list").await, json!([1, 2]));
    assert_eq!(get("/deep").await, json!({ "leaf": { "/": leaf } }));
    for (path, cid, rest) in
        [("/deep/leaf/number", &leaf, "number"), ("/deep/leaf", &leaf, ""), ("/list/0", &root, "list/0")]
    {
        let resolved = served.post(&format!("dag/resolve?arg={root}{path}")).await.json();
        assert_eq!(resolved, json!({ "Cid": { "/": cid }, "RemPath": rest }), "{path}");
    }
    assert!(served.post(&format!("dag/get?arg={root}/missing")).await.failure().contains("missing"));

    let bytes = served.post(&format!("dag/get?arg={leaf}&output-codec=dag-cbor")).await.body;
    let again = served.upload("dag/put?input-codec=dag-cbor&store-codec=dag-json", &[("", &bytes)]).await.json();
    assert!(again["Cid"]["/"].as_str().unwrap().starts_with("baguqee"));
    assert_eq!(served.upload("dag/put", &[("", b"{")]).await.status, 500);
}

#[tokio::test]
async fn links_are_listed_with_and_without_repeats() {
    let served = serve().await;
    let leaf = put(&served, &json!(1)).await;
    let middle = put(&served, &json!([{ "/": leaf }, { "/": leaf }])).await;
    let root = put(&served, &json!([{ "/": middle }, { "/": leaf }])).await;
    let refs = async |options: &str| -> Vec<String> {
        let lines = served.post(&format!("refs?arg={root}{options}")).await.lines();
        lines.iter().map(|line| line["Ref"].as_str().unwrap().to_owned()).collect()
    };
    assert_eq!(refs("").await, [&middle, &leaf].map(String::clone));
    assert_eq!(refs("&recursive=true").await, [&middle, &leaf, &leaf, &leaf].map(String::clone));
    assert_eq!(refs("&recursive=true&unique=true").await, [&middle, &leaf].map(String::clone));
    assert_eq!(refs("&recursive=true&max-depth=1").await, [&middle, &leaf].map(String::clone));
    assert_eq!(refs("&edges=true").await[0], format!("{root} -> {middle}"));

    let stat = served.post(&format!("dag/stat?arg={root}&arg={middle}")).await.json();
    assert_eq!((&stat["UniqueBlocks"], &stat["DagStats"][1]["NumBlocks"]), (&json!(3), &json!(2)));
    assert_eq!(stat["SharedSize"], stat["DagStats"][1]["Size"]);
}

#[tokio::test]
async fn a_block_that_is_met_again_nearer_to_the_root_leads_further() {
    let served = serve().await;
    let end = put(&served, &json!("end")).await;
    let twice = put(&served, &json!([{ "/": end }])).await;
    let first = put(&served, &json!([{ "/": twice }])).await;
    let root = put(&served, &json!([{ "/": first }, { "/": twice }])).await;
    let lines = served.post(&format!("refs?arg={root}&recursive=true&unique=true&max-depth=2")).await.lines();
    let found: Vec<&str> = lines.iter().map(|line| line["Ref"].as_str().unwrap()).collect();
    assert_eq!(found, [&first, &twice, &end]);
}

#[tokio::test]
async fn dags_leave_and_come_back_as_car_files() {
    let here = serve().await;
    let there = serve().await;
    let leaf = put(&here, &json!("leaf")).await;
    let root = put(&here, &json!({ "leaf": { "/": leaf } })).await;
    let car = here.post(&format!("dag/export?arg={root}")).await;
    assert!(car.is_whole && car.head.contains("application/vnd.ipld.car"));

    let imported = there.upload("dag/import?stats=true", &[("", &car.body)]).await.lines();
    assert_eq!(imported[0], json!({ "Root": { "Cid": { "/": root }, "PinErrorMsg": "" } }));
    assert_eq!(imported[1]["Stats"]["BlockCount"], 2);
    assert_eq!(
        there.post(&format!("pin/ls?arg={leaf}")).await.json()["Keys"][&leaf]["Type"],
        format!("indirect through {root}")
    );
    assert_eq!(there.post(&format!("dag/export?arg={root}")).await.body, car.body);

    let other = serve().await;
    let cut = other.upload("dag/import", &[("", &car.body[..car.body.len() - 1])]).await;
    assert!(!cut.failure().is_empty());
    assert_eq!(other.upload("dag/import?pin-roots=false", &[("", &car.body)]).await.lines(), Vec::<Value>::new());
    assert_eq!(other.post("pin/ls").await.json(), json!({ "Keys": {} }));
    let absent = serve().await.post(&format!("dag/export?arg={root}")).await;
    assert_eq!(absent.failure(), format!("block was not found locally (offline): ipld: could not find {root}"));
}

#[tokio::test]
async fn an_import_without_all_blocks_tells_what_is_missing() {
    let here = serve().await;
    let there = serve().await;
    let leaf = put(&here, &json!("leaf")).await;
    let root = put(&here, &json!({ "leaf": { "/": leaf } })).await;
    let car = here.post(&format!("dag/export?arg={root}")).await.body;
    // The last section is the leaf: a length, a CID of 36 bytes and 5 bytes of CBOR.
    let part = &car[..car.len() - 42];
    let imported = there.upload("dag/import", &[("", part)]).await.json();
    assert_eq!(
        imported["Root"]["PinErrorMsg"],
        format!("block was not found locally (offline): ipld: could not find {leaf}")
    );
    let unpinned = there.post("repo/gc").await.lines();
    assert_eq!(unpinned.len(), 1, "nothing holds up a collection afterwards");
}

#[tokio::test]
async fn a_broken_export_has_all_blocks_in_front_of_the_gap() {
    let served = serve().await;
    let first = put(&served, &json!("first")).await;
    let last = put(&served, &json!("last")).await;
    let root = put(&served, &json!([{ "/": first }, { "/": last }])).await;
    let whole = served.post(&format!("dag/export?arg={root}")).await.body;
    assert_eq!(served.post(&format!("block/rm?arg={last}")).await.status, 200);

    let broken = served.post(&format!("dag/export?arg={root}")).await;
    // The last section: a length, a CID of 36 bytes and 5 bytes of CBOR.
    assert_eq!((broken.status, broken.is_whole, &broken.body[..]), (200, false, &whole[..whole.len() - 42]));
}

/// Stores a directory with entries in the order of their names, and returns its CID and the length of its block.
async fn put_directory(served: &Served, entries: &[(String, String)]) -> (String, u64) {
    let link = |(name, cid): &(String, String)| PbLink {
        name: Some(name.clone().into()),
        cid: cid.parse().unwrap(),
        size: None,
    };
    let node = PbNode { links: entries.iter().map(link).collect(), data: Some(vec![8, 1].into()) }.encode();
    let put = served.upload("block/put?cid-codec=dag-pb", &[("", &node[..])]).await.json();
    (put["Key"].as_str().unwrap().to_owned(), node.len() as u64)
}

#[tokio::test]
async fn the_local_size_counts_every_path_without_following_each() {
    let served = serve().await;
    let (mut root, mut bytes) = put_directory(&served, &[]).await;
    for _ in 0..40 {
        let (cid, own) = put_directory(&served, &["a", "b"].map(|name| (name.to_owned(), root.clone()))).await;
        bytes = own + 2 * bytes;
        root = cid;
    }
    let stat = served.post(&format!("files/stat?arg=/ipfs/{root}&with-local=true")).await.json();
    assert_eq!(stat["SizeLocal"], bytes);
}

#[tokio::test]
async fn nested_directories_keep_their_order_with_and_without_spare_memory() {
    let served = serve().await;
    let mut root = INLINED.to_owned();
    let mut paths = Vec::<String>::new();
    let mut edges = Vec::<String>::new();
    for _ in 0..3 {
        // Long names, so that the waiting entries reach the temporary file.
        let files = (0..60).map(|number| (format!("f{number:02}{}", "x".repeat(3_000)), INLINED.to_owned()));
        let entries: Vec<_> = [("d".to_owned(), root)].into_iter().chain(files).collect();
        root = put_directory(&served, &entries).await.0;
        let own = entries.iter().map(|(name, _)| format!("{root} {name}"));
        edges = own.clone().take(1).chain(edges).chain(own.skip(1)).collect();
        let below = paths.iter().map(|path| format!("/d{path}"));
        let own = entries.iter().map(|(name, _)| format!("/{name}"));
        paths = own.clone().take(1).chain(below).chain(own.skip(1)).collect();
    }
    let mut cars = Vec::new();
    served.node.memory_budget().set_total(64 << 20);
    for used in [0, 24 << 20] {
        let _others = served.node.memory_budget().charge(used);
        let refs = served.post(&format!("refs?arg={root}&recursive=true&format=%3Csrc%3E+%3Clinkname%3E")).await;
        assert!(refs.lines().iter().map(|line| line["Ref"].as_str().unwrap()).eq(edges.iter().map(String::as_str)));
        let archive = served.post(&format!("get?arg={root}")).await.body;
        let mut archive = tar::Archive::new(archive.as_slice());
        let found = archive.entries().unwrap().skip(1).map(|entry| entry.unwrap().path_bytes().into_owned());
        assert!(found.eq(paths.iter().map(|path| format!("{root}{path}").into_bytes())));
        cars.push(served.post(&format!("dag/export?arg={root}")).await);
    }
    assert!(cars.iter().all(|car| car.is_whole && car.body == cars[0].body));
}

/// An empty file as an identity CID.
const INLINED: &str = "bafkqaaa";
