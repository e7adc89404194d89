//! Files and directories for browsers.

mod archives;
mod media_types;
mod nodes;
mod values;
mod versions;

use blockraft_blocks::Codec;
use blockraft_files::dag::directory::symlink;
use blockraft_files::dag::entry::Entry;
use bytes::Bytes;

use crate::tests::client::Ending;
use crate::tests::site::{SHARDED, SMALL, Site};

#[tokio::test]
async fn a_file_has_a_type_by_name_or_by_its_bytes() {
    let site = Site::new().await;
    let text = site.add(b"body { color: red } /* more than one chunk */").await;
    let png = site.add(b"\x89PNG\r\n\x1a\n and so on, for several more chunks..").await;
    let names = ["style.css", "app.js", "photo.JPG", "data.json", "page.html", "notes"];
    let mut entries: Vec<Entry> = names.map(|name| text.clone().into_entry(name)).into();
    entries.push(png.clone().into_entry("picture"));
    let dir = site.add_directory(SMALL, entries).await.cid;
    for (name, media_type) in [
        ("style.css", "text/css; charset=utf-8"),
        ("app.js", "text/javascript; charset=utf-8"),
        ("photo.JPG", "image/jpeg"),
        ("data.json", "application/json"),
        ("page.html", "text/html"),
        ("notes", "text/plain; charset=utf-8"),
        ("picture", "image/png"),
    ] {
        let path = format!("/ipfs/{dir}/{name}");
        let cid = if name == "picture" { &png.cid } else { &text.cid };
        let expected = [
            ("content-type", media_type),
            ("content-length", "45"),
            ("etag", &format!("\"{cid}\"")),
            ("cache-control", "public, max-age=29030400, immutable"),
            ("accept-ranges", "bytes"),
            ("x-ipfs-path", &path),
            ("x-ipfs-roots", &format!("{dir},{cid}")),
        ];
        let got = site.get(&path, &["Accept: application/json, */*"]).await;
        assert_eq!((got.status, got.ending, got.body.len()), (200, Ending::Whole, 45), "{name}");
        got.assert_headers(&expected);
        site.head(&path, &[]).await.assert_headers(&expected);
    }
    let named = site.get(&format!("/ipfs/{}?filename=a.svg", png.cid), &[]).await;
    named.assert_headers(&[("content-type", "image/svg+xml"), ("content-disposition", "inline; filename=\"a.svg\"")]);
    let download = site.get(&format!("/ipfs/{dir}/notes?download=true"), &[]).await;
    download.assert_headers(&[("content-disposition", "attachment; filename=\"notes\"")]);
}

#[tokio::test]
async fn a_part_of_a_file_is_sent_alone() {
    let site = Site::new().await;
    let bytes: Vec<u8> = (0..95).collect();
    let path = format!("/ipfs/{}", site.add(&bytes).await.cid);
    for (range, from, to) in [("0-0", 0, 1), ("25-44", 25, 45), ("90-", 90, 95), ("-20", 75, 95)] {
        let got = site.get(&path, &[&format!("Range: bytes={range}")]).await;
        assert_eq!((got.status, got.body.as_slice()), (206, &bytes[from..to]), "{range}");
        got.assert_headers(&[("content-range", &format!("bytes {from}-{}/95", to - 1))]);
    }
    let outside = site.get(&path, &["Range: bytes=95-"]).await;
    assert_eq!((outside.status, outside.body.len()), (416, 0));
    let etag = site.head(&path, &[]).await.header("etag").unwrap().to_owned();
    assert_eq!(site.get(&path, &[&format!("If-None-Match: {etag}")]).await.status, 304);
}

#[tokio::test]
async fn a_file_with_a_missing_block_is_cut_off_or_not_found() {
    let site = Site::new().await;
    let bytes: Vec<u8> = (0..95).collect();
    let file = site.add(&bytes).await.cid;
    let leaf = |from: usize| {
        blockraft_blocks::Block::hash(blockraft_blocks::HashCode::Sha2_256, bytes[from..from + 10].to_vec())
    };
    site.delete(&leaf(50).cid(Codec::RAW)).await;
    let path = format!("/ipfs/{file}?filename=a.bin");
    let got = site.get(&path, &[]).await;
    assert_eq!((got.status, got.ending, got.body.as_slice()), (200, Ending::CutOff, &bytes[..50]));
    let got = site.get(&path, &["Range: bytes=55-60"]).await;
    assert_eq!(got.status, 404);
}

#[tokio::test]
async fn a_range_needs_no_block_outside_of_it() {
    let site = Site::new().await;
    let path = format!("/ipfs/{}", site.add(b"the first,the secondthe third.").await.cid);
    for gone in ["the second", "the first,"] {
        site.delete(&site.add_block(Codec::RAW, gone).await).await;
        let got = site.get(&path, &["Range: bytes=24-28"]).await;
        assert_eq!((got.status, got.text()), (206, "third"), "{gone}");
    }
}

#[tokio::test]
async fn of_several_ranges_the_first_is_sent_and_an_empty_file_has_none() {
    let site = Site::new().await;
    let path = format!("/ipfs/{}", site.add(b"hello wide world").await.cid);
    for (ranges, status, text) in
        [("6-9,0-4", 206, "wide"), ("99-, 0-4", 206, "hello"), ("0-,1-", 200, "hello wide world")]
    {
        let range = format!("Range: bytes={ranges}");
        let got = site.get(&path, &[&range]).await;
        assert_eq!((got.status, got.text()), (status, text), "{ranges}");
        assert_eq!(site.head(&path, &[&range]).await.status, status);
    }
    let empty = site.get(&format!("/ipfs/{}", site.add(b"").await.cid), &["Range: bytes=0-"]).await;
    assert_eq!((empty.status, empty.header("content-range")), (200, None));
}

#[tokio::test]
async fn a_listing_links_to_each_directory_on_its_path() {
    let site = Site::new().await;
    let inner = site.add_directory(SMALL, Vec::new()).await;
    let root = site.add_directory(SMALL, vec![Entry { name: "ä".into(), ..inner }]).await.cid;
    let path = format!("/ipfs/{root}/%C3%A4/");
    let got = site.get(&path, &[]).await;
    let heading = format!("Index of /ipfs/<a href=\"/ipfs/{root}\">{root}</a>/<a href=\"/ipfs/{root}/%C3%A4\">ä</a>");
    assert!(got.text().contains(&heading) && got.text().contains(&format!("href=\"{path}..\"")), "{}", got.text());
    assert_eq!(site.head(&path, &[]).await.header("content-length"), None);
}

#[tokio::test]
async fn a_directory_gets_a_slash_and_then_its_index() {
    let site = Site::new().await;
    let page = site.add(b"<p>hello</p>").await;
    let inner = site.add_directory(SMALL, vec![page.clone().into_entry("index.html")]).await;
    let outer = site.add_directory(SHARDED, vec![Entry { name: "a b".into(), ..inner.clone() }]).await.cid;
    let moved = site.get(&format!("/ipfs/{outer}/a%20b?x=1"), &[]).await;
    assert_eq!(moved.status, 301);
    moved.assert_headers(&[("location", &format!("/ipfs/{outer}/a%20b/?x=1"))]);
    let index = site.get(&format!("/ipfs/{outer}/a%20b/"), &[]).await;
    assert_eq!((index.status, index.text()), (200, "<p>hello</p>"));
    index.assert_headers(&[("content-type", "text/html"), ("etag", &format!("\"{}\"", inner.cid))]);
    assert_eq!(site.get(&format!("/ipfs/{outer}/a%20b?go-get=1"), &[]).await.text(), "<p>hello</p>");
}

#[tokio::test]
async fn an_unknown_format_is_left_to_the_scripts_of_a_page() {
    let site = Site::new().await;
    let target = format!("/ipfs/{}?format=pdf", site.add(b"hello").await.cid);
    assert_eq!(site.get(&target, &[]).await.text(), "hello");
    let block = site.get(&target, &["Accept: application/vnd.ipld.raw"]).await;
    block.assert_headers(&[("content-type", "application/vnd.ipld.raw")]);
}

#[tokio::test]
async fn names_in_a_listing_stay_text() {
    let site = Site::new().await;
    let file = site.add(b"hello").await;
    let names: [&[u8]; 6] = [
        "a\u{202e}b\u{200b} ".as_bytes(),
        b"<script>alert(1)</script>",
        b"javascript:alert(1)",
        b"\"'&?#%",
        b"\xff\xfe",
        "grün".as_bytes(),
    ];
    let names = names.map(|name| name.iter().copied().filter(|byte| *byte != b'/').collect::<Bytes>());
    for profile in [SMALL, SHARDED] {
        let entries = names.iter().map(|name| file.clone().into_entry(name.clone())).collect();
        let dir = site.add_directory(profile, entries).await.cid;
        let got = site.get(&format!("/ipfs/{dir}/"), &[]).await;
        assert_eq!((got.status, got.ending), (200, Ending::Whole));
        let policy = "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
        got.assert_headers(&[
            ("content-type", "text/html"),
            ("content-security-policy", policy),
            ("x-content-type-options", "nosniff"),
            ("cache-control", "public, max-age=604800, stale-while-revalidate=2678400"),
        ]);
        assert!(!got.text().contains("<script") && got.text().contains("&#60;script&#62;alert(1)"), "{}", got.text());
        assert!(got.text().contains(r">a\u{202e}b\u{200b}\u{20}<") && got.text().contains(">grün<"), "{}", got.text());
        let links: Vec<&str> = got
            .text()
            .split(&format!("<td><a href=\"/ipfs/{dir}/"))
            .skip(1)
            .filter_map(|rest| rest.split('"').next())
            .collect();
        assert_eq!(links.len(), names.len());
        for link in links {
            let linked = site.get(&format!("/ipfs/{dir}/{link}"), &[]).await;
            assert_eq!((linked.status, linked.text()), (200, "hello"), "{link}");
        }
        let etag = got.header("etag").unwrap();
        assert_eq!(site.get(&format!("/ipfs/{dir}/"), &[&format!("If-None-Match: {etag}")]).await.status, 304);
    }
    let empty = site.add_directory(SMALL, Vec::new()).await.cid;
    assert_eq!(site.get(&format!("/ipfs/{empty}/"), &[]).await.status, 200);
}

#[tokio::test]
async fn symbolic_links_are_shown_and_never_followed() {
    let site = Site::new().await;
    let link = symlink(&SMALL, "../../etc/passwd");
    site.put(link.blocks.iter().map(|named| named.block.clone()).collect()).await;
    let dir = site.add_directory(SMALL, vec![link.into_entry("link")]).await.cid;
    let got = site.get(&format!("/ipfs/{dir}/link"), &[]).await;
    assert_eq!((got.status, got.text()), (200, "../../etc/passwd"));
    got.assert_headers(&[("content-type", "inode/symlink")]);
    assert_eq!(site.get(&format!("/ipfs/{dir}/link/more"), &[]).await.status, 404);
    assert_eq!(site.get(&format!("/ipfs/{dir}/link?format=car"), &[]).await.status, 200);
}

#[tokio::test]
async fn other_codecs_have_their_own_types() {
    let site = Site::new().await;
    let json = site.add_block(Codec::DAG_JSON, r#"{"a":1}"#).await;
    let got = site.get(&format!("/ipfs/{json}"), &[]).await;
    assert_eq!((got.status, got.text()), (200, r#"{"a":1}"#));
    got.assert_headers(&[("content-type", "application/vnd.ipld.dag-json")]);
    let unknown = site.add_block(Codec(0x78), "git").await;
    assert_eq!(site.get(&format!("/ipfs/{unknown}"), &[]).await.status, 400);
    assert_eq!(site.get(&format!("/ipfs/{unknown}?format=raw"), &[]).await.status, 200);
    let no_unixfs = site.add_block(Codec::DAG_PB, "").await;
    assert_eq!(site.get(&format!("/ipfs/{no_unixfs}"), &[]).await.status, 501);
}

#[tokio::test]
async fn no_service_worker_takes_over_the_gateway() {
    let site = Site::new().await;
    let cid = site.add(b"self.onfetch = null").await.cid;
    let worker = "Service-Worker: script";
    assert_eq!(site.get(&format!("/ipfs/{cid}"), &[worker]).await.status, 400);
    let dir = site.add_directory(SMALL, vec![site.add(b"x").await.into_entry("worker.js")]).await.cid;
    assert_eq!(site.get(&format!("/ipfs/{dir}/worker.js"), &[worker]).await.status, 200);
}
