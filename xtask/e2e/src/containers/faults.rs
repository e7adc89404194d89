//! Faults that a container engine causes. Writes may fail during a fault, but must continue on a quorum.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};

use crate::containers::project::{MEMBERS, Project};
use crate::containers::{isolation, writes};

/// Kills, pauses and disconnects each member in turn. Then kills all at once, because they share a host.
pub(crate) fn interrupt(project: &mut Project) -> Result<()> {
    writes::during(project, |project, writer| {
        for member in MEMBERS {
            project.exits.killed.push(member);
            let container = format!("$RUN-{member}-1");
            let network = "${RUN}_default";
            for (fault, repair) in [
                ("kill".to_owned(), "start".to_owned()),
                ("pause".to_owned(), "unpause".to_owned()),
                (format!("network disconnect {network}"), format!("network connect --alias {member} {network}")),
            ] {
                println!("{member}: {}", fault.trim_end_matches(network).trim_end());
                project.run(&format!("docker {fault} {container}"))?;
                writer.wait_for_progress()?;
                // The fault lasts until `status` has seen it: exit code 8 means degraded.
                project.run("code=0; docker exec $RUN-writer blockraft status --check || code=$?; [ $code = 8 ]")?;
                writer.wait_for_progress()?;
                project.run(&format!("docker {repair} {container}"))?;
                project.wait_until_healthy()?;
            }
        }
        println!("all members: kill");
        project.exits.killed.extend(MEMBERS);
        let containers = MEMBERS.map(|member| format!("$RUN-{member}-1")).join(" ");
        project.run(&format!("docker kill {containers} && docker start {containers}")).map(drop)
    })
    .map(drop)
}

/// Recreates two members with each other's addresses, and then one with an address that no member had. The engine
/// gives a starting container the lowest free address.
pub(crate) fn change_addresses(project: &mut Project) -> Result<()> {
    writes::during(project, |project, writer| {
        let [first, second, third] = addresses(project)?;
        project.run("docker compose rm --stop --force node-2 node-3")?;
        let order = if second < third { ["node-3", "node-2"] } else { ["node-2", "node-3"] };
        order.into_iter().try_for_each(|member| start(project, member))?;
        let swapped = addresses(project)?;
        ensure!(swapped == [first, third, second], "the addresses were not swapped: {swapped:?}");
        project.wait_until_healthy()?;
        writer.wait_for_progress()?;

        project.run("docker compose rm --stop --force node-1")?;
        project.run("docker compose run --detach --name $RUN-occupant --entrypoint sleep node-1 infinity")?;
        start(project, "node-1")?;
        let [moved, ..] = addresses(project)?;
        ensure!(!swapped.contains(&moved), "node-1 got no new address: {moved}");
        println!("node-2 and node-3 swapped {second} and {third}, and node-1 moved from {first} to {moved}");
        project.wait_until_healthy()?;
        project.run("docker rm --force $RUN-occupant").map(drop)
    })
    .map(drop)
}

fn start(project: &Project, member: &str) -> Result<()> {
    project.run(&format!("docker compose create {member}"))?;
    isolation::verify(project.engine)?;
    project.run(&format!("docker start $RUN-{member}-1")).map(drop)
}

fn addresses(project: &Project) -> Result<[Ipv4Addr; 3]> {
    let address = |member| -> Result<Ipv4Addr> {
        Ok(project.inspect(member, "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}")?.parse()?)
    };
    let [first, second, third] = MEMBERS.map(address);
    Ok([first?, second?, third?])
}
