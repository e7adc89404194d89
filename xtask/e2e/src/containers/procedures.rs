//! The procedures of the manual's page, each with a check of its effect.

use anyhow::{Result, ensure};
use xtask::live::tls;

use crate::containers::project::{MEMBERS, Project};
use crate::containers::{image, writes};

pub(crate) fn first_start(project: &mut Project) -> Result<()> {
    ensure!(project.follow("Compose")?.contains("healthy: "), "`status` doesn't report a healthy cluster");
    let status = project.run(
        "docker compose exec node-1 curl --silent --output /dev/null --write-out '%{http_code}' \
         http://127.0.0.1:5001/references",
    )?;
    ensure!(status == "401", "a request without a token got status {status}");
    write(project)
}

pub(crate) fn upgrade(project: &mut Project) -> Result<()> {
    project.select(image::NEW)?;
    writes::all_succeed(project, |project, _| project.follow("Upgrade").map(drop))?;
    let new = project.run(&format!("docker image inspect --format '{{{{.Id}}}}' $RUN:{}", image::NEW))?;
    for member in MEMBERS {
        ensure!(project.inspect(member, "{{.Image}}")? == new.trim(), "{member} still runs the old image");
    }
    Ok(())
}

pub(crate) fn enable_tls(project: &mut Project) -> Result<()> {
    tls::write_certificate(&project.engine.directory)?;
    let transcript = project.follow("TLS and tokens")?;
    let token = transcript.lines().last().unwrap_or_default();
    for member in MEMBERS {
        for (header, expected) in [(String::new(), "401"), (format!("--oauth2-bearer '{token}'"), "200")] {
            let status = project.run(&format!(
                "docker compose exec {member} curl --silent --cacert /tls/tls.crt {header} --output /dev/null \
                 --write-out '%{{http_code}}' --request POST https://127.0.0.1:5001/api/v0/version"
            ))?;
            ensure!(status == expected, "{member} responded with {status} instead of {expected}");
        }
    }
    write(project)
}

pub(crate) fn restore(project: &mut Project) -> Result<()> {
    project.run("mkdir ../srv")?;
    let transcript = project.follow("Back up and restore")?;
    ensure!(transcript.contains("This location is encrypted"), "the backup is not encrypted");
    write(project)
}

pub(crate) fn replace(project: &mut Project) -> Result<()> {
    writes::all_succeed(project, |project, _| project.follow("Replace members").map(drop))
}

/// The survivor has every block, because the stage before has read them from it.
pub(crate) fn recover(project: &mut Project) -> Result<()> {
    project.run("docker compose rm --stop --force node-2 node-3 && docker volume rm ${RUN}_node-2 ${RUN}_node-3")?;
    project.follow("Recover a lost quorum")?;
    write(project)
}

fn write(project: &mut Project) -> Result<()> {
    writes::all_succeed(project, |_, _| Ok(()))
}
