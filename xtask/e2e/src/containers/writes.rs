//! A native client that writes from its own container, and the check that every member has its blocks.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use xtask::live::daemon::Daemon;
use xtask::live::wait;

use crate::containers::project::{MEMBERS, Project};

/// The running client.
pub(crate) struct Writer {
    log: PathBuf,
}

impl Writer {
    /// Waits until the cluster has acknowledged several more blocks.
    pub(crate) fn wait_for_progress(&self) -> Result<()> {
        let goal = self.acknowledged()?.len() + 8;
        wait::until(TIMEOUT, || self.acknowledged().ok().filter(|cids| goal <= cids.len()).map(drop))
            .with_context(|| format!("writes make no progress; see {}", self.log.display()))
    }

    fn acknowledged(&self) -> Result<Vec<String>> {
        let log = fs::read_to_string(&self.log)?;
        let puts = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let stored = puts.filter(|put| put["outcome"] == "created" || put["outcome"] == "already_present");
        Ok(stored.filter_map(|put| put["cid"].as_str().map(str::to_owned)).collect())
    }
}

/// Writes before, during and after `action`. Returns the number of `put` commands that failed.
pub(crate) fn during(project: &mut Project, action: impl FnOnce(&mut Project, &Writer) -> Result<()>) -> Result<usize> {
    let writer = Writer { log: project.engine.directory.join("writer.log") };
    let start = r#"exec docker compose run --rm -T --name "$RUN-writer" --entrypoint sh node-1 -c "$SCRIPT""#;
    let mut client = Daemon::start(project.shell(start).env("SCRIPT", WRITE), &writer.log)?;
    writer.wait_for_progress()?;
    action(project, &writer)?;
    writer.wait_for_progress()?;
    // The container may be gone before `exec` returns, so the client's own exit decides.
    let signalled = project.run("docker exec $RUN-writer touch /tmp/stop");
    let status = wait::until(TIMEOUT, || client.ended());
    ensure!(status.is_some_and(|status| status.success()), "the client ended with {status:?} after {signalled:?}");
    let cids = writer.acknowledged()?;
    let failed = fs::read_to_string(&writer.log)?.matches("put-failed").count();
    println!("{} blocks were acknowledged, and {failed} puts failed", cids.len());
    project.acknowledged.extend(cids);
    Ok(failed)
}

/// As [`during`], and no write may fail.
pub(crate) fn all_succeed(
    project: &mut Project,
    action: impl FnOnce(&mut Project, &Writer) -> Result<()>,
) -> Result<()> {
    ensure!(during(project, action)? == 0, "a write failed; see writer.log");
    Ok(())
}

/// Reads every acknowledged block through each member, and looks for every pin. `get` verifies the bytes. It would also
/// repair a member's copy unnoticed, so a scrub checks the disks first.
pub(crate) fn read_back(project: &Project) -> Result<()> {
    project.wait_until_healthy()?;
    let scrub = project.run("docker compose exec node-1 blockraft scrub --json")?;
    let reports = scrub.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let intact = reports.filter(|report| report["repaired"] == 0).count();
    ensure!(intact == MEMBERS.len(), "a member needed repairs:\n{scrub}");
    let pins = project.run("docker compose exec node-1 blockraft pin ls --quiet")?;
    if let Some(root) = project.pinned.iter().find(|root| !pins.contains(*root)) {
        bail!("the pin of {root} is lost");
    }
    fs::write(project.engine.directory.join("cids"), project.acknowledged.join("\n"))?;
    for member in MEMBERS {
        let get = format!("xargs blockraft get --node {member} --consistency linearizable");
        project.run(&format!("docker compose exec -T {member} {get} < ../cids > /dev/null"))?;
    }
    Ok(())
}

/// Each put has a block that travels as a payload, and one that is inlined in the log. The pause limits the rate.
const WRITE: &str = "until [ -e /tmp/stop ]; do
    head -c 66000 /dev/urandom | blockraft put --json --chunk 64KiB || echo put-failed
    sleep 0.1
done";

const TIMEOUT: Duration = Duration::from_secs(180);
