//! Requests to the Kubo RPC of one node. No request is repeated.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::files::operation::{Action, Outcome, Selection, Spelling};
use crate::files::tree::{CHUNK_BYTES, Tree};
use crate::http_client::{self, FORM, HttpClient};

/// The RPC of a node.
pub(crate) struct Rpc {
    pub(crate) node: u64,
    client: HttpClient,
}

impl Rpc {
    pub(crate) fn new(node: u64, address: SocketAddr) -> Self {
        // A connection from before a restart would break a request to a node that is up.
        Self { node, client: HttpClient::unpooled(address) }
    }

    pub(crate) async fn perform(&self, action: &Action, tree: &Tree) -> Outcome {
        let performed = timeout(ANSWER_TIME_MAX, self.request(action, tree)).await;
        performed.unwrap_or_else(|late| Err(unknown(late))).unwrap_or_else(|failure| failure)
    }

    async fn request(&self, action: &Action, tree: &Tree) -> Result<Outcome, Outcome> {
        let on = |command: &str, spelling| (format!("{command}&arg={}", tree.cid(spelling)), spelling, Vec::new());
        let (command, spelling, body) = match action {
            Action::Add(pin) => (format!("{}&pin-name={}", add(), pin.name), pin.spelling, form(tree)),
            Action::Put { .. } => (format!("{}&pin=false", add()), Spelling::V0, form(tree)),
            Action::Pin(pin) => on(&format!("pin/add?name={}", pin.name), pin.spelling),
            Action::Unpin(Selection { spelling: Some(spelling), name: None, .. }) => {
                on("pin/rm?recursive=true", *spelling)
            }
            Action::Look(Selection { spelling: Some(spelling), name: None, .. }) => {
                on("pin/ls?type=recursive", *spelling)
            }
            Action::Read { .. } => return self.read(tree).await,
            Action::BreakOff { .. } => {
                return self.break_off(tree).await.map_err(|error| Outcome::Failed(error.to_string()));
            }
            other => unreachable!("only native clients draw {other:?}"),
        };
        let answer = self.call(&command, body).await?;
        let text = String::from_utf8_lossy(&answer);
        // A failure after the status comes as the last line.
        if text.contains(r#""Type":"error""#) {
            return Err(failure(&text));
        }
        Ok(Outcome::of(text.contains(&tree.cid(spelling).to_string())))
    }

    async fn read(&self, tree: &Tree) -> Result<Outcome, Outcome> {
        for (name, bytes) in &tree.files {
            if self.call(&format!("cat?arg={}/{name}", tree.cid(Spelling::V1)), Vec::new()).await? != bytes {
                return Ok(Outcome::No);
            }
        }
        Ok(Outcome::Yes)
    }

    async fn break_off(&self, tree: &Tree) -> std::io::Result<Outcome> {
        let mut body = form(tree);
        let (command, host, length) = (add(), self.client.address, body.len());
        let head = format!(
            "POST /api/v0/{command} HTTP/1.1\r\nHost: {host}\r\nContent-Type: {FORM}\r\nContent-Length: {length}\r\n\r\n"
        );
        body.truncate(length - CHUNK_BYTES / 2);
        let mut stream = TcpStream::connect(host).await?;
        stream.write_all(&[head.into_bytes(), body].concat()).await?;
        sleep(BREAK_AFTER).await;
        Ok(Outcome::Yes)
    }

    async fn call(&self, command: &str, body: Vec<u8>) -> Result<Bytes, Outcome> {
        let request = self.client.post(command, body).expect("commands consist of plain words and CIDs");
        let answer = match request.await {
            Err(error) if error.is_connect() => return Err(Outcome::Failed("no connection".to_owned())),
            answer => answer.map_err(unknown)?,
        };
        let status = answer.status();
        let bytes = answer.into_body().collect().await.map_err(unknown)?.to_bytes();
        if status.is_success() { Ok(bytes) } else { Err(failure(&String::from_utf8_lossy(&bytes))) }
    }
}

fn add() -> String {
    format!("add?wrap-with-directory=true&chunker=size-{CHUNK_BYTES}")
}

fn form(tree: &Tree) -> Vec<u8> {
    http_client::form(tree.files.iter().map(|(name, bytes)| (&name[..], &bytes[..])))
}

/// The RPC tells its errors apart by words alone.
fn failure(text: &str) -> Outcome {
    match text.trim().to_owned() {
        text if text.contains("outcome unknown") => Outcome::Unknown(text),
        text if text.contains("could not find") => Outcome::Incomplete,
        text if text.contains("not pinned") => Outcome::No,
        text => Outcome::Failed(text),
    }
}

fn unknown(error: impl Into<anyhow::Error>) -> Outcome {
    Outcome::Unknown(format!("no answer: {:#}", error.into()))
}

/// Time for the node to open the import of an upload that will break off.
const BREAK_AFTER: Duration = Duration::from_millis(100);

const ANSWER_TIME_MAX: Duration = Duration::from_secs(90);
