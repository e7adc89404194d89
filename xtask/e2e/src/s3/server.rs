//! A real S3 server with one bucket and static keys: on loopback alone, without update checks and telemetry.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use serde_json::json;
use xtask::live::daemon::Daemon;
use xtask::live::ports::{free_address, free_addresses};
use xtask::live::reply::Reply;
use xtask::live::signal::isolated;
use xtask::{cache, process, tool};

use crate::proxy::Proxy;

/// An implementation of S3. Garage is the smallest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Kind {
    Garage,
    Seaweedfs,
    Minio,
}

/// Killed when dropped.
pub(crate) struct Server {
    /// The way of nodes and commands to the server.
    pub(crate) proxy: Proxy,
    _daemon: Daemon,
    address: SocketAddr,
}

impl Server {
    /// Installs the program once per machine, and serves from the new `dir`.
    pub(crate) fn start(kind: Kind, dir: &Path) -> Result<Self> {
        fs::create_dir(dir).with_context(|| format!("can't create {}", dir.display()))?;
        let (mut daemon, address) = match kind {
            Kind::Garage => garage(&install("garage", "2.2.0", "garage")?, dir),
            Kind::Seaweedfs => seaweedfs(&install("seaweedfs", "4.18", "weed")?, dir),
            Kind::Minio => minio(&install("minio-server", "2025.01.20.14.49.07", "minio")?, dir),
        }?;
        daemon.until(|_| demands_keys(address))?;
        Ok(Self { proxy: Proxy::start(address)?, _daemon: daemon, address })
    }

    /// The settings for clients, which lead through the proxy.
    pub(crate) fn variables(&self) -> [(&'static str, String); 4] {
        variables(self.proxy.address())
    }

    /// Without the proxy.
    pub(crate) const fn address(&self) -> SocketAddr {
        self.address
    }
}

/// The settings for clients that reach the server at `endpoint`.
pub(crate) fn variables(endpoint: SocketAddr) -> [(&'static str, String); 4] {
    [
        ("AWS_ENDPOINT_URL", format!("http://{endpoint}")),
        ("AWS_ACCESS_KEY_ID", KEY.to_owned()),
        ("AWS_SECRET_ACCESS_KEY", SECRET.to_owned()),
        ("AWS_REGION", REGION.to_owned()),
    ]
}

fn install(package: &str, version: &str, program: &str) -> Result<PathBuf> {
    let _lock = cache::lock(package)?;
    let prefix = cache::dir()?.join(format!("{package}-{version}"));
    let program = prefix.join("bin").join(program);
    if !program.is_file() {
        ensure!(process::exists("micromamba"), "micromamba is needed to install {package} from conda-forge");
        tool::install_prebuilt(package, version, &prefix)?;
    }
    Ok(program)
}

fn garage(program: &Path, dir: &Path) -> Result<(Daemon, SocketAddr)> {
    let addresses = free_addresses(2)?;
    let address = addresses[0];
    let rpc = addresses[1];
    let settings = format!(
        "metadata_dir = 'meta'\ndata_dir = 'data'\ndb_engine = 'sqlite'\nreplication_factor = 1\n\
         rpc_bind_addr = '{rpc}'\nrpc_public_addr = '{rpc}'\nrpc_secret = '{SECRET}'\n\
         [s3_api]\napi_bind_addr = '{address}'\ns3_region = '{REGION}'\n"
    );
    fs::write(dir.join("garage.toml"), settings).context("can't write garage.toml")?;
    let garage = |line: &str| -> Command {
        let mut command = isolated(program, dir);
        command.args(["--config", "garage.toml"]).args(line.split(' '));
        command
    };
    let mut daemon = Daemon::start(&mut garage("server"), dir.join(LOG))?;
    daemon.until(|_| process::capture(&mut garage("status")).ok())?;
    let node = process::capture(&mut garage("node id --quiet"))?;
    let (id, _) = node.split_once('@').context("Garage names no node")?;
    for line in [
        format!("layout assign --zone test --capacity 1G {id}"),
        "layout apply --version 1".to_owned(),
        format!("key import --yes {KEY} {SECRET}"),
        format!("bucket create {BUCKET}"),
        format!("bucket allow --read --write --key {KEY} {BUCKET}"),
    ] {
        process::capture(&mut garage(&line))?;
    }
    Ok((daemon, address))
}

fn seaweedfs(program: &Path, dir: &Path) -> Result<(Daemon, SocketAddr)> {
    let credentials = json!([{ "accessKey": KEY, "secretKey": SECRET }]);
    let identity = json!({ "name": "test", "credentials": credentials, "actions": ["Read", "Write", "List"] });
    fs::write(dir.join("s3.json"), json!({ "identities": [identity] }).to_string())?;
    let mut weed = isolated(program, dir);
    weed.args(["-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-master.telemetry=false", "-master.peers=none"]);
    weed.args(["-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", "-volume.max=128"]);
    weed.args(["-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock"]);
    let addresses = free_addresses(8)?;
    for (part, pair) in ["s3", "master", "volume", "filer"].into_iter().zip(addresses.chunks(2)) {
        weed.arg(format!("-{part}.port={}", pair[0].port())).arg(format!("-{part}.port.grpc={}", pair[1].port()));
    }
    let mut daemon = Daemon::start(&mut weed, dir.join(LOG))?;
    daemon.until(|_| demands_keys(addresses[0]))?;
    fs::write(dir.join("script"), format!("s3.bucket.create -name {BUCKET}\n"))?;
    let mut shell = isolated(program, dir);
    shell.args(["-logtostderr", "shell"]).stdin(File::open(dir.join("script"))?);
    shell.arg(format!("-master={}.{}", addresses[2], addresses[3].port()));
    process::run(shell.arg(format!("-filer={}.{}", addresses[6], addresses[7].port())), TIMEOUT)?;
    Ok((daemon, addresses[0]))
}

fn minio(program: &Path, dir: &Path) -> Result<(Daemon, SocketAddr)> {
    let address = free_address()?;
    fs::create_dir_all(dir.join("data").join(BUCKET)).context("can't create the bucket's folder")?;
    let mut minio = isolated(program, dir);
    minio.args(["server", "--quiet", "--address", &address.to_string(), "data"]);
    minio.envs([("MINIO_ROOT_USER", KEY), ("MINIO_ROOT_PASSWORD", SECRET), ("MINIO_SITE_REGION", REGION)]);
    minio.envs(["MINIO_UPDATE", "MINIO_CALLHOME_ENABLE", "MINIO_BROWSER"].map(|name| (name, "off")));
    Ok((Daemon::start(&mut minio, dir.join(LOG))?, address))
}

/// A ready server refuses a request without a signature; a starting server responds with 503 or not at all.
fn demands_keys(address: SocketAddr) -> Option<()> {
    (Reply::send(address, &format!("GET /{BUCKET}"), &[], TIMEOUT).ok()?.status == 403).then_some(())
}

pub(crate) const BUCKET: &str = "backups";

/// Key and secret have the form that Garage demands.
pub(crate) const KEY: &str = "GK0123456789abcdef01234567";
pub(crate) const SECRET: &str = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";
pub(crate) const REGION: &str = "loopback";
const LOG: &str = "server.log";
const TIMEOUT: Duration = Duration::from_secs(60);
