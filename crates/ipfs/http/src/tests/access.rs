//! Who may do what, from this machine and from elsewhere.

use std::io;

use blockraft_blocks::Codec;
use blockraft_catalog::{Label, ReferenceChange};
use blockraft_node::{Consistency, OwnerUpdate};
use multibase::Base;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::caller::AddressScope;
use crate::tests::audit::Trace;
use crate::tests::client::{ask, exchange, request};
use crate::tests::owners::{User, owned_token};
use crate::tests::secure::{Secure, token, upload};
use crate::tests::site::Site;
use crate::tests::tls;
use crate::{HttpConfig, Server, TokenName, TokenScope};

/// Statuses for: no token, a wrong one, an ended one, and the scopes read, write, pin and admin.
const COMMANDS: [(&str, [u16; 7]); 18] = [
    ("cat?arg=bafkqaaa", [401, 401, 401, 200, 200, 200, 200]),
    ("pin/ls", [401, 401, 401, 200, 200, 200, 200]),
    ("block/put", [401, 401, 401, 403, 200, 200, 200]),
    ("add", [401, 401, 401, 403, 200, 200, 200]),
    ("dag/put?input-codec=raw&store-codec=raw", [401, 401, 401, 403, 200, 200, 200]),
    ("pin/add?arg=bafkqaaa", [401, 401, 401, 403, 403, 200, 200]),
    // With the right scope, these three fail for their arguments.
    ("dag/import?stats=x", [401, 401, 401, 403, 400, 400, 400]),
    ("pin/rm", [401, 401, 401, 403, 403, 400, 400]),
    ("pin/update", [401, 401, 401, 403, 403, 400, 400]),
    ("block/rm?arg=bafkqaaa", [401, 401, 401, 403, 403, 403, 200]),
    ("repo/verify", [401, 401, 401, 403, 403, 403, 200]),
    ("repo/gc", [401, 401, 401, 403, 403, 403, 200]),
    ("repo%2Fgc", [401, 401, 401, 403, 403, 403, 200]),
    ("repo/gc/", [401, 401, 401, 403, 403, 403, 200]),
    ("cat/bafkqaaa", [401, 401, 401, 200, 200, 200, 200]),
    ("block/rm/bafkqaaa", [401, 401, 401, 403, 403, 403, 200]),
    ("key/ls", [401, 401, 401, 403, 403, 403, 200]),
    ("unheard/of", [401, 401, 401, 403, 403, 403, 404]),
];

#[tokio::test]
async fn each_scope_allows_its_commands_and_no_others() {
    let secure = Secure::new(|_| {}).await;
    let node = &secure.site.access.node;
    let mut tokens = vec![String::new(), format!("blockraft_read_{}", "0".repeat(64))];
    tokens.push(token(node, "ended", TokenScope::Admin, None, Some(1)).await);
    for scope in [TokenScope::Read, TokenScope::Write, TokenScope::Pin, TokenScope::Admin] {
        tokens.push(token(node, &scope.to_string(), scope, None, Some(u64::MAX)).await);
    }
    let mut stored = secure.bytes().await;
    for (command, statuses) in COMMANDS {
        for (token, status) in tokens.iter().zip(statuses) {
            let header = format!("Authorization: Bearer {token}");
            let headers: &[&str] = if token.is_empty() { &[] } else { &[&header] };
            let request = upload(command, headers, b"a file");
            let stream = secure.connect(secure.site.api, "http/1.1").await;
            let response = exchange(stream, "POST", &request).await;
            assert_eq!(response.status, status, "{command} with {token:?}: {}", response.text());
            let now = secure.bytes().await;
            assert!(response.status == 200 || now == stored, "{command} with {token:?} wrote");
            stored = now;
        }
    }
}

#[tokio::test]
async fn only_programs_on_this_machine_need_no_token() {
    let site = Site::new().await;
    let status = async |headers: &[&str]| {
        let stream = TcpStream::connect(site.api).await.unwrap();
        exchange(stream, "POST", &upload("block/put", headers, b"x")).await.status
    };
    // A proxy passes requests of others on.
    for forwarded in ["X-Forwarded-For: 10.1.2.3", "Forwarded: for=10.1.2.3", "X-Real-IP: 10.1.2.3", "Via: 1.1 proxy"] {
        assert_eq!(status(&[forwarded]).await, 401, "{forwarded}");
        assert_eq!(site.ask_api("/metrics", &[forwarded]).await.status, 401, "{forwarded}");
        assert_eq!(site.ask_api("/health", &[forwarded, "Host: node.example"]).await.status, 200, "{forwarded}");
        assert_eq!(site.get("/ipfs/bafkqaaa", &[forwarded]).await.status, 401, "{forwarded}");
    }
    assert_eq!(status(&["Host: node.example"]).await, 403);
    assert_eq!(site.access.node.count(Consistency::Linearizable).await.unwrap().value.blocks, 0);
    assert_eq!(status(&[]).await, 200);
    let token = token(&site.access.node, "ci", TokenScope::Write, None, None).await;
    let token = format!("Authorization: Bearer {token}");
    assert_eq!(status(&["X-Forwarded-For: 10.1.2.3", "Host: node.example", &token]).await, 200);
}

#[tokio::test]
async fn a_refused_client_can_send_all_of_an_upload_before_the_response() {
    let long = vec![0; 20 << 20];
    let upload_first = async |site: &Site, headers: &[&str]| {
        let mut stream = TcpStream::connect(site.api).await.unwrap();
        stream.write_all(&upload("add", headers, &long)).await.expect("the node takes the upload");
        exchange(stream, "POST", b"").await
    };
    let site = Site::new().await;
    let token = token(&site.access.node, "reader", TokenScope::Read, None, None).await;
    let reader = ["X-Forwarded-For: 10.1.2.3", &format!("Authorization: Bearer {token}")];
    let refused = upload_first(&site, &reader).await;
    assert!(refused.status == 403 && refused.text().contains("scope write"), "{}", refused.text());

    let mut config = HttpConfig::new("1.2.3");
    config.requests_max = 0;
    let refused = upload_first(&Site::of(1, config).await, &[]).await;
    assert_eq!(refused.status, 429);
    refused.assert_headers(&[("retry-after", "1")]);
}

#[tokio::test]
async fn pages_of_other_sites_are_refused_with_a_token_too() {
    let secure = Secure::new(|_| {}).await;
    let token = token(&secure.site.access.node, "ci", TokenScope::Admin, None, None).await;
    let token = format!("Authorization: Bearer {token}");
    let status = async |headers: &[&str]| {
        let headers = [&[token.as_str(), "Host: node.example:5001"], headers].concat();
        secure.ask(secure.site.api, "POST", "/api/v0/version", &headers).await.status
    };
    assert_eq!(status(&[]).await, 200, "no name of the host is wrong");
    assert_eq!(status(&["Origin: https://node.example:5001"]).await, 200);
    for page in ["Origin: https://example.org", "Origin: https://node.example", "Origin: null"] {
        assert_eq!(status(&[page]).await, 403, "{page}");
    }
    // Browsers ask so before a page's request with a token.
    let asked = secure.ask(secure.site.api, "OPTIONS", "/api/v0/version", &["Origin: https://example.org"]).await;
    assert_eq!((asked.status, asked.header("access-control-allow-origin")), (401, None));
}

#[tokio::test]
async fn an_open_gateway_is_for_reading() {
    let site = async |is_open| Secure::new(|config| config.public_reads = is_open).await;
    let open = site(true).await;
    let closed = site(false).await;
    let cid = open.site.add_block(Codec::RAW, "hello").await;
    let routing = format!("/routing/v1/providers/{cid}");
    for target in ["/ipfs/bafkqaaa", &routing] {
        assert_eq!(closed.ask(closed.site.gateway, "GET", target, &[]).await.status, 401);
        let got = open.ask(open.site.gateway, "GET", target, &["Origin: https://example.org"]).await;
        assert_eq!(got.status, 200);
        got.assert_headers(&[("access-control-allow-origin", "*")]);
        assert!(got.header("access-control-expose-headers").unwrap().contains("X-Ipfs-Roots"));
        let asked = open.ask(open.site.gateway, "OPTIONS", target, &["Origin: https://example.org"]).await;
        assert_eq!(asked.status, 204);
        asked.assert_headers(&[("access-control-allow-origin", "*")]);
    }
    let found = open.ask(open.site.gateway, "GET", &routing, &["Host: node.example"]).await;
    assert!(found.text().contains("/dns/node.example/tcp/443/tls/http"), "{}", found.text());
    // Everything else stays closed.
    assert_eq!(open.ask(open.site.gateway, "POST", "/ipfs/bafkqaaa", &[]).await.status, 401);
    assert_eq!(open.ask(open.site.api, "POST", "/api/v0/version", &[]).await.status, 401);
    assert_eq!(open.ask(open.site.api, "GET", "/metrics", &[]).await.status, 401);
    assert_eq!(open.ask(open.site.api, "GET", "/health", &[]).await.status, 200);

    let reader = token(&closed.site.access.node, "reader", TokenScope::Read, None, None).await;
    let reader = format!("Authorization: Bearer {reader}");
    let got = closed.ask(closed.site.gateway, "GET", "/ipfs/bafkqaaa", &[&reader]).await;
    assert_eq!((got.status, got.header("access-control-allow-origin")), (200, None));
    let control = got.header("cache-control").unwrap();
    assert!(control.starts_with("private"), "a shared cache would answer strangers: {control}");
    assert_eq!(closed.ask(closed.site.api, "GET", "/metrics", &[&reader]).await.status, 200);
}

#[tokio::test]
async fn other_machines_need_tls_unless_the_operator_says_that_it_is_insecure() {
    let node = Site::new().await.access.node;
    let bind = async |insecure| {
        let mut config = HttpConfig::new("1.2.3");
        config.api = Some("127.0.0.1:0".parse().unwrap());
        config.insecure = insecure;
        Server::bind_as(node.clone(), config, |_| AddressScope::Elsewhere).await
    };
    assert_eq!(bind(false).await.unwrap_err().kind(), io::ErrorKind::InvalidInput);
    let server = bind(true).await.unwrap();
    let api = server.api_address().unwrap();
    tokio::spawn(server.run());
    let status = async |headers: &[&str]| ask(api, "POST", "/api/v0/version", headers).await.status;
    assert_eq!(status(&["Host: node.example"]).await, 200);
    for (method, target) in [("POST", "/api/v0/version"), ("GET", "/pins")] {
        let by_name = ask(api, method, target, &["Host: nas:5001", "Origin: http://nas:5001"]).await;
        assert!(by_name.status == 403 && by_name.text().contains("IP address"), "{}", by_name.text());
    }
    assert_eq!(status(&["Host: 10.1.2.3", "Origin: http://node.example"]).await, 403, "a trick of a page");
    assert_eq!(status(&["Host: 10.1.2.3", "Origin: http://10.1.2.3"]).await, 200);
    assert_eq!(status(&["Authorization: Bearer blockraft_x_0"]).await, 401, "a wrong token is no missing one");

    assert_eq!(AddressScope::of("127.1.2.3".parse().unwrap()), AddressScope::Loopback);
    for everywhere in ["0.0.0.0", "::", "10.1.2.3"] {
        assert_eq!(AddressScope::of(everywhere.parse().unwrap()), AddressScope::Elsewhere);
    }
}

#[tokio::test]
async fn a_removed_token_ends_at_once() {
    let secure = Secure::new(|_| {}).await;
    let node = &secure.site.access.node;
    let text = token(node, "ci", TokenScope::Read, None, None).await;
    assert_eq!(secure.post(&text, "version", b"").await.status, 200);
    let name = "ci".parse::<TokenName>().unwrap().token_label();
    let expected = node.reference(name.clone(), Consistency::Local).await.unwrap().value.map(|known| known.target);
    node.change_reference(ReferenceChange { name, expected, target: None }).await.unwrap();
    assert_eq!(secure.post(&text, "version", b"").await.status, 401);
}

#[tokio::test]
async fn no_trace_holds_a_secret() {
    let (trace, _traced) = Trace::at(tracing::Level::TRACE);
    let secure = Secure::new(|_| {}).await;
    let text = token(&secure.site.access.node, "ci", TokenScope::Write, Some(3), None).await;
    assert_eq!(secure.post(&text, "block/put", b"abc").await.status, 200);
    assert_eq!(secure.post(&text, "block/put", b"more").await.status, 507);
    assert_eq!(secure.post(&format!("{text}0"), "block/put", b"x").await.status, 401);
    let (client, _connection) = tls::serve_http2(secure.connect(secure.site.api, "h2").await).await;
    let mut request = tls::asked("/metrics");
    request.headers_mut().insert("authorization", format!("Bearer {text}").parse().unwrap());
    assert_eq!(tls::ask(&client, request).await.unwrap().status(), 200);
    let secret = text.rsplit('_').next().unwrap();
    let traced = String::from_utf8_lossy(&trace.0.lock()).into_owned();
    assert!(!traced.is_empty() && !traced.contains(secret), "{traced}");
}

#[tokio::test]
async fn a_refused_client_that_asks_first_is_not_told_to_upload() {
    let site = Site::new().await;
    let headers = ["Origin: http://elsewhere.example", "Expect: 100-continue", "Content-Length: 1000000000"];
    let stream = TcpStream::connect(site.api).await.unwrap();
    let refused = exchange(stream, "POST", request("POST", "/api/v0/add", &headers).as_bytes()).await;
    assert_eq!(refused.status, 403);
}

#[tokio::test]
async fn the_scope_write_pins_only_roots_that_it_uploads() {
    let secure = Secure::new(|_| {}).await;
    let node = &secure.site.access.node;
    let cid = secure.site.add_block(Codec::RAW, "present").await;
    let writer = token(node, "writer", TokenScope::Write, None, None).await;
    let pinner = token(node, "pinner", TokenScope::Pin, None, None).await;
    let whole = secure.post(&writer, &format!("dag/export?arg={cid}"), b"").await.body;
    let header = &whole[..=usize::from(whole[0])];
    for (token, car, is_pinned) in [(&writer, header, false), (&writer, &whole[..], true), (&pinner, header, true)] {
        let response = secure.post(token, "dag/import", car).await;
        assert_eq!(response.text().contains("scope pin"), !is_pinned, "{}", response.text());
        assert_eq!(secure.post(&pinner, &format!("pin/rm?arg={cid}"), b"").await.status == 200, is_pinned);
    }
}

#[tokio::test]
async fn a_gateway_on_loopback_serves_other_names_only_if_it_is_open() {
    for (public_reads, insecure, status) in [(false, false, 403), (true, false, 200), (false, true, 403)] {
        let mut config = HttpConfig::new("1.2.3");
        config.public_reads = public_reads;
        config.insecure = insecure;
        let response = Site::of(1, config).await.get("/ipfs/bafkqaaa", &["Host: node.example"]).await;
        assert_eq!(response.status, status);
        assert!(status == 200 || response.text().contains(if insecure { "IP address" } else { "http_public_reads" }));
    }
}

#[tokio::test]
async fn operators_see_the_insecure_mode_the_certificate_and_refusals() {
    let secure = Secure::new(|config| config.insecure = true).await;
    let metrics = secure.ask(secure.site.api, "GET", "/metrics", &[]).await;
    for sample in ["\nblockraft_http_insecure 1\n", "\nblockraft_http_overloads_total 0\n", "{owner=\"https\"} "] {
        assert!(metrics.text().contains(sample), "{sample}");
    }
    assert!(secure.ask(secure.site.api, "GET", "/overview", &[]).await.text().contains("\"insecure\":true"));
}

#[tokio::test]
async fn a_mistyped_or_misplaced_owners_token_is_refused_where_no_token_is_needed() {
    let mut config = HttpConfig::new("1.2.3");
    config.insecure = true;
    let site = Site::of(1, config).await;
    let token = owned_token(&site.access.node, "alice", "alice", OwnerUpdate::default()).await;
    let bad_inputs = [
        format!("Authorization: Bearer bearer:{token}"),
        format!("Authorization: Bearer \"{token}\""),
        format!("Authorization: Bearer {token}\u{a0}"),
        format!("Authorization: Bearer {}", token.to_uppercase()),
        format!("Authorization: Bearer {}", token.replace("owned", "ownd")),
        format!("Authorization: Bearer {}", &token[1..]),
        format!("Authorization: Bearer any\r\nAuthorization: Bearer {token}"),
        format!("Authorization: {token}"),
        format!("Authorization: Basic {token}"),
        format!("Authorization: Basic {}", Base::Base64Pad.encode(format!("alice:{token}"))),
        format!("Authorisation: Bearer {token}"),
        "Authorization: Bearer blockraft_alice_".to_owned(),
        "Authorization: Bearer ".to_owned(),
    ];
    // A local program, and a remote client of an insecure node.
    for sender in ["Accept: */*", "Via: 1.1 proxy"] {
        for (method, path) in [("GET", "/pins"), ("POST", "/api/v0/pin/ls"), ("GET", "/references")] {
            assert_eq!(ask(site.api, method, path, &[sender]).await.status, 200);
            assert_eq!(ask(site.api, method, &format!("{path}?token={token}"), &[sender]).await.status, 401);
            for bad_input in &bad_inputs {
                assert_eq!(ask(site.api, method, path, &[sender, bad_input]).await.status, 401, "{path} {bad_input}");
            }
        }
    }
    assert!(site.ask_api("/pins", &[&bad_inputs[0]]).await.text().contains("malformed"));
    assert_eq!(site.ask_api("/pins", &["Authorization: Basic YTpi"]).await.status, 200);
}

#[tokio::test]
async fn an_owner_names_a_pin_after_a_reference_only_with_the_grant() {
    let site = Site::new().await;
    let mut update = OwnerUpdate::default();
    update.grant.push(Label::new("blog").unwrap());
    let alice = User::new(&site, "alice", update).await;
    let cid = site.add_block(Codec::RAW, "here").await;
    for command in ["add?pin-name".to_owned(), format!("pin/add?arg={cid}&n")] {
        for (reference, status) in [("www", 403), ("blog", 200)] {
            let response = alice.call(&format!("{command}=blockraft/ref/{reference}"), b"file").await;
            assert_eq!(response.status, status, "{command}: {}", response.text());
        }
    }
}

#[tokio::test]
async fn foreign_credentials_count_as_none_but_a_bad_token_is_refused() {
    let basic = |login: &str| format!("Authorization: Basic {}", Base::Base64Pad.encode(login));
    for mode in ["closed", "shared", "reads", "insecure"] {
        let mut config = HttpConfig::new("1.2.3");
        config.public_shared = mode == "shared";
        config.public_reads = mode == "reads";
        config.insecure = mode == "insecure";
        let site = Site::of(1, config).await;
        let private = format!("/ipfs/{}", site.add_block(Codec::RAW, "private").await);
        let statuses = async |header: &str| {
            let headers = ["Via: 1.1 proxy", header];
            [
                site.get("/ipfs/bafkqaaa", &headers).await.status,
                site.get(&private, &headers).await.status,
                site.ask_api("/pins", &headers).await.status,
            ]
        };
        let anonymous = match mode {
            "closed" => [401, 401, 401],
            "shared" => [200, 401, 401],
            "reads" => [200, 200, 401],
            _ => [200, 200, 200],
        };
        for foreign in ["Accept: */*", "Authorization: Bearer a.b.c", &basic("u:p"), &basic("blockraft_staging:p")] {
            assert_eq!(statuses(foreign).await, anonymous, "{mode}: {foreign}");
        }
        let expired = token(&site.access.node, "expired", TokenScope::Admin, None, Some(1)).await;
        for ours in [
            format!("Authorization: Bearer {expired}"),
            format!("Authorization: Bearer blockraft_revoked_{}", "0".repeat(64)),
            format!("Authorization: Bearer \"{expired}\""),
            format!("Authorization: Basic dTpw\r\nAuthorization: Bearer {expired}"),
            basic(&format!("me:{expired}")),
        ] {
            assert_eq!(statuses(&ours).await, [401; 3], "{mode}: {ours}");
        }
    }
}

#[tokio::test]
async fn a_response_to_a_request_with_a_proxys_password_is_private() {
    let site = Site::of(1, HttpConfig { public_reads: true, ..HttpConfig::new("1.2.3") }).await;
    for sender in ["Accept: */*", "Via: 1.1 proxy"] {
        for (header, control) in [("X-Other: 1", "public, "), ("Authorization: Basic dTpw", "private, ")] {
            let response = site.get("/ipfs/bafkqaaa", &[sender, header]).await;
            assert!(response.header("cache-control").unwrap().starts_with(control), "{response:?}");
        }
    }
}

#[tokio::test]
async fn a_tenants_truncated_token_in_a_basic_login_gets_no_local_rights() {
    let site = Site::of(1, HttpConfig { insecure: true, ..HttpConfig::new("1.2.3") }).await;
    let status = async |login: String| {
        let header = format!("Authorization: Basic {}", Base::Base64Pad.encode(login));
        site.ask_api("/pins", &[&header]).await.status
    };
    let owned = owned_token(&site.access.node, "alice", "alice", OwnerUpdate::default()).await;
    for length in "blockraft_alice_".len()..=owned.len() {
        assert_eq!(status(format!("me:{}", &owned[..length])).await, 401, "{length} characters");
    }
    assert_eq!(status(format!("{}:", &owned[..30])).await, 401);
    let operators = token(&site.access.node, "operator", TokenScope::Admin, None, None).await;
    assert_eq!(status(format!("me:{operators}")).await, 401);
    assert_eq!(status("blockraft_staging:p".to_owned()).await, 200);
}
