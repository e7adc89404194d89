//! The files on a member's volume outside its data directory, in a cluster that is bootstrapped from a shared secret.
//!
//! ```text
//! node/                          the data directory; `node-1/` after a restore
//! plan.toml                      the member's name and the list of members, as of the last start
//! client/                        the directory of the client `admin`, which follows the membership
//! ca.pem ca.key cluster.toml     the authority, as in the directory that `init` makes
//! issued/                        the records of the issued clients
//! ```

use core::time::Duration;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::{Context, ensure};
use blockraft_client::{ClientConfig, MemberAddress};
use blockraft_input::shell::ShellCommand;
use blockraft_node::Node;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::address_file::MemberAddresses;
use crate::bootstrap::plan::ClusterPlan;
use crate::bootstrap::secret::ClusterSecret;
use crate::bootstrap_record::BootstrapRecord;
use crate::certificates::{
    ADMIN_DIR, AUTHORITY_CERTIFICATE, AUTHORITY_KEY, BOOTSTRAP_RECORD_FILE, CaDirectory, leads_back,
};
use crate::data_dir::{DataDir, FORMAT, NodeFile, read_credentials};
use crate::error::{ErrorKind, ResultErrorKindExt, ServerError};
use crate::file_access::{is_present, with_owner};
use crate::location::{self, ON_VOLUME};
use crate::shown_certificate::{INVALID_CHECK_INTERVAL, RENEWAL_DAYS, is_from_the_future};
use crate::{address_file, durable_file};

/// A member's volume: the directory that contains its data directory.
#[derive(Clone, Debug)]
pub(crate) struct MemberVolume(PathBuf);

#[derive(PartialEq, Eq, Serialize, Deserialize)]
struct PlanFile {
    format: u32,
    name: String,
    members: BTreeMap<String, String>,
}

impl MemberVolume {
    pub(crate) fn at(path: &Path) -> Self {
        Self(path.to_owned())
    }

    /// Opens the volume that contains `directory`. Checks that the data directory matches `plan`, and adopts a newer CA
    /// and changed addresses from the plan.
    pub(crate) fn around(directory: &mut DataDir, plan: &ClusterPlan) -> Result<Self, ServerError> {
        let (volume, last) = Self::checked(directory.path(), &directory.identity, plan)?;
        volume.update(directory, plan, last).or_kind(ErrorKind::Storage)?;
        Ok(volume)
    }

    /// Checks that the data directory at `path` matches `plan`, without locking or changing it.
    pub(crate) fn check(path: &Path, plan: &ClusterPlan) -> Result<(), ServerError> {
        Self::checked(path, &NodeFile::read(path).or_kind(ErrorKind::Storage)?, plan).map(drop)
    }

    fn checked(path: &Path, file: &NodeFile, plan: &ClusterPlan) -> Result<(Self, Option<PlanFile>), ServerError> {
        let volume = Self::at(path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new(".")));
        let last = volume.last_plan().or_kind(ErrorKind::Storage)?;
        check(path, file, plan, last.as_ref()).or_kind(ErrorKind::Configuration)?;
        Ok((volume, last))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// Reads the member list (addresses by name) that `data_dir` was last started with. Empty if it was started without
    /// one.
    pub(crate) fn listed_around(data_dir: &Path) -> Result<BTreeMap<String, String>, anyhow::Error> {
        let Some(volume) = location::around(data_dir).map(Self) else { return Ok(BTreeMap::new()) };
        Ok(volume.last_plan()?.map(|plan| plan.members).unwrap_or_default())
    }

    /// Whether a member has started on this volume with a member list.
    pub(crate) fn has_plan(&self) -> bool {
        !matches!(self.last_plan(), Ok(None))
    }

    fn last_plan(&self) -> Result<Option<PlanFile>, anyhow::Error> {
        let path = self.0.join(PLAN);
        let attempt = || format!("reading {}", path.display());
        match fs::read_to_string(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            text => toml::from_str(&text.map_err(|error| with_owner(&path, error)).with_context(attempt)?)
                .map(Some)
                .with_context(attempt),
        }
    }

    /// Deletes `plan.toml`, so that a new data directory isn't tied to the member name of the previous one.
    pub(crate) fn forget_plan(&self) -> io::Result<()> {
        durable_file::remove(&self.0.join(PLAN))
    }

    fn update(&self, directory: &mut DataDir, plan: &ClusterPlan, last: Option<PlanFile>) -> Result<(), anyhow::Error> {
        let file = directory.identity.clone();
        let secret = self.take_authority(&file, &plan.secret)?;
        // If the CA has changed, renew the node's certificate before the node listens: after a restart, an operator
        // expects that the old CA is no longer trusted.
        let trusted = secret.authority.certificate_pem();
        if directory.credentials.authority_pem != trusted && !leads_back(&directory.credentials, trusted)? {
            CaDirectory::open(&self.0)?.renew_node(directory.path())?;
            directory.credentials = read_credentials(directory.path())?;
        }
        let mut addresses = match ClientConfig::load(&self.0.join(ADMIN_DIR)) {
            Ok(client) if client.cluster == file.cluster => {
                client.members.into_iter().map(|member| (member.node, member.address)).collect()
            }
            _ => address_file::of_members(directory.path(), &file, &file.genesis()),
        };
        let now = PlanFile { format: FORMAT, name: plan.name.clone(), members: plan.listed() };
        if last.as_ref() != Some(&now) {
            let mut moved = MemberAddresses::new();
            for (name, old) in last.iter().flat_map(|last| &last.members) {
                let new = plan.members.get(name).filter(|new| new.as_str() != old);
                let node = addresses.iter().rfind(|(_, address)| address.as_str() == old).map(|(node, _)| *node);
                if let Some((node, new)) = node.zip(new) {
                    info!(node = node.0, old, %new, "member_listed_at_new_address");
                    moved.insert(node, new.clone());
                }
            }
            moved.insert(file.node, plan.address.clone());
            address_file::tell(directory.path(), &moved)?;
            directory.identity = NodeFile::read(directory.path())?;
            durable_file::replace_toml(&self.0.join(PLAN), &now)?;
            addresses.extend(moved);
        }
        addresses.entry(file.node).or_insert_with(|| plan.address.clone());
        self.provide_client(&secret, &addresses);
        Ok(())
    }

    /// Writes the CA of `secret` to the volume, unless the volume has a newer CA. Returns a secret with the CA that the
    /// volume now has.
    fn take_authority(&self, file: &NodeFile, secret: &ClusterSecret) -> Result<ClusterSecret, anyhow::Error> {
        let bootstrap_record = BootstrapRecord { format: FORMAT, cluster: file.cluster, members: file.members.clone() };
        // Fail if a CA file exists but can't be read, since it may hold a newer CA than the secret. Missing or damaged
        // files are replaced below.
        for path in [BOOTSTRAP_RECORD_FILE, AUTHORITY_CERTIFICATE, AUTHORITY_KEY].map(|name| self.0.join(name)) {
            if is_present(&path)? {
                let read = fs::read(&path).map_err(|error| with_owner(&path, error));
                read.with_context(|| format!("reading {}", path.display()))?;
            }
        }
        let kept = CaDirectory::open(&self.0).ok().filter(|kept| kept.bootstrap_record.cluster == file.cluster);
        if kept.as_ref().is_none_or(|kept| kept.bootstrap_record != bootstrap_record) {
            durable_file::replace_toml(&self.0.join(BOOTSTRAP_RECORD_FILE), &bootstrap_record)?;
        }
        let offered = secret.authority.certificate_pem();
        if let Some(kept) = kept.map(ClusterSecret::of) {
            if kept.authority.certificate_pem() == offered {
                return Ok(kept);
            }
            if leads_back(&kept.admin()?, offered)? {
                let advice = format!(
                    "give all members the output of `{}`",
                    ShellCommand::new("blockraft secret").option("--ca", self.0.display())
                );
                warn!(advice, "secret_has_an_outdated_authority");
                return Ok(kept);
            }
        }
        for (name, text) in [(AUTHORITY_CERTIFICATE, offered), (AUTHORITY_KEY, &secret.authority.key_pem())] {
            let path = self.0.join(name);
            durable_file::replace(&path, text.as_bytes()).with_context(|| format!("writing {}", path.display()))?;
        }
        Ok(secret.clone())
    }

    /// Creates the client credentials directory, or updates its member list. A member can run without this directory.
    pub(crate) fn provide_client(&self, secret: &ClusterSecret, addresses: &MemberAddresses) {
        if let Err(error) = self.write_client(secret, addresses) {
            warn!(error = format!("{error:#}"), "client_folder_not_updated");
        }
    }

    fn write_client(&self, secret: &ClusterSecret, addresses: &MemberAddresses) -> Result<(), anyhow::Error> {
        let path = self.0.join(ADMIN_DIR);
        if is_present(&path)? {
            let is_ours = ClientConfig::load(&path)?.cluster == secret.cluster();
            ensure!(is_ours, "{} belongs to another cluster: remove the directory, and restart", path.display());
            return self.save_members(addresses);
        }
        // Write the credentials under a temporary name, and then rename them. An existing directory with that name is
        // deleted, so use a name that no operator would choose.
        let unfinished = path.with_extension("blockraft-part");
        if is_present(&unfinished)? {
            fs::remove_dir_all(&unfinished).with_context(|| format!("removing {}", unfinished.display()))?;
        }
        ClientConfig::new(secret.cluster(), members(addresses), secret.admin()?).save(&unfinished)?;
        durable_file::rename(&unfinished, &path).with_context(|| format!("making {}", path.display()))
    }

    fn save_members(&self, addresses: &MemberAddresses) -> Result<(), anyhow::Error> {
        let path = self.0.join(ADMIN_DIR);
        let client = ClientConfig::load(&path)?;
        let members = members(addresses);
        if client.members != members {
            client.save_members(&path, &members)?;
        }
        Ok(())
    }

    fn renew_client_if_due(&self) -> Result<(), anyhow::Error> {
        let path = self.0.join(ADMIN_DIR);
        let volume_dir = CaDirectory::open(&self.0)?;
        let held = ClientConfig::load(&path)?.credentials;
        let is_due = held.validity()?.days_left() < RENEWAL_DAYS || is_from_the_future(&held);
        if is_due || held.authority_pem != volume_dir.authority().certificate_pem() {
            volume_dir.renew_client(&path)?;
        }
        Ok(())
    }

    /// Waits until the `admin` client's certificate is "not yet valid", as happens when the clock is set back while the
    /// node runs.
    async fn until_client_is_from_the_future(&self) {
        loop {
            sleep(INVALID_CHECK_INTERVAL).await;
            let path = self.0.join(ADMIN_DIR);
            let check = move || ClientConfig::load(&path).is_ok_and(|client| is_from_the_future(&client.credentials));
            if matches!(spawn_blocking(check).await, Ok(true)) {
                return;
            }
        }
    }

    /// Warns about cluster members that aren't in the member list. If all listed volumes were lost, a second cluster
    /// would be bootstrapped while those members still run.
    fn warn_of_unlisted(&self, addresses: &MemberAddresses) -> Result<(), anyhow::Error> {
        let listed: Vec<String> = self.last_plan()?.into_iter().flat_map(|plan| plan.members.into_values()).collect();
        for (node, address) in
            addresses.iter().filter(|(_, address)| !listed.contains(&address.as_str().to_lowercase()))
        {
            let advice = format!("add the member to --members, or run `blockraft members remove {node}` if it is lost");
            warn!(node = node.0, %address, advice, "member_not_listed");
        }
        Ok(())
    }

    /// Keeps the member addresses and the certificate in the client credentials directory up to date, until the node
    /// stops.
    pub(crate) async fn keep_client(self, node: Node, data_dir: PathBuf, file: NodeFile) {
        let mut memberships = node.memberships();
        loop {
            let volume = self.clone();
            let data_dir = data_dir.clone();
            let file = file.clone();
            let membership = memberships.borrow_and_update().membership.clone();
            let updating = spawn_blocking(move || {
                // Ignore configurations without this node: a new member first replays those from before its admission.
                if membership.incarnation(file.node).is_some() {
                    let addresses = address_file::of_members(&data_dir, &file, &membership);
                    volume.warn_of_unlisted(&addresses)?;
                    volume.save_members(&addresses)?;
                }
                volume.renew_client_if_due()
            });
            if let Ok(Err(error)) = updating.await {
                warn!(error = format!("{error:#}"), "client_folder_not_updated");
            }
            tokio::select! {
                changed = timeout(RENEWAL_CHECK_INTERVAL, memberships.changed()) => {
                    if let Ok(Err(_stopped)) = changed {
                        return;
                    }
                }
                () = self.until_client_is_from_the_future() => {}
            }
        }
    }
}

fn check(directory: &Path, file: &NodeFile, plan: &ClusterPlan, last: Option<&PlanFile>) -> Result<(), anyhow::Error> {
    let path = directory.display();
    let found = file.cluster;
    let wanted = plan.secret.cluster();
    ensure!(
        found == wanted,
        "{path} belongs to cluster {found}, and the secret to cluster {wanted}: use the cluster's own secret, which \
         `blockraft secret --ca DIR` prints from a directory with ca.key, such as a restored volume"
    );
    // The CA key is written to the volume, the parent of the data directory, so don't accept just any parent: only that
    // of the standard layout, or that of a restored or single node of this cluster.
    let is_own = |volume_dir: &Path| {
        last.is_some()
            || BootstrapRecord::read(volume_dir).is_ok_and(|bootstrap_record| bootstrap_record.cluster == found)
    };
    ensure!(
        directory.ends_with(ON_VOLUME)
            || (location::is_single_node(directory) && directory.parent().is_some_and(is_own)),
        "{path} was not made with a secret: start without one, or move the directory to `{ON_VOLUME}` in a new directory"
    );
    if let Some(PlanFile { name, .. }) = last {
        ensure!(
            *name == plan.name,
            "{path} belongs to the member {name}, not to {}: use that member's own volume, or delete {PLAN} to rename the member",
            plan.name
        );
    }
    Ok(())
}

fn members(addresses: &MemberAddresses) -> Vec<MemberAddress> {
    addresses.iter().map(|(node, address)| MemberAddress { node: *node, address: address.clone() }).collect()
}

const PLAN: &str = "plan.toml";
const RENEWAL_CHECK_INTERVAL: Duration = Duration::from_secs(86_400);

#[cfg(test)]
mod tests {
    use std::fs;
    use std::net::SocketAddr;
    use std::time::{Duration, SystemTime};

    use blockraft_client::ClientConfig;
    use blockraft_transport_quic::pki::authority::CertificateValidity;

    use super::MemberVolume;
    use crate::certificates::CaDirectory;
    use crate::init::{self, InitOptions};

    /// A start with a clock that is six years ahead leaves such a not-yet-valid certificate.
    #[tokio::test(start_paused = true)]
    async fn a_client_certificate_from_the_future_is_replaced_once() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = temporary.path().join("volume");
        let addresses = vec![SocketAddr::from(([127, 0, 0, 1], 1))];
        let client = init::run(InitOptions { dir: dir.clone(), addresses }).unwrap().client_dir;
        let held = || ClientConfig::load(&client).unwrap().credentials;
        let in_days = |days: u64| SystemTime::now() + Duration::from_secs(days * 86_400);
        let volume_dir = CaDirectory::open(&dir).unwrap();
        let validity = CertificateValidity { from: in_days(2_200), until: in_days(4_000) };
        let early = volume_dir.authority().issue_for(&held().subject().unwrap(), validity).unwrap();
        fs::write(client.join("client.pem"), &early.certificate_pem).unwrap();
        fs::write(client.join("client.key"), &early.key_pem).unwrap();
        assert!(held().check_time().is_err());

        let volume = MemberVolume::at(&dir);
        volume.until_client_is_from_the_future().await;
        volume.renew_client_if_due().unwrap();
        let renewed = held();
        renewed.check_time().unwrap();
        volume.renew_client_if_due().unwrap();
        assert_eq!(held().certificate_pem, renewed.certificate_pem);
    }
}
