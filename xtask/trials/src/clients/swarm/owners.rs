//! Two Kubos use the pinning service as two owners, and one clears its list.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};

use crate::clients::kubo::output;
use crate::clients::swarm::content;
use crate::clients::swarm::peer::{Peer, Role};
use crate::clients::swarm::plan::{Control, PATIENCE, Plan};
use crate::clients::swarm::scene::{LOOPBACK, Scene};
use crate::clients::swarm::steps::Steps;

pub(crate) fn check(plan: &Plan<'_>, steps: &mut Steps<'_>) -> Result<()> {
    let scene = Scene::open(plan, LOOPBACK, "")?;
    steps.run("one of two owners clears its list", ("two Kubos", 0), || clear_one_list(plan, &scene));
    scene.close()
}

fn clear_one_list(plan: &Plan<'_>, scene: &Scene) -> Result<()> {
    let (ann, bob) = (User::start(plan, scene, "ann", 0)?, User::start(plan, scene, "bob", 1)?);
    let (common, node) = (content::random(FILE_BYTES)?, scene.nodes[2]);
    let anns = [ann.pin(common.clone())?, ann.pin(content::random(FILE_BYTES)?)?];
    let bobs = [bob.pin(common)?, bob.pin(content::random(FILE_BYTES)?)?];
    let digests = bobs.iter().map(|cid| bob.peer.digest(&format!("cat {cid}"))).collect::<Result<Vec<_>>>()?;
    let leaf = content::links(ann.peer.rpc, &anns[1], "")?.pop().context("the file has one block")?;
    // From here on, only the cluster has the files.
    [&ann, &bob].iter().try_for_each(|user| user.peer.ipfs(&["repo", "gc"]).map(drop))?;
    let outlasts_collection = || {
        scene.stage.members.blockraft(["gc", "--remove"])?;
        node.call("repo/stat", &[])?;
        anyhow::Ok(String::from_utf8(node.call("refs/local", &[])?)?.contains(&leaf))
    };
    ensure!(outlasts_collection()?, "a pinned file was collected");

    let before = ann.list()?;
    ann.remote(&["rm", "--force"])?;
    ensure!(!outlasts_collection()?, "the file of the cleared list stays");
    for (cid, digest) in bobs.iter().zip(digests) {
        let cat = format!("\"$IPFS\" --api=\"$API\" --api-auth=bearer:{} {} cat {cid}", bob.token, time_limit());
        let read = output(bob.peer.kubo.bash(node.0, &format!("set -o pipefail; {cat} | sha256sum")));
        ensure!(read.context("the other owner's file is lost")?.starts_with(&digest), "{cid} has other bytes");
    }
    let (lists, expected) = ([before, ann.list()?, bob.list()?], [anns.into(), BTreeSet::new(), bobs.into()]);
    ensure!(lists == expected, "the lists are {lists:?}, not {expected:?}");
    Ok(())
}

/// A Kubo with a token for the pinning service of one node.
struct User {
    peer: Peer,
    token: String,
}

impl User {
    fn start(plan: &Plan<'_>, scene: &Scene, name: &str, place: usize) -> Result<Self> {
        let rights = if plan.plants(Control::NoOwners) { ["--scope", "pin"] } else { ["--owner", name] };
        let line = ["token", "add", name, "--quota", "10MiB"].into_iter().chain(rights);
        let (token, peer) = (scene.stage.members.blockraft(line)?.trim().to_owned(), scene.peer(Role::Direct)?);
        peer.ipfs(&["pin", "remote", "service", "add", "cluster", &scene.stage.api(place)?, &token])?;
        Ok(Self { peer, token })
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
    format!("--timeout={}s", PATIENCE.as_secs())
}

const FILE_BYTES: usize = 1_200_000;
