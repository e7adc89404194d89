//! HTTP addresses, the dial filter and redirects.

use core::time::Duration;
use std::sync::Arc;

use libp2p::PeerId;

use crate::dns::DnsResolver;
use crate::filter::DialFilter;
use crate::tests::dns_server::dns_server;
use crate::tests::web_server::{Reply, WebServer};
use crate::web::UrlProvenance::{self, Operator, Untrusted};
use crate::web::WebClient;
use crate::web_address::http_url;

/// Without ranges, the network is closed.
pub(super) async fn web(ranges: Option<&[String]>) -> Arc<WebClient> {
    let dns = DnsResolver::new(Some(dns_server("none.example.", Vec::new()).await)).unwrap();
    WebClient::new(ranges.map(|ranges| DialFilter::new(ranges).unwrap()), dns)
}

async fn get(web: &WebClient, url: &str, named_by: UrlProvenance) -> Result<u16, String> {
    web.request(url, named_by, "*/*", None).await.map(|response| response.status().as_u16())
}

#[test]
fn http_addresses_become_urls() {
    let with_id = format!("/dns4/a.example/tcp/443/https/p2p/{}", PeerId::random());
    for (address, url) in [
        (with_id.as_str(), Some("https://a.example/")),
        ("/dns/a.example/tls/http", Some("https://a.example/")),
        ("/ip6/::1/tcp/8080/http", Some("http://[::1]:8080/")),
        ("/ip4/192.0.2.1/tcp/444/tls/sni/a.example/http", Some("https://a.example:444/")),
        ("/dns/a.example/http/http-path/a%2Fb%3Fc", Some("http://a.example/a/b%3Fc/")),
        ("/dns/a.example@b.example/http", None),
        ("/dns/a.example/tcp/443/tls/ws", None),
        ("/dns/a.example/udp/443/http", None),
        ("/dns/a.example/http/p2p/wrong", None),
        ("", None),
    ] {
        assert_eq!(http_url(address).map(String::from).as_deref(), url, "{address}");
    }
}

#[tokio::test]
async fn the_filter_holds_for_names_literal_addresses_and_redirects() {
    let strict = web(Some(&[])).await;
    let closed = web(None).await;
    let open = web(Some(&["127.0.0.1".into()])).await;
    for host in ["127.0.0.1", "localhost", "2130706433", "[::ffff:127.0.0.1]"] {
        let target = WebServer::always(Reply::new("200 OK", "")).await;
        let url = format!("http://{host}:{}/", target.port);
        let detour = WebServer::always(Reply::redirect(&url)).await;
        let ways = [(url, Untrusted), (detour.url().replace("//", "//user:word@"), Operator)];
        for (url, named_by) in &ways {
            assert!(get(&strict, url, *named_by).await.unwrap_err().contains("swarm_allow"), "{url}");
            assert!(get(&closed, url, *named_by).await.unwrap_err().contains("private network"), "{url}");
        }
        assert_eq!((target.count(""), detour.count("authorization")), (0, 2));
        // Not every machine has IPv6.
        for (url, named_by) in ways.iter().filter(|_| !host.contains(':')) {
            assert_eq!(get(&open, url, *named_by).await, Ok(200), "{url}");
        }
        assert_eq!(target.count("authorization"), 0);
    }
}

#[tokio::test]
async fn a_subdomain_of_localhost_is_the_same_server_and_redirects_end() {
    let kubo = WebServer::start(|request| match request.header("host").unwrap() {
        host if host.starts_with("localhost") => Reply::redirect(&format!("http://cid.ipfs.{host}/?format=raw")),
        _ => Reply::new("200 OK", ""),
    });
    let kubo = kubo.await;
    let web = web(Some(&[])).await;
    assert_eq!(get(&web, &format!("http://user:word@localhost:{}/ipfs/cid", kubo.port), Operator).await, Ok(200));
    assert_eq!(["GET /?format=raw", "cid.ipfs.localhost", "authorization"].map(|words| kubo.count(words)), [1, 1, 2]);
    for (location, reason) in
        [("/again", "redirects too often"), ("data:,text", "redirects to an address that isn't HTTP")]
    {
        let server = WebServer::always(Reply::redirect(location)).await;
        assert_eq!(get(&web, &server.url(), Operator).await, Err(reason.to_owned()));
    }
}

#[tokio::test]
async fn an_overloaded_server_gets_no_request_until_its_pause_or_the_limit_ends() {
    for (head, requests) in [
        ("429 No\r\nretry-after: 18446744073709551615", 1),
        ("503 No\r\nretry-after: Fri, 31 Dec 2100 23:59:59 GMT", 1),
        ("429 No\r\nretry-after: 0", 2),
        ("503 No", 2),
        ("504 No\r\nretry-after: 60", 2),
    ] {
        let server = WebServer::always(Reply::new(head, "")).await;
        let web = web(None).await;
        get(&web, &server.url(), Operator).await.unwrap();
        let second = get(&web, &format!("{}other", server.url()), Operator).await;
        assert_eq!((server.count(""), second.is_err()), (requests, requests == 1), "{head}");
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(300)).await;
        tokio::time::resume();
        get(&web, &server.url(), Operator).await.unwrap();
    }
}
