//! The volumes, backups and checkpoints that release 0.2.0 stored, served and read by the current program.
//!
//! `tests/released/4f7a993.tar.xz` holds three members that were killed at once, their bucket and two backups.
//! `state.txt` and `keys.txt` have the output of commands before the kill. Secret, keys and token belong to this test
//! cluster alone.
//!
//! The logs name fixed ports and an S3 bucket. So the members run in this process, over a network in memory, and get a
//! directory as their bucket.

mod denylists_and_keys;
mod members;
mod release_0_3;
mod release_0_4;
mod release_0_5;
mod release_0_6;
mod release_0_7;
mod replicated_records;
mod sample;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::Cid;
use blockraft_catalog::PinQuery;
use blockraft_node::{BucketOpener, Consistency};
use blockraft_objects_s3::{S3Settings, Target};
use blockraft_server::objects::{ObjectError, ObjectStore};
use blockraft_server::{Server, ServerBuilder};
use blockraft_swarm::Libp2p;
use blockraft_transport::Network;
use futures::future::try_join_all;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::harness::{Run, TEST_TIMEOUT, run_in, wait_until};
use crate::http_client::HttpClient;
use crate::released::{exported, hashed, state_by, unpacked};
use crate::trio::free_addresses;

#[test]
fn the_volumes_of_4f7a993_keep_their_state_token_keys_and_bucket() {
    let archive = Archive::unpack("4f7a993");
    let servers = archive.open_two_then_the_third(|server| {
        assert_eq!(archive.state(server, "client"), archive.text("state.txt"), "node {}", server.id());
        archive.assert_token_lists_its_pin_request(server);
        archive.assert_index_has_the_pins(server, "client");
    });
    assert_eq!(archive.run("key ls --client client").text(), archive.text("keys.txt"));

    archive.put_and_back_up(&servers[0]);
    archive.assert_token_keeps_scope_and_quota(&servers[0], "client");
    archive.run("scrub --holds --client client");
    archive.stop(servers);
    archive.assert_backed_up(BLOCKS + 1);
}

#[test]
fn the_backups_and_checkpoints_of_4f7a993_restore_its_state_and_token() {
    for source in SOURCES {
        let archive = Archive::unpack("4f7a993");
        archive.assert_two_are_restorable(source);
        let server = archive.restore(source);
        assert_eq!(archive.state(&server, "restored/client"), archive.text("state.txt"), "{source}");
        archive.assert_token_lists_its_pin_request(&server);
        archive.assert_index_has_the_pins(&server, "restored/client");
        archive.assert_token_keeps_scope_and_quota(&server, "restored/client");
        archive.run("scrub --holds --client restored/client");
        archive.stop(vec![server]);
    }
}

#[test]
fn a_backup_of_fb72db49_that_is_restored_without_its_tokens_still_requires_one() {
    let archive = Archive::unpack("fb72db49");
    archive.run(&format!("backup restore backups --data restored --address {}", free_addresses(1).remove(0)));
    let server = archive.runtime.block_on(archive.builder("restored").start()).unwrap();
    let found = archive.runtime.block_on(server.node().references(
        "blockraft/token".to_owned(),
        None,
        10,
        Consistency::Linearizable,
    ));
    let names = Vec::from_iter(found.unwrap().value.references.into_iter().map(|(name, _)| name.to_string()));
    assert_eq!(names, ["blockraft/tokens-required"]);
    archive.stop(vec![server]);
}

struct Archive {
    runtime: Runtime,
    network: Network,
    dir: TempDir,
}

impl Archive {
    fn unpack(commit: &str) -> Self {
        Self { runtime: Runtime::new().unwrap(), network: Network::new(), dir: unpacked(commit) }
    }

    fn start_with_swarm(&self, builder: ServerBuilder) -> Server {
        let builder = builder.swarm_opener(Arc::new(Libp2p)).set("swarm_listen", "127.0.0.1:0");
        self.runtime.block_on(builder.start()).unwrap()
    }

    /// Restores a new node, and starts it without a swarm.
    fn restore(&self, arguments: &str) -> Server {
        self.runtime.block_on(self.restored(arguments).start()).unwrap()
    }

    /// Runs `backup restore` into the directory `restored`, and returns the builder of the new node.
    fn restored(&self, arguments: &str) -> ServerBuilder {
        let address = free_addresses(1).remove(0);
        self.run(&format!("backup restore {arguments} --data restored --address {address} --with-tokens"));
        self.builder("restored")
    }

    fn builder(&self, volume: &str) -> ServerBuilder {
        let network = self.network.clone();
        Server::builder(self.path(volume))
            .transport(move |context| async move { Ok(Arc::new(network.endpoint(context.peer()))) })
            .bucket_opener(Arc::new(BucketDirectory(self.path("bucket"))))
            .set("http_api", "127.0.0.1:0")
            .set("http_gateway", "127.0.0.1:0")
            .set("http_tokens_on_loopback", true)
            .set("election_min_ms", 600)
            .set("election_max_ms", 1200)
            .set("disk_reserve_bytes", 0)
    }

    fn stop(&self, servers: Vec<Server>) {
        self.runtime.block_on(try_join_all(servers.into_iter().map(Server::shutdown))).unwrap();
    }

    /// The responses of a server, in the form of `state.txt`.
    fn state(&self, server: &Server, client: &str) -> String {
        self.runtime.block_on(server.node().count(Consistency::Linearizable)).unwrap();
        let run = |line: &str| self.run(&format!("{line} --client {client} --node {}", server.id().0));
        state_by(&run) + &exported(&run, "blockraft/files")
    }

    /// Compares a server with the responses that releases record since 0.3.0. `list_pins` printed `pins.json`.
    fn assert_recorded_responses(&self, server: &Server, client: &str, list_pins: &str) {
        let run = |line: &str| self.run(&format!("{line} --client {client} --node {}", server.id().0));
        let mut expected = self.text("state.txt");
        // A restored cluster has a new CA, and so lists no revoked key.
        if client == "restored/client" {
            expected = expected.replace("# lost-key ls (count)\n1\n", "# lost-key ls (count)\n0\n");
        }
        assert_eq!(self.state(server, client) + &added_state(&run), expected, "node {}", server.id());
        let parse = |line: &str| serde_json::from_str::<serde_json::Map<String, Value>>(line).unwrap();
        let mut owners = Vec::from_iter(run("owner ls --json").text().lines().map(parse));
        let recorded = Vec::from_iter(self.text("owners.json").lines().map(parse));
        // Releases up to 0.4.0 don't print this field.
        if !recorded[0].contains_key("garbage_bytes") {
            assert!(owners.iter_mut().all(|owner| owner.remove("garbage_bytes").is_some_and(|bytes| bytes.is_u64())));
        }
        assert_eq!(owners, recorded);
        assert_eq!(run(list_pins).text(), self.text("pins.json"));
        assert_eq!(run("config get http_denylist").text(), self.text("denylist.txt"));
    }

    /// Expects a restored server to have some of the final pins, and the final site if it has any pins.
    fn assert_earlier_state(&self, server: &Server, source: &str, blocks: usize, pins: usize) {
        self.runtime.block_on(server.node().count(Consistency::Linearizable)).unwrap();
        let run = |line: &str| self.run(&format!("{line} --client restored/client"));
        assert_eq!(run("ls --quiet").text().lines().count(), blocks, "{source}");
        let listed = run("pin ls");
        let state = self.text("state.txt");
        assert_eq!(listed.text().lines().count(), pins, "{source}");
        assert!(listed.text().lines().all(|pin| state.contains(pin)), "{source}: {}", listed.text());
        assert!(pins == 0 || state.contains(&exported(&run, "site")), "{source}");
        run("scrub --holds");
    }

    /// Adds one block, and then a checkpoint and a backup on top of the released ones.
    fn put_and_back_up(&self, server: &Server) {
        self.run("put state.txt --client client");
        assert!(!self.text("state.txt").starts_with(&self.state(server, "client")), "the comparison notices a change");
        self.run("bucket checkpoint --client client");
        self.run("backup create backups --client client");
    }

    fn assert_backed_up(&self, blocks: u64) {
        for source in SOURCES {
            let listed = self.run(&format!("backup ls {source} --json")).objects();
            assert!(listed.iter().any(|backup| backup["blocks"] == blocks), "{source}: {listed:?}");
            self.run(&format!("backup verify {source}"));
        }
    }

    fn assert_two_are_restorable(&self, source: &str) {
        let verified = self.run(&format!("backup verify {source} --json")).objects();
        assert!(verified.len() == 2 && verified.iter().all(|backup| backup["restorable"] == true), "{verified:?}");
    }

    fn assert_token_lists_its_pin_request(&self, server: &Server) {
        let http = HttpClient::at(server.http_api().unwrap());
        assert_eq!(http.request("GET /pins", None).status, 401);
        let pin_requests =
            http.with_token(self.text("token.txt").trim()).request("GET /pins?name=ordered", None).done();
        assert!(
            pin_requests[0]["count"] == 1 && pin_requests[0]["results"][0]["status"] == "pinned",
            "{pin_requests:?}"
        );
    }

    /// The ids and times are those that the release returns.
    fn assert_index_has_the_pins(&self, server: &Server, client: &str) {
        let pins = server.node().pin_set();
        let count = || self.runtime.block_on(pins.count(&PinQuery::default(), Consistency::Linearizable)).unwrap();
        wait_until("the index of pins", TEST_TIMEOUT, || count().is_some());
        assert_eq!(count(), Some(6));
        let listed = |command: &str| {
            let lines = self.run(&format!("{command} --json --client {client} --node {}", server.id().0)).objects();
            // Only the long list spells a CID as it was pinned.
            let root =
                |pin: &Value| pin["cid"].as_str().unwrap().parse::<Cid>().unwrap().multihash().unwrap().to_string();
            let fields = |pin: &Value| json!([root(pin), pin["type"], pin["name"], pin["owner"], pin["expires"]]);
            let mut pins: Vec<_> = lines.iter().map(|pin| fields(pin).to_string()).collect();
            pins.sort_unstable();
            pins
        };
        assert_eq!(listed("pin ls --long"), listed("pin ls"));

        let http = self.with_token(server);
        let ordered = json!(["109.0", "2026-12-30T23:43:06.924109Z"]);
        let named = json!(["89.0", "1970-01-01T00:00:00.089Z"]);
        for (query, expected) in [
            ("limit=10", json!([2, [ordered, named]])),
            ("limit=1", json!([2, [ordered]])),
            ("before=2026-01-01T00:00:00Z", json!([1, [named]])),
            ("name=ordered", json!([1, [ordered]])),
            ("name=SITE&match=ipartial", json!([1, [named]])),
            ("name=site", json!([0, []])),
        ] {
            let page = http.request(&format!("GET /pins?{query}"), None).done().remove(0);
            let found = page["results"].as_array().unwrap().iter().map(|pin| json!([pin["requestid"], pin["created"]]));
            assert_eq!(json!([page["count"], found.collect::<Value>()]), expected, "{query}");
        }
    }

    /// The quota of a token without an owner counts all bytes ever stored: 14 in the archive, and 5 here.
    fn assert_token_keeps_scope_and_quota(&self, server: &Server, client: &str) {
        let http = self.with_token(server);
        let put = http.upload("block/put?pin=true", b"five!").done();
        let cid = put[0]["Key"].as_str().unwrap();
        http.rpc(&format!("pin/rm?arg={cid}")).done();
        assert_eq!(http.rpc(&format!("block/rm?arg={cid}")).status, 403);
        let token = json!({ "name": "ci", "owner": null, "scope": "pin", "quota": 1 << 30, "used": 19, "end": null });
        assert_eq!(self.run(&format!("token ls --json --client {client}")).objects(), [token]);
    }

    fn with_token(&self, server: &Server) -> HttpClient {
        HttpClient::at(server.http_api().unwrap()).with_token(self.text("token.txt").trim())
    }

    /// Runs the program, which must succeed.
    fn run(&self, line: &str) -> Run {
        let run = run_in(self.dir.path(), &line.split(' ').collect::<Vec<_>>(), b"");
        assert_eq!(run.code, 0, "{line}: {}{}", String::from_utf8_lossy(&run.stdout), run.stderr);
        run
    }

    fn text(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap()
    }

    fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.dir.path().join(name)
    }
}

/// The parts of `state.txt` that release 0.3.0 added.
fn added_state(run: &dyn Fn(&str) -> Run) -> String {
    let sorted = |command: &str| {
        let output = run(command);
        let mut lines: Vec<_> = output.text().lines().collect();
        lines.sort_unstable();
        format!("# {command}\n{}\n", lines.join("\n"))
    };
    let settings = ["config get http_denylist", "config get http_sites"].map(|command| hashed(command, run(command)));
    [sorted("ref keep site"), settings.concat(), sorted("pin ls --owner one"), sorted("pin ls --owner two")].concat()
}

/// Opens a directory in place of `s3://released`.
#[derive(Debug)]
struct BucketDirectory(PathBuf);

#[async_trait]
impl BucketOpener for BucketDirectory {
    async fn open(&self, address: &str) -> Result<Arc<dyn ObjectStore>, ObjectError> {
        let dir = self.0.join(address.strip_prefix("s3://released/").unwrap());
        dir.to_str().unwrap().parse::<Target>()?.open(&S3Settings::new())
    }
}

/// The directories with backups and with checkpoints.
const SOURCES: [&str; 2] = ["backups", "bucket/cold"];

/// The number of blocks in `state.txt`.
const BLOCKS: u64 = 61;
