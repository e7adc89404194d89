//! Chromium, and the scripts that drive it with Playwright.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use xtask::workspace::Workspace;

use crate::clients::kit::{Dependencies, Kit};
use crate::clients::{stage, tools};

/// Needs neither npm nor an installed Node.js: Playwright's Python package contains `playwright-core` and `node`.
#[derive(Debug, Default)]
pub(crate) struct Browser {
    pub(crate) chromium: PathBuf,
    scripts: PathBuf,
    node: PathBuf,
}

impl Browser {
    /// Installs Playwright and Chromium, and copies the scripts into the new directory `scripts`.
    pub(crate) fn install(workspace: &Workspace, scripts: &Path) -> Result<Self> {
        let kit = Kit::copy(workspace, "tests/clients/browser", scripts)?;
        // Playwright's Python code never runs.
        let packages = stage::timed("installing Playwright", || kit.install_python(Dependencies::Omitted))?;
        let driver = packages.join("playwright/driver");
        let modules = scripts.join("node_modules");
        fs::create_dir(&modules).with_context(|| format!("can't create {}", modules.display()))?;
        symlink(driver.join("package"), modules.join("playwright-core")).context("can't link playwright-core")?;
        let chromium = stage::timed("installing Chromium", tools::chromium)?;
        Ok(Self { chromium, scripts: scripts.to_owned(), node: driver.join("node") })
    }

    /// A script without its arguments.
    pub(crate) fn script(&self, name: &str) -> Command {
        let mut command = Command::new(&self.node);
        command.arg(self.scripts.join(name));
        command
    }
}
