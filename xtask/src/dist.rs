//! `cargo xtask dist`: a tarball and a Debian package of the program `blockraft`, from a release build.
//!
//! Two runs on one machine and one commit give the same bytes: every file has the time of the commit and the owner root,
//! and no file names a path of the machine.

mod baseline_cpu;
mod check;
mod debian;
mod files;
mod licences;
mod program;
mod release;
mod tarball;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::Args;

use crate::dist::files::Files;
use crate::dist::program::Program;
use crate::dist::release::Release;
use crate::live::programs;
use crate::live::scratch::Scratch;
use crate::process;
use crate::setup;
use crate::workspace::Workspace;

/// Build a tarball and a Debian package of `blockraft` in target/packages
#[derive(Debug, Args)]
pub(crate) struct Dist {
    /// Also run the program on an emulated x86-64-v2 CPU. Then install the Debian package in an empty Debian system, run a
    /// node there, and remove the package (as root)
    #[arg(long)]
    check: bool,

    /// Build nothing, and only run this `blockraft` program on the emulated CPU (needs qemu-x86_64)
    #[arg(long, value_name = "FILE", conflicts_with = "check")]
    check_cpu: Option<PathBuf>,
}

impl Dist {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        if let Some(program) = &self.check_cpu {
            return baseline_cpu::check(program, Scratch::claim(None, "dist")?.path());
        }
        for tool in ["tar", "xz", "gzip"] {
            ensure!(process::exists(tool), "{tool} is missing, so no package can be made on this machine");
        }
        setup::ensure_for_production(workspace)?;
        let scratch = Scratch::claim(None, "dist")?;
        let program = Program::build(workspace)?;
        let release = Release::of(workspace)?;
        let manual = program.manual(&scratch.path().join("manual"))?;
        let texts = texts(workspace)?;

        let dir = programs::target(workspace)?.join("packages");
        fs::create_dir_all(&dir).with_context(|| format!("can't create {}", dir.display()))?;
        let tarball = tarball::make(&release, &program, &manual, &texts, scratch.path(), &dir)?;
        announce(&tarball)?;
        ensure!(process::exists("dpkg-deb"), "dpkg-deb is missing, so there is a tarball and no Debian package");
        let package = debian::make(&release, &program, &manual, &texts, scratch.path(), &dir)?;
        announce(&package)?;
        if self.check {
            baseline_cpu::check(&program.path, scratch.path())?;
            check::install_and_remove(&package, scratch.path())?;
        }
        Ok(())
    }
}

fn announce(made: &Path) -> Result<()> {
    println!("{}  {} KiB", made.display(), fs::metadata(made)?.len().div_ceil(1024));
    Ok(())
}

/// The texts of the checkout that every package contains: licences, manuals, the systemd unit, files for monitoring.
fn texts(workspace: &Workspace) -> Result<Files> {
    let mut texts = documents(workspace)?;
    for path in
        ["LICENSE-MIT", "LICENSE-APACHE", UNIT, "deploy/monitoring/alerts.yml", "deploy/monitoring/dashboard.json"]
    {
        let text = fs::read(workspace.root().join(path)).with_context(|| format!("{path} is missing"))?;
        let name = PathBuf::from(path);
        texts.add(name.file_name().context("a file has a name")?, text);
    }
    texts.add("THIRD-PARTY-LICENSES", licences::collect(workspace)?);
    Ok(texts)
}

/// The manual, the READMEs and the pages at the root. The paths are as in the checkout, so links between the pages work.
fn documents(workspace: &Workspace) -> Result<Files> {
    let mut documents = Files::default();
    for path in workspace.files()?.into_iter().filter(|path| files::is_document(path)) {
        let text = fs::read(workspace.root().join(&path)).with_context(|| format!("can't read {}", path.display()))?;
        // Installations refer to the units and the alert rules under `docs`, as in earlier packages.
        if let Ok(name) = path.strip_prefix("deploy") {
            documents.add(PathBuf::from("docs").join(name), text.clone());
        }
        documents.add(path, text);
    }
    Ok(documents)
}

const UNIT: &str = "deploy/blockraft.service";

#[cfg(test)]
mod tests {
    use super::documents;
    use crate::workspace::Workspace;

    #[test]
    fn packages_get_the_whole_manual_and_no_sources() {
        let documents = documents(&Workspace::find().unwrap()).unwrap();
        for path in
            ["README.md", "CHANGELOG.md", "docs/README.md", "docs/reference/settings.md", "docs/monitoring/alerts.yml"]
        {
            documents.get(path).unwrap();
        }
        for path in ["xtask/README.md", "examples/job-queue/README.md", "tests/clients/table/README.md"] {
            documents.get(path).unwrap();
        }
        assert!(documents.get("Cargo.toml").is_err());
    }
}
