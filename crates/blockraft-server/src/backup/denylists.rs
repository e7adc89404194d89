//! Replaces denylists in a restored catalog that has no log yet, so that the node never serves with the backup's older
//! denylists.

use std::collections::BTreeMap;

use anyhow::{anyhow, ensure};
use blockraft_catalog::settings_records::{PART_BYTES, SETTINGS, SettingChunkId, SettingHeadRecord, cid_of};
use blockraft_catalog::{
    BatchBuilder, BatchLimits, ClusterVersion, DagCommand, Label, ReferenceChange, ReferenceTarget, RequestCommand,
};
use blockraft_log::Anchor;

use crate::backup::offline_host::RestoredCatalog;
use crate::cluster_settings::operations::valid;
use crate::expiry_pause::entry_after;
use crate::settings::shared::{NAMED_DENYLISTS_MAX, is_denylist};

pub(super) fn check(lists: &BTreeMap<String, String>) -> Result<(), anyhow::Error> {
    ensure!(lists.len() <= NAMED_DENYLISTS_MAX, "a restore accepts at most {NAMED_DENYLISTS_MAX} denylists");
    for (key, list) in lists {
        ensure!(
            is_denylist(key),
            "{key:?} is not a denylist: use http_denylist, or http_denylist.NAME with a-z, 0-9, - and _"
        );
        ensure!(!list.trim().is_empty(), "the list for {key} is empty: write a comment line (#) to deny nothing");
        valid(key, list).map_err(|error| anyhow!("{key}: {error}"))?;
    }
    Ok(())
}

/// Replaces the restored catalog's denylists with `lists`. The lists are stored inline in the catalog, not as blocks,
/// because the node may have no local block store yet. Leftover parts of the backup's version of a list are deleted
/// when that list next changes.
pub(super) fn replace(catalog: &mut RestoredCatalog, lists: &BTreeMap<String, String>) -> Result<(), anyhow::Error> {
    for (key, list) in lists {
        apply(catalog, [RequestCommand::RaiseVersion(ClusterVersion::NEWEST)])?;
        let run = SettingChunkId { generation: catalog.state().position.index.0, bytes: list.len() };
        for (page, bytes) in list.as_bytes().chunks(PARTS_PER_ENTRY * PART_BYTES).enumerate() {
            let mut parts = Vec::new();
            for (number, part) in bytes.chunks(PART_BYTES).enumerate() {
                let name = Label::new(run.part_name(key, page * PARTS_PER_ENTRY + number))?;
                let change = ReferenceChange { name, expected: None, target: Some(ReferenceTarget(cid_of(&part))) };
                parts.push(RequestCommand::ChangeReference(change));
            }
            apply(catalog, parts)?;
        }
        let name = Label::new(format!("{SETTINGS}{key}"))?;
        let expected = catalog.reader().reference(&name)?.value.map(|head| head.target);
        let target =
            Some(ReferenceTarget(cid_of(&SettingHeadRecord { claimed: run.generation, value: Some(vec![run]) })));
        apply(catalog, [RequestCommand::ChangeReference(ReferenceChange { name, expected, target })])?;
    }
    Ok(())
}

fn apply(
    catalog: &mut RestoredCatalog,
    commands: impl IntoIterator<Item = RequestCommand>,
) -> Result<(), anyhow::Error> {
    let mut batch = BatchBuilder::new(BatchLimits::default());
    for command in commands {
        batch.push(DagCommand::Request(command))?;
    }
    let state = catalog.state();
    let entry = entry_after(Anchor { position: state.position, chain: state.chain }, batch)?;
    catalog.apply(&[entry], |_| None)?;
    Ok(())
}

/// The maximum number of denylist parts written in one log entry. This many fit into a batch even with the longest
/// names.
const PARTS_PER_ENTRY: usize = 2_048;
