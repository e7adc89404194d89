//! Members with little memory and little disk space.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xtask::live::wait;

use crate::containers::engine;
use crate::containers::project::Project;
use crate::containers::{procedures, writes};

/// Sends `node-2`, which is limited to 1 GiB, more concurrent transfers than its memory could buffer.
pub(crate) fn transfer(project: &mut Project) -> Result<()> {
    let token = project.run("docker compose exec node-1 blockraft token add transfers --scope write")?;
    let token = token.trim();
    let metrics = project.run(&format!(
        "docker compose exec node-2 curl --fail --silent --oauth2-bearer {token} http://127.0.0.1:5001/metrics"
    ))?;
    let budget = metrics.lines().find_map(|line| line.strip_prefix("blockraft_transfer_memory_limit_bytes "));
    ensure!(budget == Some("134217728"), "node-2 has a transfer budget of {budget:?} bytes instead of 128 MiB");
    writes::during(project, |project, _| {
        let mut client = project.shell(r#"docker compose run --rm -T --entrypoint sh node-1 -ec "$SCRIPT""#);
        let (cids, _) = engine::finish(client.env("SCRIPT", format!("token={token}{TRANSFER}")), "the transfers")?;
        project.acknowledged.extend(cids.lines().map(str::to_owned));
        project.pinned.extend(cids.lines().filter(|cid| cid.starts_with("bafy")).map(str::to_owned));
        let peak = project.run("docker compose exec node-2 grep VmHWM /proc/1/status")?;
        println!("node-2 peaked at {}", peak.trim_start_matches("VmHWM:").trim());
        Ok(())
    })
    .map(drop)
}

/// Gives `node-3` a small volume. The client's writes fill it up to the reserve, and another file then takes the rest.
/// The member must catch up by itself once there is free space again.
pub(crate) fn fill_volume(project: &mut Project) -> Result<()> {
    let options = r#"{type: tmpfs, device: tmpfs, o: "size=1g,uid=10001,gid=10001,mode=700"}"#;
    project.edit("  node-3:\n\n", &format!("  node-3:\n    driver_opts: {options}\n\n"))?;
    procedures::replace(project)?;
    // A tmpfs keeps its files only while a container has it mounted.
    project.run("docker compose run --detach --name $RUN-filler --entrypoint sleep node-3 infinity")?;
    let fill = |project: &Project, script: &str| project.run(&format!("docker exec $RUN-filler sh -ec '{script}'"));
    writes::all_succeed(project, |project, writer| {
        fill(project, "fallocate --length $(($(df --output=avail -k /data | tail -1) - 513 * 1024))KiB /data/filler")?;
        wait::until(TIMEOUT, || is_full(project).then_some(())).context("node-3 doesn't report a full disk")?;
        writer.wait_for_progress()?;
        fill(project, r#"cat /dev/zero 2>&1 >> /data/filler | grep "No space left""#)?;
        // The log needs a new page of the volume after a few writes.
        (0..4).try_for_each(|_| writer.wait_for_progress())?;
        fill(project, "rm /data/filler")?;
        project.wait_until_healthy()
    })
}

fn is_full(project: &Project) -> bool {
    let status = project.run("docker compose exec node-1 blockraft status --json").unwrap_or_default();
    let mut nodes = status.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    nodes.any(|node| node["name"] == "node-3" && node["health"]["store"] == "full")
}

/// 96 downloads of 16 MiB and 32 uploads of 2 MiB at once. Prints the CIDs of the uploaded blocks.
const TRANSFER: &str = r#"
    cd /tmp
    upload() { curl --fail --silent --show-error --oauth2-bearer "$token" --form "file=@$1" "http://node-2:5001/api/v0/add?cid-version=1" > "$1.json"; }
    download() { curl --fail --silent --show-error --oauth2-bearer "$token" "http://node-2:8080/ipfs/$root" | cmp - large >&2; }
    head -c 16M /dev/urandom > large
    upload large
    root=$(blockraft add --only-hash --quiet large)
    for number in $(seq 32); do head -c 2M /dev/urandom > "small-$number"; done
    for number in $(seq 32); do
        upload "small-$number" & jobs="$jobs $!"
        for _ in 1 2 3; do download & jobs="$jobs $!"; done
    done
    for job in $jobs; do wait "$job"; done
    for upload in *.json; do
        root=$(grep -o 'bafy[a-z0-9]*' "$upload")
        echo "$root"
        blockraft dag get "$root" | grep -o 'bafk[a-z0-9]*'
    done
"#;

const TIMEOUT: Duration = Duration::from_secs(180);
