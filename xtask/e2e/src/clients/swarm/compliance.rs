//! The compliance suite for pinning services, at a node that demands tokens.

use std::path::Path;

use anyhow::{Context, Result};
use xtask::live::members::{Members, NODES};

use crate::clients::kubo::output;
use crate::clients::swarm::plan::{Control, Plan};
use crate::clients::swarm::steps::Steps;

pub(crate) fn check(plan: &Plan<'_>, specification: Option<&Path>, steps: &mut Steps<'_>) -> Result<()> {
    let specification = specification.map(Path::canonicalize).transpose().context("can't find --specification")?;
    let Some(mut command) = plan.javascript("pinning-service-compliance", "compliance.js")? else { return Ok(()) };
    let members = Members::open_each(plan.programs, &plan.dir.join("cluster"), NODES, |listen| {
        format!("swarm_fetch = true\nswarm_listen = \"{listen}\"\nhttp_tokens_on_loopback = true\n")
    })?;
    let printed = members.blockraft(["token", "add", "compliance", "--scope", "pin"])?;
    let token = printed.split_whitespace().find(|word| word.starts_with("blockraft_")).context("no token")?;
    let token = if plan.injects(Control::WrongToken) { "wrong" } else { token };
    command.current_dir(&plan.dir).arg(members.api(0)?).arg(token).args(specification);
    steps.run("compliance of the pinning service", ("Shipyard's suite", 0), || {
        let printed = output(command)?;
        println!("{}", printed.rfind("compliance: ").map_or(printed.as_str(), |score| &printed[score..]));
        Ok(())
    });
    Ok(())
}
