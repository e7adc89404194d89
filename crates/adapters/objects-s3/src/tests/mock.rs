//! A server on loopback whose responses the test writes itself.

use std::sync::Arc;
use std::time::Duration;

use blockraft_objects::ObjectStore;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time;

use crate::settings::S3Settings;
use crate::target::Target;

pub(super) struct Mock(TcpListener);

impl Mock {
    pub(super) async fn new() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").await.unwrap())
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}", self.0.local_addr().unwrap())
    }

    pub(super) fn settings(&self, variables: &[(&str, &str)]) -> S3Settings {
        let variable = |name: &str| variables.iter().find(|set| set.0 == name).map(|set| set.1.to_owned());
        S3Settings::from_variables(variable).endpoint(self.url())
    }

    pub(super) fn store(&self) -> Arc<dyn ObjectStore> {
        open(&self.settings(&[]).keys("id", "hush"))
    }

    /// Reads the next request, and returns its head.
    pub(super) async fn take(&self) -> (String, TcpStream) {
        let (socket, _) = time::timeout(Duration::from_secs(25), self.0.accept()).await.unwrap().unwrap();
        let mut socket = BufReader::new(socket);
        let mut head = String::new();
        while socket.read_line(&mut head).await.unwrap() > 2 {}
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        socket.read_exact(&mut vec![0; length.unwrap_or(0)]).await.unwrap();
        (head, socket.into_inner())
    }

    /// Responds to the next request, and returns its head. Headers may follow the status.
    pub(super) async fn respond(&self, status: &str, body: &str) -> String {
        let (head, mut socket) = self.take().await;
        let length = body.len();
        let response =
            format!("HTTP/1.1 {status}\r\nConnection: close\r\nETag: 1\r\nContent-Length: {length}\r\n\r\n{body}");
        socket.write_all(response.as_bytes()).await.unwrap();
        head
    }

    /// The head of a put of `length` bytes.
    pub(super) async fn put(&self, store: &dyn ObjectStore, length: usize) -> String {
        let put = async { store.put("x", vec![0; length].into()).await.unwrap() };
        tokio::join!(put, self.respond("200 OK", "")).1
    }
}

pub(super) fn open(settings: &S3Settings) -> Arc<dyn ObjectStore> {
    "s3://b".parse::<Target>().unwrap().open(settings).unwrap()
}

/// A clock that stays paused would jump while a socket is awaited.
pub(super) async fn skip(seconds: u64) {
    time::pause();
    time::advance(Duration::from_secs(seconds)).await;
    time::resume();
}
