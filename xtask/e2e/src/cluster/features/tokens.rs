//! Tokens: valid at every node, within scope and quota, until they are removed.

use anyhow::{Result, ensure};

use crate::cluster::model::dag::Dag;
use crate::cluster::model::endpoint::{Endpoint, first, text, unless};
use crate::cluster::model::history::{Facts, Keys};
use crate::cluster::model::run_state::{Case, Feature};

pub(crate) const FEATURE: Feature =
    Feature { name: "tokens", scripts: &[used], key: "token", observe, ..Feature::EMPTY };

fn used(case: &mut Case<'_>) -> Result<()> {
    let name = case.name.clone();
    let token = (format!("token {name}"), "write".to_owned());
    let made =
        case.change("token add", &[&token], |at| at.cli(&format!("token add {name} --scope write --quota 16KiB")))?;
    let headers = format!("Authorization: Bearer {}", text(&first(made)["token"]));
    let add = format!("add?cid-version=1 | {headers}");
    let file = Dag::leaf(name.as_str());
    let pinned = case.pin(&file, "");
    case.change("add", &[&token, &pinned], |at| at.upload(&add, file.bytes()))?;
    let unpin = format!("POST /api/v0/pin/rm?arg={} | {headers}", file.root);
    case.ask("pin/rm beyond the scope", |at| at.expect(403, &unpin, &[]))?;
    let excess = case.ask("add beyond the quota", |at| at.upload(&add, name.repeat(4_000).as_bytes()));
    ensure!(unless(&["status 507"], excess)?.is_none(), "the quota doesn't hold");
    case.change("token rm", &[&pinned], |at| at.cli(&format!("token rm {name}")))?;
    case.ask("use the removed token", |at| at.expect(401, &unpin, &[])).map(drop)
}

fn observe(at: &Endpoint, _: &Keys) -> Result<Facts> {
    let all = at.cli("token ls")?.into_iter().filter(|line| line["owner"].is_null());
    Ok(all.map(|line| (format!("token {}", text(&line["name"])), text(&line["scope"]).to_owned())).collect())
}
