//! Production's readers and writers of one setting of the cluster, at all nodes at once.

use core::cell::Cell;

use blockraft_blocks::Cid;
use blockraft_catalog::settings_records::{SETTINGS, SettingHeadRecord};
use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget};
use blockraft_node::internal::SettingsWatch;
use blockraft_node::{Consistency, ReferenceError};
use blockraft_node_core::member::settings_store::{SettingChange, SettingsError, SettingsStore, read, unset, write};
use blockraft_types::LogIndex;
use futures::future::join;

use crate::coverage::CoveragePoint;
use crate::invariant::{Invariant, demand};
use crate::upkeep::client::Client;
use crate::upkeep::setting_audit::{KEY, check_text};

/// Puts settings in force slowly, and checks that requests wait for that.
pub(crate) async fn obey(client: Client) {
    let watch = SettingsWatch::new(client.node.clone());
    let obeyed = Cell::new(LogIndex::ZERO);
    let server = async {
        while let Ok(found) = watch.look()
            && client.pause(PAUSE_MILLIS_MAX / 4).await
        {
            obeyed.set(found.applied);
            watch.obeyed(found.applied);
        }
    };
    let requests = async {
        while client.pause(PAUSE_MILLIS_MAX).await
            && let Ok(found) = watch.look()
        {
            let has_waited = client.node.until_settings_hold().await.is_err() || found.changed <= obeyed.get();
            client.check(demand(has_waited, Invariant::SettingsAreInForce, || format!("a request ignores {found:?}")));
        }
    };
    join(server, requests).await;
}

/// Sets, extends, removes and reads the value.
pub(crate) async fn serve(client: Client) {
    while client.pause(PAUSE_MILLIS_MAX).await {
        if matches!(act(&client).await, Err(SettingsError::Overtaken(_))) {
            client.meet(CoveragePoint::SettingOvertaken);
        }
    }
}

async fn act(client: &Client) -> Result<(), SettingsError<anyhow::Error>> {
    let mut store = References { client: client.clone(), is_local: client.permille(400), value: String::new() };
    let found = read(&store, KEY).await?;
    let old = found.texts.as_ref().map(|texts| texts.concat());
    let runs = found.claim.value.as_deref().unwrap_or_default();
    client.check(check_text(&client.library, runs, old.as_ref()));
    let line = format!("{:09}\n", client.below(1_000_000_000));
    store.value = match client.below(8) {
        _ if store.is_local => return Ok(()),
        0 => return unset(&store, KEY).await.map(drop),
        1..=3 => old.unwrap_or_default() + line.as_str(),
        // Two parts. With equal lengths, a mixture of values passes production's check.
        _ => line.repeat(14),
    };
    write(&store, KEY, found, &store.value).await.map(|()| client.meet(CoveragePoint::SettingWritten))
}

struct References {
    client: Client,
    /// Whether reads are slow and take the node's catalog as it is.
    is_local: bool,
    /// The value to write.
    value: String,
}

impl References {
    async fn consistency(&self) -> Consistency {
        if self.is_local || self.client.permille(150) {
            self.client.pause(PAUSE_MILLIS_MAX).await;
        }
        if self.is_local { Consistency::Local } else { Consistency::Linearizable }
    }
}

impl SettingsStore for References {
    type Error = anyhow::Error;

    async fn get(&self, name: String) -> Result<Option<(Cid, LogIndex)>, anyhow::Error> {
        let found = self.client.node.reference(Label::new(name)?, self.consistency().await).await?;
        Ok(found.value.map(|reference| (reference.target.0, reference.set.index)))
    }

    async fn list(&self, prefix: String) -> Result<Vec<(String, Cid)>, anyhow::Error> {
        let page = self.client.node.references(prefix, None, usize::MAX, self.consistency().await).await?.value;
        Ok(page.references.into_iter().map(|(name, reference)| (name.into(), reference.target.0)).collect())
    }

    async fn change(&self, SettingChange { name, expected, target }: SettingChange) -> Result<bool, anyhow::Error> {
        let expected = expected.map(ReferenceTarget);
        let target = target.map(ReferenceTarget);
        if name.starts_with(SETTINGS)
            && let Some(Ok(SettingHeadRecord { claimed, value: Some(runs) })) =
                target.as_ref().map(ReferenceTarget::record::<SettingHeadRecord>)
            && runs.last().is_some_and(|run| run.generation == claimed)
        {
            self.client.library.settings.lock().insert(claimed, self.value.clone());
        }
        match self.client.node.change_reference(ReferenceChange { name: Label::new(name)?, expected, target }).await {
            Err(ReferenceError::Differs { .. }) => Ok(false),
            changed => Ok(changed.map(|_| true)?),
        }
    }
}

const PAUSE_MILLIS_MAX: usize = 2_500;
