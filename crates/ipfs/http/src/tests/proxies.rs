//! Requests as proxies and browsers send them.

use blockraft_blocks::{Block, Codec, HashCode};
use tokio::net::TcpStream;

use crate::tests::client::{Ending, TestResponse, ask, exchange, request};
use crate::tests::secure::{token, upload};
use crate::tests::site::Site;
use crate::{HttpConfig, TokenScope};

async fn download(site: &Site, target: &str, version: &str, headers: &[&str]) -> TestResponse {
    let (address, method) = if target.starts_with("/api") { (site.api, "POST") } else { (site.gateway, "GET") };
    let request = request(method, target, headers).replace("HTTP/1.1", version);
    exchange(TcpStream::connect(address).await.unwrap(), method, request.as_bytes()).await
}

async fn post(site: &Site, request: &[u8]) -> TestResponse {
    exchange(TcpStream::connect(site.api).await.unwrap(), "POST", request).await
}

fn looks_complete(response: &TestResponse) -> bool {
    response.status == 200 && response.ending == Ending::Whole
}

#[tokio::test]
async fn a_whole_download_arrives_and_a_broken_download_never_looks_complete() {
    let site = Site::new().await;
    let bearer = format!("Authorization: Bearer {}", token(&site.access.node, "a", TokenScope::Read, None, None).await);
    let file = site.add(&[&[7; 1000][..], b"last"].concat()).await.cid;
    let linked = site.add_block(Codec::DAG_JSON, "1").await;
    let list = site.add_block(Codec::DAG_JSON, format!(r#"[{{"/":"{file}"}},{{"/":"{linked}"}}]"#)).await;
    let mut targets = ["cat", "get", "dag/export"].map(|command| format!("/api/v0/{command}?arg={file}")).to_vec();
    targets.extend([
        format!("/api/v0/refs?recursive&arg={list}"),
        format!("/ipfs/{file}"),
        format!("/ipfs/{file}?format=car"),
    ]);
    let clients: [(&str, &[&str]); 5] = [
        ("HTTP/1.1", &[&bearer]),
        ("HTTP/1.0", &[&bearer]),
        ("HTTP/1.0", &["TE: trailers", &bearer]),
        (
            "HTTP/1.1",
            &["TE: trailers", "Host: 127.0.0.1", "Origin: http://127.0.0.1", "User-Agent: Mozilla/5.0", &bearer],
        ),
        ("HTTP/1.1", &["TE: trailers", "Via: 1.1 proxy", &bearer]),
    ];
    for target in &targets {
        let expected = download(&site, target, "HTTP/1.1", &[&bearer]).await.body;
        for (version, headers) in clients {
            let response = download(&site, target, version, headers).await;
            assert!(looks_complete(&response) && response.body == expected, "{target} {version} {headers:?}");
            assert!(version == "HTTP/1.1" || response.header("content-length").is_some(), "{target}");
        }
    }
    site.delete(&Block::hash(HashCode::Sha2_256, "last").cid(Codec::RAW)).await;
    site.delete(&linked).await;
    for target in &targets {
        for (version, headers) in clients {
            let response = download(&site, target, version, headers).await;
            assert!(!looks_complete(&response), "{target} {version} {headers:?}");
            assert!(response.status == 200 || response.header("etag").is_none(), "{target}");
        }
    }
}

#[tokio::test]
async fn a_failed_write_over_http_1_0_tells_the_finished_part() {
    let site = Site::new().await;
    let two = b"1\r\n--line\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\nno JSON";
    let request = String::from_utf8(upload("dag/put", &[], two)).unwrap().replace("HTTP/1.1", "HTTP/1.0");
    let response = post(&site, request.as_bytes()).await;
    assert_eq!(response.ending, Ending::CutOff);
    assert!(response.text().contains("\"Cid\"") && response.text().contains("\"error\""), "{}", response.text());
}

#[tokio::test]
async fn only_a_forwarded_upload_gets_a_buffered_response() {
    let site = Site::new().await;
    let bearer =
        format!("Authorization: Bearer {}", token(&site.access.node, "a", TokenScope::Write, None, None).await);
    for headers in [&[bearer.as_str()][..], &["X-Forwarded-For: 192.0.2.1", bearer.as_str()]] {
        let response = post(&site, &upload("add?progress", headers, b"x")).await;
        assert!(looks_complete(&response));
        assert_eq!(response.header("content-length").is_none(), headers.len() == 1);
    }
}

#[tokio::test]
async fn an_upload_with_the_order_of_headers_of_nginx_gets_a_buffered_response() {
    let site = Site::new().await;
    let request = String::from_utf8(upload("add?progress", &[], b"x")).unwrap();
    let agent = "\r\nUser-Agent: go-ipfs-cmds/http\r\n";
    for (line_end, is_whole) in [("\r\n", false), ("\r\n\r\n", true)] {
        let response =
            post(&site, request.replacen(line_end, &format!("{agent}{}", &line_end[2..]), 1).as_bytes()).await;
        assert!(looks_complete(&response));
        assert_eq!(response.header("content-length").is_some(), is_whole);
    }
}

#[tokio::test]
async fn a_setting_demands_tokens_on_loopback() {
    let mut config = HttpConfig::new("1.2.3");
    config.tokens_on_loopback = true;
    let site = Site::of(1, config).await;
    let bearer = format!("Authorization: Bearer {}", token(&site.access.node, "a", TokenScope::Read, None, None).await);
    for (address, method, target, expected) in [
        (site.api, "POST", "/api/v0/version", [401, 200]),
        (site.api, "POST", "/api/v0/repo/gc", [401, 403]),
        (site.api, "GET", "/pins", [401, 200]),
        (site.api, "GET", "/metrics", [401, 200]),
        (site.api, "GET", "/health", [200, 200]),
        (site.gateway, "GET", "/ipfs/bafkqaaa", [401, 200]),
    ] {
        let responses = [ask(address, method, target, &[]).await, ask(address, method, target, &[&bearer]).await];
        assert_eq!(responses.map(|response| response.status), expected, "{target}");
    }
}

#[tokio::test]
async fn a_browser_can_save_a_value_under_a_name() {
    let site = Site::new().await;
    let value = site.add_block(Codec::DAG_JSON, "1").await;
    let response = site.get(&format!("/ipfs/{value}?download=true&filename=a.json"), &[]).await;
    response.assert_headers(&[("content-disposition", "attachment; filename=\"a.json\"")]);
}
