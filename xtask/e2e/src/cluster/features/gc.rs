//! Continuous garbage collection, and `repo/gc` beside it.

use std::time::Duration;

use anyhow::Result;

use crate::cluster::files::{self, GC_SETTINGS};
use crate::cluster::model::dag::Dag;
use crate::cluster::model::endpoint::{text, unless};
use crate::cluster::model::model_checker::PAUSED;
use crate::cluster::model::run_state::{Case, Feature};

pub(crate) const FEATURE: Feature = Feature {
    name: "gc",
    settings: GC_SETTINGS,
    scripts: &[collect, collect, clear_the_way],
    pause: Some(Duration::from_secs(1)),
    finish: |run_state, members| {
        if run_state.has_only(&files::FEATURES) { files::check_cleanup(run_state, members) } else { Ok(()) }
    },
    ..Feature::EMPTY
};

fn collect(case: &mut Case<'_>) -> Result<()> {
    let garbage = Dag::leaf(case.name.as_str());
    case.ask("block/put", |at| at.upload("block/put", garbage.bytes()))?;
    if unless(PAUSED, case.ask("repo/gc", |at| at.rpc("repo/gc")))?.is_some_and(|removed| !removed.is_empty()) {
        case.took_effect();
    }
    Ok(())
}

/// Ends the imports and pins of broken requests. Otherwise they would hold garbage collection back from the first fault
/// on.
fn clear_the_way(case: &mut Case<'_>) -> Result<()> {
    let run_state = case.run_state;
    for import in case.ask("imports ls", |at| at.cli("imports ls"))? {
        let oldest_request = run_state.records().requests.values().min().map_or(0, |begun| begun.elapsed().as_secs());
        if Some(oldest_request + 2) < import["idle_seconds"].as_u64() {
            let end = format!("imports end {}", text(&import["id"]));
            unless(&["not open"], case.ask(&end, |at| at.cli(&end)))?;
        }
    }
    case.ask("remove incomplete pins", |at| run_state.remove_open_pins(at)).map(drop)
}
