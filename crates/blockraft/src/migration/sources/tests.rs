//! The choice among Kubos.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use blockraft_blocks::{Block, Codec, HashCode};

use crate::migration::rpc::Rpc;
use crate::migration::sources::{Miss, OnSilence, Search, Sources};

#[tokio::test]
async fn a_slow_kubo_comes_first_only_if_the_quick_one_is_busy_or_lacks_the_pin() {
    let rpc = Rpc::new("http://127.0.0.1:1").unwrap();
    let (sources, search) = (Sources::new(&[rpc.clone(), rpc], 1), Search::new(OnSilence::Wait));
    let (slow, quick, first) = (0, 1, || sources.order(&search)[0].0);
    *sources.all[slow].pace.lock() = Duration::from_millis(100);
    *sources.all[quick].pace.lock() = Duration::from_millis(10);
    let mut under_way: Vec<_> = (0..10).map(|_| Arc::clone(&sources.all[quick].requests)).collect();
    assert_eq!(first(), slow);
    under_way.truncate(5);
    assert_eq!(first(), quick);
    search.lacking.lock().insert(quick);
    assert_eq!(first(), slow);
}

#[tokio::test]
async fn a_server_that_hangs_up_is_gone_unless_it_answers_another_command() {
    for is_alive in [false, true] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let rpc = Rpc::new(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().map_while(Result::ok) {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head: String = lines.take_while(|line| !line.is_empty()).collect();
                if is_alive && !head.contains("block/get") {
                    stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").unwrap();
                }
            }
        });
        let cid = Block::hash(HashCode::Sha2_256, "a").cid(Codec::RAW);
        let miss = Sources::new(&[rpc], 1).block(&cid, &Search::new(OnSilence::Wait)).await.unwrap_err();
        assert_eq!(matches!(miss, Miss::AllGone(_)), !is_alive, "{miss:?}");
    }
}
