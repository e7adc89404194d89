//! Stored times, and conditions of requests.

use blockraft_files::dag::unixfs::UnixFs;

use crate::tests::content::nodes::{DIRECTORY, add, at, file};
use crate::tests::site::Site;

const BEFORE: &str = "Sun, 13 Sep 2020 12:26:39 GMT";
const STORED: &str = "Sun, 13 Sep 2020 12:26:40 GMT";

#[tokio::test]
async fn conditions_are_held_against_the_stored_time_and_the_etag() {
    let site = Site::new().await;
    let cid = add(&site, UnixFs { modified: at(1_600_000_000, 723_456_789), ..file("hello") }, &[]).await;
    let path = format!("/ipfs/{cid}");
    site.get(&path, &[]).await.assert_headers(&[("last-modified", STORED)]);
    for (condition, status) in [
        (format!("If-Modified-Since: {STORED}"), 304),
        (format!("If-Modified-Since: {BEFORE}"), 206),
        ("If-Modified-Since: yesterday".to_owned(), 206),
        (format!("If-Modified-Since: {STORED}\r\nIf-None-Match: \"other\""), 206),
        (format!("If-Unmodified-Since: {STORED}"), 206),
        (format!("If-Unmodified-Since: {BEFORE}"), 412),
        (format!("If-Match: \"other\", \"{cid}\""), 206),
        (format!("If-Match: W/\"{cid}\""), 412),
        (format!("If-Range: {STORED}"), 206),
        (format!("If-Range: {BEFORE}"), 200),
        (format!("If-Range: \"{cid}\""), 206),
    ] {
        let got = site.get(&path, &[&condition, "Range: bytes=1-2"]).await;
        assert_eq!((got.status, got.header("cache-control").is_some()), (status, status != 412), "{condition}");
    }
}

#[tokio::test]
async fn an_index_page_has_the_time_of_its_directory() {
    let site = Site::new().await;
    let page = add(&site, file("<p>hello"), &[]).await;
    let dir = add(&site, UnixFs { modified: at(1_600_000_000, 0), ..DIRECTORY }, &[("index.html", &page)]).await;
    site.get(&format!("/ipfs/{dir}/"), &[]).await.assert_headers(&[("last-modified", STORED)]);
}

#[tokio::test]
async fn no_time_is_named_unless_a_usual_one_is_stored() {
    let site = Site::new().await;
    for modified in [None, at(0, 0), at(i64::MIN, 0), at(i64::MAX, 0)] {
        let cid = add(&site, UnixFs { modified, ..file("hello") }, &[]).await;
        let got = site.get(&format!("/ipfs/{cid}"), &[&format!("If-Modified-Since: {STORED}")]).await;
        assert_eq!((got.status, got.header("last-modified")), (200, None), "{modified:?}");
    }
}
