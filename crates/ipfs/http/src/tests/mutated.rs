//! Mutated denylists, settings, hosts and expiry times.

use std::time::UNIX_EPOCH;

use axum::http::uri::Authority;
use axum::http::{HeaderMap, Request};
use blockraft_blocks::cid::CidVersion;
use blockraft_blocks::{Cid, HashCode};
use blockraft_test_inputs::check_parser;
use bytes::Bytes;

use crate::caller::Caller;
use crate::hosts::HostTarget;
use crate::rpc::guard::cross_origin_reason;
use crate::{AddDefaults, ApiOrigin, Denylist, GatewayUrl, VirtualHosts, expiry};

/// The headers in lines such as `range: bytes=0-1`, unless HTTP forbids one of them.
pub(crate) fn headers(lines: &[u8]) -> Option<HeaderMap> {
    let header = |line: &[u8]| {
        let (name, value) = line.split_at(line.iter().position(|byte| *byte == b':')?);
        Some((name.try_into().ok()?, value[1..].trim_ascii().try_into().ok()?))
    };
    lines.split(|byte| *byte == b'\n').map(header).collect()
}

#[test]
fn mutated_denylists_mean_the_same_as_a_stream_and_keep_their_last_rule() {
    let samples = [
        format!("version: 1\nhints:\n  gateway_status: 451\n---\n# note\n/ipfs/{CID}/a%20b/*\n!/ipfs/{CID}/a%20b/c\n"),
        format!("\u{feff}/ipfs/{CID}/my file.txt?x=1 gateway_status:410 # why\r\n/ipns/example.org/./a/../b*\r\n"),
        format!("//{}\n//QmVTF1yEejXd9iMgoRTFDxBv7HAz9kuZcQNBzHrceuK9HR\n!/ipns/example.org", "0f".repeat(32)),
        "/ipns/k51qzi5uqu5dhmzyv3zac033i7rl9hkgczxyl81lwoukda2htteop7d3x0y1mf/a reason=x\n".to_owned(),
    ];
    let root: Cid = CID.parse().unwrap();
    let verdicts = |list: &Denylist| {
        let names = [Bytes::from("a b"), Bytes::from("d")];
        (list.len(), list.of_path(&root, &names), list.of_name("example.org", &[Bytes::from("b")]))
    };
    check_parser(&samples, |bytes| {
        let text = String::from_utf8_lossy(bytes);
        let list = text.parse::<Denylist>();
        let streamed = Denylist::from_reader(text.as_bytes());
        assert_eq!(list.as_ref().ok().map(verdicts), streamed.as_ref().ok().map(verdicts));
        let Ok(list) = list else { return false };
        assert!(list.warnings(&text).len() <= text.len());
        let longer: Denylist = format!("{text}\n/ipns/last.example").parse().unwrap();
        assert!(longer.of_name("last.example", &[]).is_some());
        assert_eq!((longer.len(), list.denials_dropped_by(&longer)), (list.len() + 1, 0));
        true
    });
}

#[test]
fn mutated_add_defaults_never_combine_cid_version_0_with_another_hash() {
    let samples = [
        "unixfs-v1-2025,Import.HashFunction=\"blake3\",UnixFSChunker=rabin-16-32-64,UnixFSRawLeaves=false",
        "CidVersion=0,HashFunction=sha2-256,UnixFSChunker=size-1024,UnixFSDAGLayout=trickle,UnixFSFileMaxLinks=174",
        "UnixFSHAMTDirectoryMaxFanout=256,UnixFSHAMTDirectorySizeThreshold=256KiB,UnixFSDirectoryMaxLinks=9",
        "unixfs-v0-2015,UnixFSHAMTDirectorySizeEstimation=disabled",
    ];
    check_parser(&samples, |bytes| {
        let Ok(defaults) = AddDefaults::parse(String::from_utf8_lossy(bytes).split(',')) else { return false };
        assert!(defaults.cid_version != Some(CidVersion::V0) || defaults.recipe.hash == HashCode::Sha2_256);
        assert!(defaults.recipe.profile.chunk_bytes > 0 && defaults.recipe.profile.links_per_node > 1);
        true
    });
}

#[test]
fn mutated_origins_and_gateway_urls_agree_on_host_and_port() {
    let samples = ["https://Example.org", "http://127.0.0.1:8080/", "https://[2001:db8::1]:443", "moz-extension://a-1"];
    check_parser(&samples, |bytes| {
        let text = String::from_utf8_lossy(bytes).to_ascii_lowercase();
        let origin = text.parse::<ApiOrigin>();
        let url = text.parse::<GatewayUrl>();
        if let Ok(url) = &url {
            assert!(url.port != 0 && !url.host.is_empty() && !url.host.contains(['/', '@', '*', ' ']), "{url:?}");
        }
        let Ok(origin) = origin else { return false };
        assert_eq!(origin.url(), url.ok());
        true
    });
}

#[test]
fn an_origin_or_gateway_url_with_text_beside_its_brackets_is_refused() {
    for text in ["https://a[2001:db8::1]:443", "https://[2001:db8::1]a:443"] {
        assert!(text.parse::<ApiOrigin>().is_err() && text.parse::<GatewayUrl>().is_err(), "{text}");
    }
}

#[test]
fn mutated_host_names_are_found_in_any_case() {
    check_parser(&["www.Example.org.", "a-1.test", "bafkqaaa.ipfs.dweb.test", "name.ipns.localhost"], |bytes| {
        let name = String::from_utf8_lossy(bytes);
        let mut hosts = VirtualHosts::default();
        hosts.add_domain("dweb.test").unwrap();
        let upper = name.to_ascii_uppercase();
        let is_known = hosts.find(&name).is_some();
        assert_eq!(hosts.find(&upper).is_some(), is_known);
        let is_added = hosts.add_site(&name, "www").is_ok();
        assert_eq!(hosts.site(&upper).is_some(), is_added);
        let is_free = !is_known || hosts.find(&upper) == Some(HostTarget::Domain);
        assert!(!is_added || is_free && name.parse::<Authority>().is_ok_and(|parsed| parsed.host() == name));
        is_known || is_added
    });
}

#[test]
fn mutated_host_and_origin_headers_are_trusted_only_with_a_loopback_host() {
    let samples = [
        "host: localhost:5001\norigin: http://localhost:5001",
        "host: [::1]:5001\nreferer: http://[::1]:5001/page?a=1",
        "host: 127.0.0.1",
    ];
    check_parser(&samples, |bytes| {
        let Some(headers) = headers(bytes) else { return false };
        let mut request = Request::new(()).into_parts().0;
        request.headers = headers;
        if cross_origin_reason(&request, &Caller::Local).is_some() {
            return false;
        }
        let host = request.headers["host"].to_str().unwrap().parse::<Authority>().unwrap().host().to_ascii_lowercase();
        assert!(host == "localhost" || host.contains("127.") || host.ends_with("1]"), "{host}");
        let origin = request.headers.get("origin").map(|origin| origin.to_str().unwrap().to_ascii_lowercase());
        assert!(origin.is_none_or(|origin| origin.contains(&host)));
        true
    });
}

#[test]
fn mutated_expiry_times_lie_in_the_future() {
    let now = blockraft_node::ClusterTime::of_clock(UNIX_EPOCH.elapsed().unwrap());
    check_parser(&["9999-12-31T23:59:59.999Z", "2999-01-31T12:00 01:00", "2999-01-31", "30d", "1h30.5m"], |bytes| {
        let text = String::from_utf8_lossy(bytes);
        let Ok(time) =
            expiry::of_options(Some(&text), None, now).or_else(|_| expiry::of_options(None, Some(&text), now))
        else {
            return false;
        };
        assert!(now.now() <= time.unwrap());
        true
    });
}

const CID: &str = "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e";
