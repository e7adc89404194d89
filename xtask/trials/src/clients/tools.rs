//! Programs for single scripts, installed if possible: a browser, nginx, age, and the check of Prometheus.

use std::path::PathBuf;

use anyhow::Result;
use xtask::{apt, cache, process};

/// Chromium, as `BLOCKRAFT_CHROMIUM` or the `PATH` names it; `None` if the installation fails.
pub(crate) fn chromium() -> Option<PathBuf> {
    if let Some(chosen) = std::env::var_os("BLOCKRAFT_CHROMIUM") {
        return Some(PathBuf::from(chosen));
    }
    let find = || ["chromium", "chromium-browser", "google-chrome"].into_iter().find(|name| process::exists(name));
    find().or_else(|| apt::install_as_root("chromium").then(find).flatten()).map(PathBuf::from)
}

/// `promtool`; `None` if the installation fails.
pub(crate) fn promtool() -> Result<Option<PathBuf>> {
    unpacked("promtool", "prometheus")
}

/// `age`; `None` if the installation fails.
pub(crate) fn age() -> Result<Option<PathBuf>> {
    unpacked("age", "age")
}

/// `nginx`; `None` if the installation fails, or the installation of curl as the client.
pub(crate) fn nginx() -> Result<Option<PathBuf>> {
    let has_curl = process::exists("curl") || apt::install_as_root("curl");
    Ok(unpacked("nginx", "nginx")?.filter(|_| has_curl))
}

/// A program of the `PATH` or of a package. The package is only unpacked: an installation would start a service.
fn unpacked(name: &str, package: &str) -> Result<Option<PathBuf>> {
    if process::exists(name) {
        return Ok(Some(PathBuf::from(name)));
    }
    let _lock = cache::lock(name)?;
    let folder = cache::folder()?.join(name);
    let find = || ["usr/bin", "usr/sbin"].iter().map(|below| folder.join(below).join(name)).find(|path| path.is_file());
    Ok(find().or_else(|| apt::unpack(package, &folder).ok().and_then(|()| find())))
}

pub(crate) const NO_NGINX: &str = "nginx or curl is missing (on Debian: apt-get install nginx curl)";
