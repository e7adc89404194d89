//! A cluster of `blockraft` processes, of the current program or an older one.

use std::ffi::OsString;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail};
use xtask::live::members::{Lifetime, Members};
use xtask::live::network::Network;
use xtask::live::programs::Programs;

use crate::bench::compare::system_under_test::{Servers, SystemUnderTest};
use crate::bench::stage::START_TIME_MAX;

/// Three nodes of the same program.
#[derive(Debug)]
pub(crate) struct Nodes {
    pub(crate) name: String,
    pub(crate) programs: Programs,
}

impl Nodes {
    /// The current program, as in all other measurements.
    pub(crate) fn present(programs: &Programs) -> Self {
        Self { name: "blockraft".to_owned(), programs: programs.clone() }
    }

    /// The program in `dir`, or the release build of a checkout there, driven by the load generator of `programs`.
    pub(crate) fn beside(dir: &Path, programs: &Programs) -> Result<Self> {
        let candidates = ["blockraft", "target/dist/blockraft", "target/release/blockraft"].map(|path| dir.join(path));
        let Some(program) = candidates.iter().find(|index| index.is_file()) else {
            let [own, dist, release] = candidates.each_ref().map(|index| index.display());
            bail!("--beside needs a program: there is neither {own}, {dist} nor {release}");
        };
        let blockraft = program.canonicalize().with_context(|| format!("can't find {}", program.display()))?;
        let name = format!("beside ({})", dir.display());
        Ok(Self { name, programs: Programs { blockraft, load: programs.load.clone() } })
    }
}

impl SystemUnderTest for Nodes {
    fn name(&self) -> &str {
        &self.name
    }

    fn start(&self, dir: &Path, network: Network) -> Result<Box<dyn Servers>> {
        let mut members = Members::form_on(network, &self.programs, dir, 3, Lifetime::Ours)?;
        members.settings("block_bytes_max = 4194304\n")?;
        members.start_all()?;
        Ok(Box::new(members))
    }
}

impl Servers for Members {
    fn target(&self) -> [OsString; 2] {
        ["--cluster".into(), self.dir().into()]
    }

    fn processes(&self) -> Vec<u32> {
        self.ids().into_iter().flatten().collect()
    }

    fn seat_client(&mut self, steps: usize) -> Result<()> {
        let index = self.leader(START_TIME_MAX)? + steps;
        let file = self.dir().join("client/client.toml");
        let text = fs::read_to_string(&file).with_context(|| format!("can't read {}", file.display()))?;
        fs::write(&file, with_first_member(&text, index)?).with_context(|| format!("can't write {}", file.display()))
    }
}

/// A client's configuration whose members begin at `index`. The load generator connects in that order.
fn with_first_member(text: &str, index: usize) -> Result<String> {
    let mut config: toml::Table = toml::from_str(text)?;
    let members = config.get_mut("member").and_then(toml::Value::as_array_mut).filter(|members| !members.is_empty());
    let members = members.context("the client's configuration names no member")?;
    members.sort_by_key(|member| member.get("node").and_then(toml::Value::as_integer));
    let index = index % members.len();
    members.rotate_left(index);
    Ok(toml::to_string(&config)?)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{Nodes, Programs, with_first_member};
    use crate::bench::compare::system_under_test::SystemUnderTest as _;

    #[test]
    fn the_first_member_does_not_depend_on_the_earlier_order() {
        let config = |nodes: [u64; 3]| {
            format!("format = 1\n{}", nodes.map(|node| format!("\n[[member]]\nnode = {node}\n")).concat())
        };
        assert_eq!(with_first_member(&config([1, 2, 3]), 1).unwrap(), config([2, 3, 1]));
        assert_eq!(with_first_member(&config([2, 3, 1]), 5).unwrap(), config([3, 1, 2]));
        assert!(with_first_member("member = []", 0).is_err());
    }

    #[test]
    fn an_older_program_is_found_in_a_directory_or_a_checkout_and_nowhere_else() {
        let dir = tempfile::tempdir().unwrap();
        let programs = Programs { blockraft: "new/blockraft".into(), load: "new/blockraft-load".into() };
        let error = Nodes::beside(dir.path(), &programs).unwrap_err();
        assert!(error.to_string().contains("target/release/blockraft"), "{error}");

        let built = dir.path().join("target/release");
        fs::create_dir_all(&built).unwrap();
        fs::write(built.join("blockraft"), "").unwrap();
        let found = Nodes::beside(dir.path(), &programs).unwrap();
        assert!(found.programs.blockraft.ends_with("target/release/blockraft"));
        assert_eq!(found.programs.load, programs.load);
        assert_ne!(found.name(), Nodes::present(&programs).name());
    }
}
