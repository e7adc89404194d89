//! The drill of planned changes: a member is added, leadership moves, and the member is removed.

use anyhow::{Result, ensure};

use crate::drill::owners::{Owners, SHARED};
use crate::drill::site::Site;

pub(super) fn run(mut site: Site, commands: &[String]) -> Result<()> {
    let mut owners = Owners::default();
    site.start(0)?;
    owners.get_tokens(&site, "first")?;
    owners.write(&site, SHARED, None)?;
    site.hosts.install(&[("db-4", "db-4")])?;
    let mut voters = vec![3];
    for command in commands {
        site.enter(command)?;
        if command.contains(" members admit ") || command.contains(" members remove ") {
            voters.push(site.run("blockraft members list")?.matches(" voter ").count());
        }
    }
    ensure!(voters == [3, 4, 3], "the numbers of voters were {voters:?}");
    owners.check(&site)
}
