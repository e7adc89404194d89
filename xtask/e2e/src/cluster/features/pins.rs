//! Direct, recursive, named and updated pins of overlapping DAGs, and races for the same pins.

mod checker;
mod race;
mod requests;

use anyhow::{Result, ensure};

use crate::cluster::model::dag::Dag;
use crate::cluster::model::endpoint::unless;
use crate::cluster::model::pin;
use crate::cluster::model::run_state::{Case, Feature};

pub(crate) const FEATURE: Feature =
    Feature { name: "pins", scripts: &[updated, named, over_rpc, race::race], ..Feature::EMPTY };

fn updated(case: &mut Case<'_>) -> Result<()> {
    let old = case.dag("old");
    let new = case.dag("new");
    let before = case.pin(&old, "");
    let after = case.pin(&new, "");
    case.change("dag/import", &[&before], |at| at.upload("dag/import", &old.car()))?;
    protected(case, &old)?;
    case.allow(&[&before, &after]);
    let update = format!("pin/update?arg={}&arg={}", old.root, new.root);
    case.change_with(&new, &update, &[&after], |at| at.rpc(&update))?;
    protected(case, &new)?;
    case.change("pin/rm", &[], |at| at.rpc(&format!("pin/rm?arg={}", new.root))).map(drop)
}

/// Other cases pin the same root under their names.
fn named(case: &mut Case<'_>) -> Result<()> {
    let dag = Dag::shared(case.shared_number());
    let whole = case.pin(&dag, &case.name);
    let direct = pin::fact(&dag.root, "direct", &format!("{}-root", case.name));
    case.change_with(&dag, "pin add", &[&whole], |at| pin::add(at, &whole.0))?;
    case.change("pin add --direct", &[&whole, &direct], |at| pin::add(at, &direct.0))?;
    protected(case, &dag)?;
    case.change("pin rm", &[&direct], |at| pin::remove(at, &whole.0))?;
    case.change("pin rm --direct", &[], |at| pin::remove(at, &direct.0))
}

fn over_rpc(case: &mut Case<'_>) -> Result<()> {
    let dag = case.dag("root");
    let is_recursive = case.rng.below(3) != 0;
    let pinned = if is_recursive { case.pin(&dag, &case.name) } else { pin::fact(&dag.root, "direct", &case.name) };
    let add = format!("pin/add?arg={}&recursive={is_recursive}&name={}", dag.root, case.name);
    for _ in 0..2 {
        case.change_with(&dag, &add, &[&pinned], |at| at.rpc(&add))?;
        case.change("pin/rm", &[], |at| at.rpc(&format!("pin/rm?arg={}", dag.root)))?;
    }
    Ok(())
}

/// A pinned DAG can be read, and none of its blocks can be removed.
fn protected(case: &mut Case<'_>, dag: &Dag) -> Result<()> {
    let block = dag.blocks.keys().nth(case.rng.below(dag.blocks.len() as u64) as usize).unwrap_or(&dag.root);
    let removed = case.ask("block/rm", |at| at.rpc(&format!("block/rm?arg={block}")));
    ensure!(unless(&["pinned"], removed)?.is_none(), "the pinned block {block} was removed");
    case.ask("dag/export", |at| at.export(&dag.root)).map(drop)
}
