//! Blocks and CAR files: the table of the trustless gateway, row by row.

use std::collections::BTreeSet;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use futures::future::join_all;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::HttpConfig;
use crate::tests::client::{Ending, TestResponse, request};
use crate::tests::site::{SHARDED, SMALL, Site, read_car};

const CAR: &str = "application/vnd.ipld.car; version=1; order=dfs; dups=n";
const IMMUTABLE: &str = "public, max-age=29030400, immutable";

#[tokio::test]
async fn a_raw_block_has_all_headers() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::RAW, "hello world").await;
    let path = format!("/ipfs/{cid}");
    let expected = [
        ("content-type", "application/vnd.ipld.raw"),
        ("content-length", "11"),
        ("content-disposition", &format!("attachment; filename=\"{cid}.bin\"")),
        ("x-content-type-options", "nosniff"),
        ("etag", &format!("\"{cid}.raw\"")),
        ("cache-control", IMMUTABLE),
        ("x-ipfs-path", &path),
        ("x-ipfs-roots", &cid.to_string()),
    ];
    let got = site.get(&format!("{path}?format=raw"), &[]).await;
    assert_eq!((got.status, got.text()), (200, "hello world"));
    got.assert_headers(&expected);
    assert_eq!(got.header("content-location"), None);
    let head = site.head(&format!("{path}?format=raw"), &[]).await;
    assert_eq!(head.status, 200);
    head.assert_headers(&expected);

    let named = site.get(&format!("{path}?format=raw&filename=gr%C3%BC%C3%9Fe%22.txt"), &[]).await;
    let disposition = "attachment; filename=\"gr__e_.txt\"; filename*=UTF-8''gr%C3%BC%C3%9Fe%22.txt";
    named.assert_headers(&[("content-disposition", disposition)]);
}

#[tokio::test]
async fn the_header_accept_chooses_a_form_and_the_query_wins() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::RAW, "hello world").await;
    let raw = site.get(&format!("/ipfs/{cid}"), &["Accept: application/vnd.ipld.raw"]).await;
    let location = format!("/ipfs/{cid}?format=raw");
    raw.assert_headers(&[("content-type", "application/vnd.ipld.raw"), ("content-location", &location)]);

    let accept = "Accept: text/html;q=0.1, application/vnd.ipld.car; version=1; order=dfs; dups=y";
    let car = site.get(&format!("/ipfs/{cid}"), &[accept]).await;
    let location = format!("/ipfs/{cid}?car-dups=y&car-order=dfs&car-version=1&format=car");
    let media_type = "application/vnd.ipld.car; version=1; order=dfs; dups=y";
    car.assert_headers(&[("content-type", media_type), ("content-location", &location)]);
    let car = site.get(&format!("/ipfs/{cid}?format=car&car-dups=n"), &[accept]).await;
    car.assert_headers(&[("content-type", CAR)]);
    let raw = site.get(&format!("/ipfs/{cid}?format=raw"), &[accept]).await;
    raw.assert_headers(&[("content-type", "application/vnd.ipld.raw")]);
}

#[tokio::test]
async fn a_car_file_has_all_headers_and_its_etag_tells_choices_apart() {
    let site = Site::new().await;
    let file = site.add(&[7; 95]).await;
    let dir = site.add_directory(SMALL, vec![file.clone().into_entry("a"), file.into_entry("b")]).await;
    let path = format!("/ipfs/{}", dir.cid);
    let cid = dir.cid;
    let got = site.get(&format!("{path}?format=car"), &[]).await;
    assert_eq!((got.status, got.ending), (200, Ending::Whole));
    got.assert_headers(&[
        ("content-type", CAR),
        ("accept-ranges", "none"),
        ("x-content-type-options", "nosniff"),
        ("content-disposition", &format!("attachment; filename=\"{cid}.car\"")),
        ("cache-control", IMMUTABLE),
        ("x-ipfs-path", &path),
        ("x-ipfs-roots", &cid.to_string()),
    ]);
    let below = site.head(&format!("{path}/a?format=car"), &[]).await;
    assert!(below.header("content-disposition").unwrap().contains(&format!("\"{cid}_a.car\"")));
    let mut etags = BTreeSet::new();
    let choices =
        ["?", "?dag-scope=block&", "?dag-scope=entity&", "?car-dups=y&", "/a?", "/b?", "/a?entity-bytes=0:9&"];
    for choice in choices {
        let head = site.head(&format!("{path}{choice}format=car"), &[]).await;
        let etag = head.header("etag").unwrap().to_owned();
        assert!(etag.starts_with("W/\""), "{etag}");
        let again = site.get(&format!("{path}{choice}format=car"), &[&format!("If-None-Match: {etag}")]).await;
        assert_eq!((again.status, again.body.len()), (304, 0));
        etags.insert(etag);
    }
    assert_eq!(etags.len(), choices.len());
}

/// The blocks of a CAR file behind the path.
async fn car(site: &Site, target: &str) -> Vec<Cid> {
    let got = site.get(target, &[]).await;
    assert_eq!((got.status, got.ending), (200, Ending::Whole), "{target}");
    read_car(&got.body).1
}

#[tokio::test]
async fn a_car_file_has_the_way_first_and_then_as_much_as_the_scope_says() {
    let site = Site::new().await;
    // 10 leaves below 4 nodes below 2 nodes below the root: 17 blocks.
    let bytes: Vec<u8> = (0..95).collect();
    let file = site.add(&bytes).await;
    let inner = site.add_directory(SMALL, vec![file.clone().into_entry("file")]).await;
    let outer = site
        .add_directory(SMALL, vec![blockraft_files::dag::entry::Entry { name: "in".into(), ..inner.clone() }])
        .await;
    let outer = outer.cid;
    let inner = inner.cid;
    let file = file.cid;
    let whole = car(&site, &format!("/ipfs/{outer}/in/file?format=car")).await;
    assert_eq!(whole[..3], [outer.clone(), inner.clone(), file.clone()]);
    assert_eq!(whole.len(), 2 + 17);
    let entity = car(&site, &format!("/ipfs/{outer}/in/file?format=car&dag-scope=entity")).await;
    assert_eq!(entity, whole);
    let block = car(&site, &format!("/ipfs/{outer}/in/file?format=car&dag-scope=block")).await;
    assert_eq!(block, whole[..3]);
    let dir = car(&site, &format!("/ipfs/{outer}/in?format=car&dag-scope=entity")).await;
    assert_eq!(dir, [outer.clone(), inner.clone()]);
    assert_eq!(car(&site, &format!("/ipfs/{outer}?format=car")).await, whole);

    // Each leaf has a node, a node and the root above.
    for (bytes, blocks) in [("0:9", 4), ("0:0", 4), ("0:10", 5), ("-5:*", 4), ("90:1000", 4), ("0:-1", 17), ("5:3", 1)]
    {
        let part = car(&site, &format!("/ipfs/{file}?format=car&entity-bytes={bytes}")).await;
        assert_eq!(part.len(), blocks, "{bytes}");
        assert_eq!(part[0], file);
    }
    let ignored = car(&site, &format!("/ipfs/{inner}?format=car&entity-bytes=5000:6000")).await;
    assert_eq!(ignored, [inner]);
    let outside = site.get(&format!("/ipfs/{file}?format=car&entity-bytes=95:*"), &[]).await;
    assert_eq!(outside.status, 400);
}

#[tokio::test]
async fn repeated_blocks_come_again_only_on_request() {
    let site = Site::new().await;
    let file = site.add(&[7; 90]).await.cid;
    for scope in ["dag-scope=all", "dag-scope=entity", "entity-bytes=0:89"] {
        let once = car(&site, &format!("/ipfs/{file}?format=car&{scope}")).await;
        let often = car(&site, &format!("/ipfs/{file}?format=car&car-dups=y&{scope}")).await;
        // The root, three equal nodes, and three equal leaves below each.
        assert_eq!((once.len(), often.len()), (3, 13), "{scope}");
        assert_eq!(once.iter().collect::<BTreeSet<_>>().len(), 3);
    }
}

#[tokio::test]
async fn paths_lead_through_sharded_directories_and_linked_values() {
    let site = Site::new().await;
    let add = async |number: u32| site.add(&number.to_be_bytes()).await.into_entry(format!("file {number}"));
    let entries = join_all((0..300).map(add)).await;
    let directory = site.add_directory(SHARDED, entries).await.cid;
    let file = car(&site, &format!("/ipfs/{directory}/file%20123?format=car")).await;
    assert!((2..=4).contains(&file.len()), "{} blocks", file.len());
    assert_eq!(file[0], directory);
    let shards = car(&site, &format!("/ipfs/{directory}?format=car&dag-scope=entity")).await;
    let everything = car(&site, &format!("/ipfs/{directory}?format=car")).await;
    assert_eq!(everything.len(), shards.len() + 300);
    assert!(shards.len() > 1 && shards.iter().all(|cid| cid.codec() == Codec::DAG_PB));

    let json = format!(r#"{{"files":[{{"/":"{directory}"}}],"size":300}}"#);
    let value = site.add_block(Codec::DAG_JSON, json).await;
    let through = car(&site, &format!("/ipfs/{value}/files/0/file%20123?format=car")).await;
    assert_eq!(through[0], value);
    assert_eq!(through[1..], file);
    assert_eq!(car(&site, &format!("/ipfs/{value}/size?format=car")).await, std::slice::from_ref(&value));
    let below = car(&site, &format!("/ipfs/{value}/files?format=car")).await;
    assert_eq!((&below[0], &below[1..]), (&value, everything.as_slice()));
    assert_eq!(car(&site, &format!("/ipfs/{value}/files?format=car&dag-scope=entity")).await.len(), 1);
    assert_eq!(site.get(&format!("/ipfs/{value}/size/more?format=car"), &[]).await.status, 501);
    assert_eq!(site.get(&format!("/ipfs/{value}/none?format=car"), &[]).await.status, 404);
    assert_eq!(site.get(&format!("/ipfs/{directory}/none?format=car"), &[]).await.status, 404);
}

#[tokio::test]
async fn blocks_inside_of_cids_are_never_sent() {
    let site = Site::new().await;
    let inline = "bafkqaaa";
    let value = site.add_block(Codec::DAG_JSON, format!(r#"{{"nothing":{{"/":"{inline}"}}}}"#)).await;
    for scope in ["all", "entity", "block"] {
        let blocks = car(&site, &format!("/ipfs/{value}/nothing?format=car&car-dups=y&dag-scope={scope}")).await;
        assert_eq!(blocks, std::slice::from_ref(&value), "{scope}");
    }
}

#[tokio::test]
async fn a_range_of_a_raw_block_is_sent_alone() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::RAW, "hello world").await;
    let target = format!("/ipfs/{cid}?format=raw");
    for (range, text, content_range) in [
        ("bytes=6-", "world", "bytes 6-10/11"),
        ("bytes=0-4", "hello", "bytes 0-4/11"),
        ("bytes=0-1,3-4", "he", "bytes 0-1/11"),
        ("bytes=-3", "rld", "bytes 8-10/11"),
        ("bytes=9-100", "ld", "bytes 9-10/11"),
    ] {
        let part = site.get(&target, &[&format!("Range: {range}")]).await;
        assert_eq!((part.status, part.text()), (206, text), "{range}");
        part.assert_headers(&[("content-range", content_range), ("content-length", &text.len().to_string())]);
    }
    for range in ["bytes=11-", "bytes=-0"] {
        let nothing = site.get(&target, &[&format!("Range: {range}")]).await;
        assert_eq!((nothing.status, nothing.body.len()), (416, 0), "{range}");
        nothing.assert_headers(&[("content-range", "bytes */11")]);
    }
    for range in ["bytes=5-2", "lines=1-2", "bytes=x-y"] {
        assert_eq!(site.get(&target, &[&format!("Range: {range}")]).await.status, 200, "{range}");
    }
    let outdated = site.get(&target, &["Range: bytes=0-4", "If-Range: \"other\""]).await;
    assert_eq!(outdated.status, 200);
}

#[tokio::test]
async fn a_client_that_has_the_block_gets_no_bytes() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::RAW, "hello world").await;
    let target = format!("/ipfs/{cid}?format=raw");
    for known in [format!("\"{cid}.raw\""), format!("W/\"{cid}.raw\""), format!("\"x\", \"{cid}.raw\""), "*".to_owned()]
    {
        let got = site.get(&target, &[&format!("If-None-Match: {known}")]).await;
        assert_eq!((got.status, got.body.len()), (304, 0), "{known}");
    }
    let other = site.get(&target, &[&format!("If-None-Match: \"{cid}\"")]).await;
    assert_eq!(other.status, 200);
}

#[tokio::test]
async fn absent_roots_are_not_found_or_not_cached() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::RAW, "hello world").await;
    let only_if_cached = "Cache-Control: only-if-cached";
    assert_eq!(site.head(&format!("/ipfs/{cid}?format=raw"), &[only_if_cached]).await.status, 200);
    site.delete(&cid).await;
    for format in ["raw", "car"] {
        let target = format!("/ipfs/{cid}?format={format}");
        assert_eq!(site.get(&target, &[]).await.status, 404);
        assert_eq!(site.head(&target, &[]).await.status, 404);
        assert_eq!(site.get(&target, &[only_if_cached]).await.status, 412);
        assert_eq!(site.head(&target, &[only_if_cached]).await.status, 412);
        assert_eq!(site.get(&target, &["If-None-Match: *"]).await.status, 404);
    }
}

#[tokio::test]
async fn malformed_requests_are_refused() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::RAW, "hello world").await;
    for target in [
        "/ipfs/nonsense?format=raw".to_owned(),
        format!("/ipfs/{cid}/..?format=raw"),
        format!("/ipfs/{cid}/%zz?format=car"),
        format!("/ipfs/{cid}?format=car&dag-scope=some"),
        format!("/ipfs/{cid}?format=car&entity-bytes=5"),
        format!("/ipfs/{cid}?format=car&entity-bytes=*:5"),
        format!("/ipfs/{cid}?format=car&car-version=2"),
        format!("/ipfs/{cid}?format=car&car-order=random"),
        format!("/ipfs/{cid}?format=car&car-dups=maybe"),
    ] {
        let got = site.get(&target, &[]).await;
        assert_eq!(got.status, 400, "{target}: {}", got.text());
        got.assert_headers(&[("content-type", "text/plain; charset=utf-8"), ("x-content-type-options", "nosniff")]);
    }
    assert_eq!(site.get("/ipns/example.org?format=car", &[]).await.status, 501);
}

#[tokio::test]
async fn a_missing_child_cuts_the_response_off() {
    let site = Site::new().await;
    let bytes: Vec<u8> = (0..95).collect();
    let file = site.add(&bytes).await.cid;
    let blocks = car(&site, &format!("/ipfs/{file}?format=car")).await;
    site.delete(&blocks[10]).await;
    for scope in ["dag-scope=all", "dag-scope=entity", "entity-bytes=0:94"] {
        let got = site.get(&format!("/ipfs/{file}?format=car&{scope}"), &[]).await;
        assert_eq!((got.status, got.ending), (200, Ending::CutOff), "{scope}");
        assert_eq!(read_car(&got.body).1, blocks[..10], "{scope}");
    }
}

#[tokio::test]
async fn blocks_are_never_converted() {
    let site = Site::new().await;
    let json = site.add_block(Codec::DAG_JSON, r#"{"a":1}"#).await;
    for (format, media_type) in [("dag-json", "application/vnd.ipld.dag-json"), ("json", "application/json")] {
        let got = site.get(&format!("/ipfs/{json}?format={format}"), &[]).await;
        assert_eq!((got.status, got.text()), (200, r#"{"a":1}"#));
        got.assert_headers(&[("content-type", media_type)]);
    }
    for format in ["dag-cbor", "cbor", "tar", "ipns-record"] {
        assert_eq!(site.get(&format!("/ipfs/{json}?format={format}"), &[]).await.status, 406, "{format}");
    }
    let text = site.add_block(Codec::RAW, "{}").await;
    assert_eq!(site.get(&format!("/ipfs/{text}?format=dag-json"), &[]).await.status, 406);
    assert_eq!(site.get(&format!("/ipfs/{json}/a?format=dag-json"), &[]).await.status, 501);
}

#[tokio::test]
async fn the_probe_is_served_without_a_block() {
    let site = Site::new().await;
    let raw = site.get("/ipfs/bafkqaaa?format=raw", &[]).await;
    assert_eq!((raw.status, raw.body.len()), (200, 0));
    raw.assert_headers(&[("content-type", "application/vnd.ipld.raw"), ("content-length", "0")]);
    let car = site.get("/ipfs/bafkqaaa", &["Accept: application/vnd.ipld.car"]).await;
    assert_eq!((car.status, car.ending), (200, Ending::Whole));
    assert_eq!(read_car(&car.body), (vec!["bafkqaaa".parse().unwrap()], Vec::new()));
    for accept in ["Accept: application/vnd.ipld.raw", "Accept: application/vnd.ipld.car", "Accept: */*"] {
        assert_eq!(site.head("/ipfs/bafkqaaa", &[accept]).await.status, 200, "{accept}");
    }
}

#[tokio::test]
async fn without_a_leader_clients_are_asked_to_come_again() {
    let site = Site::of(3, HttpConfig::new("1.2.3")).await;
    let got: TestResponse =
        site.get("/ipfs/bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e?format=raw", &[]).await;
    assert_eq!(got.status, 503, "{}", got.text());
    assert!(got.header("retry-after").is_some());
}

#[tokio::test]
async fn denied_content_is_gone() {
    let hello = Block::hash(HashCode::Sha2_256, "hello");
    let secret = Block::hash(HashCode::Sha2_256, "secret");
    let mut config = HttpConfig::new("1.2.3");
    let list = format!("/ipfs/{}\n/ipfs/{} gateway_status=451\n", hello.cid(Codec::DAG_CBOR), secret.cid(Codec::RAW));
    config.denylist = list.parse().unwrap();
    let site = Site::of(1, config).await;
    let dir = vec![site.add(b"hello").await.into_entry("a"), site.add(b"open").await.into_entry("b")];
    let dir = site.add_directory(SMALL, dir).await.cid;
    for target in [format!("/ipfs/{}?format=raw", hello.cid(Codec::RAW)), format!("/ipfs/{dir}/a")] {
        assert_eq!(site.get(&target, &[]).await.status, 410, "{target}");
        assert_eq!(site.head(&target, &[]).await.status, 410, "{target}");
    }
    assert_eq!(site.get(&format!("/ipfs/{}?format=car", secret.cid(Codec::RAW)), &[]).await.status, 451);
    assert_eq!(site.get(&format!("/ipfs/{dir}/b"), &[]).await.status, 200);
    assert_eq!(site.get(&format!("/ipfs/{dir}?format=car"), &[]).await.ending, Ending::CutOff);
}

#[tokio::test]
async fn an_index_page_that_is_denied_by_path_is_gone_from_its_directory_too() {
    let dir = async |site: &Site| {
        let page = site.add(b"<p>hello</p>").await.into_entry("index.html");
        site.add_directory(SMALL, vec![page]).await.cid
    };
    let open = Site::new().await;
    let cid = dir(&open).await;
    assert_eq!(open.get(&format!("/ipfs/{cid}/"), &[]).await.status, 200);
    let mut config = HttpConfig::new("1.2.3");
    config.denylist = format!("/ipfs/{cid}/index.html\n").parse().unwrap();
    let site = Site::of(1, config).await;
    dir(&site).await;
    for target in [format!("/ipfs/{cid}/"), format!("/ipfs/{cid}/index.html")] {
        assert_eq!(site.get(&target, &[]).await.status, 410, "{target}");
    }
}

#[tokio::test]
async fn requests_beyond_the_limit_are_refused_until_another_ends() {
    let mut config = HttpConfig::new("1.2.3");
    config.requests_max = 1;
    let site = Site::of(1, config).await;
    // More than the buffers of both sockets hold, so the first response ends only when it is read.
    let leaves: Vec<Cid> = join_all((0..40_u8).map(|n| site.add_block(Codec::RAW, vec![n; 1 << 20]))).await;
    let links: Vec<String> = leaves.iter().map(|cid| format!(r#"{{"/":"{cid}"}}"#)).collect();
    let root = site.add_block(Codec::DAG_JSON, format!("[{}]", links.join(","))).await;
    let mut first = TcpStream::connect(site.gateway).await.unwrap();
    first.write_all(request("GET", &format!("/ipfs/{root}?format=car"), &[]).as_bytes()).await.unwrap();
    first.readable().await.unwrap();
    let refused = site.get("/ipfs/bafkqaaa?format=raw", &[]).await;
    assert_eq!(refused.status, 429);
    assert!(refused.header("retry-after").is_some());
    drop(first);
    while site.get("/ipfs/bafkqaaa?format=raw", &[]).await.status == 429 {}
}
