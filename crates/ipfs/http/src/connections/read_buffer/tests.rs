//! The number of reads that an upload takes.

use std::convert::Infallible;

use axum::body::Body;
use axum::http::{Request, Response};
use blockraft_files::internal::MemoryBudget;
use futures::StreamExt;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

use crate::connections::read_buffer::{READ_BUFFER_BYTES_MAX, ReadBudgetStream};
use crate::connections::timeouts::HEADER_BYTES_MAX;

/// The pieces in which 4 MiB arrive, and the reserved bytes behind the last one.
async fn upload(budget: &MemoryBudget) -> (usize, usize) {
    let (mut client, server) = duplex(8 << 20);
    let head = format!("POST / HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: {}\r\n\r\n", 4 << 20);
    client.write_all(&[head.into_bytes(), vec![7; 4 << 20]].concat()).await.unwrap();
    let watched = budget.clone();
    let count = service_fn(move |request: Request<Incoming>| {
        let budget = watched.clone();
        async move {
            let pieces = Body::new(request.into_body()).into_data_stream().count().await;
            Ok::<_, Infallible>(Response::new(Body::from(format!("{pieces} {}", budget.used()))))
        }
    });
    let stream = TokioIo::new(ReadBudgetStream::new(server, HEADER_BYTES_MAX, budget.clone()));
    http1::Builder::new().max_buf_size(READ_BUFFER_BYTES_MAX).serve_connection(stream, count).await.unwrap();
    let mut response = String::new();
    client.read_to_string(&mut response).await.unwrap();
    let (pieces, reserved) = response.lines().last().unwrap().split_once(' ').unwrap();
    (pieces.parse().unwrap(), reserved.parse().unwrap())
}

#[tokio::test]
async fn an_upload_is_read_in_large_pieces_only_within_the_budget() {
    let budget = MemoryBudget::new(32 << 20);
    let (pieces, reserved) = upload(&budget).await;
    assert!(pieces < 4 * 12, "{pieces} pieces");
    assert_eq!((reserved, budget.used()), (READ_BUFFER_BYTES_MAX, 0));

    let idle = budget.charge(6 << 20);
    assert_eq!(upload(&budget).await.1, idle.bytes());

    let (pieces, reserved) = upload(&MemoryBudget::new(READ_BUFFER_BYTES_MAX)).await;
    assert!(pieces >= 4 * 64, "{pieces} pieces");
    assert_eq!(reserved, 0);
}
