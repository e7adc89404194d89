//! Checks a node's metrics and the alert rules with Prometheus's `promtool`.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xtask::live::reply::Reply;
use xtask::process;
use xtask::workspace::Workspace;

/// Runs all three checks, even if one fails. The metrics are saved in `directory`.
pub(crate) fn check(workspace: &Workspace, promtool: &Path, api: SocketAddr, directory: &Path) -> Result<()> {
    let reply = Reply::send(api, "GET /metrics", &[], TIMEOUT)?;
    ensure!(reply.status == 200, "/metrics responded with {}: {}", reply.status, reply.text());
    let metrics = directory.join("metrics.txt");
    fs::write(&metrics, &reply.body).context("can't save the metrics")?;
    let mut failures = Vec::new();
    for arguments in ["check metrics", "check rules alerts.yml", "test rules alerts.test.yml"] {
        let mut command = Command::new(promtool);
        command.current_dir(workspace.root().join(RULES)).args(arguments.split(' ')).stdin(File::open(&metrics)?);
        let (status, output, errors) = process::outcome(&mut command, TIMEOUT)?;
        // Some warnings about metrics don't change the exit status.
        if !status.success() || !errors.trim().is_empty() {
            failures.push(format!("promtool {arguments} ({status}):\n{output}{errors}"));
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

const RULES: &str = "deploy/monitoring";
const TIMEOUT: Duration = Duration::from_secs(120);
