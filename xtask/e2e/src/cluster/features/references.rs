//! References: published with their pins, moved by rivals, and removed.

mod checker;
mod race;

use std::collections::BTreeSet;

use anyhow::{Result, bail};
use cid::Cid;

use crate::cluster::model::dag::Dag;
use crate::cluster::model::endpoint::{Endpoint, text, unless};
use crate::cluster::model::history::{Facts, Keys};
use crate::cluster::model::run_state::{Case, Feature};
use crate::cluster::model::{model_checker, pin};

pub(crate) const FEATURE: Feature = Feature {
    name: "references",
    scripts: &[published, race::race],
    key: "reference",
    observe,
    keeps,
    ..Feature::EMPTY
};

fn published(case: &mut Case<'_>) -> Result<()> {
    let name = case.name.clone();
    let dag = case.dag("site");
    let target = |dag: &Dag| (format!("reference {name}"), dag.root.to_string());
    let pinned = case.pin(&dag, "");
    let root = dag.root;
    case.allow(&[&pinned]);
    case.change_with(&dag, "ref set", &[&pinned, &target(&dag)], |at| at.cli(&format!("ref set {name} {root}")))?;

    let mut rivals = Vec::new();
    for block in dag.blocks.keys().filter(|block| **block != root).take(2) {
        let moved = (format!("reference {name}"), block.to_string());
        case.allow(&[&pinned, &moved]);
        rivals.push((case.endpoint()?, moved));
    }
    let moves = case.ask("ref set --expect, twice at once", |_| {
        model_checker::each(&rivals, |(at, moved)| {
            let response = at.cli(&format!("ref set {name} {} --no-pin --expect {root}", moved.1));
            Ok(unless(race::DIFFERS, response)?.map(|_| moved.clone()))
        })
    })?;
    let ([Some(winner), None] | [None, Some(winner)]) = &moves[..] else { bail!("exactly one must win: {moves:?}") };
    case.reach(&[&pinned, winner])?;
    case.change("pin rm", &[winner], |at| pin::remove(at, &pinned.0))?;
    case.change("ref rm", &[], |at| at.cli(&format!("ref rm {name}"))).map(drop)
}

/// The blocks of the references that cases have left behind.
fn keeps(at: &Endpoint) -> Result<BTreeSet<Cid>> {
    let mut blocks = BTreeSet::new();
    for line in at.cli("pin ls --long")?.iter().filter(|line| pin::is_automatic(line) && line["complete"] == true) {
        blocks.extend(at.export(&text(&line["cid"]).parse()?)?);
    }
    Ok(blocks)
}

fn observe(at: &Endpoint, _: &Keys) -> Result<Facts> {
    let all = at.cli("ref ls case- --consistency linearizable")?.into_iter();
    Ok(all.map(|line| (format!("reference {}", text(&line["name"])), text(&line["cid"]).to_owned())).collect())
}
