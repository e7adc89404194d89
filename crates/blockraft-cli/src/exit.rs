//! The program's exit codes, and errors with a hint for the user.

use std::error::Error;
use std::fmt;
use std::iter;
use std::path::Path;
use std::process::ExitCode;

use blockraft_blocks::internal;
use blockraft_client::{BucketError, ConnectError, DagError, ErrorKind, LoadCredentialsError, Unavailable};
use blockraft_input::shell::ShellCommand;
use blockraft_server::certificates::CertificateError;
use blockraft_transport_quic::pki::authority::IssueCertificateError;
use blockraft_transport_quic::pki::credentials::CredentialsError;

use crate::validity;

/// The exit codes, ordered by precedence: of several results, the greatest wins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CliExitCode {
    /// The command succeeded.
    #[default]
    Done,
    /// A requested block isn't stored in the cluster.
    Absent,
    /// A part of the command failed.
    Failed,
    /// `status --check`: the cluster has a quorum, but needs attention.
    Degraded,
    /// `status --check`: no leader has a majority of the voters.
    NoQuorum,
    /// No member of the cluster can be reached.
    Unreachable,
    /// The outcome of a request is unknown: it may or may not have taken effect.
    Unknown,
    /// The node was removed from its cluster.
    Removed,
    /// The node's data directory was rolled back.
    RolledBack,
    /// The command line is invalid.
    Usage,
    /// The reader of the output has closed the pipe. Uses the code that a shell reports for a program killed by
    /// SIGPIPE.
    ClosedPipe,
}

/// Why a command ended early.
#[derive(Debug)]
pub(crate) struct CommandError {
    pub(crate) exit: CliExitCode,
    /// The error message: which operation failed, on what, and why.
    pub(crate) message: String,
    /// What the user can do next.
    pub(crate) hint: Option<String>,
    /// The underlying timeout error, if members were reachable but none carried out the request in time.
    pub(crate) timeout: Option<Unavailable>,
}

impl CommandError {
    pub(crate) fn new(exit: CliExitCode, message: impl Into<String>) -> Self {
        Self { exit, message: message.into(), hint: None, timeout: None }
    }

    /// Records whether `error`, the cause of this failure, is a request timeout.
    pub(crate) fn caused_by(self, error: &(dyn Error + 'static)) -> Self {
        Self { timeout: timeout_behind(error).cloned(), ..self }
    }

    /// Creates the error for a failed operation. The message consists of `attempt`, `error` and all its causes.
    pub(crate) fn failed(attempt: impl fmt::Display, error: &(dyn Error + 'static)) -> Self {
        Self::new(CliExitCode::Failed, format!("{attempt}: {}", causes(error))).caused_by(error)
    }

    /// Creates a usage error, such as for contradictory arguments.
    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::new(CliExitCode::Usage, message)
    }

    pub(crate) fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    pub(crate) fn load(error: &LoadCredentialsError) -> Self {
        let failure = Self::failed("finding the cluster", error);
        match error {
            LoadCredentialsError::NotACredentialsDirectory { .. } if Path::new("blockraft-dev/client").is_dir() => {
                failure.hint("for the cluster of `blockraft dev`, run `export BLOCKRAFT_CLIENT=blockraft-dev/client`")
            }
            LoadCredentialsError::NotACredentialsDirectory { .. } => failure.hint(
                "pass the client credentials directory with --client or BLOCKRAFT_CLIENT; `blockraft init` creates one, and so does `blockraft serve` for a single node, or with --members once all members have started",
            ),
            _ => failure,
        }
    }

    /// Creates the error for a failed certificate operation.
    pub(crate) fn certificate(error: &CertificateError) -> Self {
        let failure = Self::failed("working with certificates", error);
        match error {
            CertificateError::BootstrapRecord(_) => {
                failure.hint("use --ca to name the directory that `blockraft init` created; it holds ca.key and cluster.toml")
            }
            CertificateError::NameTaken { name } => failure.hint(format!(
                "`blockraft client renew` gives it a new certificate; if its credentials are lost, revoke its keys with `{}` and try again after 5 seconds; in a cluster created by `init`, also remove issued/{name}.pem beside ca.key",
                ShellCommand::new("blockraft lost-key add").operand(name)
            )),
            CertificateError::StillInUse { .. } => failure.hint(
                "`blockraft client renew` gives each a new one; revoke unused clients with `blockraft lost-key add NAME` and try again after 5 seconds; in a cluster created by `init`, remove issued/NAME.pem beside ca.key instead",
            ),
            CertificateError::Issue(IssueCertificateError::Succeeding { .. }) => {
                failure.hint("nothing was changed; see `blockraft authority retire --help`")
            }
            _ => failure,
        }
    }

    pub(crate) fn connect(error: &ConnectError) -> Self {
        let failure = Self::failed("connecting to the cluster", error);
        let is_silent = match error {
            ConnectError::Unreachable { source, .. } => source.is_silent(),
            ConnectError::Credentials(CredentialsError::Ended { .. } | CredentialsError::Early) => false,
            _ => return failure,
        };
        let unreachable = Self { exit: CliExitCode::Unreachable, ..failure };
        match validity::problem_with_time(error).or_else(|| validity::problem_with_authority(error)) {
            Some(hint) => unreachable.hint(hint),
            None if is_silent => unreachable
                .hint("is a node running? Start one with `blockraft serve`; the addresses are in client.toml"),
            None => unreachable,
        }
    }
}

/// Finds the timeout among the causes of `error`: members were reachable, but none carried out the request in time.
pub(crate) fn timeout_behind<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a Unavailable> {
    let unavailable = internal::causes(error).find_map(|cause| match cause.downcast_ref() {
        // Unlike other errors, `BucketError` doesn't expose its `Unavailable` as a source, so match it explicitly.
        Some(BucketError::Unavailable(unavailable)) => Some(unavailable),
        _ => cause.downcast_ref(),
    });
    unavailable.filter(|unavailable| unavailable.kind() != ErrorKind::Unreachable)
}

/// The exit code for a request that the cluster didn't carry out in time.
pub(crate) fn of_unavailable(unavailable: &Unavailable) -> CliExitCode {
    if unavailable.is_unreachable() { CliExitCode::Unreachable } else { CliExitCode::Failed }
}

/// The exit code for a failed request about pins.
pub(crate) fn of_dag(error: &DagError) -> CliExitCode {
    match error {
        DagError::Unavailable(unavailable) => of_unavailable(unavailable),
        DagError::Unknown { .. } => CliExitCode::Unknown,
        DagError::Incomplete { .. } => CliExitCode::Absent,
        _ => CliExitCode::Failed,
    }
}

/// An error with all its causes, in one line.
pub(crate) fn causes(error: &(dyn Error + 'static)) -> String {
    let chain = iter::successors(Some(error), |&error| error.source());
    Vec::from_iter(chain.map(ToString::to_string)).join(": ")
}

impl CliExitCode {
    pub(crate) const fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Failed => 1,
            Self::Usage => 2,
            Self::Absent => 3,
            Self::Unknown => 4,
            Self::Unreachable => 5,
            Self::Removed => 6,
            Self::RolledBack => 7,
            Self::Degraded => 8,
            Self::NoQuorum => 9,
            Self::ClosedPipe => 141,
        }
    }

    /// Exits the process immediately with this code, whatever other threads are doing, as a crash would. Flush all
    /// output first.
    ///
    /// Returning from `main` would run the destructors of RocksDB's static objects while other threads still use them.
    /// Now and then the process would abort, and the exit code would be lost.
    pub(crate) fn at_once(self) -> ! {
        signal_hook::low_level::exit(self.code().into())
    }
}

impl From<CliExitCode> for ExitCode {
    fn from(exit: CliExitCode) -> Self {
        Self::from(exit.code())
    }
}
