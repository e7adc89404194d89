//! The hosts of the manual's cluster, each a directory with a volume, settings and a secret, and a stand-in for their systemd.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use anyhow::{Context, Result, bail, ensure};
use xtask::live::daemon::Daemon;
use xtask::live::ports::free_address;
use xtask::live::reply::{Reply, is_ready};
use xtask::live::signal;

use crate::drill::timeout::{TIMEOUT, until};

pub(super) struct Hosts {
    /// The hosts that the operator has, by the name in their prompt.
    pub(super) present: BTreeMap<String, Host>,
    /// The lost hosts, which keep their addresses, secret and member list, and so can return.
    pub(super) lost: Vec<Host>,
    /// The `blockraft.toml` of the hosts that are installed from now on.
    pub(super) settings: String,
    /// Whether those hosts serve the gateway.
    pub(super) has_gateways: bool,
    site: PathBuf,
}

pub(super) struct Host {
    /// Relative to the site's directory.
    pub(super) directory: String,
    pub(super) address: SocketAddr,
    pub(super) api: SocketAddr,
    pub(super) gateway: Option<SocketAddr>,
    site: PathBuf,
    name: String,
    member_list: String,
    starts: usize,
    node: Option<Daemon>,
}

impl Hosts {
    /// `site` must have the program `blockraft`, and the file [`SECRET`] before a host is installed.
    pub(super) fn new(site: &Path) -> Self {
        Self {
            present: BTreeMap::new(),
            lost: Vec::new(),
            settings: String::new(),
            has_gateways: false,
            site: site.to_owned(),
        }
    }

    /// Sets up hosts with new addresses and empty volumes, each given by its prompt and member name. Only these get the new
    /// member list.
    pub(super) fn install(&mut self, hosts: &[(&str, &str)]) -> Result<()> {
        for &(prompt, name) in hosts {
            let directory = format!("host-{}-{prompt}", self.present.len() + self.lost.len() + 1);
            let path = self.site.join(&directory);
            fs::create_dir_all(path.join("volume"))?;
            fs::write(path.join(SETTINGS), &self.settings)?;
            fs::copy(self.site.join(SECRET), path.join(SECRET))?;
            let host = Host {
                directory,
                address: free_address()?,
                api: free_address()?,
                gateway: self.has_gateways.then(free_address).transpose()?,
                site: self.site.clone(),
                name: name.to_owned(),
                member_list: String::new(),
                starts: 0,
                node: None,
            };
            self.present.insert(prompt.to_owned(), host);
        }
        hosts.iter().try_for_each(|&(prompt, _)| self.systemctl(prompt, "edit blockraft"))
    }

    /// Kills a host's node, and takes the host from the operator.
    pub(super) fn lose(&mut self, prompt: &str) -> Result<()> {
        let mut host = self.present.remove(prompt).with_context(|| format!("there is no host {prompt}"))?;
        host.kill();
        self.lost.push(host);
        Ok(())
    }

    pub(super) fn get(&self, prompt: &str) -> Result<&Host> {
        self.present.get(prompt).with_context(|| format!("there is no host {prompt}"))
    }

    pub(super) fn get_mut(&mut self, prompt: &str) -> Result<&mut Host> {
        self.present.get_mut(prompt).with_context(|| format!("there is no host {prompt}"))
    }

    /// Does what `systemctl` does with these arguments. `edit` enters the list of the present hosts.
    pub(super) fn systemctl(&mut self, prompt: &str, arguments: &str) -> Result<()> {
        let list: Vec<String> = self.present.values().map(|host| format!("{}={}", host.name, host.address)).collect();
        let host = self.get_mut(prompt)?;
        match arguments {
            "edit blockraft" => {
                host.member_list = list.join(",");
                Ok(())
            }
            "start blockraft" | "enable --now blockraft" => host.start_and_wait(),
            "stop blockraft" | "disable --now blockraft" => host.stop(),
            "restart blockraft" => host.stop().and_then(|()| host.start_and_wait()),
            _ => bail!("the drill has no replacement for `systemctl {arguments}`"),
        }
    }
}

impl Host {
    pub(super) fn volume(&self) -> String {
        format!("{}/volume", self.directory)
    }

    /// Starts the node with a new log file, unless it runs.
    pub(super) fn start(&mut self) -> Result<()> {
        if self.node.is_none() {
            self.starts += 1;
            let mut serve = signal::isolated(&self.site.join("blockraft"), &self.site);
            serve.args(["serve", "--name", self.name.as_str(), "--members", self.member_list.as_str()]);
            serve.arg("--data").arg(self.volume()).arg("--secret-file").arg(format!("{}/{SECRET}", self.directory));
            serve.env("BLOCKRAFT_CONFIG", format!("{}/{SETTINGS}", self.directory));
            serve.env("BLOCKRAFT_HTTP_API", self.api.to_string());
            // The owners' tokens are enforced. The operator sends none, since some restores drop all tokens.
            serve.env("BLOCKRAFT_HTTP_INSECURE", "true");
            serve.envs(self.gateway.map(|address| ("BLOCKRAFT_HTTP_GATEWAY", address.to_string())));
            self.node = Some(Daemon::start(&mut serve, self.log_path())?);
        }
        Ok(())
    }

    fn start_and_wait(&mut self) -> Result<()> {
        self.start()?;
        until("the node listens", || {
            ensure!(self.ended().is_none(), "{} has exited: {}", self.name, self.log());
            // A member serves no HTTP before its admission.
            Ok(self.log().contains("started_on_empty_volume")
                || Reply::send(self.api, "GET /health", &[], TIMEOUT).is_ok())
        })
    }

    /// Stops the node with SIGTERM.
    pub(super) fn stop(&mut self) -> Result<()> {
        let has_ended = self.ended().is_some();
        self.node.take().filter(|_| !has_ended).map_or(Ok(()), |node| node.stop().map(drop))
    }

    pub(super) fn kill(&mut self) {
        self.node = None;
    }

    /// The exit status, if the node has exited by itself.
    pub(super) fn ended(&mut self) -> Option<ExitStatus> {
        self.node.as_mut()?.ended()
    }

    pub(super) fn is_ready(&self) -> bool {
        is_ready(self.api, TIMEOUT)
    }

    /// The node's output since its last start.
    pub(super) fn log(&self) -> String {
        fs::read_to_string(self.log_path()).unwrap_or_default()
    }

    fn log_path(&self) -> PathBuf {
        self.site.join(&self.directory).join(format!("start-{}.log", self.starts))
    }
}

/// The hosts of the manual, with their member names.
pub(super) const THREE: &[(&str, &str)] = &[("db-1", "db-1"), ("db-2", "db-2"), ("db-3", "db-3")];

pub(super) const SECRET: &str = "cluster.secret";

const SETTINGS: &str = "blockraft.toml";
