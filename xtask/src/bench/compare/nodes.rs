//! A cluster of `blockraft` processes, of the current program or an older one.

use std::path::Path;

use anyhow::{Context, Result, bail};

use crate::bench::compare::contestant::{Contestant, Started};
use crate::live::members::Members;
use crate::live::node::Lifetime;
use crate::live::programs::Programs;

/// Three nodes of the same program.
#[derive(Debug)]
pub(crate) struct Nodes {
    name: String,
    programs: Programs,
}

impl Nodes {
    /// The current program, as in all other measurements.
    pub(crate) fn present(programs: &Programs) -> Self {
        Self { name: "blockraft".to_owned(), programs: programs.clone() }
    }

    /// The program in `folder`, or the release build of a checkout there, driven by the load generator of `programs`.
    pub(crate) fn beside(folder: &Path, programs: &Programs) -> Result<Self> {
        let places = [folder.join("blockraft"), folder.join("target/release/blockraft")];
        let Some(program) = places.iter().find(|place| place.is_file()) else {
            let [own, built] = places.each_ref().map(|place| place.display());
            bail!("--beside needs a program: there is neither {own} nor {built}");
        };
        let blockraft = program.canonicalize().with_context(|| format!("can't find {}", program.display()))?;
        let name = format!("beside ({})", folder.display());
        Ok(Self { name, programs: Programs { blockraft, load: programs.load.clone() } })
    }
}

impl Contestant for Nodes {
    fn name(&self) -> &str {
        &self.name
    }

    fn start(&self, folder: &Path) -> Result<Started> {
        let mut members = Members::form(&self.programs, folder, 3, Lifetime::Ours)?;
        members.settings("block_bytes_max = 4194304\n")?;
        members.start_all()?;
        let ids = members.ids().into_iter().flatten().collect();
        Ok(Started::new(["--cluster".into(), folder.into()], ids, members))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{Nodes, Programs};
    use crate::bench::compare::contestant::Contestant as _;

    #[test]
    fn an_older_program_is_found_in_a_folder_or_a_checkout_and_nowhere_else() {
        let folder = tempfile::tempdir().unwrap();
        let programs = Programs { blockraft: "new/blockraft".into(), load: "new/blockraft-load".into() };
        let error = Nodes::beside(folder.path(), &programs).unwrap_err();
        assert!(error.to_string().contains("target/release/blockraft"), "{error}");

        let built = folder.path().join("target/release");
        fs::create_dir_all(&built).unwrap();
        fs::write(built.join("blockraft"), "").unwrap();
        let found = Nodes::beside(folder.path(), &programs).unwrap();
        assert!(found.programs.blockraft.ends_with("target/release/blockraft"));
        assert_eq!(found.programs.load, programs.load);
        assert_ne!(found.name(), Nodes::present(&programs).name());
    }
}
