//! The builder that configures and starts a server.

use core::fmt;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, anyhow};
use blockraft_blocks::{BlockStore, known_answers};
use blockraft_catalog::Table;
use blockraft_driver::RaftConfig;
use blockraft_http::ActiveDenylist;
use blockraft_log::LogStore;
use blockraft_node::BucketOpener;
use blockraft_node::swarm::SwarmOpener;
use blockraft_transport::Transport;
use tokio::sync::watch;
use tracing::{info, warn};

use crate::assembly::assemble;
use crate::bootstrap::name_records;
use crate::bootstrap::plan::ClusterPlan;
use crate::bootstrap::vetoes;
use crate::bootstrap::volume::MemberVolume;
use crate::bootstrap::waiting;
use crate::bucket::key_file::KeyFile;
use crate::bucket::opener::DefaultBucketOpener;
use crate::certificates::{ADMIN_DIR, CaDirectory};
use crate::client_records::replicate;
use crate::cluster_settings::follower::{KnownSettings, SettingsFollower};
use crate::cluster_settings::reporter::ListenerProblems;
use crate::data_dir::{DataDir, DataDirError, NodeFile};
use crate::denylist_file::DenylistFile;
use crate::error::{ErrorKind, ResultErrorKindExt, ServerError, blocking};
use crate::file_access::{check_owner, is_absent, is_directory};
use crate::history::undone_recovery::{ConnectionFiles, UndoneRecoveryDetector};
use crate::http_server::KUBO_ADDRESSES;
use crate::location::{self, SINGLE_NODE_ADDRESS};
use crate::parts::custom::{
    CatalogRebuildTiming, CustomNodeComponents, PartError, StoreContext, TransportContext, opener,
};
use crate::server::Server;
use crate::settings::shared::EffectiveSettings;
use crate::settings::sources::{LoadedSettings, SettingOverrides};
use crate::settings::swarm::SwarmSettings;
use crate::settings::{Report, ServiceSettings, Settings};
use crate::supervisor::Supervisor;
use crate::swarm::ValidatedSwarmSettings;
use crate::{address, http_server, rollback_verdict};

/// The options of a [`Server`].
#[must_use = "a builder does nothing until `start` is awaited"]
pub struct ServerBuilder {
    dir: PathBuf,
    creates: bool,
    has_standard_ports: bool,
    plan: Option<ClusterPlan>,
    settings_file: Option<PathBuf>,
    overrides: SettingOverrides,
    custom: CustomNodeComponents,
    swarm_opener: Option<Arc<dyn SwarmOpener>>,
}

impl Server {
    /// Returns a builder for a server on `dir`: either a data directory, or the directory in which an earlier start has
    /// created one.
    pub fn builder(dir: impl Into<PathBuf>) -> ServerBuilder {
        ServerBuilder {
            dir: dir.into(),
            creates: false,
            has_standard_ports: false,
            plan: None,
            settings_file: None,
            overrides: SettingOverrides::default(),
            custom: CustomNodeComponents::default(),
            swarm_opener: None,
        }
    }
}

impl ServerBuilder {
    /// Bootstraps a single-node cluster if the directory is missing or empty.
    ///
    /// Without the setting `listen`, the node takes a free UDP port on loopback, and keeps the port over restarts.
    pub const fn create_if_missing(mut self) -> Self {
        self.creates = true;
        self
    }

    /// Runs a member of the cluster that `plan` describes. The directory may be missing or empty.
    ///
    /// On an empty directory, [`start`](Self::start) waits until all members have started on empty directories too. If
    /// the cluster exists already, the start waits for [`admit`](crate::admit).
    pub fn member_of(mut self, plan: ClusterPlan) -> Self {
        self.plan = Some(plan);
        self
    }

    /// Gives a single node the loopback ports of `blockraft serve`: 4001, and Kubo's 5001 and 8080 if those are free.
    pub const fn standard_ports(mut self) -> Self {
        self.has_standard_ports = true;
        self
    }

    /// Delays the rebuild of a damaged catalog (marked by the file `catalog.damaged`) until the cluster can do without
    /// this node, as `blockraft serve` does.
    ///
    /// The server then stops with [`ErrorKind::CatalogDamaged`]: start it again to rebuild. By default a start rebuilds
    /// at once, and the cluster loses its leader if a majority does so together.
    pub const fn rebuild_in_turn(mut self) -> Self {
        self.custom.stores.rebuild = CatalogRebuildTiming::InTurn;
        self
    }

    /// Reads the settings from `file`, instead of `blockraft.toml` in the directory.
    pub fn settings_file(mut self, file: impl Into<PathBuf>) -> Self {
        self.settings_file = Some(file.into());
        self
    }

    /// Lets variables such as `BLOCKRAFT_HTTP_API` take precedence over the settings file.
    pub fn settings_from_env(mut self) -> Self {
        self.overrides.add_variables(std::env::vars_os());
        self
    }

    /// Gives a setting of `blockraft.toml` a value, which takes precedence over file and environment.
    ///
    /// An unknown name or an invalid value fails the start.
    pub fn set(mut self, setting: &str, value: impl fmt::Display) -> Self {
        self.overrides.set(setting, value.to_string());
        self
    }

    /// Replaces the defaults of Raft's timeouts and limits. An invalid `config` fails the start.
    ///
    /// The settings `heartbeat_ms`, `election_min_ms`, `election_max_ms`, `log_entries_max` and `log_entries_kept` take
    /// precedence, whether they come from [`set`](Self::set), the environment or the file. Their durations must then
    /// follow the rules of [`RaftConfig`], and aren't rounded. A shutdown waits at most five seconds for the next
    /// leader.
    pub const fn raft_config(mut self, config: RaftConfig) -> Self {
        self.overrides.raft = Some(config);
        self
    }

    /// Uses a custom Raft log store. Every start of a data directory must use the same set of custom stores.
    pub fn log<T: LogStore, F>(mut self, open: impl FnOnce(StoreContext) -> F + Send + 'static) -> Self
    where
        F: Future<Output = Result<T, PartError>> + Send + 'static,
    {
        self.custom.stores.log = Some(opener("log", open, |log| -> Box<dyn LogStore> { Box::new(log) }));
        self
    }

    /// Uses a custom block store. Every start of a data directory must use the same set of custom stores.
    pub fn block_store<T: BlockStore, F>(mut self, open: impl FnOnce(StoreContext) -> F + Send + 'static) -> Self
    where
        F: Future<Output = Result<T, PartError>> + Send + 'static,
    {
        self.custom.stores.blocks =
            Some(opener("block store", open, |store| -> Arc<dyn BlockStore> { Arc::new(store) }));
        self
    }

    /// Uses a custom key-value table for the catalog. Every start of a data directory must use the same set of custom
    /// stores.
    pub fn table<T: Table + 'static, F>(mut self, open: impl FnOnce(StoreContext) -> F + Send + 'static) -> Self
    where
        F: Future<Output = Result<T, PartError>> + Send + 'static,
    {
        self.custom.stores.table = Some(opener("table", open, |table| -> Arc<dyn Table> { Arc::new(table) }));
        self
    }

    /// Replaces the transport between members. All members must be servers with the same kind of transport.
    ///
    /// The transport must authenticate peers. The server itself negotiates protocol versions, and refuses removed
    /// members. Native clients still use QUIC, on the member's address or on that of the setting `listen`.
    pub fn transport<T: Transport, F>(mut self, open: impl FnOnce(TransportContext) -> F + Send + 'static) -> Self
    where
        F: Future<Output = Result<Arc<T>, PartError>> + Send + 'static,
    {
        self.custom.transport = Some(opener("transport", open, |transport| -> Arc<dyn Transport> { transport }));
        self
    }

    /// Replaces the opener of the cluster's bucket, which by default supports `s3://bucket/prefix` and absolute
    /// directory paths.
    ///
    /// The requests of your stores run on the server's runtime, and must not block it.
    pub fn bucket_opener(mut self, opener: Arc<dyn BucketOpener>) -> Self {
        self.custom.bucket_opener = Some(opener);
        self
    }

    /// Sets the opener with which the node joins the IPFS network if a `swarm_…` setting is given. The crate
    /// `blockraft-swarm` has the opener `Libp2p`.
    ///
    /// Without such a setting, the opener isn't used. The swarm runs on threads of its own, and ends with the server.
    pub fn swarm_opener(mut self, opener: Arc<dyn SwarmOpener>) -> Self {
        self.swarm_opener = Some(opener);
        self
    }

    /// Starts the server on the current tokio runtime, and resolves once the server listens.
    ///
    /// There may be no leader yet; requests wait for one. The start raises the process's soft limit of open files to
    /// the hard limit. Dropping the future stops the server in the background.
    ///
    /// # Errors
    ///
    /// See [`ErrorKind`]. After an error, nothing is left open.
    pub async fn start(self) -> Result<Server, ServerError> {
        known_answers::check().or_kind(ErrorKind::Failed)?;
        let (found, loaded) = self.load()?;
        let swarm = self.check(found.as_deref(), &loaded)?;
        let LoadedSettings { settings, services, report } = loaded;
        info!(file = ?report.file.as_deref().unwrap_or(Path::new("none")), "read_settings");
        let path = match (found, &self.plan) {
            (Some(path), _) => path,
            (None, Some(plan)) => waiting::until_formatted(&self.dir, plan, &settings).await?,
            (None, None) => {
                let address = settings.listen.or(self.has_standard_ports.then_some(SINGLE_NODE_ADDRESS));
                let dir = self.dir.clone();
                let address = address.unwrap_or_else(location::lasting_address);
                blocking(move || location::init_single_node(&dir, address).or_kind(ErrorKind::Storage)).await?
            }
        };
        // Run in a task, so that a cancelled start leaves no node without a supervisor.
        tokio::spawn(self.serve(path, settings, services, swarm)).await.or_kind(ErrorKind::Failed)?
    }

    /// The settings that [`start`](Self::start) would use, with their sources.
    ///
    /// The call blocks on file I/O and DNS lookups. It changes nothing, and works while a server is running.
    ///
    /// # Errors
    /// A setting can't be read, or a data directory is needed and missing.
    pub fn read_settings(&self) -> Result<Report, ServerError> {
        let (found, loaded) = self.load()?;
        self.report(found.as_deref(), loaded)
    }

    /// As [`read_settings`](Self::read_settings), and also validates the settings, their files and the plan as a start
    /// does.
    ///
    /// # Errors
    /// The errors that a start can have before it opens a store or binds a port.
    pub fn check_settings(&self) -> Result<Report, ServerError> {
        let (found, mut loaded) = self.load()?;
        self.check(found.as_deref(), &loaded)?;
        if let Some((path, plan)) = found.as_ref().zip(self.plan.as_ref()) {
            MemberVolume::check(path, plan)?;
        }
        // Problems with the bucket credentials file or the CA directory are only warnings: a node starts without them,
        // and reads them when it needs them.
        let dir = found.as_ref().unwrap_or(&self.dir);
        let warnings = &mut loaded.report.warnings;
        let (key_file, second) = KeyFile::find(dir, |name| std::env::var(name).ok());
        warnings.extend(second.into_iter().chain(KeyFile::read(&key_file).err()));
        if let Some(Err(error)) = loaded.services.renew_from.as_deref().map(CaDirectory::open) {
            warnings.push(format!("renew_from can't be used: {:#}", anyhow!(error)));
        }
        self.report(found.as_deref(), loaded)
    }

    /// Finds the data directory, unless the start is to create one, and reads the settings.
    fn load(&self) -> Result<(Option<PathBuf>, LoadedSettings), ServerError> {
        let found = location::find(&self.dir).map_err(|error| {
            let kind = if error.is::<io::Error>() { ErrorKind::Storage } else { ErrorKind::Configuration };
            kind.because(error)
        })?;
        let file = match &self.settings_file {
            Some(file) => Some(file.clone()),
            None => location::settings_file(found.as_ref().unwrap_or(&self.dir)).or_kind(ErrorKind::Configuration)?,
        };
        let has_defaults = |settings: &Settings, services: &ServiceSettings| {
            let address = self.listen_address(found.as_deref(), settings).ok().flatten();
            self.is_standard_single_node(found.as_deref())
                && address.is_some_and(|it| leaves_kubo_addresses(services, it))
        };
        let mut loaded =
            self.overrides.over_defaults(file.as_deref(), has_defaults).or_kind(ErrorKind::Configuration)?;
        if self.settings_file.is_none() {
            let expected = file.clone().unwrap_or_else(|| self.dir.join(location::SETTINGS));
            for ignored in location::ignored_settings_files(&self.dir, file.as_deref()) {
                let advice = format!("move its settings to {}, or name it with --config", expected.display());
                warn!(file = %ignored.display(), advice, "settings_file_ignored");
                loaded.report.warnings.push(format!("{} is not read; {advice}", ignored.display()));
            }
        }
        // Warn about an unused `swarm.key`. Kubo picks that file up automatically, so its users would expect a private
        // network.
        let directories = [file.as_deref().and_then(Path::parent), found.as_deref(), Some(self.dir.as_path())];
        if loaded.services.swarm.as_ref().is_some_and(SwarmSettings::is_public)
            && let Some(key) = directories.iter().flatten().map(|dir| dir.join("swarm.key")).find(|key| !is_absent(key))
        {
            let advice = "any peer can connect until you set swarm_key_file to this file";
            warn!(file = %key.display(), advice, "swarm_key_ignored");
            loaded.report.warnings.push(format!("{} is not used; {advice}", key.display()));
        }
        if found.is_none() && self.plan.is_none() && !self.creates {
            return Err(ErrorKind::Missing.because(DataDirError::Missing { path: self.dir.clone() }));
        }
        Ok((found, loaded))
    }

    /// Checks the settings and their files, before anything is created.
    fn check(
        &self,
        data_dir: Option<&Path>,
        LoadedSettings { settings, services, report }: &LoadedSettings,
    ) -> Result<Option<ValidatedSwarmSettings>, ServerError> {
        let check = || {
            if self.custom.stores.blocks.is_some() && settings.disk_reserve_bytes.is_some() {
                return Err(anyhow!("disk_reserve_bytes is a setting of the default block store: remove the setting"));
            }
            let stores = &self.custom.stores;
            if stores.blocks.is_some() && stores.table.is_some() && services.database_cache_bytes.is_some() {
                return Err(anyhow!("database_cache_bytes is a setting of the default stores: remove the setting"));
            }
            settings.check_over(self.overrides.raft)?;
            http_server::check_settings(services)?;
            let denylist = services.http_denylist.as_deref().map(DenylistFile::open).transpose()?;
            if let Some(((file, _), data_dir)) = denylist.zip(data_dir) {
                file.check_in(data_dir)?;
            }
            services
                .swarm
                .clone()
                .map(|swarm| ValidatedSwarmSettings::new(swarm, self.swarm_opener.clone()))
                .transpose()
        };
        check().map_err(|error| ErrorKind::Configuration.because(report.blame(error)))
    }

    /// Adds the default listening addresses to the settings report.
    fn report(&self, data_dir: Option<&Path>, loaded: LoadedSettings) -> Result<Report, ServerError> {
        let LoadedSettings { settings, services, mut report } = loaded;
        let Some(address) = self.listen_address(data_dir, &settings)? else { return Ok(report) };
        report.set_default("listen", address);
        if self.is_standard_single_node(data_dir) {
            report.warnings.extend(disabled_kubo_addresses(&services, address));
            if leaves_kubo_addresses(&services, address) {
                report.set_default("http_api", KUBO_ADDRESSES.api);
                report.set_default("http_gateway", KUBO_ADDRESSES.gateway);
            }
        }
        Ok(report)
    }

    /// The address on which the node will listen, unless the start chooses a port.
    fn listen_address(&self, data_dir: Option<&Path>, settings: &Settings) -> Result<Option<SocketAddr>, ServerError> {
        let expected = match (&self.plan, data_dir) {
            (Some(plan), _) => Some(address::listening_for(&plan.address)),
            (None, Some(path)) => NodeFile::read(path).or_kind(ErrorKind::Storage)?.itself().map(|own| own.address),
            (None, None) => settings.listen.or(self.has_standard_ports.then_some(SINGLE_NODE_ADDRESS)),
        };
        Ok(expected.map(|expected| settings.listen_for(expected)))
    }

    fn is_standard_single_node(&self, data_dir: Option<&Path>) -> bool {
        self.has_standard_ports && self.plan.is_none() && data_dir.is_none_or(location::is_single_node)
    }

    async fn serve(
        self,
        path: PathBuf,
        settings: Settings,
        services: ServiceSettings,
        swarm: Option<ValidatedSwarmSettings>,
    ) -> Result<Server, ServerError> {
        let started = Instant::now();
        // Read the denylist file again: it was validated before the cluster's bootstrap, which may have taken a long
        // time.
        let list = services.http_denylist.clone();
        let read = move || list.as_deref().map(DenylistFile::open).transpose().or_kind(ErrorKind::Configuration);
        let (denylist_file, list) = blocking(read).await?.unzip();
        let denylist = list.map(ActiveDenylist::new).unwrap_or_default();
        let plan = self.plan;
        let opened = path.clone();
        let (directory, volume) = blocking(move || open(&opened, plan.as_ref())).await?;
        let directory = Arc::new(directory);
        let dir = path.clone();
        let used = move || denylist_file.map(|file| file.used_in(&dir)).transpose().or_kind(ErrorKind::Configuration);
        let denylist_file = blocking(used).await?;
        let own = EffectiveSettings::of(&services);
        let dir = path.clone();
        let known = blocking(move || Ok(KnownSettings::read(&dir, own))).await?;
        let default_opener = DefaultBucketOpener::new(&path);
        let raft = self.overrides.raft;
        let cache = services.database_cache_bytes;
        let assembled = assemble(&directory, &settings, raft, known.cold(), cache, default_opener, self.custom).await;
        let (assembled, clients) =
            assembled.inspect_err(|error| rollback_verdict::keep(&directory.rollback_verdict(), error.causes()))?;
        let node = assembled.node.clone();
        let address = assembled.quic.local_address();
        let swarm = swarm.filter(|_| !assembled.is_rehearsal);
        let follower = SettingsFollower::start(&node, known, denylist.clone()).await;
        let hosts = follower.hosts();
        let listeners = follower.listeners();
        node.memory_budget().set_total(services.memory_budget_bytes());
        node.set_scrub_policy(services.scrub);
        node.set_inline_under_load(services.inline_under_load);

        let file = directory.identity.clone();
        let cluster = file.cluster;
        let id = file.node;
        let renew_from = services.renew_from.clone().or_else(|| volume.as_ref().map(|volume| volume.path().to_owned()));
        let files = ConnectionFiles { data_dir: path.clone(), identity: file.clone(), authority: renew_from.clone() };
        let recovery_guard = (!assembled.is_rehearsal).then(|| UndoneRecoveryDetector { node: node.clone(), files });
        let mut supervisor = Supervisor::new(directory, assembled, renew_from, started);
        if let Some(guard) = recovery_guard {
            Box::pin(guard.check_at_start()).await;
            supervisor.tasks.spawn("undone recovery", guard.run());
        }
        supervisor.scan_catalog(services.scrub.period);
        let is_single_node = volume.is_none() && location::is_single_node(&path);
        if let Some(volume) = volume {
            supervisor.guard_against_second_cluster();
            supervisor.tasks.spawn("client records", replicate::run(node.clone(), volume.path().to_owned()));
            supervisor.tasks.spawn("client folder", volume.keep_client(node.clone(), path.clone(), file));
        }
        supervisor.tasks.spawn("cluster settings", follower.run());
        if let Some(file) = denylist_file {
            supervisor.tasks.spawn("denylist", file.keep(denylist.clone()));
        }
        if self.has_standard_ports && is_single_node {
            disabled_kubo_addresses(&services, address).for_each(|advice| warn!(advice, "http_default_port_off"));
        }
        let is_default = self.has_standard_ports && leaves_kubo_addresses(&services, address) && is_single_node;
        let listening = async {
            // Open the swarm first, so that no request reaches the node before the swarm exists.
            if let Some(swarm) = swarm {
                supervisor.swarm = Some(swarm.open(node.clone(), &path, denylist.clone()).await?);
            }
            supervisor.serve_clients(clients);
            let http = http_server::start(&node, &services, denylist, hosts, is_default).await;
            let http = http.or_kind(ErrorKind::Network)?;
            supervisor.http = http.threads;
            supervisor.http_drain = http.drain;
            supervisor.tasks.spawn("member names", name_records::keep(node.clone(), path.clone(), http.names));
            listeners.send_replace(ListenerProblems { lacks_gateway: http.gateway.is_none() });
            Ok((http.api, http.gateway))
        };
        let listening: Result<_, ServerError> = listening.await;
        let (http_api, http_gateway) = listening.as_ref().copied().unwrap_or_default();
        // Find the directory of the `admin` client's credentials. If it can't be examined, assume that it exists: the
        // client that opens it then reports the error.
        let client_dir =
            path.parent().map(|parent| parent.join(ADMIN_DIR)).filter(|dir| is_directory(dir).unwrap_or(true));
        let (stops, has_stopped) = watch::channel(false);
        // Skip the shutdown delay if HTTP isn't served, as after a failed start: there is no load balancer to wait for.
        let delay = http_api.or(http_gateway).map(|_| services.shutdown_delay).unwrap_or_default();
        let supervisor = tokio::spawn(supervisor.run(stops, delay, services.drain_timeout));
        let server = Server { node, cluster, id, address, http_api, http_gateway, client_dir, has_stopped, supervisor };
        if let Err(error) = listening {
            return server.shutdown().await.and(Err(error));
        }
        info!(node = id.0, %cluster, %address, "serving");
        Ok(server)
    }
}

/// Whether a single node listening on `address` serves HTTP on Kubo's default addresses with these settings.
fn leaves_kubo_addresses(services: &ServiceSettings, address: SocketAddr) -> bool {
    !services.names_http && address == SINGLE_NODE_ADDRESS
}

/// A warning for each default HTTP address that a single node at `address` loses because of another HTTP setting.
fn disabled_kubo_addresses(services: &ServiceSettings, address: SocketAddr) -> impl Iterator<Item = String> {
    let defaults = [("http_api", KUBO_ADDRESSES.api), ("http_gateway", KUBO_ADDRESSES.gateway)].into_iter();
    let is_affected = services.names_http && address == SINGLE_NODE_ADDRESS;
    defaults.filter(move |(key, _)| is_affected && services.unset_http_addresses.contains(key)).map(|(key, default)| {
        format!("{key} is off, because other HTTP settings disable its default; set it to \"{default}\" or \"off\"")
    })
}

/// Locks the data directory, refuses it if it is marked as rolled back, and updates the volume that contains it from
/// `plan`.
fn open(path: &Path, plan: Option<&ClusterPlan>) -> Result<(DataDir, Option<MemberVolume>), ServerError> {
    let mut directory = DataDir::open(path).or_kind(ErrorKind::Storage)?;
    // Only warn if another user owns the directory: in a container, root may be the only user that ever runs the node.
    if let Err(error) = check_owner(path) {
        warn!(%error, "data_directory_of_another_user");
    }
    let verdict = directory.rollback_verdict();
    let kept = rollback_verdict::read(&verdict).with_context(|| format!("reading {}", verdict.display()));
    if let Some(kept) = kept.or_kind(ErrorKind::Storage)? {
        return Err(ErrorKind::RolledBack.because(kept));
    }
    let volume = plan.map(|plan| MemberVolume::around(&mut directory, plan)).transpose()?;
    plan.map(vetoes::record_host).transpose().or_kind(ErrorKind::Storage)?;
    Ok((directory, volume))
}

impl fmt::Debug for ServerBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerBuilder").field("dir", &self.dir).field("plan", &self.plan).finish_non_exhaustive()
    }
}
