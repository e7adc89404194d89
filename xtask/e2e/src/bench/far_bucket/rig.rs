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
use crate::s3::server::{Kind, Server};
use crate::s3::single_node::{LOCAL_MIB_MIN, SingleNode};

pub(crate) struct Rig {
    pub(crate) stage: Stage,
    pub(crate) server: Server,
    /// Formed, and not started.
    pub(crate) single_node: SingleNode,
    pub(crate) content: Content,
}

impl Rig {
    pub(crate) fn new(programs: &Programs, server: Kind, dir: &Path) -> Result<Self> {
        fs::create_dir(dir).with_context(|| format!("can't create {}", dir.display()))?;
        let server = Server::start(server, &dir.join("server"))?;
        let single_node = SingleNode::at(&programs.blockraft, dir.join("first"), &server.proxy)?;
        single_node.init()?;
        Ok(Self { stage: Stage::new(programs.clone(), dir), server, single_node, content: Content::new(0) })
    }

    /// A further node, not formed yet.
    pub(crate) fn second(&self) -> Result<SingleNode> {
        SingleNode::at(&self.stage.programs.blockraft, self.stage.dir().join("second"), &self.server.proxy)
    }

    /// Starts the node with the smallest local capacity, and attaches the bucket.
    pub(crate) fn attached(&self) -> Result<Daemon> {
        let node = self.single_node.serve(Some(LOCAL_MIB_MIN))?;
        self.single_node.tenant.attach().map(|()| node)
    }

    /// Pushes all leaves off the disk of that node, and restarts it with capacity for three times `mib`.
    pub(crate) fn cool(&self, node: Daemon, mib: u64) -> Result<Daemon> {
        self.single_node.tenant.add(&self.content, BALLAST..BALLAST + blocks(LOCAL_MIB_MIN))?;
        checkpoint(&self.single_node)?;
        node.stop()?;
        self.single_node.serve(Some(3 * (mib + LOCAL_MIB_MIN)))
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
        let read = |name| fs::read_to_string(self.stage.dir().join(name)).unwrap_or_default();
        let log = ["first.log", "second.log"].map(read).concat();
        let lines: Vec<&str> = log.lines().filter(|line| !line.contains("INFO")).collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}

/// Also packs all blocks, which may take long.
pub(crate) fn checkpoint(single_node: &SingleNode) -> Result<()> {
    seconds_and_mib(single_node.tenant.command("bucket checkpoint").stdout(Stdio::null())).map(drop)
}

/// The number of the ballast's first block.
const BALLAST: u64 = 1 << 32;
