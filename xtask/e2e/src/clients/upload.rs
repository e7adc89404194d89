//! An upload by Kubo's command line through a follower, while the leader is killed. No call is repeated.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use xtask::live::members::{Members, NodeRoles};

use crate::clients::kubo::{Kubo, output};
use crate::clients::sample::{ADD, Sample};
use crate::proxy::Proxy;

/// Uploads `sample`, and reads the bytes from the third node into `copy`. The moment of the kill varies with `round`.
pub(crate) fn check(
    members: &mut Members,
    mut cast: NodeRoles,
    kubo: &Kubo,
    sample: &Sample,
    round: u32,
    copy: &Path,
) -> Result<()> {
    let percent = 30 + u64::from(round) * 37 % 60;
    // The leader may have changed. The look for the leader stops the upload, and so comes well before the kill.
    let [look_at, kill_at] = [percent - 25, percent].map(|percent| sample.bytes / 100 * percent);
    let api = members.api_address(cast.own)?;
    let mut sent = 0;
    let mut looked = None;
    let mut is_killed = false;
    let count = |bytes| {
        sent += bytes;
        if look_at <= sent && looked.is_none() {
            looked = Some(members.cast_with_follower(cast.own).map(|now| cast = now));
        }
        if kill_at <= sent && !is_killed {
            members.kill(cast.leader);
            is_killed = true;
        }
    };
    let added = Proxy::observe_upload(api, count, |address| {
        let mut add = kubo.client_of(address);
        add.args(ADD).arg(&sample.path);
        output(add)
    });
    looked.transpose()?;
    let cid = added.with_context(|| format!("`ipfs add` failed, with the kill at {percent} %"))?;
    ensure!(is_killed, "the upload ended before the kill");
    ensure!(cid == sample.cid, "the root is {cid}, and Kubo's own is {}", sample.cid);

    let other = members.api_address(cast.other)?;
    let mut pins = kubo.client_of(other);
    pins.args(["pin", "ls", "--type=recursive", &cid]);
    output(pins).context("the root has no pin")?;
    let mut get = kubo.client_of(other);
    get.args(["get", "--progress=false", &cid, "--output"]).arg(copy);
    output(get).context("`ipfs get` failed")?;
    let mut diff = Command::new("diff");
    diff.args(["--recursive", "--brief", "--no-dereference"]).arg(&sample.path).arg(copy);
    output(diff).context("another node returns other bytes")?;
    let fallen = members.fallen();
    ensure!(fallen.is_empty(), "{}", fallen.join("\n"));
    Ok(())
}
