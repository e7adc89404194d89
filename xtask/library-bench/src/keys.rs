//! The benchmark `keys`: how the cost of a command grows with the state of a `StateLogic`.

use anyhow::Result;
use clap::{Args, value_parser};

use crate::group::{Group, Site};
use crate::request::Request;
use crate::table;

/// Time commands from 64 clients that look up one random key and overwrite another
#[derive(Args)]
pub(crate) struct KeysBench {
    /// The numbers of stored keys, each for a new group. The ratios compare with the first
    #[arg(long, value_delimiter = ',', default_value = "10000,10000000", value_parser = value_parser!(u64).range(1..))]
    keys: Vec<u64>,
    /// The commands per group. Their time includes a final save of the state
    #[arg(long, default_value_t = 300_000, value_parser = value_parser!(u32).range(1..))]
    commands: u32,
}

impl KeysBench {
    pub(crate) fn run(self, site: &Site) -> Result<()> {
        table::head(&[
            "Keys",
            "Commands/s",
            "Per command (µs)",
            "Ratio",
            "CPU time, all members (µs)",
            "Peak memory (MiB)",
            "Fill (s)",
            "Peak memory in the fill (MiB)",
        ]);
        let commands = self.commands;
        let mut first = None;
        for keys in self.keys {
            let mut group = Group::create(site)?;
            let fill = group.measure(&Request::FillKeys { keys })?;
            group.ask_all(&Request::Snapshot)?;
            group.choose_leader()?;
            let updates = group.measure(&Request::UpdateKeys { keys, commands })?;
            let time = updates.time + group.ask_all(&Request::Snapshot)?;
            let each = time.as_secs_f64() / f64::from(commands);
            table::row(&[
                keys.to_string(),
                format!("{:.0}", each.recip()),
                format!("{:.1}", each * 1e6),
                format!("{:.2}", each / *first.get_or_insert(each)),
                format!("{:.1}", updates.cpu_time().as_secs_f64() * 1e6 / f64::from(commands)),
                updates.peaks(),
                format!("{:.1}", fill.time.as_secs_f64()),
                fill.peaks(),
            ]);
            group.ask(1, &Request::ScanKeys { keys })?;
        }
        Ok(())
    }
}
