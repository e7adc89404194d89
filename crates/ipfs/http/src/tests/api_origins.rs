//! Pages of listed origins use the RPC, and nothing else changes.

use crate::tests::client::ask;
use crate::tests::secure::token;
use crate::tests::site::Site;
use crate::{ApiOrigin, HttpConfig, Server, TokenScope};

fn listing(origin: &str) -> HttpConfig {
    let mut config = HttpConfig::new("1.2.3");
    config.api_origins = vec![origin.parse().unwrap(), "chrome-extension://abc".parse().unwrap()];
    config
}

#[tokio::test]
async fn only_listed_origins_get_in_and_only_into_the_rpc() {
    let site = Site::of(1, listing("HTTPS://UI.example:443/")).await;
    for origin in ["https://ui.example", "chrome-extension://abc"] {
        let response = ask(site.api, "POST", "/api/v0/cat/bafkqaaa", &[&format!("Origin: {origin}")]).await;
        assert_eq!((response.status, response.header(ALLOWED)), (200, Some(origin)));
        assert!(response.header("access-control-expose-headers").unwrap().contains("X-Stream-Output"));
    }
    for origin in
        ["http://ui.example", "https://ui.example:1", "https://ui.example.org", "https://a.ui.example", "null"]
    {
        for method in ["POST", "OPTIONS"] {
            let response = ask(site.api, method, "/api/v0/cat/bafkqaaa", &[&format!("Origin: {origin}")]).await;
            assert_eq!((response.status, response.header(ALLOWED)), (403, None), "{method} {origin}");
        }
    }
    let response = ask(site.api, "POST", "/pins", &[PAGE]).await;
    assert_eq!((response.status, response.header(ALLOWED)), (403, None));

    let mut config = listing("https://ui.example");
    config.gateway_url = Some("https://ui.example".parse().unwrap());
    assert!(
        Server::bind(site.access.node.clone(), config).await.unwrap_err().to_string().contains("every stored page")
    );
}

#[tokio::test]
async fn a_listed_page_needs_a_token_like_a_program_but_its_preflight_does_not() {
    let mut config = listing("https://ui.example");
    config.tokens_on_loopback = true;
    let site = Site::of(1, config).await;
    let preflight =
        ask(site.api, "OPTIONS", "/api/v0/id", &[PAGE, "Access-Control-Request-Headers: authorization"]).await;
    assert_eq!((preflight.status, preflight.header("access-control-allow-headers")), (204, Some("authorization")));
    let bearer =
        format!("Authorization: Bearer {}", token(&site.access.node, "ui", TokenScope::Read, None, None).await);
    for (command, header, status, words) in [
        ("id", "Accept: */*", 401, "a token is needed"),
        ("id", "Authorization: Basic YTpi", 401, "--api-auth bearer:"),
        ("repo/gc", &bearer, 403, "scope admin"),
        ("config/show", &bearer, 200, &format!("/ip4/127.0.0.1/tcp/{}", site.gateway.port())),
    ] {
        let response = ask(site.api, "POST", &format!("/api/v0/{command}"), &[PAGE, header]).await;
        assert_eq!((response.status, response.header(ALLOWED)), (status, Some("https://ui.example")));
        assert!(response.text().contains(words), "{}", response.text());
    }
}

#[test]
fn an_entry_names_one_origin_which_is_not_the_gateway() {
    for text in ["", "*", "null", "a.example", "https://*.example", "http://a/b", "http://u@a", "http://a:99999"] {
        assert!(text.parse::<ApiOrigin>().is_err(), "{text}");
    }
    for (origin, is_gateway) in [
        ("http://localhost:8080", true),
        ("http://localhost:3000", false),
        ("http://ui.localhost:8080", false),
        ("http://any.localhost:8080", true),
    ] {
        let mut config = listing(origin);
        config.hosts.add_site("ui.localhost", "ui").unwrap();
        config.gateway = Some("127.0.0.1:8080".parse().unwrap());
        assert_eq!(config.lists_gateway(), is_gateway, "{origin}");
    }
}

const PAGE: &str = "Origin: https://ui.example";
const ALLOWED: &str = "access-control-allow-origin";
