//! The HTTP connection to an S3 server, which times out only when no data moves.
//!
//! A slow transfer doesn't time out while it makes progress. Transient failures are retried:
//!
//! - A refused connection, 408, 429, most 5xx, and 400 for a timeout, KMS throttling or a damaged upload get up to five
//!   attempts, at most 2 s apart.
//! - A request without a response for 30 s gets one retry.
//! - A download that stalls for 35 s resumes at the same byte, within the five attempts.
//! - An upload that stalls gets one retry. Its timeout is 30 s, plus the time spent so far, plus the time to drain
//!   buffers.

use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use async_trait::async_trait;
use blockraft_input::text;
use blockraft_objects::ObjectError;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use reqwest::header::{AUTHORIZATION, CONTENT_RANGE};
use reqwest::redirect::Policy;
use reqwest::{Certificate, Client, ClientBuilder, StatusCode, Url};
use tokio::time::{Instant, timeout};

use crate::failure::{ServerInfo, element, refused, root_cause};
use crate::{listing, short_body, upload};

/// The HTTP clients for one S3 endpoint. Uploads get their own client without a read timeout, because reqwest's read
/// timeout, meant for pauses in a response, also runs during an upload.
#[derive(Clone, Debug)]
pub(crate) struct S3HttpClients {
    downloads: Client,
    uploads: Client,
    /// The configured endpoint. Requests to any other origin are refused.
    endpoint: Url,
    server: ServerInfo,
}

/// Whether requests use the proxy configured in the environment. Requests to loopback addresses never do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProxyMode {
    Proxied,
    Direct,
}

impl S3HttpClients {
    pub(crate) fn new(
        endpoint: &Url,
        route: ProxyMode,
        ca_bundle: Option<&Path>,
        server: ServerInfo,
    ) -> Result<Self, ObjectError> {
        // Install ring as the default TLS crypto provider. An error only means that the process already has one.
        #[expect(deprecated, reason = "the IPFS node uses ring, although it has no post-quantum key exchange")]
        let _ = rustls::crypto::ring::default_provider().install_default();
        // For plain HTTP, use an empty set of root certificates, so that the client also works on a system without any.
        let roots = match endpoint.scheme() {
            "http" => Some(Vec::new()),
            _ => ca_bundle.map(certificates).transpose()?,
        };
        let host = endpoint.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let loopback = host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
        let build = |builder: ClientBuilder| {
            let mut builder = builder.http1_only().redirect(Policy::none()).connect_timeout(connect_time_max(host));
            if let Some(roots) = &roots {
                builder = builder.tls_certs_only(roots.clone());
            }
            if host.ends_with(".localhost") {
                // Resolve `*.localhost` to the loopback address here. RFC 6761 reserves these names for loopback, but
                // not every resolver implements that.
                builder = builder.resolve(host, (Ipv4Addr::LOCALHOST, 0).into()).no_proxy();
            } else if loopback || route == ProxyMode::Direct {
                builder = builder.no_proxy();
            }
            builder.no_gzip().no_brotli().no_zstd().no_deflate().user_agent(AGENT).build().map_err(|error| {
                let cause = root_cause(&error);
                refused(format!("can't set up HTTPS ({cause}): install CA certificates, or set AWS_CA_BUNDLE"))
            })
        };
        let downloads = build(Client::builder().read_timeout(PAUSE_MAX))?;
        let uploads = build(Client::builder())?;
        Ok(Self { downloads, uploads, endpoint: endpoint.clone(), server })
    }

    /// Sends a request. Returns `None` if no data moved for `pause_max`.
    async fn send(&self, request: HttpRequest, pause_max: Duration) -> Option<Result<HttpResponse, HttpError>> {
        match request.body().content_length() {
            0 => timeout(pause_max, self.downloads.call(request)).await.ok(),
            _ => upload::send(&self.uploads, request, pause_max).await,
        }
    }
}

impl HttpConnector for S3HttpClients {
    fn connect(&self, _options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for S3HttpClients {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if !Url::parse(&request.uri().to_string()).is_ok_and(|url| url.origin() == self.endpoint.origin()) {
            return Err(HttpError::new(
                HttpErrorKind::InvalidRequest,
                refused("the request URL is not at the configured endpoint"),
            ));
        }
        // Remove an empty `Authorization` header, which is produced when a container role is configured without a
        // token.
        if request.headers().get(AUTHORIZATION).is_some_and(|value| value.is_empty()) {
            request.headers_mut().remove(AUTHORIZATION);
        }
        let start = Instant::now();
        let length = request.body().content_length() as u64;
        let mut seconds = 0;
        // Try twice. For a large upload, the second attempt has a longer timeout, to allow for a proxy that buffers the
        // whole upload and forwards it slowly. A dead server is still detected sooner, by the TCP keep-alive and user
        // timeout that reqwest sets.
        for buffered in [length.min(BUFFERED_BYTES), length] {
            seconds = RESPONSE_SECONDS_MAX + buffered / DRAIN_RATE_MIN;
            if let Some(http_response) = self.send(request.clone(), Duration::from_secs(seconds)).await {
                let response = with_usual_status(http_response.inspect(|_| self.server.note_response())?).await?;
                let is_page = response.status().is_success() && listing::is_requested(&request);
                return if is_page { listing::checked(response).await } else { Ok(response) };
            }
            if start.elapsed() > RETRY_TIME_MAX {
                break;
            }
        }
        // Report the timeout as `Unknown`: `object_store` would retry an error of kind `Timeout`, which would multiply
        // the wait.
        Err(HttpError::new(HttpErrorKind::Unknown, io::Error::other(format!("the server was silent for {seconds} s"))))
    }
}

/// Normalizes a response for `object_store`, which decides by the status code alone and would read an error's body
/// without limit. Corrects misleading status codes, and limits the body of an error response.
async fn with_usual_status(response: HttpResponse) -> Result<HttpResponse, HttpError> {
    let (mut head, mut body) = response.into_parts();
    if head.status == StatusCode::OK && head.headers.contains_key(CONTENT_RANGE) {
        // `rclone serve s3` responds to a range request with 200 instead of 206. Accept that; the range and length are
        // still checked.
        head.status = StatusCode::PARTIAL_CONTENT;
    } else if !head.status.is_success() {
        let text = short_body::read(body.bytes_stream()).await?;
        if head.status == StatusCode::BAD_REQUEST
            && element(&String::from_utf8_lossy(&text), "Code").is_some_and(|code| TRANSIENT_CODES.contains(&code))
        {
            head.status = StatusCode::SERVICE_UNAVAILABLE;
        }
        body = text.into();
    }
    Ok(HttpResponse::from_parts(head, body))
}

fn certificates(file: &Path) -> Result<Vec<Certificate>, ObjectError> {
    let name = file.display();
    let pem = fs::File::open(file)
        .and_then(|file| text::read(file, text::BYTES_MAX))
        .map_err(|error| refused(format!("can't read {name} ({error}): set AWS_CA_BUNDLE to a PEM file")))?;
    Certificate::from_pem_bundle(pem.as_bytes())
        .ok()
        .filter(|certificates| !certificates.is_empty())
        .ok_or_else(|| refused(format!("{name} holds no certificates: set AWS_CA_BUNDLE to a PEM file")))
}

/// Returns the connect timeout for `host`. A host name gets extra time, because the HTTP client's connect timeout
/// includes the DNS lookup.
fn connect_time_max(host: &str) -> Duration {
    if host.parse::<IpAddr>().is_ok() { CONNECT_TIME_MAX } else { CONNECT_TIME_MAX + LOOKUP_TIME_MAX }
}

/// Errors with status 400 that a retry can fix: rate limits, and uploads that were delayed or damaged in transit.
const TRANSIENT_CODES: [&str; 5] =
    ["RequestTimeout", "ThrottlingException", "KMS.ThrottlingException", "IncompleteBody", "BadDigest"];

const AGENT: &str = concat!("blockraft/", env!("CARGO_PKG_VERSION"));
const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);
/// The extra connect time allowed for a DNS lookup, which takes five seconds for each name server that is down.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(10);
const RESPONSE_SECONDS_MAX: u64 = 30;

/// The longest pause between two chunks of a response body. It is longer than the timeout for the response headers,
/// which must expire first.
const PAUSE_MAX: Duration = Duration::from_secs(RESPONSE_SECONDS_MAX + 5);

/// How many bytes of an upload the network buffers are assumed to hold.
const BUFFERED_BYTES: u64 = 1 << 20;

/// The rate at which the network buffers are assumed to drain, in bytes per second.
const DRAIN_RATE_MIN: u64 = 16 * 1024;

/// The time after a request's start at which retries stop. It is long, so that a slow transfer is retried too, but
/// below the 15 minutes for which a signature is valid.
pub(crate) const RETRY_TIME_MAX: Duration = Duration::from_secs(10 * 60);

#[cfg(test)]
mod tests {
    use super::connect_time_max;

    #[test]
    fn only_a_host_name_gets_time_for_its_lookup() {
        assert_eq!(["127.0.0.1", "::1", "s3.test"].map(|host| connect_time_max(host).as_secs()), [5, 5, 15]);
    }
}
