//! Shutdowns of a server while an HTTP upload is running.

use std::path::Path;

use blockraft_client::{Client, ClientConfig};
use blockraft_node::Consistency;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::Server;
use crate::tasks::BackgroundTasks;
use crate::tests::settle::settle;
use crate::tests::stored_cluster::TEST_TIMEOUT;

/// Starts a server, and an upload that waits for its body.
async fn uploading(dir: &Path, drain_timeout_seconds: u64) -> (Server, TcpStream) {
    let builder = Server::builder(dir).create_if_missing().set("disk_reserve_bytes", 0).set("http_api", "127.0.0.1:0");
    let server = builder.set("drain_timeout_seconds", drain_timeout_seconds).start().await.unwrap();
    let mut upload = TcpStream::connect(server.http_api().unwrap()).await.unwrap();
    let head = format!(
        "POST /api/v0/add HTTP/1.1\r\nHost: localhost\r\nContent-Type: multipart/form-data; boundary=b\r\n\
         Expect: 100-continue\r\nContent-Length: {}\r\n\r\n",
        FORM.len()
    );
    upload.write_all(head.as_bytes()).await.unwrap();
    let mut interim = [0; 25];
    upload.read_exact(&mut interim).await.unwrap();
    assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
    (server, upload)
}

async fn response(mut upload: TcpStream) -> String {
    let mut text = String::new();
    upload.read_to_string(&mut text).await.unwrap();
    text
}

#[tokio::test]
async fn a_shutdown_waits_for_an_upload_and_serves_native_clients_meanwhile() {
    let dir = tempfile::tempdir().unwrap();
    let (server, mut upload) = uploading(&dir.path().join("data"), 3_600).await;
    let client = Client::connect(ClientConfig::load(server.client_dir().unwrap()).unwrap()).await.unwrap();
    let node = server.node().clone();
    let stopped = tokio::spawn(server.shutdown());
    settle("the drain begins", TEST_TIMEOUT, async || node.health().await.is_shutting_down.then_some(())).await;
    assert!(node.count(Consistency::Linearizable).await.is_ok());
    drop(node);
    client.open_import().await.unwrap().end().await.unwrap();
    client.close().await;
    upload.write_all(FORM.as_bytes()).await.unwrap();
    let text = response(upload).await;
    assert!(text.starts_with("HTTP/1.1 200") && text.contains("\"Hash\""), "{text}");
    stopped.await.unwrap().unwrap();
}

#[tokio::test]
async fn a_shutdown_cuts_an_upload_off_at_the_timeout() {
    let dir = tempfile::tempdir().unwrap();
    let (server, upload) = uploading(&dir.path().join("data"), 1).await;
    timeout(TEST_TIMEOUT, server.shutdown()).await.unwrap().unwrap();
    let text = response(upload).await;
    assert!(!text.ends_with("0\r\n\r\n") && !text.contains("\"Hash\""), "{text}");
}

#[tokio::test]
async fn a_failure_ends_a_drain_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let (server, _upload) = uploading(&dir.path().join("data"), 3_600).await;
    let node = server.node().clone();
    let mut tasks = BackgroundTasks::of(server.node());
    let stopped = tokio::spawn(server.shutdown());
    settle("the drain begins", TEST_TIMEOUT, async || node.health().await.is_shutting_down.then_some(())).await;
    drop(node);
    tasks.spawn("doomed", async { panic!("injected") });
    let error = timeout(TEST_TIMEOUT, stopped).await.unwrap().unwrap().unwrap_err().into_anyhow();
    assert!(format!("{error:#}").contains("`doomed` panicked"), "{error:#}");
}

#[tokio::test]
async fn during_the_shutdown_delay_only_the_readiness_check_fails() {
    let dir = tempfile::tempdir().unwrap();
    let builder = Server::builder(dir.path().join("data")).create_if_missing().set("disk_reserve_bytes", 0);
    let builder = builder.set("http_api", "127.0.0.1:0").set("http_gateway", "127.0.0.1:0");
    let server = builder.set("shutdown_delay_seconds", 3_600).start().await.unwrap();
    let api = server.http_api().unwrap();
    let gateway = server.http_gateway().unwrap();
    let node = server.node().clone();
    let mut tasks = BackgroundTasks::of(server.node());
    let stopped = tokio::spawn(server.shutdown());
    settle("the delay begins", TEST_TIMEOUT, async || node.health().await.is_shutting_down.then_some(())).await;
    drop(node);
    for (address, request, status) in [
        (api, "GET /ready", 503),
        (gateway, "GET /ready", 503),
        (gateway, "GET /health", 200),
        (api, "POST /api/v0/version", 200),
    ] {
        let mut client = TcpStream::connect(address).await.unwrap();
        let head = format!("{request} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
        client.write_all(head.as_bytes()).await.unwrap();
        let text = response(client).await;
        assert!(text.starts_with(&format!("HTTP/1.1 {status}")), "{request}: {text}");
    }
    // A failure ends the delay at once.
    tasks.spawn("doomed", async { panic!("injected") });
    assert!(timeout(TEST_TIMEOUT, stopped).await.unwrap().unwrap().is_err());
}

const FORM: &str = "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"f\"\r\n\r\nhello\r\n--b--\r\n";
