//! An HTTP server on loopback.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

pub(super) struct WebServer {
    pub(super) port: u16,
    pub(super) requests: Arc<Mutex<Vec<Request>>>,
}

#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) head: String,
    pub(super) body: Vec<u8>,
}

#[derive(Clone, Default)]
pub(super) struct Reply {
    bytes: Vec<u8>,
    stays_open: bool,
}

impl WebServer {
    pub(super) async fn start(response: impl Fn(&Request) -> Reply + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Self { port: listener.local_addr().unwrap().port(), requests: Arc::default() };
        let shared = (Arc::new(response), Arc::clone(&server.requests));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (response, requests) = shared.clone();
                let mut stream = BufReader::new(stream);
                tokio::spawn(async move {
                    let request = Request::read(&mut stream).await?;
                    let reply = response(&request);
                    requests.lock().push(request);
                    stream.write_all(&reply.bytes).await.ok().filter(|()| reply.stays_open)?;
                    stream.read_u8().await.ok()
                });
            }
        });
        server
    }

    pub(super) async fn always(reply: Reply) -> Self {
        Self::start(move |_| reply.clone()).await
    }

    pub(super) fn url(&self) -> String {
        format!("http://127.0.0.1:{}/", self.port)
    }

    pub(super) fn address(&self) -> String {
        format!("/ip4/127.0.0.1/tcp/{}/http", self.port)
    }

    /// The requests with `words` in their head.
    pub(super) fn count(&self, words: &str) -> usize {
        self.requests.lock().iter().filter(|request| request.head.contains(words)).count()
    }
}

impl Request {
    async fn read(stream: &mut BufReader<TcpStream>) -> Option<Self> {
        let mut request = Self { head: String::new(), body: Vec::new() };
        while !request.head.ends_with("\r\n\r\n") {
            request.head.push(stream.read_u8().await.ok()?.into());
        }
        request.body = vec![0; request.header("content-length").map_or(0, |length| length.parse().unwrap())];
        stream.read_exact(&mut request.body).await.ok()?;
        Some(request)
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }
}

impl Reply {
    /// `head` begins with the status.
    pub(super) fn new(head: &str, body: impl AsRef<[u8]>) -> Self {
        let head = format!("HTTP/1.1 {head}\r\nconnection: close\r\n\r\n");
        Self { bytes: [head.as_bytes(), body.as_ref()].concat(), stays_open: false }
    }

    pub(super) fn ok(media: &str, body: impl AsRef<[u8]>) -> Self {
        Self::new(&format!("200 OK\r\ncontent-type: {media}"), body)
    }

    pub(super) fn redirect(location: &str) -> Self {
        Self::new(&format!("301 Moved\r\nlocation: {location}"), "")
    }

    /// Silence follows the bytes.
    pub(super) fn unfinished(self) -> Self {
        Self { stays_open: true, ..self }
    }
}
