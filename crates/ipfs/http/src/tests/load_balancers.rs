//! Connections as load balancers use them: many from one address, health checks beside them, and long idle times.

use std::net::SocketAddr;
use std::time::Duration;

use rustls::version::{TLS12, TLS13};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{advance, timeout};

use crate::HttpConfig;
use crate::caller::AddressScope;
use crate::tests::client::{ask, request};
use crate::tests::secure::{Secure, connect_with};
use crate::tests::site::Site;
use crate::tests::stopped_clock::with_stopped_clock;
use crate::tests::tls::{self, asked, serve_http2};

/// Starts an upload that never ends, and returns the first status.
async fn stall(address: SocketAddr) -> (TcpStream, String) {
    let form = ["Content-Length: 99", "Content-Type: multipart/form-data; boundary=line", "Expect: 100-continue"];
    let mut client = TcpStream::connect(address).await.unwrap();
    client.write_all(request("POST", "/api/v0/block/put", &form).as_bytes()).await.unwrap();
    let mut status = [0; 12];
    client.read_exact(&mut status).await.unwrap();
    (client, String::from_utf8_lossy(&status[9..]).into_owned())
}

/// Checks the health, and leaves the connection open.
async fn probe(client: &mut (impl AsyncRead + AsyncWrite + Unpin)) {
    client.write_all(b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
    client.flush().await.unwrap();
    let mut response = Vec::new();
    while !response.ends_with(b"alive\n") {
        response.push(client.read_u8().await.unwrap());
    }
}

/// Moves the clock in steps, so that the server reads what was sent before its timers expire.
async fn pass(seconds: u32) {
    for _ in 0..seconds * 20 {
        advance(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
async fn an_address_at_its_connection_limit_gets_health_checks_and_status_429() {
    for (proxies, admitted) in [(vec![], 6), (vec!["127.0.0.0/8".parse().unwrap()], 8)] {
        let mut config = HttpConfig::new("1.2.3");
        config.insecure = true;
        config.trusted_proxies = proxies;
        config.connections_max = 8;
        let site = Site::reached_from(AddressScope::Elsewhere, 1, config).await;
        // The node is ready once it has committed a write.
        site.add(b"x").await;
        let mut stalled = Vec::new();
        for number in 0..10 {
            let (client, status) = stall(site.api).await;
            assert_eq!(status, if number < admitted { "100" } else { "429" });
            stalled.push(client);
        }
        for target in ["/health", "/ready", "/metrics"] {
            assert_eq!(with_stopped_clock(site.ask_api(target, &[])).await.status, 200, "{target}");
        }
    }
}

#[tokio::test]
async fn an_overflow_connection_with_http_2_serves_a_health_check_and_closes() {
    let secure = Secure::new(|config| config.connections_max = 0).await;
    let (client, connection) = serve_http2(secure.connect(secure.site.api, "h2").await).await;
    assert_eq!(tls::ask(&client, asked("/health")).await.unwrap().status(), 200);
    let _ended = timeout(Duration::from_secs(60), connection).await.expect("closed before the idle timeout");
}

#[tokio::test]
async fn idle_connections_outlast_a_minute_but_slow_headers_dont() {
    let secure = Secure::new(|_| {}).await;
    with_stopped_clock(async {
        let (http_2, _connection) = serve_http2(secure.connect(secure.site.api, "h2").await).await;
        assert_eq!(tls::ask(&http_2, asked("/health")).await.unwrap().status(), 200);
        let mut clients = Vec::new();
        for _ in 0..2 {
            let mut client = secure.connect(secure.site.api, "http/1.1").await;
            probe(&mut client).await;
            clients.push(client);
        }
        pass(62).await;
        assert_eq!(tls::ask(&http_2, asked("/health")).await.unwrap().status(), 200);
        for client in &mut clients {
            probe(client).await;
        }

        clients[0].write_all(b"GET /health HTTP/1.1\r\nHost: local").await.unwrap();
        clients[0].flush().await.unwrap();
        for (client, seconds) in clients.iter_mut().zip([12, 65]) {
            pass(seconds).await;
            client.read_u8().await.expect_err("a closed connection");
        }
    })
    .await;
}

#[tokio::test]
async fn plain_http_to_a_tls_port_is_told_what_to_do() {
    let secure = Secure::new(|_| {}).await;
    let refused = ask(secure.site.api, "POST", "/api/v0/version", &[]).await;
    assert!(refused.status == 400 && refused.text().contains("/dns4/HOST/tcp/PORT/https"), "{refused:?}");
}

#[tokio::test]
async fn both_ports_accept_tls_1_2_and_1_3() {
    let secure = Secure::new(|_| {}).await;
    for address in [secure.site.api, secure.site.gateway] {
        for version in [&TLS12, &TLS13] {
            let stream = connect_with(&[version], address, &secure.trusted, "h2").await;
            assert_eq!(stream.get_ref().1.protocol_version(), Some(version.version));
            let (client, _connection) = serve_http2(stream).await;
            assert_eq!(tls::ask(&client, asked("/pins")).await.unwrap().status(), 401);
        }
    }
}
