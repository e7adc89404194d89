//! Honest clients beside many idle connections.

use std::io::{ErrorKind, Read};
use std::net::{IpAddr, SocketAddr, TcpStream as Idle};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{advance, timeout};

use crate::HttpConfig;
use crate::caller::AddressScope;
use crate::connections::timeouts::HEADER_TIMEOUT;
use crate::tests::client::{exchange, request};
use crate::tests::secure::upload;
use crate::tests::settle::WATCHDOG;
use crate::tests::site::Site;
use crate::tests::stopped_clock::with_stopped_clock;

#[tokio::test]
async fn ten_thousand_idle_connections_crowd_out_no_honest_client() {
    let site = Site::new().await;
    site.add(b"elected").await;
    // Otherwise the header timeout would close the idle connections, and free slots for the honest client.
    let kept = with_stopped_clock(async {
        let mut earlier = TcpStream::connect(site.gateway).await.unwrap();
        ask(&mut earlier).await;
        let count = idle_connections();
        let mut idle = Vec::new();
        for number in 0..count {
            if number == count / 2 {
                // From now on, an address may also replace its own older connections.
                advance(HEADER_TIMEOUT / 2).await;
            }
            // The honest client has another address.
            idle.push(connect_from([127, 0, 1, (number % 8) as u8 + 1].into(), site.gateway).await);
        }
        let mut new = TcpStream::connect(site.gateway).await.unwrap();
        ask(&mut new).await;
        ask(&mut earlier).await;
        idle.iter().filter(|connection| is_open(connection)).count()
    })
    .await;
    assert!((ALL_CONNECTIONS / 2..=ALL_CONNECTIONS - 2).contains(&kept), "{kept} idle connections");
}

#[tokio::test]
async fn slow_uploads_of_two_addresses_crowd_out_no_honest_client() {
    let mut config = HttpConfig::new("1.2.3");
    config.insecure = true;
    config.requests_max = 16;
    let site = Site::reached_from(AddressScope::Elsewhere, 1, config).await;
    let form = ["Content-Length: 99", "Content-Type: multipart/form-data; boundary=line", "Expect: 100-continue"];
    let mut slow = Vec::new();
    for number in 0..16_u8 {
        let mut client = TcpStream::from_std(connect_from([127, 0, 1, number % 2 + 1].into(), site.api).await).unwrap();
        client.write_all(request("POST", "/api/v0/block/put", &form).as_bytes()).await.unwrap();
        // The server asks for the upload, or refuses the request.
        timeout(WATCHDOG, client.read_u8()).await.unwrap().unwrap();
        slow.push(client);
    }
    let honest = TcpStream::connect(site.api).await.unwrap();
    assert_eq!(exchange(honest, "POST", &upload("block/put", &[], b"x")).await.status, 200);
    assert!(site.ask_api("/metrics", &[]).await.text().contains("\nblockraft_http_overloads_total 4\n"));
}

#[tokio::test]
async fn stalled_uploads_on_loopback_leave_slots_for_other_requests() {
    let mut config = HttpConfig::new("1.2.3");
    config.requests_max = 16;
    let site = Site::of(1, config).await;
    let form = ["Content-Length: 99", "Content-Type: multipart/form-data; boundary=line", "Expect: 100-continue"];
    let mut slow = Vec::new();
    for number in 0..16 {
        // The first address takes its share, and each later upload has its own.
        let address = [127, 0, 0, if number < 12 { 1 } else { number }].into();
        let mut client = TcpStream::from_std(connect_from(address, site.api).await).unwrap();
        client.write_all(request("POST", "/api/v0/block/put", &form).as_bytes()).await.unwrap();
        // The server asks for the upload, or refuses the request.
        timeout(WATCHDOG, client.read_u8()).await.unwrap().unwrap();
        slow.push(client);
    }
    let mut honest = TcpStream::from_std(connect_from([127, 0, 1, 1].into(), site.api).await).unwrap();
    let mut status = [0; 12];
    honest.write_all(request("POST", "/api/v0/version", &[]).as_bytes()).await.unwrap();
    timeout(WATCHDOG, honest.read_exact(&mut status)).await.unwrap().unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");
}

/// Asks for a file, and leaves the connection open.
async fn ask(client: &mut TcpStream) {
    client.write_all(b"GET /ipfs/bafkqaaa HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
    let mut status = [0; 12];
    client.read_exact(&mut status).await.unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");
    // The rest of the headers; the file is empty.
    let mut end = [0; 4];
    while end != *b"\r\n\r\n" {
        end.rotate_left(1);
        end[3] = client.read_u8().await.unwrap();
    }
}

/// The number that the system's limit of open files allows, since both ends are in this process.
fn idle_connections() -> usize {
    let limit = getrlimit(Resource::Nofile);
    let raised = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit });
    let files = if raised.is_ok() { limit.maximum } else { limit.current };
    let files = files.map_or(usize::MAX, |files| usize::try_from(files).unwrap());
    let number = files.saturating_sub(ALL_CONNECTIONS + FILES_OF_OTHER_TESTS).min(10_000);
    assert!(number > ALL_CONNECTIONS, "{files} open files are too few for this test");
    println!("{number} idle connections; the limit is {files} open files");
    number
}

pub(super) async fn connect_from(client: IpAddr, server: SocketAddr) -> Idle {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((client, 0).into()).unwrap();
    socket.connect(server).await.unwrap().into_std().unwrap()
}

fn is_open(mut connection: &Idle) -> bool {
    connection.read(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
}

const ALL_CONNECTIONS: usize = 1536;
const FILES_OF_OTHER_TESTS: usize = 1000;
