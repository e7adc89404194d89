//! Production's readers and writers of one setting of the cluster, at all nodes at once, and their judge.

use blockraft_blocks::Cid;
use blockraft_catalog::{GraphOutcome, Label, ReferenceChange, RequestCommand, Target};
use blockraft_keeper::{KeeperError, Replica, Rows};
use blockraft_member::consistency::Consistency;
use blockraft_member::settings_records::{Head, SETTINGS, Stored};
use blockraft_member::settings_store::{Change, Failure, Store, read, unset, write};
use blockraft_types::LogIndex;

use crate::call::Call;
use crate::law::{Law, Verdict, demand};
use crate::marks::Mark;
use crate::upkeep::host::KeeperHost;
use crate::upkeep::library::Library;
use crate::wanted::Wanted;

/// Sets, extends, removes and reads the value. Never ends.
pub(crate) async fn serve(host: KeeperHost) {
    loop {
        host.pause(PAUSE_MILLIS_MAX).await;
        if host.knows_upkeep() && matches!(act(&host).await, Err(Failure::Overtaken(_))) {
            host.meet(Mark::SettingOvertaken);
        }
    }
}

async fn act(host: &KeeperHost) -> Result<(), Failure<KeeperError>> {
    let mut store = References { host: host.clone(), is_local: host.permille(400), value: String::new() };
    let found = read(&store, KEY).await?;
    let old = found.texts.as_ref().map(|texts| texts.concat());
    let runs = found.claim.value.as_deref().unwrap_or_default();
    host.node.line.tell(Call::Judge(judge_text(&host.library, runs, old.as_ref())));
    let line = format!("{:09}\n", host.below(1_000_000_000));
    store.value = match host.below(8) {
        _ if store.is_local => return Ok(()),
        0 => return unset(&store, KEY).await.map(drop),
        1..=3 => old.unwrap_or_default() + line.as_str(),
        // Two parts. With equal lengths, a mixture of values passes production's check.
        _ => line.repeat(14),
    };
    write(&store, KEY, found, &store.value).await.map(|()| host.meet(Mark::SettingWritten))
}

/// Demands that a catalog has the whole value of the writer that its head names.
pub(crate) fn judge_setting(library: &Library, rows: &Rows) -> Verdict {
    let head = below(rows, SETTINGS).pop().and_then(|(_, head)| Target(head).record::<Head>().ok());
    let runs = head.and_then(|head| head.value).unwrap_or_default();
    let text = |run: &Stored| run.join(below(rows, &run.prefix(KEY)).into_iter().map(|(_, part)| Target(part)));
    judge_text(library, &runs, runs.iter().map(text).collect::<Option<String>>().as_ref())
}

fn judge_text(library: &Library, runs: &[Stored], text: Option<&String>) -> Verdict {
    let Some(last) = runs.last() else { return Ok(()) };
    let written = library.settings.lock().get(&last.generation).cloned();
    demand(text.is_some() && text == written.as_ref(), Law::SettingsAreWhole, || {
        format!("{runs:?} reads {text:?}, not {written:?}")
    })
}

fn below(rows: &Rows, prefix: &str) -> Vec<(String, Cid)> {
    let page = rows.references(prefix, None, usize::MAX).map(|page| page.value.references).unwrap_or_default();
    page.into_iter().map(|(name, reference)| (name.to_string(), reference.target.0)).collect()
}

struct References {
    host: KeeperHost,
    /// Whether reads are slow and take the node's catalog as it is.
    is_local: bool,
    /// The value to write.
    value: String,
}

impl References {
    async fn rows(&self) -> Result<&Rows, KeeperError> {
        if self.is_local || self.host.permille(150) {
            self.host.pause(PAUSE_MILLIS_MAX).await;
        }
        if !self.is_local {
            self.host.ask(Wanted::Count(Consistency::Linearizable)).await?;
        }
        Ok(self.host.rows())
    }
}

impl Store for References {
    type Error = KeeperError;

    async fn get(&self, name: String) -> Result<Option<(Cid, LogIndex)>, KeeperError> {
        let found = self.rows().await?.reference(&Label::new(name).unwrap_or_default()).map_err(KeeperError::new)?;
        Ok(found.value.map(|reference| (reference.target.0, reference.set.index)))
    }

    async fn list(&self, prefix: String) -> Result<Vec<(String, Cid)>, KeeperError> {
        Ok(below(self.rows().await?, &prefix))
    }

    async fn change(&self, Change { name, expected, target }: Change) -> Result<bool, KeeperError> {
        let (expected, target) = (expected.map(Target), target.map(Target));
        if name.starts_with(SETTINGS)
            && let Some(Ok(Head { claimed, value: Some(runs) })) = target.as_ref().map(Target::record::<Head>)
            && runs.last().is_some_and(|run| run.generation == claimed)
        {
            self.host.library.settings.lock().insert(claimed, self.value.clone());
        }
        let change = ReferenceChange { name: Label::new(name).unwrap_or_default(), expected, target };
        match self.host.request(RequestCommand::ChangeReference(change)).await {
            Some(GraphOutcome::ReferenceMoved) => Ok(true),
            Some(GraphOutcome::ReferenceDiffers) => Ok(false),
            _ => Err(KeeperError::new("the outcome is unknown")),
        }
    }
}

const KEY: &str = "rules";
const PAUSE_MILLIS_MAX: usize = 2_500;
