//! Stalled clients give way to working ones.

use std::time::Duration;

use blockraft_blocks::Codec;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::advance;

use crate::HttpConfig;
use crate::connections::timeouts::{STALL_GRACE, STALL_TIMEOUT};
use crate::tests::client::{Ending, TestResponse, ask, exchange, request};
use crate::tests::secure::{Secure, upload};
use crate::tests::site::Site;
use crate::tests::stopped_clock::with_stopped_clock;
use crate::tests::tls::{self, asked, serve_http2};

/// The path of a CAR file that is larger than the buffers of both sockets.
async fn large(site: &Site) -> String {
    let mut links = Vec::new();
    for byte in 0..8 {
        links.push(format!(r#"{{"/":"{}"}}"#, site.add_block(Codec::RAW, vec![byte; 1 << 20]).await));
    }
    format!("/ipfs/{}?format=car", site.add_block(Codec::DAG_JSON, format!("[{}]", links.join(","))).await)
}

async fn site_with_slots(requests_max: usize) -> Site {
    Site::of(1, HttpConfig { requests_max, ..HttpConfig::new("1.2.3") }).await
}

/// Starts a download from `127.0.0.host`, and reads only the status.
async fn begin(site: &Site, host: u8, path: &str) -> (TcpStream, Vec<u8>) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, host], 0).into()).unwrap();
    socket.set_recv_buffer_size(64 << 10).unwrap();
    let mut client = socket.connect(site.gateway).await.unwrap();
    client.write_all(request("GET", path, &[]).as_bytes()).await.unwrap();
    let mut status = vec![0; 12];
    client.read_exact(&mut status).await.unwrap();
    (client, status)
}

async fn finish((mut client, mut bytes): (TcpStream, Vec<u8>)) -> TestResponse {
    let _ended = client.read_to_end(&mut bytes).await;
    TestResponse::read(&bytes, "GET")
}

/// Runs `request` while the clock moves in steps, so that the server notices when the buffers are full.
async fn as_time_passes<T>(request: impl Future<Output = T>) -> T {
    let clock = async {
        loop {
            advance(Duration::from_millis(1)).await;
        }
    };
    tokio::select! {
        output = request => output,
        never = clock => never,
    }
}

#[tokio::test]
async fn small_responses_are_served_when_downloads_have_all_transfer_slots() {
    let site = site_with_slots(16).await;
    let path = large(&site).await;
    let small = site.add_block(Codec::RAW, vec![7; 64 << 10]).await;
    let tiny = site.add_block(Codec::RAW, "tiny").await;
    with_stopped_clock(async {
        let mut paused = Vec::new();
        for host in 2..20 {
            paused.push(begin(&site, host, &path).await);
        }
        assert_eq!(paused.iter().filter(|(_, status)| status.ends_with(b"200")).count(), 15);
        assert_eq!(site.get(&path, &[]).await.status, 429);
        assert_eq!(site.get(&format!("/ipfs/{small}"), &[]).await.body.len(), 64 << 10);
        // A CAR file has no declared length.
        let car = site.get(&format!("/ipfs/{tiny}?format=car"), &[]).await;
        assert!(car.ending == Ending::Whole && car.body.ends_with(b"tiny"), "{car:?}");
    })
    .await;
}

#[tokio::test]
async fn a_paused_download_is_cut_off_for_a_request_that_needs_its_slot() {
    let site = site_with_slots(1).await;
    let path = large(&site).await;
    with_stopped_clock(async {
        let paused = begin(&site, 2, &path).await;
        let started = tokio::time::Instant::now();
        // Refusals are right until the stall is long enough.
        while as_time_passes(site.get("/ipfs/bafkqaaa", &[])).await.status == 429 {}
        assert!(started.elapsed() >= STALL_GRACE);
        let response = finish(paused).await;
        assert_eq!(response.ending, Ending::CutOff);
        assert!(response.body.len() < 1 << 20, "the system kept the unsent bytes");
    })
    .await;
}

#[tokio::test]
async fn a_slow_reader_keeps_its_slot_against_other_requests() {
    let site = site_with_slots(1).await;
    let path = large(&site).await;
    with_stopped_clock(async {
        let (mut client, mut bytes) = begin(&site, 2, &path).await;
        for _ in 0..8 {
            // The refusal takes five seconds.
            assert_eq!(as_time_passes(site.get("/ipfs/bafkqaaa", &[])).await.status, 429);
            let mut piece = vec![0; 128 << 10];
            client.read_exact(&mut piece).await.unwrap();
            bytes.extend(piece);
        }
        assert_eq!(finish((client, bytes)).await.ending, Ending::Whole);
    })
    .await;
}

#[tokio::test]
async fn a_paused_http_2_stream_gives_way() {
    let secure = Secure::new(|config| {
        config.public_reads = true;
        config.requests_max = 1;
    })
    .await;
    let path = large(&secure.site).await;
    with_stopped_clock(async {
        let (client, _connection) = serve_http2(secure.connect(secure.site.gateway, "h2").await).await;
        let mut paused = tls::ask(&client, asked(&path)).await.unwrap().into_body();
        let (other, _connection) = serve_http2(secure.connect(secure.site.gateway, "h2").await).await;
        let started = tokio::time::Instant::now();
        while as_time_passes(tls::ask(&other, asked("/ipfs/bafkqaaa"))).await.unwrap().status() == 429 {}
        assert!(started.elapsed() >= STALL_GRACE && started.elapsed() < STALL_TIMEOUT);
        while let Ok(piece) = paused.data().await.expect("a reset instead of the end") {
            let _is_reset = paused.flow_control().release_capacity(piece.len());
        }
    })
    .await;
}

#[tokio::test]
async fn a_stalled_upload_gets_status_408_when_its_slot_is_needed() {
    let site = site_with_slots(1).await;
    site.add(b"elected").await;
    with_stopped_clock(async {
        let form = ["Content-Length: 99", "Content-Type: multipart/form-data; boundary=line", "Expect: 100-continue"];
        let mut stalled = TcpStream::connect(site.api).await.unwrap();
        stalled.write_all(request("POST", "/api/v0/block/put", &form).as_bytes()).await.unwrap();
        stalled.read_exact(&mut [0; b"HTTP/1.1 100 Continue\r\n\r\n".len()]).await.unwrap();
        let put = async || {
            exchange(TcpStream::connect(site.api).await.unwrap(), "POST", &upload("add?only-hash=true", &[], b"x"))
                .await
        };
        assert_eq!(put().await.status, 429);
        advance(STALL_GRACE).await;
        assert_eq!(put().await.status, 200);
        assert_eq!(finish((stalled, Vec::new())).await.status, 408);
    })
    .await;
}

#[tokio::test]
async fn a_burst_of_small_requests_waits_for_slots() {
    let site = site_with_slots(1).await;
    let path = format!("/ipfs/{}", site.add_block(Codec::RAW, "small").await);
    let burst = futures::future::join_all((0..50).map(|_| ask(site.gateway, "GET", &path, &[])));
    for response in with_stopped_clock(burst).await {
        assert_eq!(response.text(), "small");
    }
}
