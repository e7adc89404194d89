//! The web page, with the responses that the page needs.

use blockraft_blocks::Codec;
use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget};
use blockraft_node::OwnerUpdate;
use serde_json::{Value, json};

use crate::tests::client::ask;
use crate::tests::owners::User;
use crate::tests::pinning::read;
use crate::tests::secure::{Secure, token};
use crate::tests::site::{SMALL, Site};
use crate::{HttpConfig, TokenScope};

#[tokio::test]
async fn the_page_comes_with_all_its_files_and_runs_no_other_scripts() {
    let site = Site::new().await;
    let page = site.ask_api("/", &[]).await;
    page.assert_headers(&[
        ("content-type", "text/html; charset=utf-8"),
        ("x-content-type-options", "nosniff"),
        ("referrer-policy", "same-origin"),
        ("cache-control", "no-cache"),
    ]);
    let policy = page.header("content-security-policy").unwrap();
    assert!(policy.starts_with("default-src 'none'; script-src 'self';") && !policy.contains("unsafe"), "{policy}");
    let etag = page.header("etag").unwrap();
    let again = site.ask_api("/", &[&format!("If-None-Match: {etag}")]).await;
    assert_eq!((again.status, again.text()), (304, ""));

    // All files named by the page and the scripts.
    let mut waiting = vec!["/".to_owned()];
    let mut seen = Vec::new();
    while let Some(path) = waiting.pop() {
        let file = site.ask_api(&path, &[]).await;
        assert_eq!(file.status, 200, "{path}");
        assert!(!file.text().contains("//cdn") && !file.text().contains("innerHTML ="), "{path}");
        let named = file.text().split(['"', '\'']).filter_map(|text| {
            let name = text.strip_prefix("./").or_else(|| text.strip_prefix("/page/"))?;
            Some(format!("/page/{name}"))
        });
        let new: Vec<String> = named.filter(|name| !seen.contains(name)).collect();
        seen.extend(new.iter().cloned());
        waiting.extend(new);
    }
    assert!(seen.len() >= 10, "{seen:?}");
    assert_eq!(site.get("/", &[]).await.status, 404, "the gateway has stored pages only");
}

#[tokio::test]
async fn the_overview_tells_of_members_and_space() {
    let site = Site::new().await;
    site.add_block(Codec::RAW, vec![1; 1000]).await;
    // The node's state is a few ticks old.
    let overview = loop {
        let overview: Value = serde_json::from_slice(&site.ask_api("/overview", &[]).await.body).unwrap();
        if overview["leader"] == 1 {
            break overview;
        }
    };
    assert_eq!((&overview["node"], &overview["blocks"], &overview["bytes"]), (&1.into(), &1.into(), &1000.into()));
    assert_eq!(overview["store"], "working");
    assert_eq!(overview["gateway"], format!("http://{}", site.gateway));
    assert_eq!(overview["members"][0]["connected"], true);
    assert_eq!(overview["members"][0]["release"], env!("CARGO_PKG_VERSION"));

    let lonely = Site::of(3, HttpConfig::new("1.2.3")).await;
    let overview: Value = serde_json::from_slice(&lonely.ask_api("/overview", &[]).await.body).unwrap();
    assert_eq!(overview["leader"], Value::Null);
    let connected: Vec<&Value> = overview["members"].as_array().unwrap().iter().map(|one| &one["connected"]).collect();
    assert_eq!(connected, [true, false, false]);
    assert_eq!((&overview["health"]["verdict"], &overview["health"]["tolerates"]), (&"no quorum".into(), &0.into()));
    assert!(overview["health"]["next_step"].as_str().unwrap().contains("blockraft recover"), "{overview}");
    let [own, silent] = [0, 1].map(|index| &overview["members"][index]);
    assert_eq!((&own["report"]["store"], &own["error"]), (&"working".into(), &Value::Null));
    assert!(silent["report"].is_null() && silent["error"].as_str().unwrap().starts_with("does not respond"));
}

#[tokio::test]
async fn the_overview_links_to_the_configured_gateway_url() {
    for (url, link) in [("https://one.example", "https://one.example:443"), ("http://[::1]:8081", "http://[::1]:8081")]
    {
        let mut config = HttpConfig::new("1.2.3");
        config.gateway_url = Some(url.parse().unwrap());
        let site = Site::of(1, config).await;
        let overview: Value = serde_json::from_slice(&site.ask_api("/overview", &[]).await.body).unwrap();
        assert_eq!(overview["gateway"], link);
    }
}

#[tokio::test]
async fn files_are_saved_under_their_names_and_never_shown_by_the_api() {
    let site = Site::new().await;
    let file = site.add(b"<script>alert(1)</script>").await;
    let saved = ask(site.api, "POST", &format!("/api/v0/cat?arg={}&filename=%C3%A4%22.html", file.cid), &[]).await;
    saved.assert_headers(&[
        ("content-disposition", "attachment; filename=\"__.html\"; filename*=UTF-8''%C3%A4%22.html"),
        ("content-type", "text/plain"),
        ("x-content-type-options", "nosniff"),
    ]);
    let plain = ask(site.api, "POST", &format!("/api/v0/cat?arg={}", file.cid), &[]).await;
    assert_eq!(plain.header("content-disposition"), None);
}

#[tokio::test]
async fn a_long_directory_is_listed_from_an_offset() {
    let site = Site::new().await;
    let file = site.add(b"one").await;
    let names = ["a", "b", "c"];
    let entry = |name: &&str| blockraft_files::dag::entry::Entry {
        name: name.to_string().into(),
        cid: file.cid.clone(),
        total_size: file.total_size,
    };
    let dir = site.add_directory(SMALL, names.iter().map(entry).collect()).await;
    let listed = ask(site.api, "POST", &format!("/api/v0/ls?arg={}&offset=2", dir.cid), &[]).await;
    let listed: Value = serde_json::from_slice(&listed.body).unwrap();
    let links = listed["Objects"][0]["Links"].as_array().unwrap();
    assert_eq!(links.iter().map(|link| &link["Name"]).collect::<Vec<_>>(), ["c"]);
}

#[tokio::test]
async fn the_references_of_users_are_listed_in_pages_and_no_token_is() {
    let secure = Secure::new(|_| {}).await;
    let node = &secure.site.access.node;
    let reader = token(node, "secret-name", TokenScope::Read, None, None).await;
    let names: Vec<String> = (0..199).map(|number| format!("a-{number:03}")).chain(["www".to_owned()]).collect();
    for name in &names {
        let name = Label::new(name).unwrap();
        let target = Some(ReferenceTarget("bafkqaaa".parse().unwrap()));
        node.change_reference(ReferenceChange { name, expected: None, target }).await.unwrap();
    }
    let mut listed = Vec::new();
    let mut path = Some("/references".to_owned());
    while let Some(asked) = path {
        let text = secure
            .ask(secure.site.api, "GET", &asked, &[&format!("Authorization: Bearer {reader}")])
            .await
            .text()
            .to_owned();
        assert!(!text.contains("secret-name"), "{text}");
        let page: Value = serde_json::from_str(&text).unwrap();
        listed.extend(page["references"].as_array().unwrap().iter().map(|it| it["name"].as_str().unwrap().to_owned()));
        let query = |after| form_urlencoded::Serializer::new(String::new()).append_pair("after", after).finish();
        path = page["next"].as_str().map(|after| format!("/references?{}", query(after)));
    }
    assert_eq!(listed, names);
}

#[tokio::test]
async fn history_and_usage_are_shown_only_with_the_right_token() {
    let mut config = HttpConfig::new("1.2.3");
    config.tokens_on_loopback = true;
    config.hosts.add_site("www.test", "www").unwrap();
    let site = Site::of(1, config).await;
    let mut rights = OwnerUpdate::default();
    (rights.grant, rights.quota) = (vec![Label::new("www").unwrap()], Some(Some(1_000_000)));
    let ann = User::new(&site, "ann", rights.clone()).await;
    let mut cids = Vec::new();
    for text in ["old", "new"] {
        let cid = site.add_block(Codec::RAW, text).await.to_string();
        read(&ann.send("PUT", &format!("/references/www?cid={cid}"), &Value::Null).await, 200);
        cids.push(cid);
    }
    let get = async |user: &User<'_>, path: &str, status| read(&user.send("GET", path, &Value::Null).await, status);
    assert_eq!(get(&ann, "/references", 200).await["references"][0]["hosts"], json!(["www.test"]));
    let successor = User::new(&site, "abe", rights).await;
    for (user, count) in [(&ann, 2), (&successor, 1)] {
        assert_eq!(get(user, "/references/www", 200).await["versions"].as_array().unwrap().len(), count);
    }
    read(&ann.call(&format!("pin/rm?arg={}", cids[0]), b"").await, 200);
    let admin = User::with(&site, &token(&site.access.node, "admin", TokenScope::Admin, None, None).await);
    let versions = &get(&admin, "/references/www", 200).await["versions"];
    let facts = [0, 1].map(|at| json!([versions[at]["cid"], versions[at]["pinned"], versions[at]["time"].is_u64()]));
    assert_eq!(facts, [json!([cids[1], true, true]), json!([cids[0], false, true])]);
    get(&ann, "/references/www?cid=bafkqaaa", 400).await;

    get(&admin, "/references/blockraft/token/admin", 404).await;
    let owner = &get(&admin, "/page/owners", 200).await["owners"][1];
    assert_eq!(json!([owner["name"], owner["used"], owner["quota"]]), json!(["ann", 3, 1_000_000]));
    assert_eq!(get(&admin, "/page/owners?after=ann", 200).await["owners"], json!([]));
    assert_eq!(ann.send("GET", "/page/owners", &Value::Null).await.status, 403);
}
