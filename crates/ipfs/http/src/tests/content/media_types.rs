//! Media types of files without a telling name. The expected types are those of Kubo 0.40.1.

use blockraft_blocks::Codec;

use crate::tests::site::Site;

const TEXT: &str = "text/plain; charset=utf-8";

#[tokio::test]
async fn the_first_bytes_tell_the_type() {
    let site = Site::new().await;
    let padded = |start: &[u8]| [start, &[0; 20]].concat();
    let samples: Vec<(Vec<u8>, &str)> = vec![
        (br#"{"a":1}"#.into(), "application/json"),
        (format!("[{}1]", r#"{"a": "b"},"#.repeat(900)).into(), "application/json"),
        (b"{\"a\":1}\n{\"a\":2}\n".into(), "application/x-ndjson"),
        (br#"{"a":"#.into(), TEXT),
        (b"[core]\na=1\n".into(), TEXT),
        (b"<!-- hi -->\n<p>x</p>".into(), "text/html"),
        (b"<head><title>x</title></head>".into(), "text/html"),
        (b"<h1>x</h1>".into(), "text/html"),
        (b"\xef\xbb\xbf<!doctype html><p>".into(), "text/html"),
        (b"<html><p>caf\xe9</p></html>".into(), "text/html"),
        (b"caf\xe9 au lait\n".into(), "text/plain; charset=iso-8859-1"),
        (br#"<svg xmlns="http://www.w3.org/2000/svg"></svg>"#.into(), "image/svg+xml"),
        (br#"<?xml version="1.0"?><a/>"#.into(), "text/xml; charset=utf-8"),
        (b"Well, yes\nNo, no, no\n".into(), TEXT),
        (b"import os\ndef f():\n    print(1)\n".into(), TEXT),
        (b"#!/bin/sh\necho\n".into(), "text/x-shellscript"),
        (b"BMW is a car\n".into(), TEXT),
        (b"#include <stdio.h>\nint main() { return 0; }\n".into(), TEXT),
        (b"%PDF-1.4\n".into(), "application/pdf"),
        (Vec::new(), "text/plain"),
        (vec![0; 100], "application/octet-stream"),
        (padded(b"\0\0\0\x18ftypheic\0\0\0\0mif1heic"), "image/heic"),
        (padded(b"\0\0\0\x1cftypM4A \0\0\0\0M4A mp42isom"), "audio/x-m4a"),
        (padded(b"\0\0\0\x18ftypisom\0\0\0\0isomiso2"), "video/mp4"),
        ([&b"\xff\xfb\x90\0"[..], &[0; 413]].concat().repeat(3), "audio/mpeg"),
        (padded(b"RIFF\x20\0\0\0WAVEfmt "), "audio/wav"),
        (padded(b"fLaC\0\0\0\x22"), "audio/flac"),
        (padded(b"\x1a\x45\xdf\xa3\x9f\x42\x86\x81\x01\x42\x82\x84webm"), "video/webm"),
        (padded(b"ID3\x03"), "audio/mpeg"),
        (padded(b"II*\0\x08\0\0\0"), "image/tiff"),
        (padded(b"glTF\x02\0\0\0"), "model/gltf-binary"),
    ];
    for (bytes, media_type) in samples {
        let cid = site.add_block(Codec::RAW, bytes.clone()).await;
        let got = site.head(&format!("/ipfs/{cid}"), &[]).await;
        assert_eq!(got.header("content-type"), Some(media_type), "{}", bytes.escape_ascii());
    }
}

#[tokio::test]
async fn endings_have_their_registered_types() {
    let site = Site::new().await;
    for (name, media_type) in
        [("a.M4A", "audio/mp4"), ("a.ico", "image/vnd.microsoft.icon"), ("a.htm", "text/html"), ("a.woff", "font/woff")]
    {
        site.head(&format!("/ipfs/bafkqaaa?filename={name}"), &[])
            .await
            .assert_headers(&[("content-type", media_type)]);
    }
}

#[tokio::test]
async fn a_false_length_in_the_first_bytes_does_no_harm() {
    let site = Site::new().await;
    // An ASF header that claims to be empty.
    let bytes = [&b"\x30\x26\xb2\x75\x8e\x66\xcf\x11\xa6\xd9\x00\xaa\x00\x62\xce\x6c"[..], &[0; 700]].concat();
    let cid = site.add_block(Codec::RAW, bytes.clone()).await;
    assert_eq!(site.get(&format!("/ipfs/{cid}"), &[]).await.body, bytes);
}
