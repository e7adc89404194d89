//! Single blocks: put, read and removed.

use anyhow::{Result, ensure};

use crate::cluster::model::dag::Dag;
use crate::cluster::model::endpoint::{Endpoint, unless};
use crate::cluster::model::history::{Facts, Keys};
use crate::cluster::model::run_state::{ABSENT, Case, Feature};

pub(crate) const FEATURE: Feature =
    Feature { name: "blocks", scripts: &[put_and_remove], key: "block", observe, ..Feature::EMPTY };

fn put_and_remove(case: &mut Case<'_>) -> Result<()> {
    let block = Dag::leaf(case.name.repeat(1 << case.rng.below(14)));
    let present = (format!("block {}", block.root), PRESENT.to_owned());
    let put = |at: &Endpoint| at.upload("block/put", block.bytes());
    for _ in 0..2 {
        if case.run_state.collects() {
            case.allow(&[&present]);
            case.ask("block/put", put)?;
        } else {
            case.change("block/put", &[&present], put)?;
        }
        case.change("block/rm", &[], |at| at.rpc(&format!("block/rm?arg={}&force=true", block.root)))?;
    }
    Ok(())
}

fn observe(at: &Endpoint, keys: &Keys) -> Result<Facts> {
    at.catch_up()?;
    let mut facts = Facts::new();
    for cid in keys.iter().filter_map(|key| key.strip_prefix("block ")) {
        if let Some(bytes) = unless(ABSENT, at.read(&format!("block/get?arg={cid}")))? {
            ensure!(Dag::leaf(bytes).root.to_string() == cid, "wrong bytes for {cid}");
            facts.insert(format!("block {cid}"), PRESENT.to_owned());
        }
    }
    Ok(facts)
}

const PRESENT: &str = "present";
