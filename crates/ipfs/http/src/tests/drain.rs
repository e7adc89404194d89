//! Graceful shutdowns, over HTTP/1.1 and HTTP/2. Client and server share a thread, so the test decides who runs first.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::Request;
use axum::routing::post;
use blockraft_files::internal::MemoryBudget;
use bytes::Bytes;
use futures::poll;
use h2::client::SendRequest;
use h2::{RecvStream, SendStream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::caller::AddressScope;
use crate::connections::drain::ConnectionDrain;
use crate::connections::{ListenerSettings, serve};
use crate::tests::client::{Ending, TestResponse};
use crate::tests::secure::{certificate, connect};
use crate::tests::site::Site;
use crate::tests::stopped_clock::with_stopped_clock;
use crate::tests::tls::serve_http2;
use crate::{HttpConfig, TlsCertificate};

/// Starts a server that streams each request's body back.
async fn echo_server(tls: Option<TlsCertificate>) -> (SocketAddr, ConnectionDrain) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let drain = ConnectionDrain::default();
    let address = listener.local_addr().unwrap();
    let router = Router::new().route("/", post(|body: Body| async move { body }));
    let door = ListenerSettings {
        tls,
        ..ListenerSettings::new(AddressScope::Loopback, &HttpConfig::new("1.2.3"), MemoryBudget::default())
    };
    tokio::spawn(serve(listener, door, router, drain.clone()));
    (address, drain)
}

fn start(drain: ConnectionDrain, time_max: Duration) -> JoinHandle<()> {
    tokio::spawn(async move { drain.run(time_max).await })
}

/// Sends `request` on a new connection, and reads the response up to `end`.
async fn begin(address: SocketAddr, request: &str, end: &str) -> (TcpStream, Vec<u8>) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let mut bytes = Vec::new();
    stream.write_all(request.as_bytes()).await.unwrap();
    while !bytes.ends_with(end.as_bytes()) {
        bytes.push(stream.read_u8().await.unwrap());
    }
    (stream, bytes)
}

async fn rest(mut stream: TcpStream, mut bytes: Vec<u8>) -> TestResponse {
    stream.read_to_end(&mut bytes).await.unwrap();
    TestResponse::read(&bytes, "POST")
}

/// Starts a request over HTTP/2, and reads the head of its response.
async fn begin_http2() -> (ConnectionDrain, SendRequest<Bytes>, SendStream<Bytes>, RecvStream) {
    let (trusted, certificate, key) = certificate();
    let (address, drain) = echo_server(Some(TlsCertificate::new(&certificate, &key).unwrap())).await;
    let mut client = serve_http2(connect(address, &trusted, "h2").await).await.0.ready().await.unwrap();
    let (response, upload) = client.send_request(http2_request(), false).unwrap();
    (drain, client, upload, response.await.unwrap().into_body())
}

fn http2_request() -> Request<()> {
    Request::post("https://node.example/").body(()).unwrap()
}

#[tokio::test]
async fn a_running_request_finishes_while_new_connections_are_refused() {
    let (address, drain) = echo_server(None).await;
    let (mut running, bytes) = begin(address, UNFINISHED, "one").await;
    let (mut idle, _) = begin(address, COMPLETE, "one").await;
    let drained = start(drain, NO_TIMEOUT);
    assert_eq!(idle.read(&mut [0]).await.unwrap(), 0);
    assert_eq!(TcpStream::connect(address).await.unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
    assert!(!drained.is_finished());
    running.write_all(b"3\r\ntwo\r\n0\r\n\r\n").await.unwrap();
    let response = rest(running, bytes).await;
    assert_eq!((response.text(), response.ending), ("onetwo", Ending::Whole));
    drained.await.unwrap();
}

#[tokio::test]
async fn requests_on_idle_and_queued_connections_are_served_and_told_to_close() {
    // The grace period for idle connections must not expire.
    with_stopped_clock(async {
        let (address, drain) = echo_server(None).await;
        let (mut kept_alive, _) = begin(address, COMPLETE, "one").await;
        // The blocking call keeps the server from accepting this connection before the drain.
        let queued = std::net::TcpStream::connect(address).unwrap();
        let mut drained = pin!(drain.run(NO_TIMEOUT));
        assert!(poll!(&mut drained).is_pending());
        io::Write::write_all(&mut &queued, COMPLETE.as_bytes()).unwrap();
        kept_alive.write_all(COMPLETE.as_bytes()).await.unwrap();
        queued.set_nonblocking(true).unwrap();
        for stream in [kept_alive, TcpStream::from_std(queued).unwrap()] {
            let response = rest(stream, Vec::new()).await;
            assert_eq!((response.text(), response.header("connection")), ("one", Some("close")));
        }
        drained.await;
    })
    .await;
}

#[tokio::test]
async fn idle_connections_whose_clients_never_react_dont_delay_the_drain() {
    let (trusted, certificate, key) = certificate();
    let (address, drain) = echo_server(Some(TlsCertificate::new(&certificate, &key).unwrap())).await;
    let _before_handshake = TcpStream::connect(address).await.unwrap();
    let _silent = (connect(address, &trusted, "h2").await, connect(address, &trusted, "http/1.1").await);
    // From now on, the clock jumps to the next timer.
    tokio::time::pause();
    timeout(Duration::from_secs(1), drain.run(NO_TIMEOUT)).await.expect("no wait for a client");
}

#[tokio::test]
async fn an_http2_client_gets_goaway_and_its_whole_response() {
    let (drain, mut client, mut upload, mut response) = begin_http2().await;
    let drained = start(drain, NO_TIMEOUT);
    // Requests are served until the client has seen GOAWAY.
    let refusal = loop {
        match client.send_request(http2_request(), true) {
            Ok((other, _)) => assert_eq!(other.await.unwrap().status(), 200),
            Err(error) => break error,
        }
    };
    assert!(refusal.is_go_away() && !drained.is_finished(), "{refusal}");
    upload.send_data(Bytes::from_static(b"one"), true).unwrap();
    let mut bytes = Vec::new();
    while let Some(piece) = response.data().await {
        bytes.extend_from_slice(&piece.unwrap());
    }
    assert_eq!(bytes, b"one");
    drop((client, upload, response));
    drained.await.unwrap();
}

#[tokio::test]
async fn a_response_that_is_cut_off_at_the_timeout_doesnt_look_complete() {
    let (address, drain) = echo_server(None).await;
    let (running, bytes) = begin(address, UNFINISHED, "one").await;
    drain.run(Duration::ZERO).await;
    assert_eq!(rest(running, bytes).await.ending, Ending::CutOff);

    let (drain, _client, _upload, mut response) = begin_http2().await;
    drain.run(Duration::ZERO).await;
    assert!(matches!(response.data().await, Some(Err(_))));
}

#[tokio::test]
async fn a_node_that_is_shutting_down_is_not_ready_but_works() {
    let site = Site::new().await;
    site.add(b"elected").await;
    site.access.node.announce_shutdown();
    let response = site.ask_api("/ready", &[]).await;
    assert_eq!((response.status, response.text()), (503, "not ready: the node is shutting down\n"));
    assert!(site.access.node.health().await.is_shutting_down);
    site.add(b"still written").await;
}

const COMPLETE: &str = "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\n\r\none";
const UNFINISHED: &str = "POST / HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n3\r\none\r\n";
const NO_TIMEOUT: Duration = Duration::from_secs(3_600);

#[tokio::test]
async fn the_accepting_task_serves_a_connection_until_a_request_is_no_health_check() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let router = Router::new().fallback(async || format!("<{}>", tokio::task::id()));
    let door = ListenerSettings::new(AddressScope::Loopback, &HttpConfig::new("1.2.3"), MemoryBudget::default());
    let accepting = format!("<{}>", tokio::spawn(serve(listener, door, router, ConnectionDrain::default())).id());
    let mut is_served_by_accepting_task = async |path: &str| {
        stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n").as_bytes()).await.unwrap();
        let mut response = Vec::new();
        while !response.ends_with(b">") {
            response.push(stream.read_u8().await.unwrap());
        }
        response.ends_with(accepting.as_bytes())
    };
    assert!(is_served_by_accepting_task("/health").await);
    assert!(is_served_by_accepting_task("/ready").await);
    is_served_by_accepting_task("/ipfs/bafkqaaa").await;
    assert!(!is_served_by_accepting_task("/ipfs/bafkqaaa").await);
}
