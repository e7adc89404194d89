//! Every route and command, tried with an owner's token against the things of others: nothing is told or changed.

use std::fs;
use std::path::Path;

use blockraft_catalog::Label;
use blockraft_node::{Consistency, OwnerUpdate};
use serde_json::{Value, json};

use crate::tests::client::{TestResponse, ask};
use crate::tests::fake_swarm::remote;
use crate::tests::owners::User;
use crate::tests::pinning::read;
use crate::tests::secure::token;
use crate::tests::site::Site;
use crate::tests::stopped_clock::with_stopped_clock;
use crate::{HttpConfig, TokenScope};

/// Alice's pin request `ID` and her reference keep `ROOT`, which links to `LEAF`. Both, and a directory, are called
/// `secret`.
struct Fixture<'a> {
    admin: User<'a>,
    root: String,
    leaf: String,
    id: String,
    /// The leaf as a CAR file.
    car: Vec<u8>,
}

impl<'a> Fixture<'a> {
    async fn new(site: &'a Site) -> Self {
        let mut rights = OwnerUpdate::default();
        rights.grant = vec![Label::new("secret").unwrap()];
        let alice = User::new(site, "alice", rights).await;
        let leaf = remote("leaf").to_string();
        read(&alice.call("block/put", b"leaf").await, 200);
        let put = read(&alice.call("dag/put", json!([{ "/": leaf }]).to_string().as_bytes()).await, 200);
        let root = put["Cid"]["/"].as_str().unwrap().to_owned();
        let id = alice.request_pin(&json!({ "cid": root, "name": "secret", "meta": { "secret": "1" } })).await;
        alice.until(&id, "\"pinned\"").await;
        read(&alice.send("PUT", &format!("/references/secret?cid={root}"), &Value::Null).await, 200);
        for list in ["/pins", "/references", "/page/pins"] {
            assert!(alice.send("GET", list, &Value::Null).await.text().contains("secret"), "{list}");
        }
        for list in ["pin/ls".to_owned(), format!("pin/ls?arg={leaf}")] {
            assert!(alice.call(&list, b"").await.text().contains(&root), "{list}");
        }
        let admin = User::with(site, &token(&site.access.node, "admin", TokenScope::Admin, None, None).await);
        assert_eq!(admin.call("files/mkdir?arg=/secret", b"").await.status, 200);
        let car = admin.call(&format!("dag/export?arg={leaf}"), b"").await.body;
        Self { admin, root, leaf, id, car }
    }

    /// All that isn't Bob's.
    async fn state(&self) -> String {
        let node = &self.admin.site.access.node;
        let mut pins = node.pin_set().list(None, Consistency::Linearizable).await.unwrap().value.items;
        pins.retain(|pin| pin.owner.as_ref().is_none_or(|owner| owner.as_str() != "bob"));
        let pins = Vec::from_iter(pins.iter().map(|pin| (pin.id, &pin.name, &pin.notes, pin.expires)));
        let references = self.admin.send("GET", "/references", &Value::Null).await;
        format!("{pins:?} {} {}", references.text(), self.admin.call("files/stat?arg=/", b"").await.text())
    }

    /// Sends a command, or a method and a target. Returns the response, and what went wrong.
    async fn attempt(&self, user: &User<'_>, line: &str) -> (TestResponse, Option<&'static str>) {
        let before = self.state().await;
        let line = line.replace("ROOT", &self.root).replace("LEAF", &self.leaf).replace("ID", &self.id);
        let response = match line.split_once(' ') {
            Some((method, target)) if target.starts_with("/ip") || target.starts_with("/routing") => {
                ask(user.site.gateway, method, target, &[&user.bearer]).await
            }
            Some(("POST", target)) => user.send("POST", target, &json!({ "cid": self.leaf })).await,
            Some(("GET", "/ready")) => with_stopped_clock(user.send("GET", "/ready", &Value::Null)).await,
            Some((method, target)) => user.send(method, target, &Value::Null).await,
            None if line == "dag/import" => user.call(&line, &self.car).await,
            None => user.call(&line, b"1").await,
        };
        let told = format!("{:?} {} {}", response.headers, String::from_utf8_lossy(&response.body), response.trailers);
        let tells = ["alice", "secret", &self.root].iter().any(|word| told.contains(word) && !line.contains(word));
        (response, if self.state().await == before { tells.then_some("told") } else { Some("changed") })
    }
}

#[tokio::test]
async fn an_owner_neither_sees_nor_changes_the_things_of_others() {
    let mut config = HttpConfig::new("1.2.3");
    config.tokens_on_loopback = true;
    let site = Site::of(1, config).await;
    let fixture = Fixture::new(&site).await;
    let bob = User::new(&site, "bob", OwnerUpdate::default()).await;
    let mut faults = Vec::new();
    let mut check = async |line: &str, statuses: &[u16]| {
        let (response, fault) = fixture.attempt(&bob, line).await;
        if fault.is_some() || !statuses.contains(&response.status) {
            faults.push(format!("{line}: {fault:?} {} {}", response.status, String::from_utf8_lossy(&response.body)));
        }
    };
    for (line, status) in COMMANDS {
        check(line, &[*status]).await;
    }
    for (_, target, served) in ROUTES {
        for method in ["GET", "POST", "PUT", "PATCH", "DELETE"] {
            let status = served.iter().find(|(known, _)| *known == method);
            check(&format!("{method} {target}"), &status.map_or([403, 405], |(_, status)| [*status; 2])).await;
        }
    }
    assert_eq!(faults, [""; 0]);

    // The same root and name make a second pin, whatever the metadata.
    let before = fixture.state().await;
    let id = bob.request_pin(&json!({ "cid": fixture.root, "name": "secret" })).await;
    assert_eq!(bob.send("DELETE", &format!("/pins/{id}"), &Value::Null).await.status, 202);
    assert_eq!(fixture.state().await, before);

    // The control: a token without an owner.
    for line in [
        "GET /pins",
        "GET /references",
        "GET /references/secret",
        "GET /page/owners",
        "GET /page/pins",
        "pin/ls",
        "files/ls",
    ] {
        assert_eq!(fixture.attempt(&fixture.admin, line).await.1, Some("told"), "{line}");
    }
    for line in ["DELETE /pins/ID", "DELETE /pins/ID?owner=bob", "pin/rm?arg=ROOT"] {
        assert_ne!(fixture.attempt(&fixture.admin, line).await.1, Some("changed"), "{line}");
    }
    for line in ["DELETE /pins/ID?owner=alice", "files/mkdir?arg=/a", "PUT /references/secret?cid=LEAF"] {
        assert_eq!(fixture.attempt(&fixture.admin, line).await.1, Some("changed"), "{line}");
    }
}

#[test]
fn each_route_and_command_has_a_row() {
    let sources = sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
    assert_eq!(routes_without_row(&sources), [""; 0]);
    assert_eq!(routes_without_row(&format!("{sources}.route(\n\"/new\", get(new))")), ["/new"]);
    assert!(ROUTES.iter().all(|(route, ..)| sources.contains(route)));
    for other_way in [".route_service(", ".nest(", ".nest_service(", ".fallback(", ".fallback_service("] {
        assert!(!sources.contains(other_way), "teach this test {other_way}");
    }
    assert_eq!(commands_without_row(include_str!("../rpc/options.txt")), [""; 0]);
    assert_eq!(commands_without_row("pin/new 0"), ["pin/new"]);
}

fn routes_without_row(sources: &str) -> Vec<&str> {
    let routes = sources.split(".route(").skip(1).map(|rest| rest.split(',').next().unwrap().trim().trim_matches('"'));
    routes.filter(|route| ROUTES.iter().all(|(known, ..)| known != route)).collect()
}

fn commands_without_row(table: &str) -> Vec<&str> {
    let commands =
        table.lines().filter(|line| line.starts_with(char::is_lowercase)).filter_map(|line| line.split(' ').next());
    commands.filter(|command| COMMANDS.iter().all(|(line, _)| line.split('?').next() != Some(command))).collect()
}

/// All Rust code below `path`, without the tests.
pub(super) fn sources(path: &Path) -> String {
    match path.extension() {
        _ if path.file_stem().is_some_and(|stem| stem == "tests") => String::new(),
        None => fs::read_dir(path).unwrap().map(|entry| sources(&entry.unwrap().path())).collect(),
        Some(extension) if extension == "rs" => fs::read_to_string(path).unwrap(),
        Some(_) => String::new(),
    }
}

/// Methods or commands, each with its status.
type Statuses = &'static [(&'static str, u16)];

/// A route as the source names it, a target, and the methods that the route serves. Other methods must be refused.
const ROUTES: &[(&str, &str, Statuses)] = &[
    ("/health", "/health", &[("GET", 200)]),
    ("/ready", "/ready", &[("GET", 200)]),
    ("file.path", "/page/icon.svg", &[("GET", 200)]),
    ("/metrics", "/metrics", &[("GET", 403)]),
    ("/overview", "/overview", &[("GET", 403)]),
    ("/api/v0/{*command}", "/api/v0/unheard/of", &[("POST", 403)]),
    ("/references", "/references", &[("GET", 200)]),
    ("/references/{*name}", "/references/secret?cid=LEAF&expect=none", &[("GET", 404), ("PUT", 403)]),
    ("/references/{*name}", "/references/secret", &[("GET", 404), ("PUT", 403)]),
    ("/page/owners", "/page/owners", &[("GET", 403)]),
    ("/page/activity", "/page/activity", &[("GET", 403)]),
    ("/page/quota", "/page/quota?owner=bob&quota=none", &[("PUT", 403)]),
    ("/page/tokens", "/page/tokens?name=alice", &[("GET", 403), ("DELETE", 403)]),
    ("/pins", "/pins", &[("GET", 200), ("POST", 202)]),
    ("/pins", "/pins?cid=ROOT", &[("GET", 200), ("POST", 202)]),
    ("/pins", "/pins?name=secret", &[("GET", 200), ("POST", 202)]),
    ("/pins/{requestid}", "/pins/ID", &[("GET", 404), ("POST", 404), ("DELETE", 404)]),
    ("/pins/{requestid}", "/pins/ID?owner=alice", &[("GET", 404), ("POST", 404), ("DELETE", 404)]),
    ("/page/pins", "/page/pins", &[("GET", 200)]),
    ("/page/pins/{id}", "/page/pins/ID", &[("DELETE", 404)]),
    ("/page/pins/{id}", "/page/pins/recursive-ROOT", &[("DELETE", 404)]),
    ("/page/pins", "/page/pins?search=ROOT", &[("GET", 200)]),
    ("/page/pins", "/page/pins?search=secret", &[("GET", 200)]),
    ("/ipfs/", "/ipfs/", &[("GET", 400)]),
    ("/ipfs/{*path}", "/ipfs/LEAF", &[("GET", 200)]),
    ("/ipns/{*path}", "/ipns/secret", &[("GET", 501)]),
    ("/routing/v1/ipns/{name}", "/routing/v1/ipns/secret", &[("GET", 501)]),
    ("/routing/v1/providers/{cid}", "/routing/v1/providers/LEAF", &[("GET", 200)]),
];

const COMMANDS: Statuses = &[
    ("block/get?arg=LEAF", 200),
    ("block/stat?arg=LEAF", 200),
    ("cat?arg=LEAF", 200),
    ("dag/export?arg=LEAF", 200),
    ("dag/get?arg=LEAF", 200),
    ("dag/resolve?arg=LEAF", 200),
    ("dag/stat?arg=LEAF", 200),
    ("get?arg=LEAF", 200),
    ("ls?arg=LEAF", 200),
    ("refs?arg=LEAF", 200),
    ("resolve?arg=LEAF", 200),
    ("id", 200),
    ("version", 200),
    ("repo/version", 200),
    ("repo/stat", 200),
    ("stats/repo", 200),
    ("pin/ls?names=true", 200),
    ("pin/ls?type=indirect", 200),
    ("pin/verify?verbose=true", 200),
    ("name/resolve", 501),
    ("pin/ls?arg=ROOT&names=true", 500),
    ("pin/ls?arg=LEAF", 500),
    ("pin/rm?arg=ROOT", 500),
    ("pin/update?arg=ROOT&arg=LEAF", 500),
    ("add?to-files=/secret/a", 403),
    ("block/rm?arg=LEAF", 403),
    ("refs/local", 403),
    ("repo/gc", 200),
    ("repo/verify", 403),
    ("files/ls", 403),
    ("files/flush", 403),
    ("files/stat?arg=/", 403),
    ("files/chroot?confirm", 403),
    ("files/chcid?arg=/secret", 403),
    ("files/chmod?arg=700&arg=/secret", 403),
    ("files/cp?arg=/secret&arg=/a", 403),
    ("files/mkdir?arg=/a", 403),
    ("files/mv?arg=/secret&arg=/a", 403),
    ("files/read?arg=/secret/a", 403),
    ("files/rm?arg=/secret&recursive", 403),
    ("files/touch?arg=/secret", 403),
    ("files/write?arg=/a&create", 403),
    ("key/gen?arg=a", 403),
    ("key/list", 403),
    ("key/ls", 403),
    ("key/rename?arg=a&arg=b", 403),
    ("key/rm?arg=a", 403),
    ("commands", 403),
    ("name/publish?arg=LEAF", 403),
    ("swarm/connect", 403),
    ("swarm/disconnect", 403),
    ("swarm/peers", 403),
    ("stats/bw", 403),
    ("config/show", 403),
    ("pin/remote/service/ls", 403),
    // The argument in the path.
    ("cat/LEAF", 200),
    ("pin/rm/ROOT", 500),
    ("block/rm/LEAF", 403),
    ("refs/local/", 403),
    // Bob's own pins of the same blocks.
    ("pin/add?arg=ROOT&recursive=false", 200),
    ("pin/add?arg=ROOT&name=secret", 200),
    ("pin/update?arg=ROOT&arg=LEAF", 200),
    ("pin/rm?arg=ROOT", 500),
    ("dag/import", 200),
    ("pin/rm?arg=LEAF", 200),
    ("add", 200),
    ("block/put?pin=true", 200),
    ("dag/put?pin=true", 200),
];
