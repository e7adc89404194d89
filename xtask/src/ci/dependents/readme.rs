//! `cargo xtask readme`: builds and runs the README's program as a user would.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};

use crate::ci::dependents::example::{Example, GIT, build_without_cpp};
use crate::ci::dependents::repository::Repository;
use crate::ci::package;
use crate::live::scratch::Scratch;
use crate::process;
use crate::workspace::{Member, Workspace};

/// Build and run the README's program outside the workspace, without a C++ compiler
///
/// Uses the last commit. The CI step `dependents` includes this check.
#[derive(Debug, Default, Args)]
pub(crate) struct Readme {
    /// Take the crates from this source only
    #[arg(long, value_name = "SOURCE")]
    from: Option<Source>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Source {
    /// A git URL
    Git,
    /// The `.crate` files of `cargo package`
    Packages,
}

impl Readme {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let scratch = Scratch::claim(None, "readme")?;
        self.check(workspace, &Repository::clone_of(workspace, scratch.path())?, scratch.path())
    }

    pub(crate) fn check(&self, workspace: &Workspace, repository: &Repository, scratch: &Path) -> Result<()> {
        let readme = repository.read("README.md")?;
        for &source in Source::value_variants().iter().filter(|source| self.from.is_none_or(|from| from == **source)) {
            let started = Instant::now();
            let (name, example) = match source {
                Source::Git => ("readme-from-git", Example::of(&readme, GIT, &repository.dependency())?),
                Source::Packages => ("readme-from-packages", from_packages(workspace, repository, scratch, &readme)?),
            };
            example.write(workspace, scratch, name)?;
            run(&mut Command::new(build_without_cpp(scratch, name)?))?;
            println!("Built and ran {name}, without C++ or libclang, in {} s.", started.elapsed().as_secs());
        }
        Ok(())
    }
}

/// The program with dependencies by version, and with the unpacked `.crate` files in place of the registry's.
fn from_packages(workspace: &Workspace, repository: &Repository, scratch: &Path, readme: &str) -> Result<Example> {
    let mut example = Example::of(readme, GIT, concat!("version = '", env!("CARGO_PKG_VERSION"), "'"))?;
    let members = workspace.members()?;
    let needed = needed(&members, &example.dependencies);
    example.dependencies += "\n[patch.crates-io]\n";
    for (name, directory) in package::pack(workspace, &repository.checkout, scratch)? {
        if needed.contains(name.as_str()) {
            example.dependencies += &format!("{name}.path = '{}'\n", directory.display());
        }
    }
    Ok(example)
}

/// Our crates that the dependencies need, with any of their features. Cargo warns of each unused patch.
fn needed<'a>(members: &'a [Member], dependencies: &str) -> BTreeSet<&'a str> {
    let is_named = |name: &&str| dependencies.lines().any(|line| line.split(' ').next() == Some(*name));
    let mut open: Vec<&str> = members.iter().map(|member| member.name.as_str()).filter(is_named).collect();
    let mut needed = BTreeSet::new();
    while let Some(name) = open.pop() {
        if needed.insert(name) {
            let needs = members.iter().filter(|member| member.name == name).flat_map(|member| &member.needs);
            open.extend(needs.map(String::as_str));
        }
    }
    needed
}

fn run(program: &mut Command) -> Result<()> {
    let (status, output, errors) = process::outcome(program, Duration::from_secs(2 * 60))?;
    ensure!(status.success() && output.trim() == OUTPUT, "expected {OUTPUT}, but got {status}:\n{output}{errors}");
    Ok(())
}

const OUTPUT: &str = r#"Some(b"hello world")"#;

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::{OUTPUT, run};

    #[test]
    fn only_a_program_that_prints_the_block_and_succeeds_passes() {
        let passes = |script| run(Command::new("sh").args(["-c", script, OUTPUT])).is_ok();
        assert!(passes("echo $0"));
        assert!(!passes("echo None"));
        assert!(!passes("echo $0; false"));
    }
}
