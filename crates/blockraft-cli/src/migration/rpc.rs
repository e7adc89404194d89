//! A client for the RPC of a running Kubo.

use std::error::Error as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use blockraft_blocks::Cid;
use blockraft_input::escape::escaped;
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

use crate::exit::{CommandError, causes};

/// A client for Kubo's RPC API at one address. Requests share connections.
#[derive(Clone, Debug)]
pub(crate) struct KuboRpc {
    client: Client<HttpConnector, Empty<Bytes>>,
    /// The address of Kubo's RPC API, such as `http://127.0.0.1:5001`.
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
        /// The address of Kubo's RPC API.
        address: String,
        /// The error of the HTTP client.
        source: ClientError,
    },
    /// The server refused or failed.
    #[error("{message}")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The server's error message.
        message: String,
    },
    /// The server isn't Kubo's RPC API. The string describes the symptom.
    #[error("{0}; {advice}", advice = NOT_RPC)]
    OtherServer(&'static str),
    /// The root of MFS has a CID that the cluster can't store.
    #[error("the root {0} has an invalid or unsupported CID")]
    UnsupportedRoot(String),
    /// The response ended too early.
    #[error("the response was truncated")]
    Broken(#[source] hyper::Error),
    /// The server sent nothing within the timeout.
    #[error("the server sent nothing for {} seconds", RESPONSE_TIMEOUT.as_secs())]
    Late,
    /// A block that Kubo returned exceeds the maximum block size.
    #[error("the block has more than {bytes_max} bytes")]
    TooLong {
        /// The maximum block length in bytes.
        bytes_max: usize,
    },
    /// The response can't be written to a temporary file.
    #[error("writing a temporary file")]
    Write(#[from] std::io::Error),
}

impl KuboRpc {
    /// Validates an RPC address as the user typed it, and creates a client for it.
    pub(crate) fn new(text: &str) -> Result<Self, CommandError> {
        // Error messages never quote the address that the user typed, because it may contain a password.
        let usage = |message: &str| CommandError::usage(format!("--from: {message}"));
        // Reject an `@` outside the URL's authority: the parser would cut a password at `#`, and mistake the user name
        // for the host.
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
        connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let client = Client::builder(TokioExecutor::new()).build(connector);
        let (credentials, host) = authority.as_str().rsplit_once('@').unwrap_or(("", authority.as_str()));
        let authorization =
            (!credentials.is_empty()).then(|| authorization(credentials).ok_or_else(malformed)).transpose()?;
        // Validate the URL again without the credentials. An IPv6 bracket that opens in the credentials and closes in
        // the host passes the first parse, but leaves a host that is invalid on its own.
        let address = Some(format!("http://{host}")).filter(|address| address.parse::<Uri>().is_ok());
        Ok(Self { client, address: address.ok_or_else(malformed)?, authorization, heard: Arc::default() })
    }

    /// Returns a counter for detecting a silent Kubo. It increases whenever a piece arrives of a response that is read
    /// into memory, such as a block.
    pub(crate) fn heard(&self) -> u64 {
        self.heard.load(Ordering::Relaxed)
    }

    /// Completes once no data has arrived for `span`.
    pub(crate) async fn silence(&self, span: Duration) {
        let mut before = None;
        while before != Some(self.heard()) {
            before = Some(self.heard());
            sleep(span).await;
        }
    }

    /// Formats an error, prefixed with the server's address.
    pub(crate) fn blame(&self, error: &RpcError) -> String {
        match error {
            RpcError::Unreachable { .. } => format!("{}; check the address, and that Kubo is running", causes(error)),
            error => format!("{}: {}", self.address, causes(error)),
        }
    }

    /// Checks whether the server can supply blocks at all, and returns the error if it can't. Requests the empty inline
    /// block, which every Kubo has.
    pub(crate) async fn outage(&self) -> Option<RpcError> {
        match self.body("block/get?arg=bafkqaaa&offline=true", 0).await.err()? {
            RpcError::TooLong { .. } => {
                Some(RpcError::OtherServer("the server sent data that doesn't match the requested block"))
            }
            // Not an outage: Kubo ran the command, or the server is only busy.
            RpcError::Refused { status: 429 | 500 | 503, .. } | RpcError::Late => None,
            error => Some(error),
        }
    }

    /// Calls a command, and returns the response as a stream.
    async fn call(&self, command: &str) -> Result<Incoming, RpcError> {
        let request = Request::post(format!("{}/api/v0/{command}", self.address)).body(Empty::new());
        let mut request = request.expect("the address was checked, and commands are plain ASCII");
        request.headers_mut().extend(self.authorization.clone().map(|value| (AUTHORIZATION, value)));
        let response = timeout(RESPONSE_TIMEOUT, self.client.request(request)).await.map_err(|_| RpcError::Late)?;
        let response = response.map_err(|source| {
            if source
                .source()
                .and_then(|cause| cause.downcast_ref::<hyper::Error>())
                .is_some_and(hyper::Error::is_parse)
            {
                return RpcError::OtherServer("the server speaks TLS or another protocol, not plain HTTP");
            }
            RpcError::Unreachable { address: self.address.clone(), source }
        })?;
        let status = response.status();
        if status.is_success() {
            return Ok(response.into_body());
        }
        let text = self.collect(response.into_body(), MESSAGE_BYTES_MAX).await.unwrap_or_default();
        let told = serde_json::from_slice::<Value>(&text).ok();
        let told = told.as_ref().and_then(|told| told.get("Message")?.as_str());
        let message =
            told.map_or_else(|| format!("the server responded with {status}"), |told| escaped(told).to_string());
        let advice = match (status.as_u16(), &self.authorization) {
            (401 | 403, None) => "pass credentials with --credentials-file, as USER:PASSWORD or a token",
            (401 | 403, Some(_)) => "check the credentials, and their AllowedPaths in Kubo's API.Authorizations",
            _ if told.is_some() => "",
            (400, _) if String::from_utf8_lossy(&text).contains("HTTPS") => {
                "this port requires HTTPS, but only http:// works here: use Kubo's own port, or a tunnel"
            }
            (300..400 | 404 | 405, _) => NOT_RPC,
            (502 | 504, _) => "check that Kubo is running behind this proxy",
            _ => "",
        };
        let message = if advice.is_empty() { message } else { format!("{message}; {advice}") };
        Err(RpcError::Refused { status: status.as_u16(), message })
    }

    /// Fetches a block from Kubo's local store. Kubo doesn't search the IPFS network for it.
    pub(crate) async fn block(&self, cid: &Cid, bytes_max: usize) -> Result<Bytes, RpcError> {
        self.body(&format!("block/get?arg={cid}&offline=true"), bytes_max).await
    }

    /// The response to a command; null if the server doesn't implement the command.
    pub(crate) async fn json(&self, command: &str) -> Result<Value, RpcError> {
        match self.body(command, JSON_BYTES_MAX).await {
            Ok(text) if !text.is_empty() => serde_json::from_slice(&text).map_err(|_| NOT_JSON),
            Ok(_) | Err(RpcError::Refused { status: 501, .. }) => Ok(Value::Null),
            Err(RpcError::TooLong { .. }) => Err(RpcError::OtherServer("the response is too long")),
            Err(error) => Err(error),
        }
    }

    /// The root of Kubo's MFS; `None` without files, or if the server doesn't implement the command.
    pub(crate) async fn mutable_root(&self) -> Result<Option<Cid>, RpcError> {
        let told = self.json("files/stat?arg=/&offline=true").await?;
        if told.is_null() || told.get("Blocks").and_then(Value::as_u64) == Some(0) {
            return Ok(None);
        }
        let root = told
            .get("Hash")
            .and_then(Value::as_str)
            .ok_or(RpcError::OtherServer("the response has no `Hash` field"))?;
        root.parse().map(Some).map_err(|_| RpcError::UnsupportedRoot(escaped(root).to_string()))
    }

    /// Writes all pins of one type, one JSON object a line.
    pub(crate) async fn pins(&self, kind: &str, file: &mut (impl AsyncWrite + Unpin)) -> Result<(), RpcError> {
        let mut response = self.call(&format!("pin/ls?type={kind}&names=true&stream=true")).await?;
        let mut first = None;
        while let Some(piece) = next_piece(&mut response).await? {
            first = first.or_else(|| piece.trim_ascii_start().first().copied());
            if first.is_some_and(|byte| byte != b'{') {
                return Err(NOT_JSON);
            }
            file.write_all(&piece).await?;
        }
        file.flush().await?;
        Ok(())
    }

    async fn body(&self, command: &str, bytes_max: usize) -> Result<Bytes, RpcError> {
        self.collect(self.call(command).await?, bytes_max).await
    }

    async fn collect(&self, mut body: Incoming, bytes_max: usize) -> Result<Bytes, RpcError> {
        let mut bytes = BytesMut::new();
        while let Some(piece) = next_piece(&mut body).await? {
            self.heard.fetch_add(1, Ordering::Relaxed);
            if bytes.len() + piece.len() > bytes_max {
                return Err(RpcError::TooLong { bytes_max });
            }
            bytes.extend_from_slice(&piece);
        }
        Ok(bytes.freeze())
    }
}

/// Reads the next chunk of a response body. If Kubo fails after it has started the body, it reports the error in an
/// HTTP trailer.
async fn next_piece(body: &mut Incoming) -> Result<Option<Bytes>, RpcError> {
    let Some(frame) = timeout(RESPONSE_TIMEOUT, body.frame()).await.map_err(|_| RpcError::Late)? else {
        return Ok(None);
    };
    let frame = frame.map_err(RpcError::Broken)?;
    if let Some(failure) = frame.trailers_ref().and_then(|trailers| trailers.get("x-stream-error")) {
        let message = escaped(String::from_utf8_lossy(failure.as_bytes())).to_string();
        return Err(RpcError::Refused { status: 500, message });
    }
    Ok(Some(frame.into_data().unwrap_or_default()))
}

/// Builds the `Authorization` header from a URL's `USER:PASSWORD` or `TOKEN`.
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

const NOT_RPC: &str = "this is not Kubo's RPC API, but may be its gateway or another of its ports: \
    `ipfs config Addresses.API` prints the address";

const NOT_JSON: RpcError = RpcError::OtherServer("the response is not a JSON object");

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum time that the server may send nothing. It is long because Kubo goes through many pins before it sends
/// the first line of a listing.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

const MESSAGE_BYTES_MAX: usize = 64 << 10;

const JSON_BYTES_MAX: usize = 16 << 20;

#[cfg(test)]
mod tests {
    use blockraft_test_inputs::check_parser;
    use hyper::Request;

    use super::KuboRpc;

    #[test]
    fn a_bracket_across_credentials_and_host_is_refused() {
        assert!(KuboRpc::new("http://[:me@:1]:5001").unwrap_err().message.contains("expected a URL"));
    }

    #[test]
    fn mutated_kubo_addresses_make_valid_requests_without_credentials_in_the_url() {
        check_parser(
            &["http://me:hidden%40@a.test:5001/api/v0/", "http://hidden@[::1]:5001", "http://a.test"],
            |bytes| {
                let rpc = KuboRpc::new(&String::from_utf8_lossy(bytes));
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
