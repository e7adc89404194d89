//! The console's routes for charts, quotas and tokens.

use blockraft_blocks::Codec;
use blockraft_node::{Consistency, OwnerUpdate};
use serde_json::{Value, json};
use tracing::Level;

use crate::tests::audit::Trace;
use crate::tests::client::ask;
use crate::tests::cold_site::until;
use crate::tests::owners::User;
use crate::tests::pinning::read;
use crate::tests::secure::token;
use crate::tests::site::Site;
use crate::{HttpConfig, TokenName, TokenScope};

const ADMIN_ROUTES: [(&str, &str); 3] =
    [("GET", "/page/tokens"), ("PUT", "/page/quota?owner=ann&quota=1"), ("DELETE", "/page/tokens?name=ann")];

async fn site_with_tokens() -> Site {
    let mut config = HttpConfig::new("1.2.3");
    config.tokens_on_loopback = true;
    Site::of(1, config).await
}

async fn operator(site: &Site, scope: TokenScope) -> User<'_> {
    User::with(site, &token(&site.access.node, &scope.to_string(), scope, None, None).await)
}

async fn quota_of_ann(site: &Site) -> Option<u64> {
    site.access.node.owner(&"ann".parse().unwrap(), Consistency::Linearizable).await.unwrap().value.unwrap().quota
}

#[tokio::test]
async fn only_an_administrator_on_the_consoles_origin_reaches_quotas_and_tokens() {
    let site = site_with_tokens().await;
    let ann = User::new(&site, "ann", OwnerUpdate::default()).await;
    let pinner = operator(&site, TokenScope::Pin).await;
    let admin = operator(&site, TokenScope::Admin).await;
    for (method, target) in ADMIN_ROUTES {
        for (headers, status) in [
            (&[][..], 401),
            (&[ann.bearer.as_str()], 403),
            (&[pinner.bearer.as_str()], 403),
            (&[admin.bearer.as_str(), "Origin: http://localhost:8080"], 403),
        ] {
            assert_eq!(ask(site.api, method, target, headers).await.status, status, "{method} {target} {headers:?}");
        }
    }
    assert_eq!(quota_of_ann(&site).await, None);
    assert_eq!(ann.send("GET", "/pins", &Value::Null).await.status, 200);
    for ((method, target), status) in ADMIN_ROUTES.into_iter().zip([200, 200, 204]) {
        assert_eq!(ask(site.api, method, target, &[&admin.bearer, "Origin: http://localhost"]).await.status, status);
    }
}

#[tokio::test]
async fn a_foreign_page_cannot_use_the_rights_of_local_programs() {
    // Local programs keep their rights beside a token only in this mode.
    let site = Site::of(1, HttpConfig { insecure: true, ..HttpConfig::new("1.2.3") }).await;
    User::new(&site, "ann", OwnerUpdate::default()).await;
    for (method, target) in ADMIN_ROUTES {
        for header in ["Origin: http://page.example", "Origin: null", "User-Agent: Mozilla/5.0", "Host: page.example"] {
            assert_eq!(ask(site.api, method, target, &[header]).await.status, 403, "{method} {target} {header}");
        }
        assert!(ask(site.api, method, target, &[]).await.status < 300, "{method} {target}");
    }
}

#[tokio::test]
async fn a_quota_is_changed_and_audited_and_no_owner_is_created() {
    let (trace, _traced) = Trace::at(Level::INFO);
    let site = site_with_tokens().await;
    User::new(&site, "ann", OwnerUpdate::default()).await;
    let admin = operator(&site, TokenScope::Admin).await;
    for (query, status, quota) in [
        ("owner=ann&quota=1.5+KiB", 200, Some(1536)),
        ("owner=ann&quota=lots", 400, Some(1536)),
        ("owner=ann&quota=", 400, Some(1536)),
        ("owner=ann", 400, Some(1536)),
        ("owner=ann&quota=1&quota=2", 400, Some(1536)),
        ("owner=bob&quota=1", 404, Some(1536)),
        ("owner=ann&quota=none", 200, None),
    ] {
        read(&admin.send("PUT", &format!("/page/quota?{query}"), &Value::Null).await, status);
        assert_eq!(quota_of_ann(&site).await, quota, "{query}");
    }
    assert_eq!(read(&admin.send("GET", "/page/owners?after=ann", &Value::Null).await, 200)["owners"], json!([]));
    let line = r#"who="token:admin" action="PUT /page/quota" objects=["ann", "quota:1536"] outcome="done""#;
    assert_eq!(trace.lines("audited")[0], line);
}

#[tokio::test]
async fn tokens_are_listed_without_secrets_and_a_revoked_one_stops_working() {
    let (trace, _traced) = Trace::at(Level::INFO);
    let site = site_with_tokens().await;
    let node = &site.access.node;
    User::new(&site, "ann", OwnerUpdate::default()).await;
    let admin = operator(&site, TokenScope::Admin).await;
    let ci = User::with(&site, &token(node, "ci", TokenScope::Write, Some(1 << 30), Some(u64::MAX)).await);
    let list = async |query: &str| read(&admin.send("GET", &format!("/page/tokens{query}"), &Value::Null).await, 200);
    let expected = json!([
        { "name": "admin", "scope": "admin", "owner": null, "quota": null, "used": null, "end": null, "current": true },
        { "name": "ann", "scope": "pin", "owner": "ann", "quota": null, "used": null, "end": null, "current": false },
        { "name": "ci", "scope": "write", "owner": null, "quota": 1 << 30, "used": 0, "end": u64::MAX, "current": false },
    ]);
    assert_eq!(list("").await, json!({ "tokens": expected, "next": null }));
    assert_eq!(list("?after=ann").await["tokens"], json!([expected[2]]));

    read(&ci.call("block/put", b"charged").await, 200);
    for (query, status) in [("name=c%2Fi", 400), ("", 400), ("name=ci", 204), ("name=ci", 404)] {
        assert_eq!(
            admin.send("DELETE", &format!("/page/tokens?{query}"), &Value::Null).await.status,
            status,
            "{query}"
        );
    }
    assert_eq!(ci.send("GET", "/pins", &Value::Null).await.status, 401);
    let label = "ci".parse::<TokenName>().unwrap().token_label();
    assert!(node.reference(label, Consistency::Linearizable).await.unwrap().value.is_none());
    let line = r#"who="token:admin" action="DELETE /page/tokens" objects=["ci"] outcome="done""#;
    assert!(trace.lines("audited").iter().any(|logged| logged == line), "{:?}", trace.lines("audited"));
}

#[tokio::test]
async fn the_activity_counts_clients_but_not_the_console() {
    let site = Site::new().await;
    let activity = async || read(&site.ask_api("/page/activity", &[]).await, 200);
    assert_eq!(activity().await, json!({ "http_requests": 0, "block_reads": 0, "block_writes": 0, "bytes": 0 }));
    let cid = site.add_block(Codec::RAW, vec![1; 1000]).await;
    assert_eq!(site.get(&format!("/ipfs/{cid}?format=raw"), &[]).await.status, 200);
    until(async || {
        let counts = activity().await;
        counts["bytes"] == 1000 && counts["block_writes"] == 1
    })
    .await;
    let counts = activity().await;
    assert!(counts["http_requests"] == 1 && counts["block_reads"] != 0, "{counts}");
}
