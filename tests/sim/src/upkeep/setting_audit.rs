//! Checks that a cluster setting has the complete value of one writer.

use blockraft_blocks::Cid;
use blockraft_catalog::ReferenceTarget;
use blockraft_catalog::settings_records::{SETTINGS, SettingChunkId, SettingHeadRecord};
use blockraft_node_core::keeper::KeeperCatalog;

use crate::invariant::{Invariant, Verdict, demand};
use crate::upkeep::library::WorkloadData;

/// Demands that a catalog has the whole value of the writer that its head names.
pub(crate) fn check_setting(library: &WorkloadData, rows: &KeeperCatalog) -> Verdict {
    let head =
        below(rows, SETTINGS).pop().and_then(|(_, head)| ReferenceTarget(head).record::<SettingHeadRecord>().ok());
    let runs = head.and_then(|head| head.value).unwrap_or_default();
    let text = |run: &SettingChunkId| {
        run.join(below(rows, &run.prefix(KEY)).into_iter().map(|(_, part)| ReferenceTarget(part)))
    };
    check_text(library, &runs, runs.iter().map(text).collect::<Option<String>>().as_ref())
}

pub(crate) fn check_text(library: &WorkloadData, runs: &[SettingChunkId], text: Option<&String>) -> Verdict {
    let Some(last) = runs.last() else { return Ok(()) };
    let written = library.settings.lock().get(&last.generation).cloned();
    demand(text.is_some() && text == written.as_ref(), Invariant::SettingsAreWhole, || {
        format!("{runs:?} reads {text:?}, not {written:?}")
    })
}

fn below(rows: &KeeperCatalog, prefix: &str) -> Vec<(String, Cid)> {
    let page = rows.references(prefix, None, usize::MAX).map(|page| page.value.references).unwrap_or_default();
    page.into_iter().map(|(name, reference)| (name.to_string(), reference.target.0)).collect()
}

pub(crate) const KEY: &str = "rules";
