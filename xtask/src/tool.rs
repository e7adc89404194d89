//! Third-party programs in pinned versions, installed once per machine.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::cache;
use crate::process;

/// A program with the name of its crate.
#[derive(Clone, Copy, Debug)]
pub struct Tool {
    pub name: &'static str,
    pub version: &'static str,
}

impl Tool {
    /// The program from the `PATH`, from an earlier run, prebuilt from conda-forge, or else compiled.
    pub fn find_or_install(self) -> Result<PathBuf> {
        let Self { name, version } = self;
        let _lock = cache::lock(name)?;
        let prefix = cache::dir()?.join(format!("{name}-{version}"));
        let root = cache::dir()?.join("tools");
        let [prebuilt, compiled] = [&prefix, &root].map(|dir| dir.join("bin").join(name));
        if let Some(found) = [Path::new(name), &prebuilt, &compiled].into_iter().find(|path| self.is_at(path)) {
            return Ok(found.to_owned());
        }
        if process::exists("micromamba") {
            if install_prebuilt(name, version, &prefix).is_ok() && self.is_at(&prebuilt) {
                return Ok(prebuilt);
            }
            eprintln!("{name} {version} is not available prebuilt: compiling it.");
        }
        let mut cargo = process::cargo();
        cargo.args(["install", "--locked", "--debug", "--force", "--root"]).arg(&root).arg(format!("{name}@{version}"));
        // Some tools optimise all their dependencies even in debug builds.
        cargo.args(["--config", "profile.dev.package.'*'.opt-level=0", "--config", "profile.dev.debug=false"]);
        process::run(&mut cargo, BUILD_TIME_MAX)
            .with_context(|| format!("{name} could not be installed; try: cargo install --locked {name}@{version}"))?;
        Ok(compiled)
    }

    fn is_at(self, program: &Path) -> bool {
        process::capture(Command::new(program).arg("--version"))
            .is_ok_and(|said| said.split_whitespace().nth(1) == Some(self.version))
    }
}

/// Installs a package of conda-forge into `prefix`, with micromamba.
pub fn install_prebuilt(package: &str, version: &str, prefix: &Path) -> Result<()> {
    install_packages(&[&format!("{package}={version}")], prefix)
}

pub(crate) fn install_packages(specifications: &[&str], prefix: &Path) -> Result<()> {
    let mut create = Command::new("micromamba");
    create.args(["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge", "--prefix"]);
    process::run(create.arg(prefix).args(specifications), DOWNLOAD_TIME_MAX)
}

const DOWNLOAD_TIME_MAX: Duration = Duration::from_secs(5 * 60);

/// In CI, a build may get only the CPU time that the tests leave.
const BUILD_TIME_MAX: Duration = Duration::from_secs(3 * 60 * 60);
