//! The forms, time limits and repetitions of requests.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use blockraft_objects::ErrorKind;
use futures::{StreamExt, future};
use tokio::io::AsyncWriteExt;
use tokio::sync::watch;
use tokio::time::{self, Instant};

use crate::short_body::BYTES_MAX;
use crate::target::Target;
use crate::tests::mock::{Mock, open, skip};
use crate::upload::{pieces, while_moving};

#[tokio::test]
async fn a_silent_request_is_repeated_once_and_is_an_outage_if_the_server_has_ever_responded() {
    for (length, limit, has_responded) in [(0, "silent for 30 s", false), (1 << 20, "silent for 94 s", true)] {
        let mock = Mock::new().await;
        let store = mock.store();
        if has_responded {
            mock.put(&*store, 1).await;
        }
        let request = tokio::spawn(async move {
            if length == 0 {
                store.get("x", 0..1).await.map(drop)
            } else {
                store.put("x", vec![0; length].into()).await
            }
        });
        let _first = mock.take().await;
        // Ends before a download's limit on a pause.
        skip(if length == 0 { 30 } else { 150 }).await;
        let _second = mock.take().await;
        time::pause();
        let error = request.await.unwrap().unwrap_err();
        time::resume();
        assert!(error.kind() == ErrorKind::Unavailable && error.to_string().contains(limit), "{error}");
        assert_eq!(error.is_outage(), has_responded);
    }
}

#[tokio::test(start_paused = true)]
async fn an_upload_may_take_any_time_while_it_moves() {
    for stalls in [false, true] {
        let (moved, moved_at) = watch::channel(Instant::now());
        let link = async {
            pieces(vec![0; 1 << 20].into(), moved).for_each(|_| time::advance(Duration::from_secs(29))).await;
            if stalls {
                future::pending::<()>().await;
            }
        };
        assert_eq!(while_moving(link, moved_at, Duration::from_secs(30)).await.is_none(), stalls);
    }
}

#[tokio::test]
async fn a_request_timeout_is_repeated_unlike_other_bad_requests() {
    let mock = Mock::new().await;
    let store = mock.store();
    let (put, _) = tokio::join!(store.put("x", "1".into()), async {
        mock.respond("400 Bad", "<Code>RequestTimeout</Code>").await;
        mock.respond("400 Bad", "<Code>Other</Code>").await
    });
    assert!(put.is_err_and(|error| error.to_string().contains("(Other)") && !error.is_outage()));
}

#[tokio::test]
async fn a_range_with_status_200_counts_if_it_is_the_right_range() {
    let mock = Mock::new().await;
    let store = mock.store();
    let moved = AtomicBool::new(false);
    let status = "200 OK\r\nContent-Range: bytes 2-4/10";
    let progress = |_: usize| moved.store(true, Ordering::Relaxed);
    assert_eq!(tokio::join!(store.get_watched("x", 2..5, &progress), mock.respond(status, "234")).0.unwrap(), "234");
    assert!(moved.load(Ordering::Relaxed));
    assert!(tokio::join!(store.get("x", 2..5), mock.respond(status, "0123456789")).0.is_err());
    for (status, advice) in [(status, "like an S3 server"), ("200 OK", "ignores the Range header")] {
        let (got, _) = tokio::join!(store.get("x", 1..4), async {
            mock.respond(status, "234").await;
            mock.respond("200 OK", "0123456789").await
        });
        assert!(got.unwrap_err().to_string().contains(advice));
    }
}

#[tokio::test]
async fn options_shape_a_put_only_if_they_are_set() {
    let mock = Mock::new().await;
    let variables = [
        ("AWS_S3_ADDRESSING_STYLE", "Virtual"),
        ("AWS_CHECKSUM_ALGORITHM", "SHA256"),
        ("AWS_SERVER_SIDE_ENCRYPTION", "aws:kms"),
        ("AWS_SSE_KMS_KEY_ID", "alias/k"),
        ("AWS_STORAGE_CLASS", "standard_ia"),
    ];
    let settings = mock.settings(&variables).keys("id", "hush");
    assert!("s3://b".parse::<Target>().unwrap().open(&settings).unwrap_err().to_string().contains("host name"));
    let store = open(&settings.endpoint(mock.url().replace("127.0.0.1", "localhost")));
    let with = mock.put(&*store, 128 << 10).await;
    let without = mock.put(&*mock.store(), 128 << 10).await;
    for part in ["PUT /x ", "host: b.localhost:", "checksum-sha256: ", ": aws:kms", ": alias/k", ": STANDARD_IA"] {
        assert!(with.contains(part) && !without.contains(part), "{part}: {with}");
    }
    assert!(!mock.put(&*store, 1).await.contains("STANDARD_IA"));
}

#[tokio::test]
async fn an_open_store_takes_new_keys_if_they_are_complete_and_for_its_server() {
    let mock = Mock::new().await;
    let other = Mock::new().await;
    let current = Arc::new(Mutex::new(None));
    let read = Arc::clone(&current);
    let store = open(&mock.settings(&[]).keys("old", "hush").renewing_keys(move || read.lock().unwrap().clone()));
    for (server, secret, used) in [(&mock, "", "=old/"), (&other, "hush", "=old/"), (&mock, "hush", "=new/")] {
        *current.lock().unwrap() = Some(server.settings(&[]).keys("new", secret));
        skip(1).await;
        assert!(mock.put(&*store, 1).await.contains(used));
    }
}

#[tokio::test]
async fn only_the_beginning_of_an_error_or_of_the_response_to_an_upload_is_read() {
    let mock = Mock::new().await;
    let store = mock.store();
    let begin_response = async |status: &str| {
        let (_, mut socket) = mock.take().await;
        let head = format!("HTTP/1.1 {status}\r\nETag: 1\r\nContent-Length: 1000000000\r\n\r\n");
        socket.write_all(&[head.into_bytes(), vec![b' '; BYTES_MAX]].concat()).await.unwrap();
        socket
    };
    tokio::join!(store.put("x", "1".into()), begin_response("200 OK")).0.unwrap();
    let (put, _socket) = tokio::join!(store.put("x", Vec::new().into()), begin_response("403 Forbidden"));
    assert_eq!(put.unwrap_err().kind(), ErrorKind::Refused);
}
