//! Runs the table of `front_table.rs` against one node, and reports all wrong cells together.

use std::io::{ErrorKind, Read, Write};
use std::net::SocketAddr;

use serde_json::json;
use xtask::live::reply::{self, Reply};
use xtask::live::wait;

use crate::front_table::{
    Claim, DELETIONS, Front, OPERATOR_COMMANDS, PRESENCE_CLAIMS, READS, ROUTES, Right, Tenants, UNPINS,
};
use crate::harness::{SingleNode, TEST_TIMEOUT, wait_until};
use crate::health::damage;
use crate::http_client::{HTTP_API, HttpClient};
use crate::pin_table::Caller;

#[test]
fn every_front_end_obeys_each_rule_for_every_caller() {
    let mut fixture = FrontFixture::start();
    // First, because the first token ends the access without one.
    fixture.check_routes_before_tokens();
    fixture.check_content_rules(Caller::Local);

    fixture.operator_token = Some(fixture.add_token("operator", "--scope admin"));
    fixture.tenant_token = Some(fixture.add_token("tenant", "--owner alice"));
    fixture.check_routes_with_tokens();
    for caller in [Caller::Operator, Caller::Tenant, Caller::WithoutToken] {
        fixture.check_content_rules(caller);
    }
    assert!(
        fixture.wrong_cells.is_empty(),
        "{} wrong cells:\n{}",
        fixture.wrong_cells.len(),
        fixture.wrong_cells.join("\n")
    );
}

/// A node with the tenant Alice, who may move the references `www` and `site`.
struct FrontFixture {
    node: SingleNode,
    api: SocketAddr,
    gateway: SocketAddr,
    operator_token: Option<String>,
    tenant_token: Option<String>,
    /// Makes each content different from all others.
    counter: u8,
    wrong_cells: Vec<String>,
}

/// The values of a row's placeholders.
#[derive(Default)]
struct Content {
    root: String,
    leaf: String,
    text: String,
    /// The id of a pin of `root`.
    id: String,
    /// The root of other content.
    other: String,
}

/// The result of a request.
struct Response {
    /// The HTTP status, or `None` for a command and for a response that broke off.
    status: Option<u16>,
    is_success: bool,
    /// The body as far as it arrived, or the standard output.
    text: String,
}

/// Whether the responses must make their claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// They must, which shows that the same row can fail in another state.
    Available,
    Lost,
    Denied,
}

impl FrontFixture {
    fn start() -> Self {
        let node = SingleNode::start_with_settings(&format!("{HTTP_API}http_gateway = \"127.0.0.1:0\"\n"));
        node.done(&["owner", "set", "alice", "--ref", "www", "--ref", "site"]);
        // Not `www`: a site keeps its content under a rule of its own.
        node.done(&["site", "add", "site.example", "site"]);
        let address = |key: &str| node.announced[key].as_str().unwrap().parse::<SocketAddr>().unwrap();
        let api = address("http_api");
        let gateway = address("http_gateway");
        Self { node, api, gateway, operator_token: None, tenant_token: None, counter: 0, wrong_cells: Vec::new() }
    }

    fn check_routes_before_tokens(&mut self) {
        let content = self.upload_text();
        self.deploy(Caller::Local, "site", &content);
        for &(front, request, _, _, admitted) in ROUTES {
            let request = content.fill(request);
            self.expect_status("no token yet", None, front, &request, admitted);
            if !request.contains("Host:") {
                self.expect_status("no token yet", None, front, &format!("{request}{FOREIGN_HOST}"), 403);
            }
        }
    }

    fn check_routes_with_tokens(&mut self) {
        let content = self.upload_text();
        self.deploy(Caller::Operator, "site", &content);
        let scopes = [(Right::Read, "read"), (Right::Write, "write"), (Right::Pin, "pin"), (Right::Admin, "admin")];
        let tokens = scopes.map(|(right, scope)| (right, self.add_token(scope, &format!("--scope {scope}"))));
        let revoked = self.add_token("revoked", "--scope admin");
        self.expect_status("before revocation", Some(&revoked), Front::Console, "GET /page/tokens", 200);
        self.node.done(&["token", "rm", "revoked"]);
        let tenant = self.tenant_token.clone();

        for &(front, request, needed, tenants, admitted) in ROUTES {
            let request = content.fill(request);
            let unknown = if needed == Right::Public { admitted } else { 401 };
            self.expect_status("no token", None, front, &request, unknown);
            if !request.contains("Host:") {
                self.expect_status("no token", None, front, &format!("{request}{FOREIGN_HOST}"), unknown);
            }
            self.expect_status("revoked token", Some(&revoked), front, &request, unknown);
            for (right, token) in &tokens {
                let expected = if *right >= needed { admitted } else { 403 };
                self.expect_status(&format!("scope {right:?}"), Some(token), front, &request, expected);
            }
            let expected = if tenants == Tenants::Admitted { admitted } else { 403 };
            self.expect_status("tenant", tenant.as_deref(), front, &request, expected);
        }
    }

    fn expect_status(&mut self, who: &str, token: Option<&str>, front: Front, request: &str, expected: u16) {
        let response = self.send(token, front, request);
        if response.status != Some(expected) {
            self.report(&format!("{who}: expected status {expected}"), front, request, &response);
        }
    }

    fn check_content_rules(&mut self, caller: Caller) {
        for &(front, request) in UNPINS.iter().filter(|row| applies(row.0, caller)) {
            let mut content = self.upload_text();
            content.other = self.upload_text().root;
            self.deploy_without_pin(caller, &content);
            if caller != Caller::WithoutToken {
                content.id = self.request_pin(caller, &content);
                self.ask(caller, front, request, &content);
            }
            self.check_reference_holds(caller, front, request, content);
        }
        for &(front, request) in DELETIONS.iter().filter(|row| applies(row.0, caller)) {
            let content = self.upload_text();
            self.deploy_without_pin(caller, &content);
            self.check_reference_holds(caller, front, request, content);
        }
        self.check_denied_content(caller);
        self.check_lost_block(caller);
    }

    /// Aims a request at the reference's own pin, which must be the only one, and runs GC through both front ends.
    fn check_reference_holds(&mut self, caller: Caller, front: Front, request: &str, mut content: Content) {
        let cell = format!("{caller:?}, {front:?} `{request}`");
        // A replaced pin may be released after the response.
        let Some(id) = wait::until(TEST_TIMEOUT, || self.id_of_only_pin(&content)) else {
            self.wrong_cells.push(format!("{cell}: the reference's pin isn't the only one"));
            return;
        };
        content.id = id;
        self.ask(caller, front, request, &content);

        let garbage = self.upload_text();
        self.ask(caller, Front::Rpc, "repo/gc", &content);
        self.node.done(&["gc", "--remove", "--wait", "0"]);
        let operator = self.client(Caller::Operator);
        if operator.rpc(&format!("block/stat?arg={}", garbage.leaf)).status == 200 {
            self.wrong_cells.push(format!("{cell}: GC left unpinned content"));
        }
        if operator.rpc(&format!("cat?arg={}/file", content.root)).text() != content.text {
            self.wrong_cells.push(format!("{cell}: the reference's content was deleted"));
        }
    }

    fn check_denied_content(&mut self, caller: Caller) {
        let content = self.upload_text();
        self.deploy(caller, "site", &content);
        self.client(Caller::Operator).rpc(&content.fill("files/cp?arg=/ipfs/$LEAF&arg=/$LEAF")).done();
        self.check_claims(caller, READS, &content, State::Available);

        let rule = content.fill("/ipfs/$LEAF\n");
        let denied = self.node.run_with(&["config", "set", "http_denylist", "-", "--append"], rule.as_bytes());
        assert_eq!(denied.code, 0, "{}", denied.stderr);
        self.check_claims(caller, READS, &content, State::Denied);
    }

    fn check_lost_block(&mut self, caller: Caller) {
        let byte = self.next_number();
        let mut content = self.upload(&vec![byte; LOST_BYTES]);
        self.deploy(caller, "www", &content);
        content.id = self.request_pin(caller, &content);
        self.check_claims(caller, PRESENCE_CLAIMS, &content, State::Available);

        assert!(damage(self.node.dir(), byte));
        let scrub = self.node.run(&["scrub"]);
        assert!(scrub.text().contains(&content.leaf), "{}{}", scrub.text(), scrub.stderr);
        self.check_claims(caller, PRESENCE_CLAIMS, &content, State::Lost);
    }

    fn check_claims(&mut self, caller: Caller, claims: &[Claim], content: &Content, state: State) {
        for &(front, request, text) in claims.iter().filter(|row| applies(row.0, caller)) {
            let Some(response) = self.ask(caller, front, request, content) else { continue };
            let is_claimed =
                if text.is_empty() { response.is_success } else { response.text.contains(&content.fill(text)) };
            if is_claimed != (state == State::Available) {
                self.report(&format!("{caller:?}: wrong for {state:?} content"), front, request, &response);
            }
        }
    }

    /// Sends a row's request, and checks who is refused. Returns the response for a caller that must be admitted.
    fn ask(&mut self, caller: Caller, front: Front, request: &str, content: &Content) -> Option<Response> {
        let owner = if caller == Caller::Tenant { "--owner alice" } else { "" };
        let response = self.send(self.token(caller), front, &content.fill(request).replace("$OWNER", owner));
        let is_for_operators = front == Front::Rpc && OPERATOR_COMMANDS.iter().any(|start| request.starts_with(start));
        let refusal: Option<u16> = match caller {
            Caller::WithoutToken => Some(401),
            Caller::Tenant => is_for_operators.then_some(403),
            Caller::Operator | Caller::Local => None,
        };
        if response.status.filter(|status| matches!(status, 401 | 403)) != refusal {
            self.report(&format!("{caller:?}: expected the refusal {refusal:?}"), front, request, &response);
        }
        refusal.is_none().then_some(response)
    }

    fn send(&self, token: Option<&str>, front: Front, request: &str) -> Response {
        match front {
            Front::CommandLine => {
                let run = self.node.run(&Vec::from_iter(request.split_whitespace()));
                assert_ne!(run.code, 2, "{request}: {}", run.stderr);
                Response { status: None, is_success: run.code == 0, text: run.text().to_owned() }
            }
            Front::Rpc => exchange(self.api, token, &format!("POST /api/v0/{request}")),
            Front::Gateway => exchange(self.gateway, token, request),
            Front::PinningService | Front::References | Front::Console | Front::Monitoring => {
                exchange(self.api, token, request)
            }
        }
    }

    fn report(&mut self, problem: &str, front: Front, request: &str, response: &Response) {
        let start = String::from_iter(response.text.chars().take(120));
        self.wrong_cells.push(format!("{problem}: {front:?} `{request}` gave {:?} {start:?}", response.status));
    }

    fn token(&self, caller: Caller) -> Option<&str> {
        match caller {
            Caller::Operator => self.operator_token.as_deref(),
            Caller::Tenant => self.tenant_token.as_deref(),
            Caller::WithoutToken | Caller::Local => None,
        }
    }

    /// The client that prepares a caller's content: the tenant for itself, and otherwise the operator.
    fn client(&self, caller: Caller) -> HttpClient {
        let author = if caller == Caller::Tenant { caller } else { Caller::Operator };
        self.token(author).into_iter().fold(HttpClient::at(self.api), HttpClient::with_token)
    }

    fn add_token(&self, name: &str, options: &str) -> String {
        let added = self.node.run(&Vec::from_iter(["token", "add", name].into_iter().chain(options.split(' '))));
        assert_eq!(added.code, 0, "{}", added.stderr);
        added.text().trim().to_owned()
    }

    const fn next_number(&mut self) -> u8 {
        self.counter += 1;
        self.counter
    }

    fn upload_text(&mut self) -> Content {
        let text = format!("the text of file {}.", self.next_number());
        let content = self.upload(text.as_bytes());
        Content { text, ..content }
    }

    /// Stores a directory with one file, and pins nothing.
    fn upload(&self, bytes: &[u8]) -> Content {
        let command = "add?pin=false&cid-version=1&wrap-with-directory=true";
        let added = self.client(Caller::Operator).upload(command, bytes).done();
        let cid = |line: usize| added[line]["Hash"].as_str().unwrap().to_owned();
        Content { leaf: cid(0), root: cid(1), ..Content::default() }
    }

    fn deploy(&self, caller: Caller, name: &str, content: &Content) {
        self.client(caller).request(&format!("PUT /references/{name}?cid={}", content.root), None).done();
    }

    /// Moves `www`, and removes the ordinary pin that a deployment adds.
    fn deploy_without_pin(&self, caller: Caller, content: &Content) {
        self.deploy(caller, "www", content);
        self.client(caller).rpc(&format!("pin/rm?arg={}", content.root)).done();
    }

    /// Adds a pin that every front end can remove, and returns its id.
    fn request_pin(&self, caller: Caller, content: &Content) -> String {
        let http = self.client(caller);
        let added = http.request("POST /pins", Some(&json!({ "cid": content.root }))).done();
        let id = added[0]["requestid"].as_str().unwrap().to_owned();
        let is_pinned = || http.request(&format!("GET /pins/{id}"), None).done()[0]["status"] == "pinned";
        wait_until("the pin", TEST_TIMEOUT, is_pinned);
        id
    }

    /// The id of the pin of `www`, if the content has no other pin.
    fn id_of_only_pin(&self, content: &Content) -> Option<String> {
        let page = self.client(Caller::Operator).request(&content.fill("GET /page/pins?search=$ROOT"), None).done();
        let [pin] = page[0]["pins"].as_array().unwrap().as_slice() else { return None };
        (pin["reference"] == "www").then(|| pin["id"].as_str().unwrap().to_owned())
    }
}

impl Content {
    fn fill(&self, template: &str) -> String {
        let with_cids = template.replace("$ROOT", &self.root).replace("$LEAF", &self.leaf);
        with_cids.replace("$OTHER", &self.other).replace("$ID", &self.id).replace("$TEXT", &self.text)
    }
}

/// The command line has no tokens, so it runs only as the operator and for the tenant.
fn applies(front: Front, caller: Caller) -> bool {
    front != Front::CommandLine || matches!(caller, Caller::Operator | Caller::Tenant)
}

/// Sends one HTTP request. Unlike [`HttpClient`], it keeps the start of a response that the node aborts.
fn exchange(server: SocketAddr, token: Option<&str>, request: &str) -> Response {
    let (line, body) = request.split_once(" <- ").unwrap_or((request, ""));
    let (body, header) = body.split_at(body.find(" | ").unwrap_or(body.len()));
    let authorization = token.map(|token| format!(" | Authorization: Bearer {token}")).unwrap_or_default();
    let head = reply::request_head(server, &format!("{line}{header}{authorization}"), body.len());
    let mut stream = reply::connect(server, TEST_TIMEOUT).unwrap();
    stream.write_all(format!("{head}{body}").as_bytes()).unwrap();
    let mut received = Vec::new();
    if let Err(error) = stream.read_to_end(&mut received) {
        assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{request}");
    }
    match Reply::read(received.as_slice(), line) {
        Ok(reply) => {
            let is_success = (200..300).contains(&reply.status) && !reply.has_trailers;
            Response { status: Some(reply.status), is_success, text: reply.text() }
        }
        Err(_) => Response { status: None, is_success: false, text: String::from_utf8_lossy(&received).into_owned() },
    }
}

/// A name that the node doesn't serve. It is only a header: the request still goes to the test's node.
const FOREIGN_HOST: &str = " | Host: foreign.example";

/// Long enough to be stored in a segment, where [`damage`] finds it.
const LOST_BYTES: usize = 100_000;
