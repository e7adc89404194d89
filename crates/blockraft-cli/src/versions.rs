//! Pins a root before a command points a reference at it, and sets how many versions the reference keeps pinned.

use std::collections::BTreeSet;

use blockraft_blocks::Cid;
use blockraft_catalog::{ReferenceRetention, VERSION_PINS, VERSIONS_MAX};
use blockraft_client::{Client, Consistency, DagError, PinOptions, PinSet, Reference, UnpinOptions};
use blockraft_input::escape::escaped;
use blockraft_input::shell::ShellCommand;
use clap::builder::RangedI64ValueParser;

use crate::output::Output;
use crate::removals::{covering, is_same_root};

/// The pin that a command creates for a root: either an ordinary pin, or one that becomes a kept version of a reference
/// once the reference points to the root. The second kind expires if the reference is never updated.
#[derive(Debug, Default)]
pub(crate) struct StagingPin {
    version: Option<String>,
    lower_keep: Option<u8>,
}

impl StagingPin {
    /// Prepares the pin for the next version of reference `name`, and raises the number of kept versions to `keep`.
    /// Lowering the number would unpin versions, so that is deferred to [`finish`](Self::finish).
    pub(crate) async fn of(client: &Client, name: &str, keep: Option<u8>) -> Result<Self, DagError> {
        let before = client.kept_versions(name).await?.asked;
        let versions = keep.unwrap_or(before);
        if before < versions {
            client.keep_versions(name, versions).await?;
        }
        let version = (versions > 0).then(|| format!("{VERSION_PINS}{name}"));
        Ok(Self { version, lower_keep: (versions < before).then_some(versions) })
    }

    /// Lowers the number of kept versions, if requested. Call this once the reference points to the new root.
    pub(crate) async fn finish(&self, client: &Client, name: &str) -> Result<(), DagError> {
        let Some(versions) = self.lower_keep else { return Ok(()) };
        client.keep_versions(name, versions).await
    }

    pub(crate) const fn is_version(&self) -> bool {
        self.version.is_some()
    }

    pub(crate) async fn pins(&self, client: &Client) -> (PinSet, PinOptions) {
        let time = if self.is_version() { Some(client.cluster_time().await) } else { None };
        let expires = time.map(|time| time.expiry_after(ReferenceRetention::STAGING_TIME));
        (client.pin_set().expiring(expires), PinOptions::default().named(self.version.clone().unwrap_or_default()))
    }

    /// Removes the staging pin when the reference wasn't moved to `root`. If the pin has become a version of the
    /// reference after all, the cluster refuses to remove it.
    pub(crate) async fn undo(&self, client: &Client, root: &Cid) {
        if let Some(name) = &self.version {
            let _expires_otherwise = client.pin_set().remove(root, &UnpinOptions::default().named(name)).await;
        }
    }
}

/// Prints a hint that says which reference keeps block `cid` pinned, and how to release the block. If only older
/// versions contain the block, the suggested `ref keep` command unpins those and keeps all newer ones.
pub(crate) async fn remark_on_keeper(client: &Client, cid: &Cid, output: &Output) {
    let Some(pins) = covering(client, cid).await else { return };
    let Some(name) = pins.iter().find_map(|pin| pin.name.strip_prefix(VERSION_PINS)) else { return };
    let Ok(Some(Reference { current, history })) = client.reference(name, Consistency::Linearizable).await else {
        return;
    };
    let has_block = |root: &Cid| {
        pins.iter().any(|pin| pin.name.strip_prefix(VERSION_PINS) == Some(name) && is_same_root(&pin.root, root))
    };
    // Skip duplicates: after a rollback, the same version appears twice in the reference's history.
    let mut seen = BTreeSet::new();
    let targets = [current].into_iter().chain(history).map(|setting| setting.target);
    let newer = targets.filter(|root| seen.insert(root.clone())).position(|root| has_block(&root));
    let command = ShellCommand::new("blockraft ref keep").operand(name);
    let advice = match newer {
        Some(0) | None => {
            let removal = ShellCommand::new("blockraft ref rm").operand(name);
            format!(
                "`{removal}` deletes the reference and releases it, and `{command}` shows how many versions it keeps"
            )
        }
        Some(newer) => format!("`{}` unpins all versions but the newest {newer}, from now on", command.operand(newer)),
    };
    let location = if newer == Some(0) { " in its current version," } else { "" };
    output.remark(escaped(format_args!(
        "hint: the reference {name} keeps {cid}{location} until newer versions displace it; {advice}"
    )));
}

/// Parses a number of versions that is at least `least`.
pub(crate) fn number(least: i64) -> RangedI64ValueParser<u8> {
    RangedI64ValueParser::new().range(least..=i64::from(VERSIONS_MAX))
}
