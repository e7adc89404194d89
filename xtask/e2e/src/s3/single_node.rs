//! A cluster of one node, with a gateway and the keys of a bucket.

use std::net::{SocketAddr, TcpStream};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Result, ensure};
use xtask::live::daemon::Daemon;
use xtask::live::ports::free_addresses;
use xtask::live::reply::{Reply, is_ready};
use xtask::process;

use crate::proxy::Proxy;
use crate::s3::content::Content;
use crate::s3::tenant::Tenant;

/// The directory of such a cluster.
pub(crate) struct SingleNode {
    pub(crate) tenant: Tenant,
    dir: PathBuf,
    /// The node, its RPC and its gateway.
    addresses: Vec<SocketAddr>,
}

impl SingleNode {
    /// The directory doesn't exist yet. The node and all commands reach the bucket through `proxy`.
    pub(crate) fn at(program: &Path, dir: PathBuf, proxy: &Proxy) -> Result<Self> {
        let client = dir.join("client");
        let bucket = Some(proxy.address());
        let tenant = Tenant { program: program.to_owned(), client, bucket };
        Ok(Self { tenant, dir, addresses: free_addresses(3)? })
    }

    pub(crate) fn init(&self) -> Result<()> {
        process::capture(&mut self.forming("init --nodes 1 --dir")).map(drop)
    }

    /// The command that makes the directory from a backup.
    pub(crate) fn restore(&self, arguments: &str) -> Command {
        self.forming(&format!("backup restore {arguments} --data"))
    }

    /// Starts the node, with or without `local_bytes`.
    pub(crate) fn serve(&self, local_mib: Option<u64>) -> Result<Daemon> {
        let api = self.addresses[1];
        let gateway = self.gateway();
        let mut settings = format!("http_api = \"{api}\"\nhttp_gateway = \"{gateway}\"\n");
        settings.extend(local_mib.map(|mib| format!("local_bytes = {}\n", mib << 20)));
        let mut node = self.tenant.serve(&self.data(), &settings, self.dir.with_extension("log"))?;
        node.until(|_| is_ready(api, TIMEOUT).then_some(()))?;
        node.until(|_| TcpStream::connect(gateway).ok())?;
        Ok(node)
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.dir.join("node-1")
    }

    pub(crate) fn gateway(&self) -> SocketAddr {
        self.addresses[2]
    }

    /// Fails unless the gateway has the `expected` bytes at `path`, which headers may follow as in [`Reply::send`].
    pub(crate) fn read(&self, path: &str, expected: &[u8]) -> Result<()> {
        let Reply { status, body, .. } = Reply::send(self.gateway(), &format!("GET /ipfs/{path}"), &[], TIMEOUT)?;
        ensure!(status < 300, "status {status} for {path}: {}", String::from_utf8_lossy(&body));
        ensure!(body == expected, "{path} differs, and has {} of {} bytes", body.len(), expected.len());
        Ok(())
    }

    /// Checks a range of a file that begins with the first block of `content`.
    pub(crate) fn read_range(&self, root: &str, content: &Content, range: &Range<u64>) -> Result<()> {
        self.read(&format!("{root} | Range: bytes={}-{}", range.start, range.end - 1), &content.bytes(range))
    }

    fn forming(&self, line: &str) -> Command {
        let mut command = self.tenant.command(line);
        command.arg(&self.dir).arg("--address").arg(self.addresses[0].to_string());
        command.current_dir(self.dir.with_file_name("")).env_remove("BLOCKRAFT_CLIENT").stdout(Stdio::null());
        command
    }
}

/// The smallest `local_bytes`.
pub(crate) const LOCAL_MIB_MIN: u64 = 256;

const TIMEOUT: Duration = Duration::from_secs(120);
