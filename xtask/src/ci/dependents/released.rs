//! Compiles the complete programs of the last release's user docs outside the workspace, each with its own manifest.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::ci::dependents::builds::Builds;
use crate::ci::dependents::embedding;
use crate::ci::dependents::example::{Example, GIT};
use crate::ci::dependents::repository::Repository;
use crate::live::programs;
use crate::live::scratch::Scratch;
use crate::process;
use crate::workspace::Workspace;

/// Checks the last commit. What isn't committed isn't seen.
pub(crate) fn check(workspace: &Workspace) -> Result<()> {
    let scratch = Scratch::claim(None, "released-programs")?;
    let repository = Repository::clone_of(workspace, scratch.path())?;
    let manifest = repository.read("Cargo.toml")?;
    let builds = Builds::prepare(&manifest, programs::target(workspace)?, scratch.path(), &repository.commit()?)?;
    for (page, program) in read_programs(&repository.checkout.join(PROGRAMS), &repository.dependency())? {
        let started = Instant::now();
        let package = program.write(workspace, scratch.path(), &format!("blockraft-released-{page}"))?;
        let mut cargo = builds.cargo("check");
        // One program is a test without a `main`. Without the workspace's configuration, cargo would compile RocksDB again.
        cargo.current_dir(package).args(["--tests", "--config"]).arg(workspace.root().join(".cargo/config.toml"));
        process::run(&mut cargo, LIMIT).with_context(|| format!("{PROGRAMS}/{page} has to compile unchanged"))?;
        println!("Checked the released program of {page} in {} s.", started.elapsed().as_secs());
    }
    Ok(())
}

/// The program of each page that has a complete one, with `dependency` in place of the address of our crates.
fn read_programs(directory: &Path, dependency: &str) -> Result<BTreeMap<String, Example>> {
    let mut programs = BTreeMap::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let source = entry.path().join("main.rs");
        if entry.file_type()?.is_dir() && source.try_exists()? {
            let path = entry.path().join("dependencies.toml");
            let manifest = fs::read_to_string(&path).with_context(|| format!("can't read {}", path.display()))?;
            let manifest = manifest.replace(embedding::PATH, GIT);
            let program = Example::new(&fs::read_to_string(source)?, &manifest, GIT, dependency)?;
            programs.insert(entry.file_name().to_string_lossy().into_owned(), program);
        }
    }
    ensure!(!programs.is_empty(), "{} has no program", directory.display());
    Ok(programs)
}

const PROGRAMS: &str = "tests/released/programs";
const LIMIT: Duration = Duration::from_secs(30 * 60);

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::{PROGRAMS, read_programs};

    #[test]
    fn every_released_program_takes_our_crates_from_the_given_source() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(PROGRAMS);
        let programs = read_programs(&directory, "git = 'here'").unwrap();
        assert!(["readme", "embedding", "fault-tests"].iter().all(|page| programs.contains_key(*page)));
        for (page, program) in programs {
            let mut ours = program.dependencies.lines().filter(|line| line.starts_with("blockraft"));
            assert!(ours.all(|line| line.ends_with("{ git = 'here' }")), "{page}: {}", program.dependencies);
        }
    }

    #[test]
    fn a_directory_without_programs_and_a_program_without_a_manifest_are_refused() {
        let directory = tempfile::tempdir().unwrap();
        let error = || read_programs(directory.path(), "here").unwrap_err().to_string();
        assert!(error().ends_with("has no program"));
        fs::create_dir(directory.path().join("page")).unwrap();
        fs::write(directory.path().join("page/main.rs"), "fn main() {}").unwrap();
        assert!(error().ends_with("dependencies.toml"));
    }
}
