//! Keeps a member's record of its own settings up to date, so that any client can compare the members.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_blocks::{HashCode, Multihash};
use blockraft_catalog::settings_records::cid_of;
use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget, ReservedReferenceKind};
use blockraft_http::{ActiveDenylist, VirtualHosts};
use blockraft_node::token::TOKENS;
use blockraft_node::{Consistency, Node};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::debug;

use crate::cluster_settings::records::{NO_GATEWAY, OPEN_LOOPBACK, SETTING_REPORTS_PREFIX, SettingReport};
use crate::settings::shared::{ClusterValues, DENYLIST, KEYS};

pub(super) struct SettingsReporter {
    pub(super) node: Node,
    /// The member's local settings that differ from the defaults.
    pub(super) own: ClusterValues,
    pub(super) denylist: ActiveDenylist,
    /// The keys of the cluster-wide settings that this member can't apply.
    pub(super) unusable: watch::Receiver<BTreeSet<String>>,
    pub(super) hosts: watch::Receiver<Arc<VirtualHosts>>,
    pub(super) listeners: watch::Receiver<ListenerProblems>,
}

/// The problems of the member's HTTP listeners. All fields are false until the listeners have started.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ListenerProblems {
    pub(crate) lacks_gateway: bool,
}

impl SettingsReporter {
    /// Periodically updates this member's settings report in the catalog. Writes nothing while the report is up to
    /// date.
    pub(super) async fn run(self) {
        loop {
            if self.node.current_leader().is_some()
                && let Err(error) =
                    self.report().await.and(self.report_listeners().await).and(self.require_tokens().await)
            {
                debug!(%error, "own_settings_not_recorded");
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn report(&self) -> Result<(), anyhow::Error> {
        let node = &self.node;
        let records = node
            .references(SETTING_REPORTS_PREFIX.to_owned(), None, usize::MAX, Consistency::Local)
            .await?
            .value
            .references;
        let members: Vec<String> = node
            .memberships()
            .borrow()
            .membership
            .members()
            .map(|(id, _)| format!("{SETTING_REPORTS_PREFIX}{}", id.0))
            .collect();
        let name = Label::new(format!("{SETTING_REPORTS_PREFIX}{}", node.status().node().0))?;
        let expected = records.iter().find(|(other, _)| *other == name).map(|(_, record)| record.target.clone());
        let stances: Vec<SettingReport> = KEYS.iter().map(|key| self.setting_report(key)).collect();
        let others = records.iter().filter(|(other, _)| *other != name);
        // A single node has no peers to differ from, so it needs no report, unless it has local `http_sites`: adding a
        // cluster-wide site must not override those.
        let is_reported = members.len() > 1 || self.own.contains_key("http_sites");
        let is_needed =
            stances.iter().any(|setting_report| setting_report.fails || setting_report.own.is_some() && is_reported)
                || others
                    .flat_map(|(_, record)| record.target.record::<Vec<SettingReport>>().unwrap_or_default())
                    .any(|setting_report| setting_report.own.is_some());
        let target = is_needed.then(|| ReferenceTarget(cid_of(&stances)));
        if expected != target && members.iter().any(|member| member == name.as_str()) {
            node.change_reference(ReferenceChange { name, expected, target }).await?;
        }
        for (name, record) in records {
            if node.is_leader() && !members.iter().any(|member| member == name.as_str()) {
                node.change_reference(ReferenceChange { name, expected: Some(record.target), target: None }).await?;
            }
        }
        Ok(())
    }

    /// Records whether the member has sites but no gateway. That is normal if another member has a gateway, so it isn't
    /// reported as a failing [`SettingReport`].
    async fn report_listeners(&self) -> Result<(), anyhow::Error> {
        let ListenerProblems { lacks_gateway } = *self.listeners.borrow();
        let has_sites = self.hosts.borrow().sites().next().is_some();
        self.mark(NO_GATEWAY, lacks_gateway && has_sites).await?;
        // Delete the reference with which release 0.7.0 reports that a member requires no token on loopback. A leftover
        // one makes that release's `status` warn.
        self.mark(OPEN_LOOPBACK, false).await
    }

    /// Sets the marker that keeps tokens required after the last token is removed. Clients of release 0.7.0 don't set
    /// it when they create a token.
    async fn require_tokens(&self) -> Result<(), anyhow::Error> {
        let node = &self.node;
        let name = Label::new(ReservedReferenceKind::TokensRequired.prefix())?;
        if node.reference(name.clone(), Consistency::Local).await?.value.is_none()
            && !node.references(TOKENS.to_owned(), None, 1, Consistency::Local).await?.value.references.is_empty()
        {
            node.change_reference(ReferenceChange { name, expected: None, target: Some(ReferenceTarget(cid_of(&()))) })
                .await?;
        }
        Ok(())
    }

    /// Creates this member's marker reference under `prefix` if `is_needed`, and deletes it otherwise.
    async fn mark(&self, prefix: &str, is_needed: bool) -> Result<(), anyhow::Error> {
        let node = &self.node;
        let name = Label::new(format!("{prefix}{}", node.status().node().0))?;
        let expected = node.reference(name.clone(), Consistency::Local).await?.value.map(|mark| mark.target);
        let target = is_needed.then(|| ReferenceTarget(cid_of(&())));
        if expected != target {
            node.change_reference(ReferenceChange { name, expected, target }).await?;
        }
        Ok(())
    }

    fn setting_report(&self, key: &str) -> SettingReport {
        let hash = match key {
            DENYLIST => self.denylist.fingerprint(),
            _ => self.own.get(key).map(|text| Multihash::of(HashCode::Sha2_256, text.as_bytes())),
        };
        let own = hash.and_then(|hash| hash.as_bytes().last_chunk().copied());
        let is_meant = |other: &String| other == key || key == DENYLIST && other.starts_with(DENYLIST);
        SettingReport { own, fails: self.unusable.borrow().iter().any(is_meant) }
    }
}

const POLL_INTERVAL: Duration = Duration::from_secs(1);
