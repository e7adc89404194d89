//! Checks the setting `listen` when a node gets a new address.

use std::net::SocketAddr;
use std::path::Path;

use blockraft_server::Server;
use blockraft_server::address::listening_for;
use blockraft_server::settings::SettingSource;
use blockraft_transport::PeerAddress;

use crate::output::Output;

/// Warns if the `listen` setting in the data directory `data` doesn't match the node's new `address`. The setting
/// overrides the address recorded in the data directory, so the user must change it too.
pub(crate) fn remind(data: &Path, address: &PeerAddress, output: &Output) {
    if let Ok(report) = Server::builder(data).read_settings()
        && let Some(setting) = report.settings.iter().find(|setting| setting.key == "listen")
        && let SettingSource::File { path, .. } = &setting.source
        && let Some(listen) = setting.value.as_ref().and_then(|value| value.as_str()?.parse::<SocketAddr>().ok())
        && listen != listening_for(address)
        && !(listen.ip().is_unspecified() && listen.port() == listening_for(address).port())
    {
        output.remark(format_args!("{} sets the node's listen address to {listen}: change that, too", path.display()));
    }
}
