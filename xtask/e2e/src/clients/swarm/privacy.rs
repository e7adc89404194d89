//! Nodes open no socket by default, hide private and denied blocks, and dial only allowed ranges.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xtask::live::members::{Members, NODES};
use xtask::live::wait;

use crate::clients::rpc::Rpc;
use crate::clients::swarm::content;
use crate::clients::swarm::fixture::{LOOPBACK, SwarmFixture};
use crate::clients::swarm::peer::{Peer, Role};
use crate::clients::swarm::pin_requests::{remote_add, request_pin};
use crate::clients::swarm::plan::{Control, Plan, TIMEOUT};
use crate::clients::swarm::sockets::{self, Socket};
use crate::clients::swarm::steps::Steps;

pub(crate) fn check(plan: &Plan<'_>, steps: &mut Steps<'_>) -> Result<()> {
    let outside = Peer::start(&plan.dir.join("outside"), Role::Outside)?;
    steps.run("no new socket by default", ("/pins", 0), || by_default(plan, &outside));

    let denied = [content::random(100)?, content::random(100)?];
    let mut rules = String::new();
    for bytes in denied.iter().filter(|_| !plan.injects(Control::ShareAll)) {
        rules += &format!("/ipfs/{}\n", content::cid_of(outside.rpc, bytes.clone())?);
    }
    let list = plan.dir.join("denied.txt");
    fs::write(&list, rules)?;
    let allowed = if plan.injects(Control::AllowAll) { LOOPBACK } else { "127.0.0.1/32" };
    let fixture = SwarmFixture::open(plan, allowed, &format!("http_denylist = {list:?}\n"))?;

    let (hidden, shared) = store(fixture.nodes[0], denied)?;
    steps.run("only shared blocks are announced", ("Kubo", 0), || {
        shared.iter().try_for_each(|cid| fixture.until_announced(&fixture.bootstrap, cid, TIMEOUT))?;
        for (kind, cid) in &hidden {
            ensure!(fixture.bootstrap.providers(cid)?.is_empty(), "{kind} was announced");
        }
        Ok(())
    });
    steps.run("private and denied look absent", ("Kubo", 0), || look_absent(&fixture, &hidden, &shared));
    steps.run("only allowed ranges are dialled", ("/pins", 0), || {
        let allowed = DecoyOrigin::at(Ipv4Addr::LOCALHOST, &outside)?;
        let refused = DecoyOrigin::at(OUTSIDE, &outside)?;
        let origins = [refused.address.clone(), allowed.address.clone()];
        request_pin(fixture.nodes[0], &content::unobtainable(outside.rpc)?, &origins)?;
        ensure!(allowed.is_dialled(TIMEOUT), "the origin in the allowed range got no connection");
        ensure!(!refused.is_dialled(QUIET), "the origin outside of the allowed range got a connection");
        Ok(())
    });
    steps.run("a refused origin dials the delegate", ("Kubo", 1), || {
        let limit = format!("--timeout={}s", TIMEOUT.as_secs());
        remote_add(&outside, fixture.nodes[1], &content::chain(outside.rpc, 3)?, &[&limit])
    });
    fixture.close()
}

/// Each node has its HTTP ports and one for the other nodes, also after a pin request with an origin.
fn by_default(plan: &Plan<'_>, kubo: &Peer) -> Result<()> {
    let members = Members::open_each(plan.programs, &plan.dir.join("default"), NODES, |spare| {
        let listening = format!("swarm_fetch = true\nswarm_listen = \"{spare}\"\n");
        if plan.injects(Control::Listening) { listening } else { String::new() }
    })?;
    let decoy = DecoyOrigin::at(Ipv4Addr::LOCALHOST, kubo)?;
    request_pin(Rpc(members.api_address(0)?), &content::unobtainable(kubo.rpc)?, std::slice::from_ref(&decoy.address))?;
    ensure!(!decoy.is_dialled(QUIET), "the origin got a connection");
    for (index, id) in members.ids().into_iter().enumerate() {
        let http = [members.api_address(index)?, members.gateway_address(index)?].map(|at| Socket::Tcp(at.port()));
        let mut found = sockets::of(id.context("a node doesn't run")?)?;
        ensure!(http.iter().all(|socket| found.contains(socket)), "the HTTP ports aren't among {found:?}");
        found.retain(|socket| !http.contains(socket));
        ensure!(matches!(found[..], [Socket::Udp(_)]), "beside HTTP, node {} has {found:?}", index + 1);
    }
    Ok(())
}

/// Blocks that peers mustn't get, each with its description.
type Hidden = Vec<(&'static str, String)>;

/// Stores the hidden blocks, and then shared ones. Announcements of the hidden blocks would come first.
fn store(node: Rpc, [denied_root, denied_file]: [Vec<u8>; 2]) -> Result<(Hidden, Vec<String>)> {
    let pin = |cid: &str, name: &str| node.call(&format!("pin/add?arg={cid}&name={name}"), &[]);
    let loose = content::block(node, 100)?;
    let private = content::block(node, 100)?;
    pin(&private, "private/public/block")?;
    let root = content::put(node, denied_root)?;
    pin(&root, "public/denied")?;
    let files = [("a".to_owned(), denied_file), ("b".to_owned(), content::random(100)?)];
    let dir = node.hash("add?pin=false&cid-version=1&wrap-with-directory=true", &files)?;
    pin(&dir, "public/folder")?;
    let [file, sibling] = <[String; 2]>::try_from(content::links(node, &dir, "")?).ok().context("no two files")?;
    let hidden = vec![
        ("a block without a pin", loose),
        ("a block of a private pin", private),
        ("a denied root", root),
        ("a denied file in a shared folder", file),
    ];
    Ok((hidden, vec![dir, sibling]))
}

/// A Kubo that asks all nodes gets the shared blocks, one before and one after the others.
fn look_absent(fixture: &SwarmFixture, hidden: &Hidden, shared: &[String]) -> Result<()> {
    let reader = fixture.peer(Role::Direct)?;
    fixture.addresses.iter().try_for_each(|address| reader.connect(address))?;
    let get = |cid: &str, limit| reader.gets(cid, limit);
    ensure!(get(&shared[0], TIMEOUT)?, "a shared folder looks absent");
    let given = std::thread::scope(|scope| {
        let asked: Vec<_> = hidden.iter().map(|(kind, cid)| (*kind, scope.spawn(|| get(cid, QUIET)))).collect();
        let mut given = Vec::new();
        for (kind, thread) in asked {
            given.extend(thread.join().ok().context("a reader panicked")??.then_some(kind));
        }
        anyhow::Ok(given)
    })?;
    ensure!(given.is_empty(), "Kubo got {}", given.join(", "));
    ensure!(get(&shared[1], TIMEOUT)?, "a shared file looks absent");
    Ok(())
}

/// A listener of this process that poses as an origin.
struct DecoyOrigin {
    listener: TcpListener,
    address: String,
}

impl DecoyOrigin {
    /// `kubo` makes the peer id.
    fn at(ip: Ipv4Addr, kubo: &Peer) -> Result<Self> {
        let listener = TcpListener::bind((ip, 0))?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        let address = format!("/ip4/{ip}/tcp/{port}/p2p/{}", kubo.new_id(&format!("bait-{ip}-{port}"))?);
        Ok(Self { listener, address })
    }

    fn is_dialled(&self, limit: Duration) -> bool {
        wait::until(limit, || self.listener.accept().ok()).is_some()
    }
}

const OUTSIDE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

/// How long something mustn't happen.
pub(crate) const QUIET: Duration = Duration::from_secs(2);
