//! Mutated requests, `_redirects` files and file contents.

use std::sync::Arc;
use std::time::Instant;

use axum::http::request::Parts;
use axum::http::{HeaderValue, Request, StatusCode, header};
use blockraft_blocks::Cid;
use blockraft_files::dag::unixfs::UnixFsTime;
use blockraft_test_inputs::check_parser;
use bytes::Bytes;
use tokio::sync::watch;

use crate::bandwidth::BandwidthMeter;
use crate::gateway::conditions::{allows_range, unmet};
use crate::gateway::headers::{ResponseHeaders, disposition};
use crate::gateway::media_type::{by_bytes, by_name};
use crate::gateway::origin::{RequestOrigin, redirect_from_uri};
use crate::gateway::path_traversal::{PathProofMode, PathTraversal};
use crate::gateway::range::announce;
use crate::gateway::redirects::{RedirectRules, redirects_problems};
use crate::gateway::request::GatewayRequest;
use crate::gateway::resolved_name::linked_domain;
use crate::handler_state::{HandlerState, HttpConfig};
use crate::tests::mutated::headers;
use crate::tests::site::node_with;

/// A request from its target in the first line and its headers in the others.
fn request(text: &[u8]) -> Option<Parts> {
    let mut lines = text.splitn(2, |byte| *byte == b'\n');
    let mut request = Request::get(lines.next()?).body(()).ok()?.into_parts().0;
    request.headers = lines.next().map_or_else(|| Some(Default::default()), headers)?;
    Some(request)
}

/// The response headers of a file with the ETag `"a"`, modified one second after 1970 began.
fn response_headers() -> ResponseHeaders {
    let gateway_request = GatewayRequest::read(request(b"/ipfs/bafkqaaa").unwrap()).unwrap();
    let traversal = PathTraversal::at(gateway_request.path.root.clone(), PathProofMode::Dropped);
    let mut response = ResponseHeaders::begin(&gateway_request, &traversal, "\"a\"");
    response.set_modified(Some(UnixFsTime { seconds: 1, nanoseconds: 0 }));
    response
}

#[test]
fn mutated_ranges_lie_inside_the_file() {
    let samples = ["range: bytes=2-5", "range: bytes=-3\nif-range: \"a\"", "range: bytes=500-600, 7-,"];
    check_parser(&samples, |bytes| {
        let Some(sent) = headers(bytes) else { return false };
        let statuses = [0, 100, u64::MAX].map(|length| {
            let mut response = response_headers();
            let (status, range) = announce(&sent, &mut response, length);
            match status {
                StatusCode::OK => assert_eq!(range, 0..length),
                StatusCode::PARTIAL_CONTENT => assert!(range.start < range.end && range.end <= length),
                _ => assert_eq!((status, &range), (StatusCode::RANGE_NOT_SATISFIABLE, &(0..0))),
            }
            assert_eq!(response.get(&header::CONTENT_LENGTH), Some(&*(range.end - range.start).to_string()));
            status
        });
        statuses.contains(&StatusCode::PARTIAL_CONTENT)
    });
}

#[test]
fn an_invalid_or_weak_entity_tag_is_not_the_same_version() {
    let response = response_headers();
    let sent = |text: String| headers(text.as_bytes()).unwrap();
    for (tag, is_similar, is_same) in
        [("\"a\"", true, true), ("W/\"a\"", true, false), ("\"a \"", false, false), ("a", false, false)]
    {
        let not_modified = is_similar.then_some(StatusCode::NOT_MODIFIED);
        assert_eq!(unmet(&sent(format!("if-none-match: \"x y\", \"x,y\", {tag}")), &response), not_modified, "{tag}");
        assert_eq!(unmet(&sent(format!("if-match: {tag}")), &response).is_none(), is_same, "{tag}");
        assert_eq!(allows_range(&sent(format!("if-range: {tag}")), &response), is_same, "{tag}");
    }
}

#[test]
fn mutated_conditions_say_not_modified_only_for_the_etag_or_a_date() {
    let samples = [
        "if-none-match: \"b\", W/\"a\"\nif-match: *",
        "if-modified-since: Sun, 06 Nov 1994 08:49:37 GMT\nif-match: \"a\"",
        "if-unmodified-since: Thursday, 01-Jan-70 00:00:00 GMT",
    ];
    let response = response_headers();
    check_parser(&samples, |bytes| {
        let Some(sent) = headers(bytes) else { return false };
        let status = unmet(&sent, &response);
        if status == Some(StatusCode::NOT_MODIFIED) {
            let mut tags = sent.get_all(header::IF_NONE_MATCH).iter().filter_map(|tags| tags.to_str().ok());
            let is_by_date = !sent.contains_key(header::IF_NONE_MATCH) && sent.contains_key(header::IF_MODIFIED_SINCE);
            assert!(is_by_date || tags.any(|tags| tags.contains("\"a\"") || tags.contains('*')));
        }
        status.is_some()
    });
}

#[test]
fn mutated_requests_have_the_same_form_at_their_content_location() {
    let samples = [
        "/ipfs/bafkqaaa/a%20b/../c/?dag-scope=entity\naccept: text/html, application/vnd.ipld.car; version=1; dups=\"y\"",
        "/ipfs/bafkqaaa?format=car&entity-bytes=-5:*&car-order=dfs\naccept: application/vnd.ipld.car;order=unk;dups=n",
        "/ipfs/bafkqaaa/a?filename=%C3%A9%22.txt\naccept: application/json;q=0.9\ncache-control: only-if-cached",
        "/ipfs/bafkqaaa/%FF?format=tar&download=true\nservice-worker: script",
    ];
    check_parser(&samples, |bytes| {
        let Some(Ok(gateway_request)) = request(bytes).map(GatewayRequest::read) else { return false };
        assert!(gateway_request.path.names.iter().all(|name| !matches!(&name[..], b"" | b"." | b"..")));
        HeaderValue::try_from(disposition("inline", gateway_request.query.get("filename").unwrap_or_default()))
            .unwrap();
        let query = gateway_request.query.with(gateway_request.chosen.missing_in_query.as_deref().unwrap_or_default());
        let again = GatewayRequest::read(request(format!("/ipfs/bafkqaaa?{query}").as_bytes()).unwrap()).unwrap();
        assert_eq!(again.chosen.form, gateway_request.chosen.form);
        true
    });
}

#[test]
fn mutated_paths_stay_below_the_root_of_their_host() {
    let root: Cid = "bafkqaaa".parse().unwrap();
    check_parser(&["/a/./b/../c%2Fd/", "//example.org/a\\b?x=1", "/a/%2E%2E/%C3%A9"], |bytes| {
        let Some(Ok(gateway_request)) = request(bytes).map(|request| GatewayRequest::below(&root, request)) else {
            return false;
        };
        assert_eq!(gateway_request.path.root, root);
        assert!(gateway_request.raw_path.starts_with('/') && !gateway_request.raw_path[1..].starts_with(['/', '\\']));
        true
    });
}

#[test]
fn mutated_targets_are_redirected_only_within_the_gateway() {
    let samples =
        ["/ipfs/?uri=ipfs%3A%2F%2Fbafkqaaa%2Fa+b%23c", "/?uri=IPNS://example.org/%0D%0A", "/ipfs/bafkqaaa/a?b=c"];
    let origin = RequestOrigin { authority: "dweb.test:8080".parse().unwrap(), has_tls: true };
    check_parser(&samples, |bytes| {
        let Some(Parts { uri, .. }) = request(bytes) else { return false };
        let Some(Ok(response)) = redirect_from_uri(&uri).or_else(|| origin.redirect_from_path(&uri)) else {
            return false;
        };
        let location = response.headers()[header::LOCATION].to_str().unwrap();
        match location.strip_prefix("https://") {
            Some(rest) => assert!(rest.split_once('.').unwrap().1.starts_with("ipfs.dweb.test:8080/"), "{location}"),
            None => assert!(location.starts_with("/ipfs/") || location.starts_with("/ipns/"), "{location}"),
        }
        true
    });
}

#[tokio::test]
async fn mutated_forwarded_hosts_never_replace_the_host_of_a_root() {
    let served = HandlerState {
        node: node_with(1, Arc::default()).await,
        config: HttpConfig::new("1.2.3"),
        denylist: Default::default(),
        hosts: watch::channel(Arc::default()).1.into(),
        member_names: watch::Sender::default(),
        has_tls_at_gateway: false,
        directories: Default::default(),
        active_pins: Default::default(),
        walk: Default::default(),
        tokens_confirmed: Default::default(),
        first_token: Default::default(),
        overloads: Arc::default(),
        traffic: Arc::default(),
        bandwidth: BandwidthMeter::since(Instant::now()).into(),
    };
    let samples = [
        "/\nhost: bafkqaaa.ipfs.localhost:8080\nx-forwarded-host: other.test",
        "/a\nhost: [::1]\nx-forwarded-host: www.a.test., proxy.test\nx-forwarded-proto: HTTPS, http",
        "http://a.test:8080/a",
    ];
    // The target's host must not stand in for a `Host` that is present but invalid.
    assert!(RequestOrigin::of(&request("http://a.test/\nhost: é".as_bytes()).unwrap(), &served).is_none());
    let forwarded = request(b"http://a.test/\nhost: b/\nx-forwarded-host: a.test").unwrap();
    assert_eq!(linked_domain(&RequestOrigin::of(&forwarded, &served).unwrap(), &forwarded), None);
    check_parser(&samples, |bytes| {
        let Some(request) = request(bytes) else { return false };
        let Some(origin) = RequestOrigin::of(&request, &served) else { return false };
        let host = request.headers.get(header::HOST);
        if host.is_some_and(|host| host == "bafkqaaa.ipfs.localhost:8080") {
            assert_eq!(origin.authority, "bafkqaaa.ipfs.localhost:8080");
        }
        // A DNSLink site is served only under the name that caches store it by.
        if let Some((domain, host)) = linked_domain(&origin, &request).zip(host) {
            assert!(host.as_bytes().windows(domain.len()).any(|name| name.eq_ignore_ascii_case(domain.as_bytes())));
        }
        true
    });
}

#[test]
fn mutated_redirects_files_are_explained_or_let_no_path_choose_the_host() {
    let samples = [
        "\u{feff}# rules\r\n/a/:id/:id2 /b/:id2/:id?from=:id#top 302\r\n/* /index.html 200\r\n",
        "/a%20b https://example.org:8443/\n/a/* /:splat 308\n/gone /410.html 410\n",
        "/:first/b* ipfs://bafkqaaa/:first/:splat\n/* /:splat\n",
    ];
    let paths = [&["a", "/evil.test", "b"][..], &["\\evil.test", "b\r\n"], &["a b"], &[]];
    let paths = paths.map(|names| Vec::from_iter(names.iter().copied().map(Bytes::from)));
    check_parser(&samples, |bytes| {
        let text = String::from_utf8_lossy(bytes);
        let problems = redirects_problems(bytes);
        let Ok(rules) = RedirectRules::parse(&text) else {
            assert!(!problems.is_empty());
            return false;
        };
        for found in paths.iter().filter_map(|names| rules.apply(names).ok()?) {
            let location = found.location(Some("z=1"));
            assert!(
                !location.starts_with("//evil") && !location.contains("\\evil") || text.contains("//"),
                "{location}"
            );
            assert!(!location.contains(['\r', '\n']) && (found.status.is_redirection() || location.starts_with('/')));
        }
        true
    });
}

#[test]
fn mutated_file_contents_and_names_get_a_valid_media_type() {
    let samples: [&[u8]; 7] = [
        b"\xef\xbb\xbf <!DOCTYPE html><p>",
        b"<?xml version=\"1.0\"?><svg/>",
        b"{\"a\":[1,2]}\n[3]\n",
        b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR",
        b"\0\0\0\x18ftypmp42\0\0\0\0",
        b"caf\xe9",
        b"index.min.MJS",
    ];
    check_parser(&samples, |bytes| {
        let types = [by_bytes(bytes, bytes.len() as u64), by_bytes(bytes, u64::MAX)];
        for media_type in types.into_iter().chain(by_name(&String::from_utf8_lossy(bytes))) {
            assert!(media_type.contains('/') && HeaderValue::try_from(&media_type).is_ok(), "{media_type}");
        }
        true
    });
}
