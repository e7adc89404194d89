//! The server and the node of a case.

use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result};
use xtask::live::daemon::Daemon;
use xtask::live::programs::Programs;
use xtask::live::wait;

use crate::bench::stage::Stage;
use crate::bench::timed::seconds_and_mib;
use crate::proxy::Counts;
use crate::s3::content::{Content, blocks};
use crate::s3::single_node::{LOCAL_MIB_MIN, SingleNode};
use crate::s3::server::{Kind, Server};

pub(crate) struct Rig {
    pub(crate) stage: Stage,
    pub(crate) server: Server,
    /// Formed, and not started.
    pub(crate) lone: SingleNode,
    pub(crate) content: Content,
}

impl Rig {
    pub(crate) fn new(programs: &Programs, server: Kind, folder: &Path) -> Result<Self> {
        fs::create_dir(folder).with_context(|| format!("can't create {}", folder.display()))?;
        let server = Server::start(server, &folder.join("server"))?;
        let lone = SingleNode::at(&programs.blockraft, folder.join("first"), &server.proxy)?;
        lone.init()?;
        Ok(Self { stage: Stage::new(programs.clone(), folder), server, lone, content: Content::new(0) })
    }

    /// A further node, not formed yet.
    pub(crate) fn second(&self) -> Result<SingleNode> {
        SingleNode::at(&self.stage.programs.blockraft, self.stage.folder().join("second"), &self.server.proxy)
    }

    /// Starts the node with the smallest room, and attaches the bucket.
    pub(crate) fn attached(&self) -> Result<Daemon> {
        let node = self.lone.serve(Some(LOCAL_MIB_MIN))?;
        self.lone.tenant.attach().map(|()| node)
    }

    /// Pushes all leaves off the disk of that node, and restarts it with room for three times `mib`.
    pub(crate) fn cool(&self, node: Daemon, mib: u64) -> Result<Daemon> {
        self.lone.tenant.add(&self.content, BALLAST..BALLAST + blocks(LOCAL_MIB_MIN))?;
        checkpoint(&self.lone)?;
        node.stop()?;
        self.lone.serve(Some(3 * (mib + LOCAL_MIB_MIN)))
    }

    /// The traffic so far, once it has paused. So requests that outlast their cause count too.
    pub(crate) fn settled(&self) -> Result<Counts> {
        let counts = wait::until(Duration::from_secs(120), || {
            let before = self.server.proxy.counts();
            wait::pause(Duration::from_millis(500));
            (self.server.proxy.counts() == before).then_some(before)
        });
        counts.context("the requests to the bucket don't end")
    }

    /// The last warnings and errors of the nodes.
    pub(crate) fn warnings(&self) -> String {
        let read = |name| fs::read_to_string(self.stage.folder().join(name)).unwrap_or_default();
        let log = ["first.log", "second.log"].map(read).concat();
        let lines: Vec<&str> = log.lines().filter(|line| !line.contains("INFO")).collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}

/// Also packs all blocks, which may take long.
pub(crate) fn checkpoint(lone: &SingleNode) -> Result<()> {
    seconds_and_mib(lone.tenant.command("bucket checkpoint").stdout(Stdio::null())).map(drop)
}

/// The number of the ballast's first block.
const BALLAST: u64 = 1 << 32;
