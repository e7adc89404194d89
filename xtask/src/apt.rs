//! Debian's package manager, for packages that can be had without asking the user.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::process;

/// Installs `package` if running as root on a system with `apt-get`. Returns whether the installation succeeded.
pub fn install_as_root(package: &str) -> bool {
    let root = process::capture(Command::new("id").arg("-u")).is_ok_and(|id| id.trim() == "0");
    if !root || !process::exists("apt-get") {
        return false;
    }
    eprintln!("{package} is missing: installing it with apt-get.");
    let apt = |arguments: &[&str]| {
        let mut command = Command::new("apt-get");
        command.args(arguments).env("DEBIAN_FRONTEND", "noninteractive").stdout(Stdio::null());
        command.status().is_ok_and(|status| status.success())
    };
    apt(&["update"]) && apt(&["install", "-y", "--no-install-recommends", package])
}

/// Fetches `package` and unpacks its files into the new `dir`. The package is not installed, and no service starts.
pub fn unpack(package: &str, dir: &Path) -> Result<()> {
    let fresh = dir.with_extension("new");
    if fresh.exists() {
        fs::remove_dir_all(&fresh).with_context(|| format!("can't clear {}", fresh.display()))?;
    }
    fs::create_dir_all(&fresh).with_context(|| format!("can't create {}", fresh.display()))?;
    eprintln!("{package} is missing: fetching it into {}.", dir.display());
    let download = || process::capture(Command::new("apt-get").current_dir(&fresh).args(["download", package]));
    if download().is_err() {
        // A new machine has no lists of packages.
        process::capture(Command::new("apt-get").arg("update"))?;
        download()?;
    }
    let mut files = fs::read_dir(&fresh)?.flatten().map(|entry| entry.path());
    let archive = files.find(|path| path.extension().is_some_and(|extension| extension == "deb"));
    let archive = archive.with_context(|| format!("apt-get fetched no {package}"))?;
    let unpacked = Command::new("dpkg-deb").arg("--extract").arg(&archive).arg(&fresh).status()?;
    ensure!(unpacked.success(), "can't unpack {}", archive.display());
    fs::rename(&fresh, dir).with_context(|| format!("can't create {}", dir.display()))
}
