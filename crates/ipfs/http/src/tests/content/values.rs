//! Blocks of JSON and CBOR.

use blockraft_blocks::Codec;

use crate::tests::site::Site;

#[tokio::test]
async fn json_is_shown_and_cbor_is_saved() {
    let site = Site::new().await;
    let json = site.add_block(Codec::DAG_JSON, "{}").await;
    let cbor = site.add_block(Codec::DAG_CBOR, [0xa0]).await;
    for (cid, query, treatment, name, form) in [
        (&json, "", "inline", format!("{json}.json"), "dag-json"),
        (&json, "?format=json&filename=a", "inline", "a".to_owned(), "json"),
        (&json, "?download=true", "attachment", format!("{json}.json"), "dag-json"),
        (&cbor, "?format=", "attachment", format!("{cbor}.cbor"), "dag-cbor"),
        (&cbor, "?format=cbor&filename=a", "attachment", "a".to_owned(), "cbor"),
    ] {
        site.get(&format!("/ipfs/{cid}{query}"), &[]).await.assert_headers(&[
            ("content-disposition", &format!("{treatment}; filename=\"{name}\"")),
            ("etag", &format!("\"{cid}.{form}\"")),
        ]);
    }
}

#[tokio::test]
async fn a_file_is_sent_as_it_is_when_json_is_asked_for() {
    let site = Site::new().await;
    let path = format!("/ipfs/{}", site.add(br#"{"name": "in several chunks"}"#).await.cid);
    let got = site.get(&format!("{path}?format=json"), &["Accept: application/vnd.ipld.raw"]).await;
    assert_eq!((got.status, got.text()), (200, r#"{"name": "in several chunks"}"#));
    got.assert_headers(&[("content-type", "application/json")]);
    let accepted = site.get(&path, &["Accept: application/json"]).await;
    accepted.assert_headers(&[("content-location", &format!("{path}?format=json"))]);
}

#[tokio::test]
async fn each_name_of_a_path_has_a_root() {
    let site = Site::new().await;
    let leaf = site.add_block(Codec::DAG_JSON, r#"{"c":1}"#).await;
    let root = site.add_block(Codec::DAG_JSON, format!(r#"{{"a":{{"b":{{"/":"{leaf}"}}}}}}"#)).await;
    let got = site.get(&format!("/ipfs/{root}/a/b"), &[]).await;
    got.assert_headers(&[("x-ipfs-roots", &format!("{root},{root},{leaf}"))]);
    let inside = site.get(&format!("/ipfs/{root}/a/b/c?format=raw"), &[]).await;
    assert_eq!(inside.text(), r#"{"c":1}"#);
    inside.assert_headers(&[("x-ipfs-roots", &format!("{root},{root},{leaf},{leaf}"))]);
}

#[tokio::test]
async fn a_browser_gets_a_page_in_which_values_stay_text() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::DAG_JSON, r#"{"<i>":["<script>",{"/":"bafkqaaa"}]}"#).await;
    let browser = ["Accept: text/html,*/*;q=0.8"];
    site.get(&format!("/ipfs/{cid}"), &browser).await.assert_headers(&[("location", &format!("/ipfs/{cid}/"))]);
    let page = site.get(&format!("/ipfs/{cid}/"), &browser).await;
    page.assert_headers(&[("content-type", "text/html")]);
    assert!(page.header("etag").unwrap().starts_with("\"DagIndex-") && page.header("content-disposition").is_none());
    let text = page.text();
    assert!(text.contains("&#60;script&#62;") && !text.contains("<script") && !text.contains("<i>"), "{text}");
    assert!(text.contains("<a href=\"/ipfs/bafkqaaa\">") && text.ends_with("</html>\n"), "{text}");
    for query in ["download=true", "format=dag-json"] {
        let block = site.get(&format!("/ipfs/{cid}/?{query}"), &browser).await;
        block.assert_headers(&[("content-type", "application/vnd.ipld.dag-json")]);
    }
}

#[tokio::test]
async fn the_page_of_a_long_or_deep_value_is_bounded() {
    let site = Site::new().await;
    for value in [format!("[{}0]", "0,".repeat(100_000)), "[".repeat(1000) + &"]".repeat(1000)] {
        let cid = site.add_block(Codec::DAG_JSON, value).await;
        let page = site.get(&format!("/ipfs/{cid}/"), &["Accept: text/html"]).await;
        assert!(page.body.len() < 1_100_000 && page.text().contains("and more"));
    }
}
