//! HTTPS, with HTTP/1.1 and HTTP/2, and the connection limits with TLS.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::{HeaderName, Request, Response, StatusCode};
use axum::routing::get;
use blockraft_files::internal::MemoryBudget;
use futures::{StreamExt, stream};
use h2::client::SendRequest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::caller::AddressScope;
use crate::connections::drain::ConnectionDrain;
use crate::connections::timeouts::STALL_TIMEOUT;
use crate::connections::{ListenerSettings, serve};
use crate::tests::secure::{Secure, certificate, connect, token};
use crate::{HttpConfig, TlsCertificate, TokenScope};

pub(crate) type Connection = JoinHandle<Result<(), h2::Error>>;

pub(crate) async fn serve_http2(
    stream: tokio_rustls::client::TlsStream<TcpStream>,
) -> (SendRequest<bytes::Bytes>, Connection) {
    assert_eq!(stream.get_ref().1.alpn_protocol(), Some(b"h2".as_slice()));
    let (client, connection) = h2::client::handshake(stream).await.unwrap();
    (client, tokio::spawn(connection))
}

pub(crate) fn asked(target: &str) -> Request<()> {
    Request::get(format!("https://node.example{target}")).body(()).unwrap()
}

pub(crate) async fn ask(
    client: &SendRequest<bytes::Bytes>,
    request: Request<()>,
) -> Result<Response<h2::RecvStream>, h2::Error> {
    client.clone().ready().await?.send_request(request, true)?.0.await
}

#[tokio::test]
async fn kubo_finds_an_open_gateway_with_its_probe() {
    let secure = Secure::new(|config| config.public_reads = true).await;
    let (client, _connection) = serve_http2(secure.connect(secure.site.gateway, "h2").await).await;
    let mut request = asked("/ipfs/bafkqaaa");
    request.headers_mut().insert("accept", "application/vnd.ipld.raw".parse().unwrap());
    let response = ask(&client, request).await.unwrap();
    assert_eq!(response.status(), StatusCode::OK);
    assert_eq!(response.headers()["content-type"], "application/vnd.ipld.raw");

    let cid = secure.site.add_block(blockraft_blocks::Codec::RAW, vec![7; 1 << 20]).await;
    let mut response = ask(&client, asked(&format!("/ipfs/{cid}?format=raw"))).await.unwrap();
    assert_eq!(response.headers()["content-length"], "1048576");
    let mut bytes = 0;
    let body = response.body_mut();
    while let Some(piece) = body.data().await {
        let piece = piece.unwrap();
        body.flow_control().release_capacity(piece.len()).unwrap();
        bytes += piece.len();
    }
    assert_eq!(bytes, 1 << 20);
}

#[tokio::test]
async fn long_headers_are_refused_behind_tls() {
    let secure = Secure::new(|config| config.public_reads = true).await;
    let long = format!("X-Long: {}", "x".repeat(17 << 10));
    assert_eq!(secure.ask(secure.site.gateway, "GET", "/ipfs/bafkqaaa", &[&long]).await.status, 431);
    let (client, _connection) = serve_http2(secure.connect(secure.site.gateway, "h2").await).await;
    // The client library wants to know the server's limits first.
    assert_eq!(ask(&client, asked("/ipfs/bafkqaaa")).await.unwrap().status(), 200);
    let mut many = asked("/ipfs/bafkqaaa");
    for number in 0..65 {
        many.headers_mut().insert(HeaderName::try_from(format!("x-{number}")).unwrap(), "x".parse().unwrap());
    }
    assert_eq!(ask(&client, many).await.unwrap().status(), 431);
    let mut long = asked("/ipfs/bafkqaaa");
    long.headers_mut().insert("x-long", "x".repeat(17 << 10).parse().unwrap());
    let refused = ask(&client, long).await;
    assert!(refused.is_err() || refused.is_ok_and(|response| response.status() == 431));
    assert_eq!(ask(&client, asked("/ipfs/bafkqaaa")).await.unwrap().status(), 200);
}

#[tokio::test]
async fn two_clients_behind_one_address_dont_get_in_each_others_way() {
    // One address gets 128 of these slots for large responses.
    let secure = Secure::new(|config| {
        config.public_reads = true;
        config.requests_max = 181;
    })
    .await;
    // Longer than what a client takes unasked.
    let cid = secure.site.add_block(blockraft_blocks::Codec::RAW, vec![7; 512 << 10]).await;
    let target = format!("/ipfs/{cid}?format=raw");
    let mut clients = Vec::new();
    let mut unread = Vec::new();
    for _ in 0..2 {
        let (client, _connection) = serve_http2(secure.connect(secure.site.gateway, "h2").await).await;
        for _ in 0..64 {
            let response = ask(&client, asked(&target)).await.unwrap();
            assert_eq!(response.status(), StatusCode::OK);
            unread.push(response);
        }
        clients.push(client);
    }
    let (third, _connection) = serve_http2(secure.connect(secure.site.gateway, "h2").await).await;
    let refused = ask(&third, asked(&target)).await.unwrap();
    assert_eq!(refused.status(), StatusCode::TOO_MANY_REQUESTS);
    assert_eq!(refused.headers()["retry-after"], "1");
    assert_eq!(refused.headers()["access-control-allow-origin"], "*");
}

#[tokio::test]
async fn an_error_behind_the_first_line_arrives_before_the_reset() {
    let secure = Secure::new(|_| {}).await;
    let token = token(&secure.site.access.node, "ci", TokenScope::Write, None, None).await;
    let (client, _connection) = serve_http2(secure.connect(secure.site.api, "h2").await).await;
    let part = |content: &[u8]| {
        [b"--line\r\nContent-Disposition: form-data; name=\"file\"; filename=\"\"\r\n\r\n", content, b"\r\n"].concat()
    };
    let body = [part(b"short"), part(&vec![7; 3 << 20]), b"--line--\r\n".to_vec()].concat();
    let request = Request::post("https://node.example/api/v0/block/put")
        .header("authorization", format!("Bearer {token}"))
        .header("content-type", "multipart/form-data; boundary=line")
        .body(())
        .unwrap();
    let (response, mut upload) = client.ready().await.unwrap().send_request(request, false).unwrap();
    upload.send_data(body.into(), true).unwrap();
    let mut response = response.await.unwrap();
    assert_eq!(response.status(), StatusCode::OK);
    let mut text = Vec::new();
    let is_cut_off = loop {
        match response.body_mut().data().await {
            Some(Ok(piece)) => text.extend_from_slice(&piece),
            Some(Err(_)) => break true,
            None => break false,
        }
    };
    let text = String::from_utf8(text).unwrap();
    assert!(is_cut_off && text.lines().count() == 2 && text.contains("over 2MiB"), "{text}");
}

#[tokio::test]
async fn uploads_on_one_connection_all_finish_although_they_exceed_the_memory_budget() {
    let secure = Secure::new(|_| {}).await;
    let token = token(&secure.site.access.node, "ci", TokenScope::Write, None, None).await;
    secure.site.access.node.memory_budget().set_total(2_560 << 10);
    let (client, _connection) = serve_http2(secure.connect(secure.site.api, "h2").await).await;
    let mut responses = Vec::new();
    for byte in 0..6_u8 {
        let head = b"--line\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a\"\r\n\r\n";
        let body = [head.to_vec(), vec![byte; 600 << 10], b"\r\n--line--\r\n".to_vec()].concat();
        let request = Request::post("https://node.example/api/v0/add")
            .header("authorization", format!("Bearer {token}"))
            .header("content-type", "multipart/form-data; boundary=line")
            .body(())
            .unwrap();
        let (response, mut upload) = client.clone().ready().await.unwrap().send_request(request, false).unwrap();
        upload.send_data(body.into(), true).unwrap();
        responses.push((response, upload));
    }
    for (response, _upload) in responses {
        let mut response = response.await.unwrap();
        let line = response.body_mut().data().await.unwrap().unwrap();
        assert!(response.status() == StatusCode::OK && String::from_utf8_lossy(&line).contains("Hash"), "{line:?}");
    }
}

#[tokio::test]
async fn new_clients_see_a_renewed_certificate() {
    let secure = Secure::new(|_| {}).await;
    let (renewed, certificate, key) = certificate();
    let other_key = self::certificate().2;
    assert!(secure.tls.renew(&certificate, &other_key).is_err(), "another certificate's key");
    assert!(secure.tls.renew("", &key).is_err() && secure.tls.renew(&certificate, "").is_err());
    secure.connect(secure.site.api, "h2").await;
    secure.tls.renew(&certificate, &key).unwrap();
    connect(secure.site.api, &renewed, "h2").await;
}

/// A server behind TLS alone, and the certificate that it shows.
async fn behind_tls(router: Router) -> (std::net::SocketAddr, rustls_pki_types::CertificateDer<'static>) {
    let (trusted, certificate, key) = certificate();
    let tls = Some(TlsCertificate::new(&certificate, &key).unwrap());
    let door = ListenerSettings {
        tls,
        ..ListenerSettings::new(AddressScope::Elsewhere, &HttpConfig::new("1.2.3"), MemoryBudget::default())
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(serve(listener, door, router, ConnectionDrain::default()));
    (address, trusted)
}

#[tokio::test(start_paused = true)]
async fn idle_clients_lose_their_connections() {
    let (address, trusted) = behind_tls(Router::new().route("/", get("here"))).await;
    let closed = async |mut stream: Box<dyn tokio::io::AsyncRead + Unpin>| {
        let mut rest = Vec::new();
        let _ended =
            timeout(Duration::from_secs(30), stream.read_to_end(&mut rest)).await.expect("a closed connection");
    };
    // No handshake, no request, and half of a request.
    closed(Box::new(TcpStream::connect(address).await.unwrap())).await;
    closed(Box::new(connect(address, &trusted, "h2").await)).await;
    let mut half = connect(address, &trusted, "http/1.1").await;
    half.write_all(b"GET / HTTP/1.1\r\nHost: local").await.unwrap();
    closed(Box::new(half)).await;

    // The first bytes of a handshake, and headers without an end.
    let mut half = TcpStream::connect(address).await.unwrap();
    half.write_all(&[22, 3, 1, 2, 0, 1]).await.unwrap();
    closed(Box::new(half)).await;
    let mut half = connect(address, &trusted, "h2").await;
    let settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    let headers = [0, 0, 1, 1, 0, 0, 0, 0, 1, 0x82];
    half.write_all(&[b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".as_slice(), &settings, &headers].concat()).await.unwrap();
    closed(Box::new(half)).await;

    let (client, connection) = serve_http2(connect(address, &trusted, "h2").await).await;
    assert_eq!(ask(&client, asked("/")).await.unwrap().status(), 200);
    let _ended = timeout(Duration::from_secs(90), connection).await.expect("a closed connection");
}

#[tokio::test(start_paused = true)]
async fn a_response_that_nobody_takes_is_dropped_and_doesnt_look_whole() {
    const LENGTH: usize = 16 << 20;
    let (sender, mut dropped) = mpsc::channel::<()>(1);
    let sender = Arc::new(Mutex::new(Some(sender)));
    let long = move || async move {
        let held = sender.lock().unwrap().take();
        Body::from_stream(stream::iter(0..LENGTH >> 16).map(move |_| {
            let _held = &held;
            Ok::<_, io::Error>(vec![0; 1 << 16])
        }))
    };
    let (address, trusted) = behind_tls(Router::new().route("/long", get(long))).await;
    let (client, _connection) = serve_http2(connect(address, &trusted, "h2").await).await;
    let mut stalled = ask(&client, asked("/long")).await.unwrap();
    assert_eq!(timeout(2 * STALL_TIMEOUT, dropped.recv()).await, Ok(None));
    let body = stalled.body_mut();
    let mut bytes = 0;
    let cut_off = loop {
        match body.data().await {
            Some(Ok(piece)) => {
                bytes += piece.len();
                body.flow_control().release_capacity(piece.len()).unwrap();
            }
            Some(Err(_)) => break true,
            None => break false,
        }
    };
    assert!(cut_off && bytes < LENGTH);
}
