//! Every line of a denylist takes effect, or is refused.

use blockraft_blocks::{Cid, Codec, HashCode, Multihash};
use blockraft_files::dag::profile::UnixFsProfile;
use blockraft_node::swarm::ResolvedIpnsName;
use multibase::Base;

use crate::denylist::DenialReason;
use crate::tests::denylist::{ROOT, reason};
use crate::tests::fake_swarm::FakeSwarm;
use crate::tests::site::Site;
use crate::{Denylist, HttpConfig};

#[test]
fn a_line_that_would_deny_less_than_it_says_is_refused() {
    for line in [
        "!@/my film.txt",
        "@ @/a",
        "@/a reason:x @/b",
        "@/a,@/b",
        "/ipns/example.org @",
        "@/*.mp4",
        "@/../a",
        "!@/a?download=true",
    ] {
        let text = format!("# list\r\n{}", line.replace('@', &format!("/ipfs/{ROOT}")));
        assert_eq!(text.parse::<Denylist>().err().map(|error| error.line), Some(2), "{line}");
    }
}

#[test]
fn rules_count_as_people_write_them() {
    for (text, path, expected) in [
        ("@/a?download=true", "/a", DenialReason::Choice),
        ("@/my film.txt gateway_status=451", "/my film.txt", DenialReason::Legal),
        ("@/track #1.mp3", "/track #1.mp3", DenialReason::Choice),
        ("@/at 10:30.png", "/at 10:30.png", DenialReason::Choice),
        ("@/a.jpg DMCA #ticket-12", "/a.jpg", DenialReason::Choice),
        ("@/a#top", "/a", DenialReason::Choice),
        ("@/why?.txt", "/why?.txt", DenialReason::Choice),
        ("@//a/./c/../b", "/a/b", DenialReason::Choice),
        ("@/.*", "/.git", DenialReason::Choice),
        ("# list\r@/b\r@/a\r", "/a", DenialReason::Choice),
        ("@/b\n\u{feff}@/a", "/a", DenialReason::Choice),
        ("@/a # as for @/other", "/a", DenialReason::Choice),
        ("@ reported in May", "", DenialReason::Choice),
        ("@/a reason:court gateway_status:451", "/a", DenialReason::Legal),
        ("@/a gateway_status: 451", "/a", DenialReason::Legal),
        ("hints:\n  gateway_status: \"451\" # court\n---\n@/a", "/a", DenialReason::Legal),
        ("hints:\n  gateway_status: 451\n---\n@/a gateway_status:410", "/a", DenialReason::Choice),
    ] {
        let text = text.replace('@', &format!("/ipfs/{ROOT}"));
        for list in [text.parse().unwrap(), Denylist::from_reader(text.as_bytes()).unwrap()] {
            assert_eq!(reason(&list, &format!("{ROOT}{path}")), Some(expected), "{text:?}");
            // A rule for the root directory covers every path below it.
            assert_eq!(reason(&list, &format!("{ROOT}/other")), path.is_empty().then_some(expected), "{text:?}");
        }
    }
}

#[tokio::test]
async fn identity_cids_are_denied_like_others() {
    let cid = Cid::from_bytes(b"\x01\x55\x00\x02no").unwrap();
    let hashed = |text: String| format!("//{}", Multihash::of(HashCode::Sha2_256, text.as_bytes()));
    for rule in [format!("/ipfs/{cid}"), hashed(Base::Base58Btc.encode(b"\x00\x02no")), hashed(format!("{cid}/"))] {
        let mut config = HttpConfig::new("1.2.3");
        config.denylist = rule.parse().unwrap();
        let site = Site::of(1, config).await;
        let map = site.add_block(Codec::DAG_JSON, format!(r#"{{"a":{{"/":"{cid}"}}}}"#)).await;
        let mut page = site.add(b"no").await.into_entry("index.html");
        page.cid = cid.clone();
        let dir = site.add_directory(UnixFsProfile::default(), vec![page]).await.cid;
        for path in [cid.to_string(), format!("{map}/a"), format!("{dir}/")] {
            assert_eq!(site.get(&format!("/ipfs/{path}"), &[]).await.status, 410, "{rule}: {path}");
        }
        assert_eq!(site.get("/ipfs/bafkqaaa", &[]).await.status, 200);
    }
}

#[tokio::test]
async fn a_refusal_names_its_list_and_caches_must_revalidate_it() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::RAW, "text").await;
    site.denylist.replace_named("http_denylist.public", Some(format!("/ipfs/{cid}").parse().unwrap()));
    for got in [site.get(&format!("/ipfs/{cid}"), &[]).await, site.visit(&cid, "/", &[]).await] {
        assert_eq!((got.status, got.header("cache-control")), (410, Some("public, no-cache")));
        assert!(got.text().ends_with("denied by http_denylist.public\n"), "{}", got.text());
    }
    site.denylist.replace_named("http_denylist.a:appended", Some(format!("/ipfs/{cid}").parse().unwrap()));
    let got = site.get(&format!("/ipfs/{cid}"), &[]).await;
    assert!(got.text().ends_with("denied by http_denylist.a\n"), "{}", got.text());
}

#[test]
fn a_long_wrong_line_is_quoted_in_part() {
    assert!("é".repeat(100_000).parse::<Denylist>().unwrap_err().to_string().len() < 1_000);
}

#[test]
fn empty_content_is_never_denied() {
    for cid in [
        "bafkqaaa",
        "bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku",
        "QmbFMke1KXqnYyBBWxB74N4c5SBnJMVAiMNRcGu6x1AwQH",
        "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn",
    ] {
        assert_eq!(reason(&format!("/ipfs/{cid}").parse().unwrap(), cid), None, "{cid}");
    }
}

#[test]
fn a_name_is_denied_in_every_notation() {
    let cid = [&[1, 0x72, 0, 36, 8, 1, 18, 32][..], &[7; 32]].concat();
    let [base32, base36] = [Base::Base32Lower, Base::Base36Upper].map(|base| multibase::encode(base, &cid));
    let peer = Base::Base58Btc.encode(&cid[2..]);
    let hashed = |text: &str| format!("//{}", Multihash::of(HashCode::Sha2_256, text.as_bytes()));
    for (rules, names) in [
        ([format!("/ipns/{base36}"), hashed(&peer), hashed(&format!("{base32}/"))], [&*peer, &*base32]),
        (["/ipns/A.test/*.mp4".to_owned(), hashed("/ipns/a.test"), hashed("a.test/")], ["a.test", "A.TEST."]),
    ] {
        for rule in rules {
            let list: Denylist = rule.parse().unwrap();
            assert_eq!(names.map(|name| list.of_name(name, &["x".into()])), [Some(DenialReason::Choice); 2], "{rule}");
            assert_eq!(list.of_name("b.test", &[]), None);
        }
    }
}

#[tokio::test]
async fn rules_for_a_name_apply_on_every_route() {
    let mut config = HttpConfig::new("1.2.3");
    config.public_reads = true;
    let site = Site::of(1, config).await;
    let swarm = FakeSwarm::attach(&site.access.node);
    let root = site.add_text_files(&[("a", "a"), ("b", "b")]).await;
    let value = ResolvedIpnsName::new(format!("/ipfs/{root}"), std::time::Duration::ZERO);
    swarm.state.lock().names.insert("a.test".to_owned(), Ok(value));
    for (rule, others) in [("/ipns/a.test", 410), ("/ipns/a.test/a", 200)] {
        site.denylist.replace(rule.parse().unwrap());
        for (path, status) in [("/%61", 410), ("/?format=tar", 410), ("/b", others)] {
            assert_eq!(site.get(&format!("/ipns/a.test{path}"), &[]).await.status, status, "{rule}: {path}");
            assert_eq!(site.get(path, &["Host: a.test"]).await.status, status, "{rule}: {path}");
        }
        assert_eq!(site.get("/routing/v1/ipns/a.test", &[]).await.status, others);
        assert_eq!(site.get(&format!("/ipfs/{root}/a"), &[]).await.status, 200);
    }
}
