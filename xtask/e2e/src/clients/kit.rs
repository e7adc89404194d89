//! The installed clients and their scripts.

use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xtask::cache;
use xtask::workspace::Workspace;

use crate::clients::registry::{NPM, PYPI};
use crate::clients::runtimes;

/// A copy of the scripts, with links to the installed packages.
#[derive(Debug)]
pub(crate) struct Kit {
    scripts: PathBuf,
}

/// Whether pip also installs the packages that the listed ones depend on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dependencies {
    Included,
    Omitted,
}

impl Kit {
    /// Copies the scripts in the workspace's directory `source` into the new directory `scripts`.
    pub(crate) fn copy(workspace: &Workspace, source: &str, scripts: &Path) -> Result<Self> {
        let source = workspace.root().join(source);
        fs::create_dir(scripts).with_context(|| format!("can't create {}", scripts.display()))?;
        for entry in fs::read_dir(&source).with_context(|| format!("can't read {}", source.display()))? {
            let path = entry?.path();
            if let Some(name) = path.file_name().filter(|_| path.is_file()) {
                fs::copy(&path, scripts.join(name)).with_context(|| format!("can't copy {}", path.display()))?;
            }
        }
        Ok(Self { scripts: scripts.to_owned() })
    }

    /// Prepares for [`node`](Self::node), which looks for packages beside the script.
    pub(crate) fn install_javascript(&self) -> Result<()> {
        let read = |name| fs::read_to_string(self.scripts.join(name)).with_context(|| format!("can't read {name}"));
        check_lock(&read("package.json")?, &read("package-lock.json")?)?;
        runtimes::check_node()?;
        self.install(&["package.json", "package-lock.json"], "", "node_modules", |dir| {
            NPM.install(|| command_in(dir, "npm"))
        })
    }

    /// Prepares for [`python`](Self::python), and returns the directory of the packages.
    ///
    /// A virtual environment would take several seconds to install its own pip, so the packages get a plain directory.
    pub(crate) fn install_python(&self, dependencies: Dependencies) -> Result<PathBuf> {
        self.install(&["requirements.txt"], &runtimes::check_python()?, PYTHON_PACKAGES, |dir| {
            PYPI.install(|| {
                let mut python = command_in(dir, "python3");
                python.envs(PIP_SETTINGS).envs((dependencies == Dependencies::Omitted).then_some(("PIP_NO_DEPS", "1")));
                python
            })
        })?;
        Ok(self.scripts.join(PYTHON_PACKAGES))
    }

    /// Links the directory `packages`, which `create` makes from the files `pins` once per machine and `runtime`.
    fn install(
        &self,
        pins: &[&str],
        runtime: &str,
        packages: &str,
        create: impl FnOnce(&Path) -> Result<()>,
    ) -> Result<()> {
        let mut hasher = DefaultHasher::new();
        runtime.hash(&mut hasher);
        for name in pins {
            fs::read(self.scripts.join(name)).with_context(|| format!("can't read {name}"))?.hash(&mut hasher);
        }
        let _lock = cache::lock("clients")?;
        let dir = cache::dir()?.join(format!("clients-{:016x}", hasher.finish()));
        let complete = dir.join("complete");
        if !complete.is_file() {
            if dir.exists() {
                fs::remove_dir_all(&dir).with_context(|| format!("can't remove {}", dir.display()))?;
            }
            fs::create_dir(&dir).with_context(|| format!("can't create {}", dir.display()))?;
            for name in pins {
                fs::copy(self.scripts.join(name), dir.join(name)).with_context(|| format!("can't copy {name}"))?;
            }
            create(&dir)?;
            fs::write(&complete, "").context("can't mark the packages as complete")?;
        }
        symlink(dir.join(packages), self.scripts.join(packages)).context("can't link the packages")
    }

    /// Changes the expected CID of a known file to a wrong one.
    pub(crate) fn expect_a_wrong_cid(&self) -> Result<()> {
        for name in ["kubo-rpc-client.js", "ipfshttpclient_scenario.py"] {
            let path = self.scripts.join(name);
            let text = fs::read_to_string(&path).with_context(|| format!("can't read {}", path.display()))?;
            fs::write(&path, with_wrong_cid(&text)?).with_context(|| format!("can't change {}", path.display()))?;
        }
        Ok(())
    }

    pub(crate) fn node(&self, script: &str) -> Command {
        let mut command = Command::new("node");
        command.arg(self.scripts.join(script));
        command
    }

    pub(crate) fn python(&self, script: &str) -> Command {
        let mut command = Command::new("python3");
        // Unbuffered output tells at once how far the script is. `-S` hides the system's packages.
        command.env("PYTHONPATH", self.scripts.join(PYTHON_PACKAGES)).args(["-u", "-S"]).arg(self.scripts.join(script));
        command
    }
}

/// `npm ci` notices an outdated lock file only if it can reach the registry.
fn check_lock(manifest: &str, lock: &str) -> Result<()> {
    let manifest: Value = serde_json::from_str(manifest).context("can't parse package.json")?;
    let lock: Value = serde_json::from_str(lock).context("can't parse package-lock.json")?;
    ensure!(
        manifest["dependencies"] == lock["packages"][""]["dependencies"],
        "package-lock.json doesn't match package.json; run `npm install --package-lock-only`"
    );
    Ok(())
}

fn command_in(dir: &Path, program: &str) -> Command {
    let mut command = Command::new(program);
    command.current_dir(dir);
    command
}

/// The text of a script with another CID in place of the right one.
fn with_wrong_cid(script: &str) -> Result<String> {
    ensure!(script.contains(RIGHT_CID), "the script no longer expects {RIGHT_CID}");
    Ok(script.replacen(RIGHT_CID, WRONG_CID, 1))
}

/// The `--target` of [`PYPI`].
const PYTHON_PACKAGES: &str = "python";

/// Turns off pip's rules for installations into the system, which don't apply to `--target`.
const PIP_SETTINGS: [(&str, &str); 3] =
    [("PIP_USER", "0"), ("PIP_REQUIRE_VIRTUALENV", "0"), ("PIP_ROOT_USER_ACTION", "ignore")];

/// The file `hello world`.
const RIGHT_CID: &str = "Qmf412jQZiuVUtdgnB36FXFX7xg5V6KEbSJ4dpQuhkLyfD";

/// The empty directory.
pub(crate) const WRONG_CID: &str = "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn";

#[cfg(test)]
mod tests {
    use super::{RIGHT_CID, WRONG_CID, check_lock, with_wrong_cid};

    #[test]
    fn an_outdated_lock_file_is_found_without_a_registry() {
        let manifest = r#"{"dependencies": {"a": "1.0.0"}}"#;
        let lock = format!(r#"{{"packages": {{"": {manifest}}}}}"#);
        assert!(check_lock(manifest, &lock).is_ok());
        assert!(check_lock(&manifest.replace("1.0.0", "2.0.0"), &lock).is_err());
        assert!(check_lock(manifest, "{").is_err());
    }

    #[test]
    fn only_one_expected_cid_gets_wrong_and_a_script_without_it_is_refused() {
        let script = format!("{RIGHT_CID} {RIGHT_CID}");
        assert_eq!(with_wrong_cid(&script).unwrap(), format!("{WRONG_CID} {RIGHT_CID}"));
        assert!(with_wrong_cid("nothing").is_err());
    }
}
