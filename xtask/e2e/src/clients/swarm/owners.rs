//! Kubo as the client of owners: one of two clears its pin list, and one works close to its quota.

use std::collections::BTreeSet;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{fs, thread};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xtask::live::members::{Members, NODES};
use xtask::live::reply::Reply;
use xtask::live::wait;

use crate::clients::kubo::output;
use crate::clients::rpc::Rpc;
use crate::clients::swarm::content;
use crate::clients::swarm::fixture::{LOOPBACK, SwarmFixture};
use crate::clients::swarm::peer::{Peer, Role};
use crate::clients::swarm::plan::{Control, Plan, TIMEOUT};
use crate::clients::swarm::steps::Steps;

pub(crate) fn check(plan: &Plan<'_>, steps: &mut Steps<'_>) -> Result<()> {
    let fixture = SwarmFixture::open(plan, LOOPBACK, "")?;
    steps.run("one of two owners clears its list", ("two Kubos", 0), || clear_one_list(plan, &fixture));
    fixture.close()?;
    steps.run("an owner at 90 % of its quota", ("Kubo", 0), || nearly_full(plan));
    Ok(())
}

fn clear_one_list(plan: &Plan<'_>, fixture: &SwarmFixture) -> Result<()> {
    let ann = User::start(plan, fixture, "ann", 0)?;
    let bob = User::start(plan, fixture, "bob", 1)?;
    let common = content::random(FILE_BYTES)?;
    let node = fixture.nodes[2];
    let anns = [ann.pin(common.clone())?, ann.pin(content::random(FILE_BYTES)?)?];
    let bobs = [bob.pin(common)?, bob.pin(content::random(FILE_BYTES)?)?];
    let digests = bobs.iter().map(|cid| bob.peer.digest(&format!("cat {cid}"))).collect::<Result<Vec<_>>>()?;
    let leaf = content::links(ann.peer.rpc, &anns[1], "")?.pop().context("the file has one block")?;
    // From here on, only the cluster has the files.
    [&ann, &bob].iter().try_for_each(|user| user.peer.ipfs(&["repo", "gc"]).map(drop))?;
    let token = fixture.members.blockraft(["token", "add", "operator", "--scope", "read"])?;
    let call = |command: &str| node.call(&format!("{command} | Authorization: Bearer {}", token.trim()), &[]);
    let outlasts_gc = || {
        fixture.members.blockraft(["gc", "--remove"])?;
        call("repo/stat")?;
        anyhow::Ok(String::from_utf8(call("refs/local")?)?.contains(&leaf))
    };
    ensure!(outlasts_gc()?, "a pinned file was collected");

    let before = ann.list()?;
    ann.remote(&["rm", "--force"])?;
    ensure!(!outlasts_gc()?, "the file of the cleared list stays");
    for (cid, digest) in bobs.iter().zip(digests) {
        let cat = format!("\"$IPFS\" --api=\"$API\" --api-auth=bearer:{} {} cat {cid}", bob.token, time_limit());
        let read = output(bob.peer.kubo.bash(node.0, &format!("set -o pipefail; {cat} | sha256sum")));
        ensure!(read.context("the other owner's file is lost")?.starts_with(&digest), "{cid} has other bytes");
    }
    let lists = [before, ann.list()?, bob.list()?];
    let expected = [anns.into(), BTreeSet::new(), bobs.into()];
    ensure!(lists == expected, "the lists are {lists:?}, not {expected:?}");
    Ok(())
}

/// An owner renews all pins, has an upload refused, and uploads a small file. Its public pin stays public throughout.
fn nearly_full(plan: &Plan<'_>) -> Result<()> {
    // Without this setting, the gateway would serve nothing without a token.
    let members = Members::open(plan.programs, &plan.dir.join("defaults"), "http_public_shared = true\n")?;
    let token = members.blockraft("token add cat --owner cat --share --quota 10MiB".split(' '))?;
    let user = User::at(Peer::start(&plan.dir.join("kubo-cat"), Role::Direct)?, &members.api(0)?, &token)?;
    let node = Rpc(members.api_address(0)?);
    let file = plan.dir.join("upload");
    let add = |bytes: usize, option: &str| {
        fs::write(&file, content::random(bytes)?)?;
        let auth = format!("--api-auth=bearer:{}", user.token);
        user.peer.ipfs_at(node, &[&auth, "add", "-Q", option, &file.to_string_lossy()])
    };
    let pin = |name: &str| {
        let cid = add(3 << 20, "--pin=false")?;
        user.remote(&["add", "--name", name, &cid]).map(|_| cid)
    };
    let roots = [pin("public/site")?, pin("photos")?, pin("mail")?];
    let gateways = (0..NODES).map(|index| members.gateway_address(index)).collect::<Result<Vec<_>>>()?;
    let expect = |cid: &str, expected: u16| {
        gateways.iter().try_for_each(|gateway| {
            let status = Reply::fetch(*gateway, &format!("GET /ipfs/{cid}"))?.status;
            ensure!(status == expected, "{gateway} returns {status} for {cid}, not {expected}");
            anyhow::Ok(())
        })
    };
    let links = user.peer.ipfs_at(node, &[&format!("--api-auth=bearer:{}", user.token), "refs", &roots[0]])?;
    let leaf = links.lines().last().context("the file has one block")?.to_owned();
    wait::until(TIMEOUT, || expect(&leaf, 200).ok()).context("the public pin isn't served")?;
    expect(&roots[1], 401)?;

    let work = || {
        user.renew_all(node)?;
        ensure!(user.list()? == BTreeSet::from(roots.clone()), "a renewal changed the pin list");
        // With small blocks, the first batches fit and are charged.
        let refusal = add(2 << 20, "--chunker=size-1024").err().context("the quota doesn't hold")?;
        ensure!(format!("{refusal:#}").contains("quota"), "the refusal names another cause: {refusal:#}");
        add(900 << 10, "--pin=true").context("a small file after the refusal")
    };
    thread::scope(|scope| {
        let (working, ended) = mpsc::channel::<()>();
        let read = || expect(&leaf, 200);
        let reader = scope.spawn(move || {
            while ended.recv_timeout(Duration::from_millis(2)) == Err(RecvTimeoutError::Timeout) {
                read()?;
            }
            read()
        });
        let worked = work();
        drop(working);
        worked.and(reader.join().ok().context("the reader panicked")?)
    })?;
    expect(&roots[0], 200)
}

/// A Kubo with a token for the pinning service of one node.
struct User {
    peer: Peer,
    token: String,
}

impl User {
    fn start(plan: &Plan<'_>, fixture: &SwarmFixture, name: &str, index: usize) -> Result<Self> {
        let rights = if plan.injects(Control::NoOwners) { ["--scope", "pin"] } else { ["--owner", name] };
        let line = ["token", "add", name, "--quota", "10MiB"].into_iter().chain(rights);
        Self::at(fixture.peer(Role::Direct)?, &fixture.members.api(index)?, &fixture.members.blockraft(line)?)
    }

    fn at(peer: Peer, service: &str, token: &str) -> Result<Self> {
        let token = token.trim().to_owned();
        peer.ipfs(&["pin", "remote", "service", "add", "cluster", service, &token])?;
        Ok(Self { peer, token })
    }

    /// Sets and then extends the expiry of each pin. Kubo has no command that replaces a pin request.
    fn renew_all(&self, node: Rpc) -> Result<()> {
        let send = |line: &str, body: &str| {
            let request = format!("{line} | Authorization: Bearer {}", self.token);
            let reply = Reply::send(node.0, &request, body.as_bytes(), TIMEOUT)?;
            ensure!(reply.status < 300, "{line}: {} {}", reply.status, reply.text());
            anyhow::Ok(serde_json::from_slice::<Value>(&reply.body)?)
        };
        for expiry in ["2100-01-01T00:00:00Z", "2200-01-01T00:00:00Z"] {
            for old in send("GET /pins", "")?["results"].as_array().context("no pin list")? {
                let id = old["requestid"].as_str().unwrap_or_default();
                let mut pin = old["pin"].clone();
                pin["meta"] = json!({ "blockraft.expires": expiry });
                let new = send(&format!("POST /pins/{id}"), &pin.to_string())?;
                ensure!(new["status"] == "pinned" && new["pin"]["meta"] == pin["meta"], "not renewed: {new}");
            }
        }
        Ok(())
    }

    /// Lets the cluster fetch a file. All pins have the same name.
    fn pin(&self, bytes: Vec<u8>) -> Result<String> {
        let cid = self.peer.rpc.hash("add?cid-version=1&pin=false", &[("file".to_owned(), bytes)])?;
        self.remote(&["add", "--name=backup", &cid])?;
        Ok(cid)
    }

    fn list(&self) -> Result<BTreeSet<String>> {
        Ok(self.remote(&["ls"])?.lines().filter_map(|line| line.split_whitespace().next()).map(String::from).collect())
    }

    fn remote(&self, arguments: &[&str]) -> Result<String> {
        self.peer.ipfs(&[&["pin", "remote"], arguments, &["--service=cluster", &time_limit()]].concat())
    }
}

fn time_limit() -> String {
    format!("--timeout={}s", TIMEOUT.as_secs())
}

const FILE_BYTES: usize = 1_200_000;
