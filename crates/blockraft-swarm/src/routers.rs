//! The client of delegated routing (`/routing/v1`): providers, the addresses of peers, and IPNS records.
//!
//! All routers are queried in parallel, and providers in a streamed response are tried as they arrive. Providers that
//! offer neither Bitswap nor a trustless gateway are skipped. Each router gets up to 64 concurrent lookups, and a
//! response is limited to one minute and 1 MiB.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::Cid;
use bytes::BytesMut;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryFutureExt, TryStreamExt};
use libp2p::{Multiaddr, PeerId};
use reqwest::{Response, StatusCode, Url};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};

use crate::address::{ipns_name, is_supported, parse_id, without_id};
use crate::providers::Provider;
use crate::web::{SILENT, UrlProvenance, WebClient, has_media, name_of, reason, refusal};
use crate::web_address::http_url;

/// A server in `swarm_routers`. It has its own concurrency limits, and callers ask all routers concurrently.
#[derive(Debug)]
pub(crate) struct DelegatedRouter {
    web: Arc<WebClient>,
    url: Url,
    lookups: Semaphore,
    /// Separate permits for IPNS requests, so that lookups of unknown blocks can't take them all.
    names: Semaphore,
}

impl DelegatedRouter {
    pub(crate) fn all(web: &Arc<WebClient>, urls: &[Url]) -> Vec<Arc<Self>> {
        let slots = || Semaphore::new(REQUESTS_MAX);
        let router = |url: &Url| Self { web: Arc::clone(web), url: url.clone(), lookups: slots(), names: slots() };
        urls.iter().map(router).map(Arc::new).collect()
    }

    pub(crate) fn name(&self) -> String {
        name_of(&self.url)
    }

    /// Yields the providers of a block as they arrive. The stream ends after the first error.
    pub(crate) fn providers(&self, cid: &Cid) -> BoxStream<'_, Result<Provider, String>> {
        let records = self.records(format!("providers/{cid}?filter-protocols=unknown,{BITSWAP},{GATEWAY}"));
        let providers = records.map_ok(|record| stream::iter(record.providers()).map(Ok));
        providers.try_flatten().take(RECORDS_MAX).boxed()
    }

    pub(crate) async fn addresses(&self, peer: PeerId) -> Result<Vec<Multiaddr>, String> {
        let mut records = self.records(format!("peers/{}", ipns_name(peer)));
        while let Some(record) = records.try_next().await? {
            let addresses = record.addresses();
            if record.peer() == Some(peer) && !addresses.is_empty() {
                return Ok(addresses);
            }
        }
        Ok(Vec::new())
    }

    /// The bytes of an IPNS record, unverified.
    pub(crate) async fn get_record(&self, name: PeerId) -> Result<Option<Vec<u8>>, String> {
        let mut response = self.request(&self.names, &format!("ipns/{}", ipns_name(name)), IPNS, None).await?;
        // The router has no record if it doesn't support IPNS, reports "not found", or sends another content type:
        // newer servers respond to a missing record with status 200 and a text body.
        let keeps_none = response.response.status() == StatusCode::NOT_IMPLEMENTED;
        if keeps_none || !(response.is_found()? && has_media(&response.response, IPNS)) {
            return Ok(None);
        }
        while response.read(IPNS_BYTES_MAX).await? {}
        Ok(Some(response.unread.to_vec()))
    }

    /// Sends an IPNS record to the router. Returns `false` if the router doesn't accept records.
    pub(crate) async fn put_record(&self, name: PeerId, record: Vec<u8>) -> Result<bool, String> {
        let response = self.request(&self.names, &format!("ipns/{}", ipns_name(name)), IPNS, Some(&record)).await?;
        match response.response.status().as_u16() {
            200..300 => Ok(true),
            404 | 405 | 501 => Ok(false),
            _ => Err(refusal(&response.response)),
        }
    }

    fn records(&self, path: String) -> BoxStream<'_, Result<PeerRecord, String>> {
        let records = async move {
            let mut response = self.request(&self.lookups, &path, LISTS, None).await?;
            if !response.is_found()? {
                return Ok(stream::empty().boxed());
            }
            if has_media(&response.response, NDJSON) {
                return Ok(stream::try_unfold(response, RouterResponse::next_record).boxed());
            }
            while response.read(LIST_BYTES_MAX).await? {}
            let list: RecordList = serde_json::from_slice(&response.unread).map_err(|_| NO_LIST.to_owned())?;
            let records = list.records.into_iter().flatten().filter_map(|record| serde_json::from_value(record).ok());
            Ok(stream::iter(records.take(RECORDS_MAX).map(Ok).collect::<Vec<_>>()).boxed())
        };
        records.try_flatten_stream().boxed()
    }

    async fn request<'a>(
        &self,
        slots: &'a Semaphore,
        path: &str,
        media: &str,
        body: Option<&[u8]>,
    ) -> Result<RouterResponse<'a>, String> {
        let url = format!("{}routing/v1/{path}", self.url);
        let end = Instant::now() + RESPONSE_TIME_MAX;
        let _permit = timeout_at(end, slots.acquire()).await.map_err(|_| SILENT)?.ok();
        let request = Box::pin(self.web.request(&url, UrlProvenance::Operator, media, body));
        let response = timeout_at(end, request).await.map_err(|_| SILENT)??;
        Ok(RouterResponse { response, end, length: 0, unread: BytesMut::new(), _permit })
    }
}

/// A router's HTTP response, whose body is read with a deadline and a size limit.
struct RouterResponse<'a> {
    response: Response,
    end: Instant,
    length: usize,
    unread: BytesMut,
    _permit: Option<SemaphorePermit<'a>>,
}

impl RouterResponse<'_> {
    fn is_found(&self) -> Result<bool, String> {
        match self.response.status() {
            StatusCode::OK => Ok(true),
            StatusCode::NOT_FOUND | StatusCode::NO_CONTENT => Ok(false),
            _ => Err(refusal(&self.response)),
        }
    }

    /// Appends the next chunk of the body to `unread`. Returns `false` at the end of the body.
    async fn read(&mut self, length_max: usize) -> Result<bool, String> {
        let part = timeout_at(self.end, self.response.chunk()).await.map_err(|_| SILENT)?;
        let Some(part) = part.map_err(|error| reason(&error))? else { return Ok(false) };
        self.length += part.len();
        if self.length > length_max {
            return Err(format!("sent more than {length_max} bytes"));
        }
        self.unread.extend_from_slice(&part);
        Ok(true)
    }

    /// Reads the next record from an NDJSON body, skipping lines that can't be parsed.
    async fn next_record(mut self) -> Result<Option<(PeerRecord, Self)>, String> {
        let mut searched = 0;
        loop {
            let length = match self.unread.iter().skip(searched).position(|byte| *byte == b'\n') {
                Some(offset) => searched + offset + 1,
                None => {
                    searched = self.unread.len();
                    if self.read(LIST_BYTES_MAX).await? {
                        continue;
                    }
                    searched
                }
            };
            if length == 0 {
                return Ok(None);
            }
            if let Ok(record) = serde_json::from_slice(&self.unread.split_to(length)) {
                return Ok(Some((record, self)));
            }
            searched = 0;
        }
    }
}

#[derive(Deserialize)]
struct RecordList {
    #[serde(rename = "Providers", alias = "Peers")]
    records: Option<Vec<Value>>,
}

/// A record of the schema `peer`, or of an older schema with a single protocol.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PeerRecord {
    #[serde(rename = "ID")]
    id: Option<String>,
    addrs: Option<Vec<String>>,
    protocols: Option<Vec<String>>,
    protocol: Option<String>,
}

impl PeerRecord {
    fn providers(&self) -> Vec<Provider> {
        let urls = self.addrs.iter().flatten().filter(|_| self.may_speak(GATEWAY)).filter_map(|text| http_url(text));
        Provider::all(self.peer().filter(|_| self.may_speak(BITSWAP)), self.addresses(), urls)
    }

    /// Whether the peer may support `protocol`. A record that lists no protocols, as those from a DHT do, matches any.
    fn may_speak(&self, protocol: &str) -> bool {
        let mut named = self.protocols.iter().flatten().chain(&self.protocol).peekable();
        named.peek().is_none() || named.any(|named| named.eq_ignore_ascii_case(protocol))
    }

    fn peer(&self) -> Option<PeerId> {
        parse_id(self.id.as_ref().filter(|id| id.len() <= TEXT_BYTES_MAX)?)
    }

    fn addresses(&self) -> Vec<Multiaddr> {
        let texts = self.addrs.iter().flatten().filter(|text| text.len() <= TEXT_BYTES_MAX);
        let addresses = texts.filter_map(|text| Some(without_id(&text.parse().ok()?)));
        addresses.filter(is_supported).take(ADDRESSES_MAX).collect()
    }
}

const BITSWAP: &str = "transport-bitswap";

const GATEWAY: &str = "transport-ipfs-gateway-http";

const NDJSON: &str = "application/x-ndjson";

const LISTS: &str = "application/x-ndjson,application/json";

const IPNS: &str = "application/vnd.ipfs.ipns-record";

const NO_LIST: &str = "sent an invalid /routing/v1 response: check swarm_routers";

/// The timeout for a router's complete response. It is long because a router may search a DHT before it responds.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(60);

const REQUESTS_MAX: usize = 64;

const LIST_BYTES_MAX: usize = 1 << 20;

/// The record size limit of the IPNS specification.
const IPNS_BYTES_MAX: usize = 10 << 10;

/// The maximum length of a peer id or address in a router's record. Decoding base 58 takes quadratic time.
const TEXT_BYTES_MAX: usize = 512;

const RECORDS_MAX: usize = 1_024;

/// The maximum number of addresses used from one peer record.
const ADDRESSES_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use blockraft_test_inputs::check_parser;
    use serde_json::json;

    use super::{ADDRESSES_MAX, BITSWAP, GATEWAY, PeerRecord};
    use crate::address::is_supported;
    use crate::providers::Provider;

    #[test]
    fn mutated_routing_records_give_few_providers_with_supported_addresses() {
        let id = include_str!("tests/kubo/ed25519.name").trim();
        let addresses = ["/ip4/192.0.2.1/tcp/4001", "/dns/a.test/tcp/443/tls/http", "/ip6/::1/udp/1/quic-v1"];
        let samples = [
            json!({ "Schema": "peer", "ID": id, "Addrs": addresses, "Protocols": [BITSWAP, GATEWAY] }),
            json!({ "Addrs": ["/dns4/a.test/https"], "Protocol": GATEWAY }),
        ];
        check_parser(&samples.map(|sample| sample.to_string()), |bytes| {
            let providers =
                serde_json::from_slice::<PeerRecord>(bytes).map(|record| record.providers()).unwrap_or_default();
            assert!(providers.len() <= 5);
            assert!(providers.iter().all(|provider| match provider {
                Provider::Peer(_, addresses) => addresses.len() <= ADDRESSES_MAX && addresses.iter().all(is_supported),
                Provider::Http(url) => matches!(url.scheme(), "http" | "https"),
            }));
            !providers.is_empty()
        });
    }
}
