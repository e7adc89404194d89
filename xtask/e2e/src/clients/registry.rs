//! Installs packages from a registry, and tells an unreachable registry from every other error.

use std::fmt;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use xtask::process;

/// A registry, and how to use its package manager.
#[derive(Debug)]
pub(crate) struct Registry {
    name: &'static str,
    /// Arguments for a single request, which gives up after about ten seconds.
    probe: &'static str,
    /// The probe's output contains one of these if the registry can't be reached.
    unreachable: &'static [&'static str],
    install: &'static str,
    /// The option that installs from local files only.
    offline: &'static str,
    /// The error of an offline installation that needs a download.
    not_cached: &'static str,
}

impl Registry {
    /// Runs the package manager that `manager` returns. The error is [`Unavailable`] only if the registry is needed
    /// and can't be reached.
    ///
    /// The probe comes first, because an installation retries for minutes, and because its network errors may be
    /// caused by a wrong address in the lock file.
    pub(crate) fn install(&self, manager: impl Fn() -> Command) -> Result<()> {
        let mut install = manager();
        install.args(self.install.split(' '));
        let probed = failure(manager().args(self.probe.split(' ')))?.unwrap_or_default();
        let Some(cause) = probed.lines().find(|line| self.unreachable.iter().any(|sign| line.contains(sign))) else {
            return process::run(&mut install, INSTALL_TIME_MAX);
        };
        // The packages may be cached, and a malformed lock file must fail even now.
        let Some(output) = failure(install.arg(self.offline))? else { return Ok(()) };
        ensure!(output.contains(self.not_cached), "can't install the packages from {}:\n{output}", self.name);
        bail!(Unavailable(format!("{} can't be reached ({})", self.name, cause.trim())))
    }
}

/// The error for a client or tool that this machine can't install, although nothing is wrong with the repository.
#[derive(Debug)]
pub(crate) struct Unavailable(pub(crate) String);

impl fmt::Display for Unavailable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Unavailable {}

/// The whole output of `command`, if it fails.
fn failure(command: &mut Command) -> Result<Option<String>> {
    let (status, output, errors) = process::outcome(command, INSTALL_TIME_MAX)?;
    Ok((!status.success()).then(|| output + &errors))
}

pub(crate) const NPM: Registry = Registry {
    name: "npm's registry",
    probe: "ping --fetch-retries=1 --fetch-retry-mintimeout=1000 --fetch-timeout=5000",
    unreachable: &[
        "code EAI_AGAIN",
        "code ENOTFOUND",
        "code ENETUNREACH",
        "code EHOSTUNREACH",
        "code ECONNREFUSED",
        "code ECONNRESET",
        "code ETIMEDOUT",
        "code EIDLETIMEOUT",
        "network timeout at",
        // A proxy or mirror can't reach the registry.
        "code E502",
        "code E503",
        "code E504",
    ],
    install: "ci --no-audit --no-fund --ignore-scripts",
    offline: "--offline",
    not_cached: "code ENOTCACHED",
};

/// The arguments are those of `python`.
pub(crate) const PYPI: Registry = Registry {
    name: "PyPI",
    // Without `-vv`, pip reports an unreachable index like a missing package.
    probe: "-m pip index versions pip -vv --disable-pip-version-check --retries=1 --timeout=5",
    unreachable: &[
        ": connection error: ",
        "too many 502 error responses",
        "too many 503 error responses",
        "502 Server Error",
        "504 Server Error",
    ],
    install: "-m pip install --quiet --disable-pip-version-check --no-compile --target python -r requirements.txt",
    offline: "--no-index",
    not_cached: "No matching distribution found",
};

const INSTALL_TIME_MAX: Duration = Duration::from_secs(5 * 60);

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::{NPM, PYPI, Registry, Unavailable};

    #[derive(Debug, PartialEq, Eq)]
    enum Outcome {
        Installed,
        Skipped,
        Failed,
    }

    /// Installs with a shell script as the package manager. Each command fails with its text, unless that is empty.
    fn install(registry: &Registry, [probe, online, offline]: [&str; 3]) -> Outcome {
        let script = r#"case "$*" in
            *retries=*) said=$PROBE ;; *--offline | *--no-index) said=$OFFLINE ;; *) said=$ONLINE ;; esac
            [ -z "$said" ] || { echo "$said" >&2; false; }"#;
        let manager = || {
            let mut shell = Command::new("sh");
            shell.args(["-c", script, "manager"]).envs([("PROBE", probe), ("ONLINE", online), ("OFFLINE", offline)]);
            shell
        };
        match registry.install(manager) {
            Ok(()) => Outcome::Installed,
            Err(error) if error.is::<Unavailable>() => Outcome::Skipped,
            Err(_) => Outcome::Failed,
        }
    }

    #[test]
    fn an_unreachable_registry_is_skipped_unless_the_packages_are_cached() {
        for probe in [REFUSED, "npm error network timeout at: http://127.0.0.1/-/ping", "npm error code E503"] {
            assert_eq!(install(&NPM, [probe, probe, NOT_CACHED]), Outcome::Skipped, "{probe}");
        }
        assert_eq!(install(&NPM, [REFUSED, REFUSED, ""]), Outcome::Installed);
        assert_eq!(install(&PYPI, [PIP_REFUSED, PIP_MISSING, PIP_MISSING]), Outcome::Skipped);
    }

    #[test]
    fn a_broken_lock_file_fails_with_and_without_a_registry() {
        let lock = "npm error code EUSAGE";
        let requirements = "ERROR: Invalid requirement: 'six=1'";
        assert_eq!(install(&NPM, ["", lock, lock]), Outcome::Failed);
        assert_eq!(install(&NPM, [REFUSED, lock, lock]), Outcome::Failed);
        assert_eq!(install(&PYPI, [PIP_REFUSED, requirements, requirements]), Outcome::Failed);
    }

    #[test]
    fn if_the_registry_responds_the_installation_alone_decides() {
        for probe in ["", "npm error code E404", "npm error code E401"] {
            assert_eq!(install(&NPM, [probe, "", NOT_CACHED]), Outcome::Installed, "{probe}");
            for error in [REFUSED, "npm error code E404", "npm error code EINTEGRITY"] {
                assert_eq!(install(&NPM, [probe, error, NOT_CACHED]), Outcome::Failed, "{probe}, {error}");
            }
        }
        assert_eq!(install(&PYPI, [PIP_MISSING; 3]), Outcome::Failed);
    }

    // From the output of npm 11 and pip 23.
    const REFUSED: &str = "npm notice PING http://127.0.0.1/\nnpm error code ECONNREFUSED\nnpm error syscall connect";
    const NOT_CACHED: &str = "npm error code ENOTCACHED";
    const PIP_REFUSED: &str = "Could not fetch URL http://127.0.0.1/simple/pip/: connection error: HTTPConnectionPool";
    const PIP_MISSING: &str = "ERROR: No matching distribution found for async-generator==1.10";
}
