//! Slow clients, with a clock that jumps to the next time-out.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::routing::get;
use blockraft_files::internal::MemoryBudget;
use futures::{StreamExt, stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::HttpConfig;
use crate::caller::AddressScope;
use crate::connections::drain::ConnectionDrain;
use crate::connections::timeouts::STALL_TIMEOUT;
use crate::connections::{ListenerSettings, serve};
use crate::tests::client::request;
use crate::tests::site::Site;
use crate::tests::stopped_clock::with_stopped_clock;

async fn connect(router: Router) -> TcpStream {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(serve(
        listener,
        ListenerSettings::new(AddressScope::Loopback, &HttpConfig::new("1.2.3"), MemoryBudget::default()),
        router,
        ConnectionDrain::default(),
    ));
    TcpStream::connect(address).await.unwrap()
}

/// Pauses the clock only after the election, which runs on a thread in real time.
async fn paused_site() -> Site {
    let site = Site::new().await;
    site.add(b"elected").await;
    tokio::time::pause();
    site
}

#[tokio::test(start_paused = true)]
async fn a_request_that_never_ends_loses_its_connection() {
    let mut client = connect(Router::new()).await;
    client.write_all(b"GET / HTTP/1.1\r\nHost: local").await.unwrap();
    let mut response = Vec::new();
    // The connection may end with a reset.
    let _ended =
        timeout(Duration::from_secs(30), client.read_to_end(&mut response)).await.expect("a closed connection");
    assert!(!response.starts_with(b"HTTP/1.1 200"));
}

#[tokio::test]
async fn a_pin_request_without_its_body_is_given_up() {
    let site = paused_site().await;
    let mut client = TcpStream::connect(site.api).await.unwrap();
    let head = request("POST", "/pins", &["Content-Length: 99"]);
    client.write_all(head.as_bytes()).await.unwrap();
    let mut response = Vec::new();
    let _ended = timeout(Duration::from_secs(60), client.read_to_end(&mut response)).await.expect("an answer");
    assert!(response.starts_with(b"HTTP/1.1 408"), "{}", String::from_utf8_lossy(&response));
}

#[tokio::test]
async fn an_upload_of_a_byte_a_minute_is_given_up() {
    let site = paused_site().await;
    let mut client = TcpStream::connect(site.api).await.unwrap();
    let form = ["Content-Length: 9999", "Content-Type: multipart/form-data; boundary=line"];
    // The node's own work would be too late whenever the clock jumps.
    client.write_all(request("POST", "/api/v0/add?only-hash=true", &form).as_bytes()).await.unwrap();
    let part = b"--line\r\nContent-Disposition: form-data; name=\"file\"; filename=\"\"\r\n\r\n";
    client.write_all(part).await.unwrap();
    let mut response = Vec::new();
    let mut minutes = 0;
    while timeout(Duration::from_secs(60), client.read_buf(&mut response)).await.is_err() {
        minutes += 1;
        assert!(minutes < 15, "no answer");
        client.write_all(b"x").await.unwrap();
    }
    let _ended = client.read_to_end(&mut response).await;
    assert!(response.starts_with(b"HTTP/1.1 408"), "{}", String::from_utf8_lossy(&response));
}

#[tokio::test(start_paused = true)]
async fn a_client_that_takes_no_bytes_loses_its_connection() {
    const LENGTH: usize = 64 << 20;
    let (sender, mut dropped) = mpsc::channel::<()>(1);
    let sender = Arc::new(Mutex::new(Some(sender)));
    let response = move || async move {
        let held = sender.lock().unwrap().take();
        Body::from_stream(stream::iter(0..LENGTH >> 20).map(move |_| {
            let _held = &held;
            Ok::<_, io::Error>(vec![0; 1 << 20])
        }))
    };
    let mut client = connect(Router::new().route("/", get(response))).await;
    client.write_all(request("GET", "/", &[]).as_bytes()).await.unwrap();
    // The server drops the response while the client still holds the connection.
    assert_eq!(timeout(2 * STALL_TIMEOUT, dropped.recv()).await, Ok(None));
    let mut got = Vec::new();
    let _ended = client.read_to_end(&mut got).await;
    assert!(got.len() < LENGTH);
}

#[tokio::test]
async fn arguments_that_dont_come_are_given_up() {
    let site = paused_site().await;
    let mut client = TcpStream::connect(site.api).await.unwrap();
    let form = ["Content-Length: 99", "Content-Type: multipart/form-data; boundary=line"];
    client.write_all(request("POST", "/api/v0/cat", &form).as_bytes()).await.unwrap();
    let mut response = Vec::new();
    let _ended = timeout(Duration::from_secs(60), client.read_to_end(&mut response)).await.expect("an answer");
    assert!(response.starts_with(b"HTTP/1.1 408"), "{}", String::from_utf8_lossy(&response));
}

#[tokio::test]
async fn a_client_that_uploads_behind_its_refusal_gets_no_reset_until_the_time_limit() {
    with_stopped_clock(async {
        let mut client = connect(Router::new()).await;
        client.write_all(request("POST", "/", &["Content-Length: 3000000000"]).as_bytes()).await.unwrap();
        let mut response = Vec::new();
        let piece = vec![0; 8 << 20];
        client.read_to_end(&mut response).await.unwrap();
        assert!(response.starts_with(b"HTTP/1.1 404"));
        client.write_all(&piece).await.expect("an open connection");
        tokio::time::advance(Duration::from_secs(6)).await;
        tokio::io::copy(&mut tokio::io::repeat(0).take(1 << 30), &mut client).await.expect_err("a closed connection");
    })
    .await;
}
