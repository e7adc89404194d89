//! Tar archives, from the gateway and from `get`.

use std::io::read_to_string;
use std::time::UNIX_EPOCH;

use blockraft_blocks::{Cid, Codec};
use blockraft_files::dag::unixfs::{UnixFs, UnixFsKind};
use flate2::read::GzDecoder;

use crate::HttpConfig;
use crate::tests::client::{Ending, TestResponse, ask};
use crate::tests::content::nodes::{DIRECTORY, add, at, file};
use crate::tests::site::Site;

/// Path below the top, mode, time, and content or target.
type Unpacked = (String, u32, String, String);

fn unpack(bytes: &[u8], top: &Cid) -> Vec<Unpacked> {
    let mut archive = tar::Archive::new(bytes);
    let entries = archive.entries().unwrap().map(Result::unwrap).map(|mut entry| {
        let path = entry.path().unwrap().to_str().unwrap().strip_prefix(&top.to_string()).unwrap().to_owned();
        let mode = entry.header().mode().unwrap();
        let seconds = entry.header().mtime().unwrap();
        let exact = entry.pax_extensions().unwrap().map(|mut lines| lines.next().unwrap().unwrap());
        let time = exact.map_or(seconds.to_string(), |line| line.value().unwrap().to_owned());
        let target = entry.link_name().unwrap().map(|target| target.to_str().unwrap().to_owned());
        (path, mode, time, target.unwrap_or_else(|| read_to_string(entry).unwrap()))
    });
    entries.collect()
}

async fn get(site: &Site, cid: &Cid, options: &str) -> TestResponse {
    ask(site.api, "POST", &format!("/api/v0/get?arg={cid}{options}"), &[]).await
}

#[tokio::test]
async fn an_archive_has_stored_modes_and_times() {
    let site = Site::new().await;
    let secret = UnixFs { mode: Some(0o600), modified: at(1_600_000_000, 723_456_789), ..file("secret") };
    let secret = add(&site, secret, &[]).await;
    let old = add(&site, UnixFs { modified: at(-2, 250_000_000), ..file("old") }, &[]).await;
    let long = "l".repeat(120);
    let link = UnixFs { data: Some(long.clone().into()), modified: at(7, 0), ..UnixFs::new(UnixFsKind::Symlink) };
    let link = add(&site, link, &[]).await;
    let top = UnixFs { mode: Some(0o700), modified: at(5, 0), ..DIRECTORY };
    let top = add(&site, top, &[("link", &link), (&long, &secret), ("old", &old)]).await;
    let expected = |secret: &str, old: &str| -> Vec<Unpacked> {
        vec![
            (String::new(), 0o700, "5".into(), String::new()),
            ("/link".into(), 0o777, "7".into(), long.clone()),
            (format!("/{long}"), 0o600, secret.into(), "secret".into()),
            ("/old".into(), 0o644, old.into(), "old".into()),
        ]
    };
    assert_eq!(unpack(&get(&site, &top, "").await.body, &top), expected("1600000000.723456789", "-1.750000000"));
    let kept = get(&site, &top, "&archive=true").await;
    assert_eq!(unpack(&kept.body, &top), expected("1600000001", "-2.000000000"));
    let block = site.get(&format!("/ipfs/{top}?format=raw"), &[]).await.body;
    kept.assert_headers(&[("x-content-length", &(block.len() + 300).to_string())]);

    let got = site.get(&format!("/ipfs/{top}"), &["Accept: application/x-tar"]).await;
    assert_eq!((got.ending, &got.body), (Ending::Whole, &kept.body));
    got.assert_headers(&[
        ("content-type", "application/x-tar"),
        ("etag", &format!("W/\"{top}.x-tar\"")),
        ("content-disposition", &format!("attachment; filename=\"{top}.tar\"")),
        ("content-location", &format!("/ipfs/{top}?format=tar")),
    ]);
}

#[tokio::test]
async fn an_entry_without_a_stored_time_has_the_present_one_for_kubo_alone() {
    let site = Site::new().await;
    let cid = site.add(b"more than a single chunk").await.cid;
    let before = UNIX_EPOCH.elapsed().unwrap().as_secs();
    assert_eq!(unpack(&get(&site, &cid, "").await.body, &cid)[0].2, "0");
    let got = ask(site.api, "POST", &format!("/api/v0/get?arg={cid}"), &["User-Agent: go-ipfs-cmds/http"]).await;
    got.assert_headers(&[("x-content-length", "24")]);
    let (_, mode, time, text) = unpack(&got.body, &cid).remove(0);
    assert_eq!((mode, text.as_str()), (0o644, "more than a single chunk"));
    assert!((before..=UNIX_EPOCH.elapsed().unwrap().as_secs()).contains(&time.parse().unwrap()));
}

#[tokio::test]
async fn get_compresses_a_file_or_an_archive() {
    let site = Site::new().await;
    let text = "hello ".repeat(20_000);
    let cid = site.add_block(Codec::RAW, text.clone()).await;
    let fast = get(&site, &cid, "&C=true&l=1").await;
    let best = get(&site, &cid, "&C=true&l=9").await;
    best.assert_headers(&[("content-type", "application/gzip")]);
    assert_eq!(read_to_string(GzDecoder::new(best.body.as_slice())).unwrap(), text);
    assert!(best.body.len() < fast.body.len());
    let dir = add(&site, DIRECTORY, &[("a", &cid)]).await;
    let archive = get(&site, &dir, "&compress=true&archive=true").await.body;
    let archive = read_to_string(GzDecoder::new(archive.as_slice())).unwrap();
    assert_eq!(unpack(archive.as_bytes(), &dir)[1].3, text);
    assert!(get(&site, &dir, "&compress=true").await.text().contains("file is not regular"));
    assert!(get(&site, &cid, "&compress=true&compression-level=0").await.text().contains("between 1 and 9"));
}

#[tokio::test]
async fn a_name_may_climb_as_far_as_the_root() {
    let site = Site::new().await;
    let text = add(&site, file("text"), &[]).await;
    for (name, path) in [("../b", Some("/b")), ("../../b", None), ("..", None), ("link/b", None), ("/b", None)] {
        let inner = add(&site, DIRECTORY, &[(name, &text)]).await;
        let top = add(&site, DIRECTORY, &[("a", &inner)]).await;
        let got = site.get(&format!("/ipfs/{top}?format=tar"), &[]).await;
        match path {
            Some(path) => assert_eq!(unpack(&got.body, &top)[2].0, path),
            None => assert_eq!(got.status, 422, "{name}"),
        }
    }
}

#[tokio::test]
async fn no_directory_climbs_onto_a_symbolic_link() {
    let site = Site::new().await;
    let link = add(&site, UnixFs { data: Some("../outside".into()), ..UnixFs::new(UnixFsKind::Symlink) }, &[]).await;
    let dir = add(&site, DIRECTORY, &[("x", &add(&site, file("text"), &[]).await)]).await;
    let inner = add(&site, DIRECTORY, &[("../a", &dir)]).await;
    let top = add(&site, DIRECTORY, &[("a", &link), ("b", &inner)]).await;
    assert_eq!(site.get(&format!("/ipfs/{top}?format=tar"), &[]).await.status, 422);
}

#[tokio::test]
async fn the_denylist_holds_inside_of_an_archive() {
    let inline: Cid = "bafkqabtimvwgy3yk".parse().unwrap();
    let fill = async |site: &Site, bytes: usize| {
        let first = site.add_block(Codec::RAW, vec![7; bytes]).await;
        let text = add(site, file("secret"), &[]).await;
        let inner = add(site, DIRECTORY, &[("inline", &inline), ("text", &text)]).await;
        let middle = add(site, DIRECTORY, &[("a", &first), ("in", &inner)]).await;
        (add(site, DIRECTORY, &[("middle", &middle)]).await, text)
    };
    // Behind a long file, the status has been sent.
    for (bytes, expected) in [(1, (410, Ending::Whole)), (100_000, (200, Ending::CutOff))] {
        let open = Site::new().await;
        let (top, text) = fill(&open, bytes).await;
        let target = format!("/ipfs/{top}/middle?format=tar");
        assert!(open.get(&target, &[]).await.text().contains("secret"));
        for rule in [format!("{top}/middle/in/text"), text.to_string(), inline.to_string()] {
            let mut config = HttpConfig::new("1.2.3");
            config.denylist = format!("/ipfs/{rule}\n").parse().unwrap();
            let site = Site::of(1, config).await;
            fill(&site, bytes).await;
            let got = site.get(&target, &[]).await;
            assert_eq!((got.status, got.ending), expected, "{rule}");
            assert!(!got.text().contains("secret"), "{rule}");
        }
    }
}
