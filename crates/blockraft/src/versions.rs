//! The pin that a command sets before it moves a reference, and the versions that references keep.

use std::time::{SystemTime, UNIX_EPOCH};

use blockraft_blocks::Cid;
use blockraft_catalog::{Retention, VERSION_PINS, VERSIONS_MAX};
use blockraft_client::{Client, GraphError, PinOptions, PinSet, UnpinOptions};
use blockraft_input::shown::escaped;
use clap::builder::RangedI64ValueParser;

use crate::output::Output;

/// A plain pin, or the pin that the move makes a version. That one expires if the move never comes.
#[derive(Debug, Default)]
pub(crate) struct Staging {
    version: Option<String>,
}

impl Staging {
    /// Sets the number of versions, if one is given.
    pub(crate) async fn of(client: &Client, name: &str, keep: Option<u8>) -> Result<Self, GraphError> {
        let versions = match keep {
            Some(versions) => client.keep_versions(name, versions).await.map(|()| versions)?,
            None => client.kept_versions(name).await?.asked,
        };
        Ok(Self { version: (0 < versions).then(|| format!("{VERSION_PINS}{name}")) })
    }

    pub(crate) const fn is_version(&self) -> bool {
        self.version.is_some()
    }

    pub(crate) fn pins(&self, client: &Client) -> (PinSet, PinOptions) {
        let end = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default() + Retention::STAGING_TIME;
        let expires = self.is_version().then_some(end.as_secs() * 1_000);
        (client.pin_set().expiring(expires), PinOptions::default().named(self.version.clone().unwrap_or_default()))
    }

    /// Removes a pin that hasn't become a version. The cluster refuses to remove a version.
    pub(crate) async fn undo(&self, client: &Client, root: &Cid) {
        if let Some(name) = &self.version {
            let _expires_otherwise = client.pin_set().remove(root, &UnpinOptions::default().named(name)).await;
        }
    }
}

/// Names a reference that keeps a block, if the first page of the block's pins has one.
pub(crate) async fn remark_on_keeper(client: &Client, cid: &Cid, output: &Output) {
    let Ok(page) = client.pin_set().covering(cid, None).await else { return };
    if let Some(name) = page.pins.iter().find_map(|found| found.pin.name.strip_prefix(VERSION_PINS)) {
        output.remark(escaped(format_args!(
            "hint: the reference {name} keeps {cid} until newer versions displace it, or `blockraft ref keep {name} 0`"
        )));
    }
}

/// Parses a number of versions, from `least` on.
pub(crate) fn number(least: i64) -> RangedI64ValueParser<u8> {
    RangedI64ValueParser::new().range(least..=i64::from(VERSIONS_MAX))
}
