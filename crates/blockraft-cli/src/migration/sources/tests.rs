//! The choice among Kubos.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use blockraft_blocks::{Block, Codec, HashCode};

use crate::migration::rpc::KuboRpc;
use crate::migration::sources::{BlockSearch, FetchFailure, KuboSources, UnresponsiveKuboPolicy};

#[tokio::test]
async fn a_slow_kubo_comes_first_only_if_the_quick_one_is_busy_or_lacks_the_pin() {
    let rpc = KuboRpc::new("http://127.0.0.1:1").unwrap();
    let sources = KuboSources::new(&[rpc.clone(), rpc], 1);
    let search = BlockSearch::new(UnresponsiveKuboPolicy::Wait);
    let slow = 0;
    let quick = 1;
    let first = || sources.order(&search)[0].0;
    *sources.all[slow].pace.lock() = Duration::from_millis(100);
    *sources.all[quick].pace.lock() = Duration::from_millis(10);
    let mut under_way: Vec<_> = (0..10).map(|_| Arc::clone(&sources.all[quick].requests)).collect();
    assert_eq!(first(), slow);
    under_way.truncate(5);
    assert_eq!(first(), quick);
    search.lacking.lock().insert(quick);
    assert_eq!(first(), slow);
}

/// A server that sends `response(head)` to each request, and closes the connection.
fn server(response: impl Fn(&str) -> String + Send + 'static) -> KuboRpc {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let rpc = KuboRpc::new(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            let _client_is_gone = stream.write_all(response(&head).as_bytes());
        }
    });
    rpc
}

fn http(status: u16, body: &str) -> String {
    format!("HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

#[tokio::test]
async fn each_call_names_why_a_server_is_unusable() {
    let cid = Block::hash(HashCode::Sha2_256, "a").cid(Codec::RAW);
    let trailer = "HTTP/1.1 200 X\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n\
        1\r\n{\r\n0\r\nX-Stream-Error: disk failure\r\n\r\n";
    for (response, cause, is_gone) in [
        (http(404, "404 page not found"), "not Kubo's RPC", true),
        (http(308, ""), "not Kubo's RPC", true),
        (http(200, "<html>"), "not Kubo's RPC", true),
        ("\x15\x03\x03\x00\x02\x02\x32".to_owned(), "TLS", true),
        (http(400, "Client sent an HTTP request to an HTTPS server."), "requires HTTPS", true),
        (http(401, ""), "pass credentials", true),
        (http(403, ""), "pass credentials", true),
        (http(502, ""), "proxy", true),
        (http(503, ""), "503", false),
        (http(500, r#"{"Message":"block was not found locally"}"#), "not found locally", false),
        (trailer.to_owned(), "disk failure", false),
    ] {
        let rpc = server(move |_| response.clone());
        let sources = KuboSources::new(std::slice::from_ref(&rpc), 100);
        let miss = sources.block(&cid, &BlockSearch::new(UnresponsiveKuboPolicy::Wait)).await.unwrap_err();
        assert_eq!(matches!(miss, FetchFailure::AllGone(_)), is_gone, "{miss:?}");
        let listing = rpc.pins("direct", &mut Vec::<u8>::new()).await.unwrap_err();
        for text in [format!("{miss:?}"), listing.to_string(), rpc.mutable_root().await.unwrap_err().to_string()] {
            assert!(text.contains(cause), "{cause}: {text}");
        }
    }
    let root = server(|_| http(200, r#"{"Hash":"other","Blocks":1}"#)).mutable_root().await;
    assert!(root.unwrap_err().to_string().contains("unsupported CID"));
}

#[tokio::test]
async fn a_server_that_hangs_up_is_gone_unless_it_supplies_another_block() {
    for is_alive in [false, true] {
        let rpc = server(move |head| if is_alive && head.contains("bafkqaaa") { http(200, "") } else { String::new() });
        let cid = Block::hash(HashCode::Sha2_256, "a").cid(Codec::RAW);
        let miss =
            KuboSources::new(&[rpc], 1).block(&cid, &BlockSearch::new(UnresponsiveKuboPolicy::Wait)).await.unwrap_err();
        assert_eq!(matches!(miss, FetchFailure::AllGone(_)), !is_alive, "{miss:?}");
    }
}
