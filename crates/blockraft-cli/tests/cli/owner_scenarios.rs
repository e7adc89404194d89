//! Runs the table's rules about owners through each front end, for each caller.

use std::cell::Cell;
use std::net::SocketAddr;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_client::{Client, ClientConfig, Consistency, PinOptions, PinSet, UnpinOptions};
use blockraft_protocol::client::{PinRow, PinSearch};
use serde_json::json;
use tokio::runtime::Runtime;

use crate::harness::{SingleNode, TEST_TIMEOUT, wait_until};
use crate::http_client::HttpClient;
use crate::pin_table::{Caller, Holder, REMOVALS, ROLLBACKS, Target};

#[test]
fn a_removal_takes_only_the_callers_pins_unless_it_names_an_owner() {
    let fixture = OwnerFixture::start();
    for caller in CALLERS {
        let http = fixture.http(caller);
        for &(_, before, target, after) in REMOVALS.iter().filter(|row| row.0 == caller) {
            for front in REMOVAL_FRONTS.into_iter().filter(|front| front.can_express(caller, target)) {
                let cid = fixture.block();
                for holder in before {
                    fixture
                        .runtime
                        .block_on(fixture.pins(*holder).add(&cid, &PinOptions::default().named("a")))
                        .unwrap();
                }
                fixture.remove(front, caller, &http, &cid, target);
                let expected = if front == RemovalFront::BlockRm { before } else { after };
                // A replaced pin may be released after the response.
                let what = format!("the pins of {expected:?} after {front:?} of {target:?} by {caller:?}");
                wait_until(&what, TEST_TIMEOUT, || fixture.holders(&cid) == expected);
            }
        }
    }
}

#[test]
fn a_rollback_keeps_the_tenant_of_the_version() {
    let fixture = OwnerFixture::start();
    fixture.node.done(&["ref", "keep", "www", "3"]);
    check_rollbacks(&fixture, 1);
}

#[test]
fn a_rollback_keeps_the_tenant_of_a_plain_reference() {
    // The live version has the unnamed pin of its deployment, and the pin of the reference.
    check_rollbacks(&OwnerFixture::start(), 2);
}

#[test]
fn a_full_quota_stops_no_rollback_and_the_content_ends_with_the_tenants_pin() {
    let fixture = OwnerFixture::start();
    let alice = fixture.http(Caller::Tenant);
    let old = fixture.deploy(&alice);
    let new = fixture.deploy(&alice);
    fixture.node.done(&["owner", "set", "alice", "--quota", "1"]);
    fixture.node.done(&["ref", "set", "www", &old.to_string()]);
    assert_eq!(fixture.live().as_ref(), Some(&old));
    fixture.node.done(&["ref", "set", "www", &new.to_string()]);
    assert_eq!(fixture.holders(&old), [Holder::Alice]);
}

/// Rolls back through each front end. Alice must own all pins, of which the live version has `live_pins`.
fn check_rollbacks(fixture: &OwnerFixture, live_pins: usize) {
    let alice = fixture.http(Caller::Tenant);
    for &(caller, is_allowed) in ROLLBACKS {
        let http = fixture.http(caller);
        let mut fronts = vec![RollbackFront::Console];
        if caller == Caller::Operator {
            fronts.extend([RollbackFront::RefSet, RollbackFront::RefSetWithoutPin]);
        }
        for front in fronts {
            let old = fixture.deploy(&alice);
            let new = fixture.deploy(&alice);
            let text = old.to_string();
            match front {
                RollbackFront::Console => {
                    let reply = http.request(&format!("PUT /references/www?cid={old}&expect={new}"), None);
                    assert_eq!(reply.status, if is_allowed { 200 } else { 401 }, "{caller:?}: {}", reply.text());
                }
                RollbackFront::RefSet => drop(fixture.node.done(&["ref", "set", "www", &text])),
                RollbackFront::RefSetWithoutPin => drop(fixture.node.done(&["ref", "set", "www", &text, "--no-pin"])),
            }
            let (live, other) = if is_allowed { (&old, &new) } else { (&new, &old) };
            assert_eq!(fixture.live().as_ref(), Some(live), "{front:?} {caller:?}");
            assert_eq!(fixture.holders(live), vec![Holder::Alice; live_pins], "{front:?} {caller:?}");
            assert_eq!(fixture.holders(other), [Holder::Alice], "{front:?} {caller:?}");
        }
    }
}

#[test]
fn the_operator_can_roll_back_to_the_version_of_a_tenant_that_may_no_longer_deploy() {
    let fixture = OwnerFixture::start();
    fixture.node.done(&["ref", "keep", "www", "3"]);
    let alice = fixture.http(Caller::Tenant);
    let old = fixture.deploy(&alice);
    fixture.deploy(&alice);
    fixture.node.done(&["owner", "set", "alice", "--no-ref", "www"]);
    fixture.node.done(&["ref", "set", "www", &old.to_string()]);
    assert_eq!(fixture.holders(&old), [Holder::Operator]);
    assert_eq!(fixture.live(), Some(old));
}

#[test]
fn a_tenants_pin_outside_the_history_makes_no_rollback() {
    let fixture = OwnerFixture::start();
    fixture.deploy(&fixture.http(Caller::Tenant));
    let cid = fixture.block();
    fixture.runtime.block_on(fixture.pins(Holder::Alice).add(&cid, &PinOptions::default())).unwrap();
    fixture.node.done(&["ref", "set", "www", &cid.to_string()]);
    assert_eq!(fixture.holders(&cid), [Holder::Operator, Holder::Operator, Holder::Alice]);
}

#[derive(Clone, Copy, Debug)]
enum RollbackFront {
    Console,
    RefSet,
    RefSetWithoutPin,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RemovalFront {
    Client,
    CommandLine,
    /// Also Unpin in the console's file browser.
    PinRm,
    PinUpdate,
    BlockRm,
    ServiceDelete,
    ServiceReplace,
    /// Unpin in a row of the console's pin list, which shows the owner.
    ConsoleRow,
}

impl RemovalFront {
    fn can_express(self, caller: Caller, target: Target) -> bool {
        let names_owner = matches!(target, Target::NamedOwner(_));
        match self {
            Self::Client | Self::CommandLine => caller == Caller::Operator || caller == Caller::Tenant && !names_owner,
            Self::PinRm | Self::PinUpdate | Self::BlockRm => !names_owner,
            Self::ServiceDelete | Self::ServiceReplace => true,
            Self::ConsoleRow => caller == Caller::Tenant || target != Target::PinOf(Holder::Bob),
        }
    }
}

/// A node with the tenants Alice and Bob, and without tokens at first.
struct OwnerFixture {
    client: Client,
    runtime: Runtime,
    node: SingleNode,
    address: SocketAddr,
    counter: Cell<u32>,
}

impl OwnerFixture {
    fn start() -> Self {
        let (node, http) = SingleNode::start_with_http();
        node.done(&["owner", "set", "alice", "--ref", "www"]);
        node.done(&["owner", "set", "bob"]);
        let config = ClientConfig::load(&node.dir().join("blockraft-data/client")).unwrap();
        let runtime = Runtime::new().unwrap();
        let client = runtime.block_on(Client::connect(config)).unwrap();
        Self { client, runtime, node, address: http.address, counter: Cell::new(0) }
    }

    fn next_number(&self) -> u32 {
        self.counter.replace(self.counter.get() + 1)
    }

    /// Creates the caller's token, if it has one.
    fn http(&self, caller: Caller) -> HttpClient {
        let name = format!("token-{}", self.next_number());
        let arguments = match caller {
            Caller::Local | Caller::WithoutToken => return HttpClient::at(self.address),
            Caller::Operator => ["token", "add", name.as_str(), "--scope", "admin"],
            Caller::Tenant => ["token", "add", name.as_str(), "--owner", "alice"],
        };
        let added = self.node.run(&arguments);
        assert_eq!(added.code, 0, "{}", added.stderr);
        HttpClient::at(self.address).with_token(added.text().trim())
    }

    /// Stores a new block.
    fn block(&self) -> Cid {
        let block = Block::hash(HashCode::Sha2_256, format!("block {}", self.next_number()).into_bytes());
        let cid = block.cid(Codec::RAW);
        self.runtime.block_on(self.client.put(block)).unwrap();
        cid
    }

    fn pins(&self, holder: Holder) -> PinSet {
        owner_of(holder).into_iter().fold(self.client.pin_set(), PinSet::of_owner)
    }

    fn rows(&self, cid: &Cid) -> Vec<PinRow> {
        let mut search = PinSearch::default();
        search.text = cid.to_string();
        self.runtime.block_on(self.client.pin_set().search(&search)).unwrap().pins
    }

    fn holders(&self, cid: &Cid) -> Vec<Holder> {
        let mut holders = Vec::from_iter(self.rows(cid).iter().map(holder_of));
        holders.sort();
        holders
    }

    /// Stores a new version of `www`, and deploys it.
    fn deploy(&self, http: &HttpClient) -> Cid {
        let cid = self.block();
        http.request(&format!("PUT /references/www?cid={cid}"), None).done();
        cid
    }

    fn live(&self) -> Option<Cid> {
        let found = self.runtime.block_on(self.client.reference("www", Consistency::Linearizable)).unwrap();
        found.map(|reference| reference.current.target)
    }

    /// Asks for a removal, which may be refused.
    fn remove(&self, front: RemovalFront, caller: Caller, http: &HttpClient, cid: &Cid, target: Target) {
        let (holder, author, query) = match target {
            Target::NamedOwner(holder) => (holder, holder, format!("?owner={}", owner_of(holder).unwrap())),
            Target::PinOf(holder) if caller == Caller::Tenant => (holder, Holder::Alice, String::new()),
            Target::PinOf(holder) => (holder, Holder::Operator, String::new()),
        };
        let id = self.rows(cid).into_iter().find(|row| holder_of(row) == holder).unwrap().id.unwrap();
        let reply = match front {
            RemovalFront::Client => {
                self.runtime.block_on(self.pins(author).remove(cid, &UnpinOptions::default())).unwrap();
                return;
            }
            RemovalFront::CommandLine => {
                let text = cid.to_string();
                let mut arguments = vec!["pin", "rm", text.as_str()];
                arguments.extend(owner_of(author).into_iter().flat_map(|owner| ["--owner", owner]));
                self.node.done(&arguments);
                return;
            }
            RemovalFront::PinRm => http.rpc(&format!("pin/rm?arg={cid}")),
            RemovalFront::PinUpdate => http.rpc(&format!("pin/update?arg={cid}&arg={}", self.block())),
            RemovalFront::BlockRm => http.rpc(&format!("block/rm?arg={cid}&force=true")),
            RemovalFront::ServiceDelete => http.request(&format!("DELETE /pins/{id}{query}"), None),
            RemovalFront::ServiceReplace => {
                http.request(&format!("POST /pins/{id}{query}"), Some(&json!({ "cid": self.block().to_string() })))
            }
            RemovalFront::ConsoleRow => http.request(&format!("DELETE /page/pins/{id}"), None),
        };
        assert_eq!(reply.status == 401, caller == Caller::WithoutToken, "{front:?} {caller:?}: {}", reply.text());
    }
}

const fn owner_of(holder: Holder) -> Option<&'static str> {
    match holder {
        Holder::Operator => None,
        Holder::Alice => Some("alice"),
        Holder::Bob => Some("bob"),
    }
}

fn holder_of(row: &PinRow) -> Holder {
    let holders = [Holder::Operator, Holder::Alice, Holder::Bob];
    holders.into_iter().find(|holder| owner_of(*holder) == row.owner.as_deref()).unwrap()
}

/// In this order, because the first token ends the access without one.
const CALLERS: [Caller; 4] = [Caller::Local, Caller::Operator, Caller::Tenant, Caller::WithoutToken];

const REMOVAL_FRONTS: [RemovalFront; 8] = [
    RemovalFront::Client,
    RemovalFront::CommandLine,
    RemovalFront::PinRm,
    RemovalFront::PinUpdate,
    RemovalFront::BlockRm,
    RemovalFront::ServiceDelete,
    RemovalFront::ServiceReplace,
    RemovalFront::ConsoleRow,
];
