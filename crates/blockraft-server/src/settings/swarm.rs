//! The settings for the IPFS network.

use std::path::{Path, PathBuf};

use blockraft_node::swarm::{SharingPolicy, SwarmConfig};

use crate::settings::keys::{InvalidSetting, SettingKeys, ShareSetting, or_default, seconds_or};

/// The settings of an enabled swarm. The addresses in them are validated later, by the `SwarmOpener`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SwarmSettings(Box<SettingKeys>);

impl SwarmSettings {
    /// Returns the swarm settings, or `None` if `keys` don't enable a swarm. Fails if a setting requires another one
    /// that is missing.
    pub(super) fn of(keys: &mut SettingKeys, dir: &Path) -> Result<Option<Self>, InvalidSetting> {
        if keys.swarm_key_file.as_deref().is_some_and(is_key) {
            return Err(InvalidSetting::new(
                "swarm_key_file",
                "looks like a key: save the key in a file, and give its path",
            ));
        }
        keys.swarm_key_file = keys.swarm_key_file.take().map(|path| dir.join(path));
        let given = keys.clone();
        let swarm = config(keys, PathBuf::new());
        let has_addresses =
            [&swarm.listen, &swarm.peers, &swarm.bootstrap, &swarm.routers].iter().any(|list| !list.is_empty());
        let is_on = swarm.fetch || swarm.share != SharingPolicy::Off || swarm.dnslink || has_addresses;
        InvalidSetting::unused(&[
            ("swarm_fetch_timeout_seconds", given.swarm_fetch_timeout_seconds.is_some() && !swarm.fetch, FETCH),
            ("swarm_gateways", !swarm.gateways.is_empty() && !swarm.fetch, FETCH),
            ("swarm_ask_connected", swarm.ask_connected && !swarm.fetch, FETCH),
            ("swarm_key_file", swarm.key_file.is_some() && !is_on, ANY_USE),
            ("swarm_announce", swarm.announce && !is_on, "swarm_share, swarm_listen and swarm_bootstrap"),
            (
                "swarm_announce_blocks",
                given.swarm_announce_blocks.is_some() && !swarm.announce,
                "swarm_announce = true",
            ),
            ("swarm_addresses", !swarm.addresses.is_empty() && swarm.listen.is_empty(), "swarm_listen"),
            ("swarm_dht", given.swarm_dht.is_some() && swarm.bootstrap.is_empty(), "its peers in swarm_bootstrap"),
            ("swarm_allow", !swarm.allow.is_empty() && !is_on, ANY_USE),
            ("swarm_dns_server", swarm.dns_server.is_some() && !is_on, ANY_USE),
        ])?;
        Ok(is_on.then(|| Self(Box::new(given))))
    }

    /// Whether peers can connect without a pre-shared key.
    pub(crate) fn is_public(&self) -> bool {
        self.0.swarm_key_file.is_none()
    }

    /// The configuration of a swarm that keeps its files in `dir`.
    pub(crate) fn config(&self, dir: PathBuf) -> SwarmConfig {
        config(&mut self.0.clone(), dir)
    }
}

/// Whether `path` looks like the pre-shared key itself instead of a file name. Such a value must be refused, because
/// reports and errors print paths.
fn is_key(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    path.to_string_lossy().contains("/swarm/psk/") || (name.len() == 64 && name.iter().all(u8::is_ascii_hexdigit))
}

fn config(keys: &mut SettingKeys, dir: PathBuf) -> SwarmConfig {
    let mut config = SwarmConfig::new(dir);
    config.fetch = or_default(&mut keys.swarm_fetch);
    config.fetch_timeout = seconds_or(&mut keys.swarm_fetch_timeout_seconds, config.fetch_timeout);
    config.gateways = or_default(&mut keys.swarm_gateways);
    config.routers = or_default(&mut keys.swarm_routers);
    config.ask_connected = or_default(&mut keys.swarm_ask_connected);
    config.key_file.clone_from(&keys.swarm_key_file);
    config.share = sharing(or_default(&mut keys.swarm_share));
    config.announce = or_default(&mut keys.swarm_announce);
    config.announce_blocks = *keys.swarm_announce_blocks.get_or_insert(config.announce_blocks as u64) as usize;
    config.listen = or_default(&mut keys.swarm_listen);
    config.addresses = or_default(&mut keys.swarm_addresses);
    config.peers = or_default(&mut keys.swarm_peers);
    config.bootstrap = or_default(&mut keys.swarm_bootstrap);
    config.dht = keys.swarm_dht.get_or_insert(config.dht).clone();
    config.allow = or_default(&mut keys.swarm_allow);
    config.dnslink = or_default(&mut keys.swarm_dnslink);
    config.dns_server = keys.swarm_dns_server;
    config
}

pub(super) const fn sharing(share: ShareSetting) -> SharingPolicy {
    match share {
        ShareSetting::Off => SharingPolicy::Off,
        ShareSetting::Marked => SharingPolicy::Marked,
        ShareSetting::Pinned => SharingPolicy::Pinned,
        ShareSetting::All => SharingPolicy::All,
    }
}

const FETCH: &str = "swarm_fetch = true";

/// The part of an error message that lists the settings that enable a swarm.
const ANY_USE: &str =
    "one of swarm_fetch, swarm_share, swarm_listen, swarm_peers, swarm_bootstrap, swarm_routers and swarm_dnslink";

#[cfg(test)]
mod tests;
