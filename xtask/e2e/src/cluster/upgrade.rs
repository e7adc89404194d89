//! An upgrade under load, from an older release to the new one, node by node.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use xtask::live::members::{Load, Members};
use xtask::live::number_format;
use xtask::live::programs::Programs;

use crate::cluster::nemesis::Nemesis;

/// The rest of an upgrade.
#[derive(Debug)]
pub(crate) struct Upgrade {
    begun: Instant,
    next: Duration,
    pause: Duration,
    upgraded: usize,
}

impl Upgrade {
    /// Lets every second node run the older release, beginning with the first or the second, depending on the seed. Of
    /// four seeds in a row, two use the old load generator, and two the new one.
    pub(crate) fn mix(old: &Path, members: &mut Members, seed: u64) -> Result<()> {
        let programs = Programs::inside(&old.canonicalize().context("can't find the folder of --old")?)?;
        let indices = old_indices(members.count(), seed);
        if indices.is_empty() {
            bail!("with this seed no node would be old: take the next one, or more --nodes");
        }
        let load = if seed % 4 < 2 { Load::Old } else { Load::New };
        let names: Vec<String> = indices.iter().map(|index| (index + 1).to_string()).collect();
        println!(
            "the older release runs node {}{}",
            names.join(", "),
            if load == Load::Old { " and the load" } else { "" }
        );
        members.run_old(programs, indices, load)
    }

    /// A mixed cluster is upgraded from half time on. An old cluster is new by then, so that the new rules meet faults too.
    pub(crate) fn begin(members: &Members, time: Duration) -> Option<Self> {
        let old = members.old().count();
        let share = (time / 2).checked_div(old as u32)?;
        let (next, pause) = if old == members.count() { (share, share.max(PAUSE)) } else { (time / 2, PAUSE) };
        Some(Self { begun: Instant::now(), next, pause, upgraded: 0 })
    }

    /// Upgrades a node if it is time and no fault affects the node.
    pub(crate) fn act(&mut self, nemesis: &Nemesis, members: &mut Members) -> Result<()> {
        let now = self.begun.elapsed();
        if now < self.next {
            return Ok(());
        }
        let Some(index) = members.old().find(|index| !nemesis.is_hurt(*index)) else { return Ok(()) };
        println!("{:>9}  upgrade node {}", number_format::time(now), index + 1);
        self.next = now + self.pause;
        self.upgraded += 1;
        members.upgrade(index)
    }

    /// Upgrades the remaining nodes. All faults are over.
    pub(crate) fn finish(self, members: &mut Members) -> Result<()> {
        if self.upgraded == 0 {
            bail!("no node was upgraded while the clients worked: give them more --seconds");
        }
        let left: Vec<usize> = members.old().collect();
        left.into_iter().try_for_each(|index| members.upgrade(index))
    }
}

fn old_indices(count: usize, seed: u64) -> BTreeSet<usize> {
    (0..count).filter(|index| (*index as u64 + seed).is_multiple_of(2)).collect()
}

/// The time between two upgrades: the first node has to be back.
const PAUSE: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::old_indices;

    #[test]
    fn two_seeds_in_a_row_begin_with_the_other_nodes_old() {
        assert_eq!(old_indices(3, 2), [0, 2].into());
        assert_eq!(old_indices(3, 3), [1].into());
        assert_eq!(old_indices(5, 3), [1, 3].into());
    }
}
