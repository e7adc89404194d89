//! Finds the data directory at or below a path that a user gives, or creates a single-node cluster there.

use std::iter::successors;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::ops::Range;
use std::path::{Path, PathBuf, absolute};

use anyhow::{Context, bail};
use rand::random_range;
use tracing::info;

use crate::data_dir::{DataDir, UNFINISHED_RESTORE, UNFORMED_RESTORE};
use crate::file_access::{is_absent, is_present};
use crate::init::{self, InitOptions, single_node_data_dir};

/// Finds the data directory: `directory` itself, or the only one directly inside it.
pub(crate) fn find(directory: &Path) -> Result<Option<PathBuf>, anyhow::Error> {
    let single_node = single_node_data_dir(directory);
    for marker in
        [directory.join(UNFORMED_RESTORE), directory.join(UNFINISHED_RESTORE), single_node.join(UNFINISHED_RESTORE)]
    {
        if is_present(&marker).with_context(|| format!("reading {}", directory.display()))? {
            bail!("{} holds an unfinished restore; repeat `blockraft backup restore`", directory.display());
        }
    }
    let found = [directory.to_owned(), single_node.clone(), directory.join(ON_VOLUME)]
        .into_iter()
        .find(|path| DataDir::exists(path));
    if let Some(found) = &found {
        is_present(&found.join("node.toml")).with_context(|| format!("reading {}", found.display()))?;
    }
    if found.as_ref() == Some(&single_node) && !is_single_node(&single_node) {
        bail!("{} contains several data directories; choose one with --data", directory.display());
    }
    Ok(found)
}

/// Bootstraps a single-node cluster in `directory`, and returns the data directory.
pub(crate) fn init_single_node(directory: &Path, address: SocketAddr) -> Result<PathBuf, anyhow::Error> {
    init::run(InitOptions { dir: directory.to_owned(), addresses: vec![free_port(address)?] })
        .with_context(|| format!("bootstrapping a single-node cluster in {}", directory.display()))?;
    info!(dir = %directory.display(), "formed_lone_node");
    Ok(single_node_data_dir(directory))
}

/// Returns the settings file among the candidate [`files`] of `dir`, if any. Fails if there are several.
pub(crate) fn settings_file(dir: &Path) -> Result<Option<PathBuf>, anyhow::Error> {
    let mut files = files(dir, SETTINGS);
    if let [own, outer, ..] = files.as_slice() {
        let own = own.display();
        let outer = outer.display();
        bail!("there are two settings files, {outer} and {own}: merge them into one, and remove the other");
    }
    Ok(files.pop())
}

/// Finds the settings files in the working directory and in the parent of `dir` that the node ignores, because it reads
/// `used`.
pub(crate) fn ignored_settings_files(dir: &Path, used: Option<&Path>) -> Vec<PathBuf> {
    let used = used.and_then(|file| file.canonicalize().ok());
    let nearby = [PathBuf::from(SETTINGS), dir.join("..").join(SETTINGS)];
    let mut files: Vec<_> = nearby.iter().filter_map(|file| file.canonicalize().ok()).collect();
    files.dedup();
    files.retain(|file| Some(file) != used.as_ref());
    files
}

/// Finds the distinct files called `name` in `dir` and in the enclosing directories that `around` returns, innermost
/// first.
///
/// `dir` is the data directory or, if there is none yet, the directory that the user gave. A file that can't be
/// examined is included, so that reading it reports the error.
pub(crate) fn files(dir: &Path, name: &str) -> Vec<PathBuf> {
    let files = successors(Some(dir.components().as_path().to_owned()), |dir| around(dir))
        .map(|directory| directory.join(name));
    let mut files: Vec<_> = files.filter(|file| file.is_symlink() || !is_absent(file)).collect();
    files.dedup_by_key(|file| file.canonicalize().ok());
    files
}

/// The parent directory of `dir`, if [`find`] would also find `dir` from there.
pub(crate) fn around(dir: &Path) -> Option<PathBuf> {
    let dir = absolute(dir).ok()?;
    let is_inner = dir.ends_with(ON_VOLUME) || is_single_node(&dir);
    dir.parent().filter(|outer| is_inner && !DataDir::exists(outer)).map(Path::to_owned)
}

/// Whether the directory was created for a single node.
pub(crate) fn is_single_node(path: &Path) -> bool {
    path.parent()
        .is_some_and(|directory| single_node_data_dir(directory) == path && is_absent(&directory.join("node-2")))
}

/// Returns `address`, with a free port in place of port 0.
pub(crate) fn free_port(address: SocketAddr) -> Result<SocketAddr, anyhow::Error> {
    if address.port() != 0 {
        return Ok(address);
    }
    let socket = UdpSocket::bind(address).with_context(|| format!("finding a free port on {}", address.ip()))?;
    Ok(socket.local_addr()?)
}

/// Picks a free loopback address whose port is likely to be free after a restart too.
pub(crate) fn lasting_address() -> SocketAddr {
    let at = |port| SocketAddr::new(SINGLE_NODE_ADDRESS.ip(), port);
    (0..64).map(|_| at(random_range(LASTING_PORTS))).find(|address| UdpSocket::bind(address).is_ok()).unwrap_or(at(0))
}

/// The default listen address of a single node under `blockraft serve`.
pub(crate) const SINGLE_NODE_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 4001);

/// The name of the data directory on a member's volume, in a cluster that is bootstrapped from a shared secret.
pub(crate) const ON_VOLUME: &str = "node";

pub(crate) const SETTINGS: &str = "blockraft.toml";

/// Ports above Linux's ephemeral range, which outgoing sockets therefore won't take.
const LASTING_PORTS: Range<u16> = 61_000..u16::MAX;

#[cfg(test)]
mod tests;
