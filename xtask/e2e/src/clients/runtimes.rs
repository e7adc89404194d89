//! The interpreters that the IPFS clients need.

use std::process::Command;

use anyhow::{Result, ensure};
use xtask::process;

use crate::clients::registry::Unavailable;

/// Fails with [`Unavailable`] and a remedy if Node.js or npm is missing.
pub(crate) fn check_node() -> Result<()> {
    let node = process::capture(Command::new("node").arg("--version"));
    ensure!(
        node.is_ok_and(|version| is_new_enough(&version)) && process::exists("npm"),
        Unavailable(format!("Node.js {NODE_MIN} or newer is needed, with npm (https://nodejs.org)"))
    );
    Ok(())
}

/// Identifies the interpreter that packages are installed for. Fails with [`Unavailable`] and a remedy if Python or pip
/// is missing.
pub(crate) fn check_python() -> Result<String> {
    let version = process::capture(Command::new("python3").args(["-c", "import pip, sys; print(sys.version)"]));
    let missing = "Python 3 is needed, with pip (on Debian: apt-get install python3-pip)";
    version.map_err(|_| Unavailable(missing.to_owned()).into())
}

/// Whether `version`, such as `v26.1.0`, is a supported release of Node.js.
fn is_new_enough(version: &str) -> bool {
    let major = version.trim().trim_start_matches('v').split('.').next().and_then(|major| major.parse::<u32>().ok());
    major.is_some_and(|major| major >= NODE_MIN)
}

const NODE_MIN: u32 = 26;

#[cfg(test)]
mod tests {
    use super::is_new_enough;

    #[test]
    fn an_old_or_strange_node_js_is_refused() {
        assert!(is_new_enough("v26.1.0\n") && is_new_enough("v100.0.0"));
        assert!(!is_new_enough("v24.20.4") && !is_new_enough("") && !is_new_enough("node"));
    }
}
