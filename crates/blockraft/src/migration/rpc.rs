//! A client for the RPC of a running Kubo.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use blockraft_blocks::Cid;
use blockraft_input::shown::escaped;
use bytes::{Bytes, BytesMut};
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::{Request, Uri};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::{Client, Error as ClientError};
use hyper_util::rt::TokioExecutor;
use multibase::Base;
use percent_encoding::percent_decode_str;
use serde_json::Value;
use thiserror::Error;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use crate::exit::{Failure, causes};

/// The RPC at one address. Requests share connections.
#[derive(Clone, Debug)]
pub(crate) struct Rpc {
    client: Client<HttpConnector, Empty<Bytes>>,
    /// The address, such as `http://127.0.0.1:5001`.
    pub(crate) address: String,
    authorization: Option<HeaderValue>,
    heard: Arc<AtomicU64>,
}

/// A failed call.
#[derive(Debug, Error)]
pub(crate) enum RpcError {
    /// The server can't be reached.
    #[error("no answer from {address}")]
    Unreachable {
        /// The address.
        address: String,
        /// The cause.
        source: ClientError,
    },
    /// The server refused or failed.
    #[error("{message}")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The words of the server.
        message: String,
    },
    /// The answer ended too early.
    #[error("the answer broke off")]
    Broken(#[source] hyper::Error),
    /// The server sends nothing.
    #[error("the server sent nothing for {} seconds", PATIENCE.as_secs())]
    Late,
    /// A block is too long.
    #[error("the block has more than {bytes_max} bytes")]
    TooLong {
        /// The limit.
        bytes_max: usize,
    },
    /// The answer can't be kept in a temporary file.
    #[error("writing a temporary file")]
    Write(#[from] std::io::Error),
}

impl Rpc {
    /// Checks an address as a user writes it.
    pub(crate) fn new(text: &str) -> Result<Self, Failure> {
        // The text may have a password.
        let usage = |message: &str| Failure::usage(format!("--from: {message}"));
        // The parser would cut a password at `#`, and take the user name for the host.
        let uri = text.parse::<Uri>().ok().filter(|uri| {
            uri.authority().map_or(0, |authority| authority.as_str().matches('@').count()) == text.matches('@').count()
        });
        let malformed = || usage("expected a URL such as http://127.0.0.1:5001, with any credentials percent-encoded");
        let uri = uri.ok_or_else(malformed)?;
        if uri.scheme_str() != Some("http") {
            let hint = "run this command on Kubo's machine, or reach Kubo through a tunnel such as \
                `ssh -L 5001:127.0.0.1:5001 HOST`";
            return Err(usage("only http:// works here").hint(hint));
        }
        let path = uri.path().trim_end_matches('/');
        let authority = uri.authority().filter(|_| matches!(path, "" | "/api/v0") && uri.query().is_none());
        let authority = authority.ok_or_else(|| usage("name the address alone, such as http://127.0.0.1:5001"))?;
        let mut connector = HttpConnector::new();
        connector.set_connect_timeout(Some(CONNECT_PATIENCE));
        let client = Client::builder(TokioExecutor::new()).build(connector);
        let (credentials, host) = authority.as_str().rsplit_once('@').unwrap_or(("", authority.as_str()));
        let authorization =
            (!credentials.is_empty()).then(|| authorization(credentials).ok_or_else(malformed)).transpose()?;
        // A bracket that opens in the credentials may close in the host, which is then invalid alone.
        let address = Some(format!("http://{host}")).filter(|address| address.parse::<Uri>().is_ok());
        Ok(Self { client, address: address.ok_or_else(malformed)?, authorization, heard: Arc::default() })
    }

    /// A number that grows whenever a part of a block or of another short answer comes.
    pub(crate) fn heard(&self) -> u64 {
        self.heard.load(Ordering::Relaxed)
    }

    /// Ends once nothing was heard for `span`.
    pub(crate) async fn silence(&self, span: Duration) {
        let mut before = None;
        while before != Some(self.heard()) {
            before = Some(self.heard());
            sleep(span).await;
        }
    }

    /// An error, with the address in front.
    pub(crate) fn blame(&self, error: &(dyn std::error::Error + 'static)) -> String {
        format!("{}: {}", self.address, causes(error))
    }

    /// Calls a command, and returns the answer as a stream.
    async fn call(&self, command: &str) -> Result<Incoming, RpcError> {
        let request = Request::post(format!("{}/api/v0/{command}", self.address)).body(Empty::new());
        let mut request = request.expect("the address was checked, and commands are plain ASCII");
        request.headers_mut().extend(self.authorization.clone().map(|value| (AUTHORIZATION, value)));
        let answer = timeout(PATIENCE, self.client.request(request)).await.map_err(|_| RpcError::Late)?;
        let answer = answer.map_err(|source| RpcError::Unreachable { address: self.address.clone(), source })?;
        let status = answer.status();
        if status.is_success() {
            return Ok(answer.into_body());
        }
        let text = self.collect(answer.into_body(), MESSAGE_BYTES_MAX).await.unwrap_or_default();
        let told = serde_json::from_slice::<Value>(&text).ok();
        let told = told.as_ref().and_then(|told| told.get("Message")?.as_str());
        let message = told.map_or_else(|| format!("the server answered {status}"), |told| escaped(told).to_string());
        let advice = match (status.as_u16(), &self.authorization) {
            (401 | 403, None) => "; pass credentials as http://USER:PASSWORD@HOST:PORT or http://TOKEN@HOST:PORT",
            (401 | 403, Some(_)) => "; check the credentials, and their AllowedPaths in Kubo's API.Authorizations",
            _ => "",
        };
        Err(RpcError::Refused { status: status.as_u16(), message: message + advice })
    }

    /// The bytes of a block that the server has. The server doesn't ask its network.
    pub(crate) async fn block(&self, cid: &Cid, bytes_max: usize) -> Result<Bytes, RpcError> {
        self.collect(self.call(&format!("block/get?arg={cid}&offline=true")).await?, bytes_max).await
    }

    /// The answer to a command; null if the server doesn't know the command.
    pub(crate) async fn json(&self, command: &str) -> Result<Value, RpcError> {
        match self.call(command).await {
            Err(RpcError::Refused { status: 404 | 501, .. }) => Ok(Value::Null),
            answer => Ok(serde_json::from_slice(&self.collect(answer?, JSON_BYTES_MAX).await?).unwrap_or_default()),
        }
    }

    /// The root of Kubo's mutable files; `None` without files, or if the server doesn't know the command.
    pub(crate) async fn mutable_root(&self) -> Result<Option<Cid>, RpcError> {
        let told = self.json("files/stat?arg=/&offline=true").await?;
        let has_files = told.get("Blocks").and_then(Value::as_u64) != Some(0);
        Ok(told.get("Hash").filter(|_| has_files).and_then(|root| root.as_str()?.parse().ok()))
    }

    /// Writes all pins of one type, one JSON object a line.
    pub(crate) async fn pins(&self, kind: &str, file: &mut (impl AsyncWrite + Unpin)) -> Result<(), RpcError> {
        let mut answer = self.call(&format!("pin/ls?type={kind}&names=true&stream=true")).await?;
        while let Some(frame) = timeout(PATIENCE, answer.frame()).await.map_err(|_| RpcError::Late)? {
            match frame.map_err(RpcError::Broken)?.into_data() {
                Ok(piece) => file.write_all(&piece).await?,
                Err(frame) => {
                    // Failures behind the first pin come in a trailer.
                    let failure = frame.trailers_ref().and_then(|trailers| trailers.get("x-stream-error"));
                    if let Some(failure) = failure {
                        let message = escaped(String::from_utf8_lossy(failure.as_bytes())).to_string();
                        return Err(RpcError::Refused { status: 500, message });
                    }
                }
            }
        }
        file.flush().await?;
        Ok(())
    }

    async fn collect(&self, mut body: Incoming, bytes_max: usize) -> Result<Bytes, RpcError> {
        let mut bytes = BytesMut::new();
        while let Some(frame) = timeout(PATIENCE, body.frame()).await.map_err(|_| RpcError::Late)? {
            self.heard.fetch_add(1, Ordering::Relaxed);
            if let Ok(piece) = frame.map_err(RpcError::Broken)?.into_data() {
                if bytes_max < bytes.len() + piece.len() {
                    return Err(RpcError::TooLong { bytes_max });
                }
                bytes.extend_from_slice(&piece);
            }
        }
        Ok(bytes.freeze())
    }
}

/// The header for `USER:PASSWORD` or `TOKEN` in a URL.
fn authorization(credentials: &str) -> Option<HeaderValue> {
    let secret: Vec<u8> = percent_decode_str(credentials).collect();
    let text = if credentials.contains(':') {
        format!("Basic {}", Base::Base64Pad.encode(secret))
    } else {
        format!("Bearer {}", String::from_utf8(secret).ok()?)
    };
    let mut value = HeaderValue::try_from(text).ok()?;
    value.set_sensitive(true);
    Some(value)
}

const CONNECT_PATIENCE: Duration = Duration::from_secs(10);

/// How long the server may send nothing. Kubo counts many pins before the first line.
const PATIENCE: Duration = Duration::from_secs(120);

const MESSAGE_BYTES_MAX: usize = 64 << 10;

const JSON_BYTES_MAX: usize = 16 << 20;

#[cfg(test)]
mod tests {
    use blockraft_test_inputs::check_parser;
    use hyper::Request;

    use super::Rpc;

    #[test]
    fn a_bracket_across_credentials_and_host_is_refused() {
        assert!(Rpc::new("http://[:me@:1]:5001").unwrap_err().message.contains("expected a URL"));
    }

    #[test]
    fn mutated_kubo_addresses_make_valid_requests_without_credentials_in_the_url() {
        check_parser(
            &["http://me:hidden%40@a.test:5001/api/v0/", "http://hidden@[::1]:5001", "http://a.test"],
            |bytes| {
                let rpc = Rpc::new(&String::from_utf8_lossy(bytes));
                let Ok(rpc) = rpc.inspect_err(|failure| assert!(!failure.message.contains("hidden"))) else {
                    return false;
                };
                let request = Request::post(format!("{}/api/v0/id", rpc.address)).body(()).unwrap();
                assert!(request.uri().path() == "/api/v0/id" && !rpc.address.contains('@'), "{}", rpc.address);
                true
            },
        );
    }
}
