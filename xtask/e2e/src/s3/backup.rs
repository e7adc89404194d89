//! Backup and restore through a bucket, with the commands that a user types.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xtask::live::daemon::Daemon;
use xtask::live::ports::free_addresses;
use xtask::live::signal::isolated;
use xtask::process;

use crate::s3::server::{BUCKET, Server};

/// Backs up a single node twice, prunes, destroys the node, and reads a file from the restored node.
pub(crate) fn check(program: &Path, server: &Server, dir: &Path) -> Result<()> {
    let mut user = User { program, server, dir, client: None };
    let target = format!("s3://{BUCKET}/cluster");
    let addresses = free_addresses(2)?;
    let content = (0..300_000).map(|number| number.to_string()).collect::<Vec<_>>().join("\n");
    fs::create_dir(dir.join("files"))?;
    fs::write(dir.join("files/numbers"), &content)?;

    let node = user.serve(&format!("--data original --new --listen {}", addresses[0]))?;
    let root = user.run("add --quiet files")?;
    let create = format!("backup create {target}");
    user.run(&create)?;
    user.run(&create)?;
    user.fails(user.command(&create).env("AWS_SECRET_ACCESS_KEY", "mistyped"), "AWS_SECRET_ACCESS_KEY")?;
    user.fails(&mut user.command("backup ls s3://missing/cluster"), "the bucket doesn't exist")?;
    let both = user.backups(&target)?;
    ensure!(both.len() == 2, "expected two backups, found {both:?}");
    user.run(&format!("backup verify {target}"))?;
    user.run(&format!("backup prune {target} --keep-last 1"))?;
    let kept = user.backups(&target)?;
    ensure!(kept.len() == 1 && both.contains(&kept[0]), "expected one of {both:?}, found {kept:?}");

    drop(node);
    user.client = None;
    fs::remove_dir_all(dir.join("original"))?;
    user.run(&format!("backup restore {target} --data restored --address {}", addresses[1]))?;
    let _node = user.serve("--data restored")?;
    ensure!(user.run(&format!("cat {root}/numbers"))? == content, "the restored file differs");
    println!("ok: backup, verify, prune and restore");
    Ok(())
}

struct User<'a> {
    program: &'a Path,
    server: &'a Server,
    dir: &'a Path,
    /// The client directory of the running node.
    client: Option<String>,
}

impl User<'_> {
    fn command(&self, line: &str) -> Command {
        let mut command = isolated(self.program, self.dir);
        command.args(line.split(' ')).envs(self.server.variables());
        command.envs(self.client.iter().map(|client| ("BLOCKRAFT_CLIENT", client)));
        command
    }

    fn run(&self, line: &str) -> Result<String> {
        let mut lines = Vec::new();
        process::run_lines(&mut self.command(line), TIME_MAX, |line| lines.push(line.to_owned()))?;
        Ok(lines.join("\n"))
    }

    fn fails(&self, command: &mut Command, advice: &str) -> Result<()> {
        let (status, _, said) = process::outcome(command, TIME_MAX)?;
        ensure!(status.code() == Some(1) && said.contains(advice), "expected code 1 and {advice:?}; {status}: {said}");
        Ok(())
    }

    fn serve(&mut self, flags: &str) -> Result<Daemon> {
        let mut node = Daemon::start(&mut self.command(&format!("serve --json {flags}")), self.dir.join("node.log"))?;
        let client = node.until(|output| output.lines().find_map(|line| field(line, "client_dir")))?;
        self.client = Some(client.as_str().context("the node names no client folder")?.to_owned());
        Ok(node)
    }

    fn backups(&self, target: &str) -> Result<Vec<Value>> {
        let listing = self.run(&format!("backup ls {target} --json"))?;
        listing.lines().map(|line| field(line, "id").with_context(|| format!("no id in {line:?}"))).collect()
    }
}

fn field(line: &str, name: &str) -> Option<Value> {
    serde_json::from_str::<Value>(line).ok()?.get(name).cloned()
}

const TIME_MAX: Duration = Duration::from_secs(120);
