//! Programs for single scripts, installed if possible: a browser, proxies, age, and the check of Prometheus.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use xtask::{apt, cache, process};

use crate::clients::registry::Unavailable;

/// Chromium, as `BLOCKRAFT_CHROMIUM` or the `PATH` names it. Like all tools here, it is [`Unavailable`] if the
/// installation fails.
pub(crate) fn chromium() -> Result<PathBuf> {
    if let Some(chosen) = std::env::var_os("BLOCKRAFT_CHROMIUM") {
        return Ok(PathBuf::from(chosen));
    }
    let find = || ["chromium", "chromium-browser", "google-chrome"].into_iter().find(|name| process::exists(name));
    let found = find().or_else(|| apt::install_as_root("chromium").then(find).flatten());
    found.map(PathBuf::from).with_context(|| missing("Chromium (or BLOCKRAFT_CHROMIUM)", "chromium"))
}

pub(crate) fn promtool() -> Result<PathBuf> {
    unpacked("promtool", "prometheus")
}

pub(crate) fn age() -> Result<PathBuf> {
    unpacked("age", "age")
}

/// `nginx`. Also installs curl, as its client.
pub(crate) fn nginx() -> Result<PathBuf> {
    ensure!(process::exists("curl") || apt::install_as_root("curl"), missing("curl", "curl"));
    unpacked("nginx", "nginx")
}

/// `haproxy`. Its package needs libraries that few machines have, so an unpacked one may not start.
pub(crate) fn haproxy() -> Result<PathBuf> {
    let program = unpacked("haproxy", "haproxy")?;
    ensure!(process::capture(Command::new(&program).arg("-v")).is_ok(), missing("haproxy", "haproxy"));
    Ok(program)
}

/// A program of the `PATH` or of a package. The package is only unpacked: an installation would start a service.
fn unpacked(name: &str, package: &str) -> Result<PathBuf> {
    if process::exists(name) {
        return Ok(PathBuf::from(name));
    }
    let _lock = cache::lock(name)?;
    let dir = cache::dir()?.join(name);
    let find = || ["usr/bin", "usr/sbin"].iter().map(|below| dir.join(below).join(name)).find(|path| path.is_file());
    if find().is_none()
        && let Err(error) = apt::unpack(package, &dir)
    {
        eprintln!("can't fetch {package}: {error:#}");
    }
    find().with_context(|| missing(name, package))
}

fn missing(name: &str, package: &str) -> Unavailable {
    Unavailable(format!("{name} is missing (on Debian: apt-get install {package})"))
}

#[cfg(test)]
mod tests {
    use anyhow::Context as _;

    use super::{Unavailable, missing};

    #[test]
    fn a_missing_tool_counts_as_unavailable() {
        assert!(None::<()>.with_context(|| missing("age", "age")).unwrap_err().is::<Unavailable>());
    }
}
