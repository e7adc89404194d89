//! Every line of a denylist takes effect, or is refused.

use blockraft_blocks::{Cid, Codec, HashCode, Multihash};
use blockraft_graph::profile::Profile;
use multibase::Base;

use crate::denylist::Reason;
use crate::tests::denylist::{ROOT, reason};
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
        ("@/a?download=true", "/a", Reason::Choice),
        ("@/my film.txt gateway_status=451", "/my film.txt", Reason::Legal),
        ("@/track #1.mp3", "/track #1.mp3", Reason::Choice),
        ("@/at 10:30.png", "/at 10:30.png", Reason::Choice),
        ("@/a.jpg DMCA #ticket-12", "/a.jpg", Reason::Choice),
        ("@/a#top", "/a", Reason::Choice),
        ("@/why?.txt", "/why?.txt", Reason::Choice),
        ("@//a/./c/../b", "/a/b", Reason::Choice),
        ("@/.*", "/.git", Reason::Choice),
        ("# list\r@/b\r@/a\r", "/a", Reason::Choice),
        ("@/b\n\u{feff}@/a", "/a", Reason::Choice),
        ("@/a # as for @/other", "/a", Reason::Choice),
        ("@ reported in May", "", Reason::Choice),
        ("@/a reason:court gateway_status:451", "/a", Reason::Legal),
        ("@/a gateway_status: 451", "/a", Reason::Legal),
        ("hints:\n  gateway_status: \"451\" # court\n---\n@/a", "/a", Reason::Legal),
        ("hints:\n  gateway_status: 451\n---\n@/a gateway_status:410", "/a", Reason::Choice),
    ] {
        let list: Denylist = text.replace('@', &format!("/ipfs/{ROOT}")).parse().unwrap();
        assert_eq!(reason(&list, &format!("{ROOT}{path}")), Some(expected), "{text:?}");
        assert_eq!(reason(&list, &format!("{ROOT}/other")), None, "{text:?}");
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
        let folder = site.add_directory(Profile::default(), vec![page]).await.cid;
        for path in [cid.to_string(), format!("{map}/a"), format!("{folder}/")] {
            assert_eq!(site.get(&format!("/ipfs/{path}"), &[]).await.status, 410, "{rule}: {path}");
        }
        assert_eq!(site.get("/ipfs/bafkqaaa", &[]).await.status, 200);
    }
}
