//! Creates or opens the directory of a local cluster, which has the layout of `init --http`.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};

use blockraft_server::Server;
use blockraft_server::data_dir::DataDir;
use blockraft_server::init;

use crate::exit::{CliExitCode, CommandError};
use crate::local_http::{API_PORT, GATEWAY_PORT, HttpPorts, PortArguments, successive};
use crate::output::Output;

/// Opens the local cluster's directory, creating the cluster if necessary. Returns a lock that prevents a second
/// `blockraft dev` from using it, and the nodes' data directories.
pub(super) fn open(
    dir: &Path,
    base_port: Option<u16>,
    http: PortArguments,
    output: &Output,
) -> Result<(File, Vec<PathBuf>), CommandError> {
    if data_dirs(dir).is_empty() {
        create(dir, base_port, http, output)?;
    }
    let failed = |error| CommandError::failed(format_args!("opening {}", dir.display()), &error);
    let lock = File::open(dir).map_err(failed)?;
    lock.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => refusal(format!("the cluster in {} is already running", dir.display())),
        TryLockError::Error(error) => failed(error),
    })?;
    for (setting, port) in [("listen", base_port), ("http_api", http.api_port), ("http_gateway", http.gateway_port)] {
        port.map_or(Ok(()), |port| check_unchanged(dir, setting, port))?;
    }
    Ok((lock, data_dirs(dir)))
}

fn data_dirs(dir: &Path) -> Vec<PathBuf> {
    let numbered = fs::read_dir(dir).into_iter().flatten().flatten().filter_map(|entry| {
        let number: u64 = entry.file_name().to_str()?.strip_prefix("node-")?.parse().ok()?;
        DataDir::exists(&entry.path()).then(|| (number, entry.path()))
    });
    BTreeMap::from_iter(numbered).into_values().collect()
}

fn create(dir: &Path, base_port: Option<u16>, http: PortArguments, output: &Output) -> Result<(), CommandError> {
    let udp = |port| UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
    let tcp = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
    let base_port = choose("--base-port", base_port, BASE_PORT, udp, output)?;
    let api_port = Some(choose("--api-port", http.api_port, API_PORT, tcp, output)?);
    let gateway_port = Some(choose("--gateway-port", http.gateway_port, GATEWAY_PORT, tcp, output)?);
    let http = HttpPorts::new(PortArguments { api_port, gateway_port }, NODES)?;
    let ports = successive("--base-port", base_port, NODES)?;
    let addresses: Vec<_> = ports.map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into()).collect();
    let formed = init::form(dir.to_owned(), &addresses).map_err(|error| {
        CommandError::failed(format_args!("creating a cluster in {}", dir.display()), &error)
            .hint("name a new or empty directory with --dir")
    })?;
    http.write(&formed)
}

/// Finds consecutive free ports, one for each node, and returns the first. The default ports may be taken, since Kubo
/// uses the same ones and may be running on this machine.
fn choose(
    flag: &str,
    given: Option<u16>,
    default: u16,
    is_free: fn(u16) -> bool,
    output: &Output,
) -> Result<u16, CommandError> {
    let wanted = given.unwrap_or(default);
    let Some(taken) = successive(flag, wanted, NODES)?.find(|port| !is_free(*port)) else { return Ok(wanted) };
    let mut others = (default..).step_by(10).take(if given.is_some() { 0 } else { 50 });
    let other = others.find(|first| (*first..).take(NODES).all(is_free));
    let other = other.ok_or_else(|| refusal(format!("port {taken} is not available; choose another with {flag}")))?;
    output.remark(format_args!("Port {taken} is in use, so the nodes use the ports from {other}."));
    Ok(other)
}

/// Fails if a port option differs from the existing cluster's setting, since port options apply only to a new cluster.
fn check_unchanged(dir: &Path, key: &str, port: u16) -> Result<(), CommandError> {
    let report = Server::builder(dir.join("node-1")).read_settings();
    let report = report.map_err(|error| CommandError::failed("reading the settings of node 1", &error))?;
    let setting = report.settings.iter().find(|setting| setting.key == key);
    match setting.and_then(|setting| setting.value.as_ref()?.as_str()).unwrap_or("off") {
        address if address.ends_with(&format!(":{port}")) => Ok(()),
        address => Err(CommandError::usage(format!("the cluster in {} already has {key} = {address}", dir.display())).hint(
            "port options apply only to a new cluster; to change HTTP ports, edit blockraft.toml in each node's directory",
        )),
    }
}

fn refusal(message: String) -> CommandError {
    CommandError::new(CliExitCode::Failed, message)
}

const NODES: usize = 3;
const BASE_PORT: u16 = 4001;

#[cfg(test)]
mod tests {
    use super::choose;
    use crate::output::{Output, OutputFormat};

    #[test]
    fn a_taken_default_port_is_skipped_and_a_taken_given_port_is_refused() {
        let chosen = |given| choose("--port", given, 100, |port| port != 102, &Output::new(OutputFormat::Json)).ok();
        assert_eq!([None, Some(100), Some(103), Some(65_534)].map(chosen), [Some(110), None, Some(103), None]);
    }
}
