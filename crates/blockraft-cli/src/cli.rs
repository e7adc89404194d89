//! The arguments and commands of the command line.

use std::ffi::OsString;
use std::io::IsTerminal;
use std::path::PathBuf;

use clap::{Arg, ArgAction, CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use tracing_subscriber::EnvFilter;

use crate::aliases::with_aliases;
use crate::commands::add::AddArguments;
use crate::commands::authority::AuthorityCommand;
use crate::commands::backup::BackupCommand;
use crate::commands::bench::BenchArguments;
use crate::commands::block::BlockCommand;
use crate::commands::bucket::BucketCommand;
use crate::commands::cat::CatArguments;
use crate::commands::client::ClientCommand;
use crate::commands::config::ConfigCommand;
use crate::commands::dag::DagCommand;
use crate::commands::dev::DevArguments;
use crate::commands::export::ExportArguments;
use crate::commands::files::FilesArguments;
use crate::commands::gc::GcArguments;
use crate::commands::get::GetArguments;
use crate::commands::has::HasArguments;
use crate::commands::import::ImportArguments;
use crate::commands::imports::ImportsCommand;
use crate::commands::init::InitArguments;
use crate::commands::join::JoinArguments;
use crate::commands::key::KeyCommand;
use crate::commands::lost_key::LostKeyCommand;
use crate::commands::ls::LsArguments;
use crate::commands::members::MembersCommand;
use crate::commands::name::NameCommand;
use crate::commands::owner::OwnerCommand;
use crate::commands::pin::PinCommand;
use crate::commands::put::PutArguments;
use crate::commands::rebuild_catalog::RebuildCatalogArguments;
use crate::commands::recover::RecoverArguments;
use crate::commands::reference::RefCommand;
use crate::commands::rm::RmArguments;
use crate::commands::scrub::ScrubArguments;
use crate::commands::secret::SecretArguments;
use crate::commands::serve::ServeArguments;
use crate::commands::site::SiteCommand;
use crate::commands::stat::StatArguments;
use crate::commands::status::StatusArguments;
use crate::commands::token::TokenCommand;
use crate::help_groups::{HELP_COLUMNS_MAX, with_groups};
use crate::output::OutputFormat;
use crate::streams::StandardStream;
use crate::trace_fields::EscapingFieldFormatter;
use crate::value_parsers::without_secrets;
use crate::{ipfs_hints, variables};

/// One virtual IPFS node made of many machines: blocks, files and pins, replicated with Raft.
#[derive(Debug, Parser)]
#[command(name = "blockraft", version, max_term_width = HELP_COLUMNS_MAX)]
#[command(after_help = AFTER_HELP, after_long_help = AFTER_LONG_HELP)]
pub(crate) struct Cli {
    /// Print one JSON object per line instead of text
    #[arg(long, global = true)]
    json: bool,
    /// Log more to standard error; twice for even more. RUST_LOG takes precedence
    #[arg(short, long, global = true, action = ArgAction::Count)]
    verbose: u8,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a local cluster of three nodes, with the console, RPC and gateway
    Dev(DevArguments),
    /// Create a cluster: a data directory for each member, and client credentials
    Init(InitArguments),
    /// Create the secret from which members bootstrap a cluster on empty volumes
    Secret(SecretArguments),
    /// Run one member of a cluster, or a single node
    Serve(ServeArguments),
    /// Change settings for all members, or show and check those of one node
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Store files or standard input as raw blocks, and print their CIDs
    Put(PutArguments),
    /// Download a file or directory
    Get(GetArguments),
    /// Download raw blocks
    #[command(subcommand)]
    Block(BlockCommand),
    /// Check whether blocks exist
    Has(HasArguments),
    /// Print the sizes of blocks
    Stat(StatArguments),
    /// Delete blocks
    Rm(RmArguments),
    /// List all blocks
    Ls(LsArguments),
    /// Protect content from deletion and garbage collection
    #[command(subcommand)]
    Pin(PinCommand),
    /// Manage references: mutable names for CIDs, with a history
    #[command(subcommand)]
    Ref(RefCommand),
    /// Serve references as websites under their own host names
    #[command(subcommand)]
    Site(SiteCommand),
    /// Publish references as IPNS names, and resolve names
    #[command(subcommand)]
    Name(NameCommand),
    /// Create, import, export and list IPNS keys
    #[command(subcommand)]
    Key(KeyCommand),
    /// Count unpinned blocks, or remove them (garbage collection)
    Gc(GcArguments),
    /// List or end uploads in progress, whose blocks are protected from `gc`
    #[command(subcommand)]
    Imports(ImportsCommand),
    /// Add files and directories, with the CIDs of `ipfs add --cid-version=1`
    Add(AddArguments),
    /// Write a file, or a part of it, to standard output
    Cat(CatArguments),
    /// List a directory
    Files(FilesArguments),
    /// Import CAR files, or migrate from Kubo or IPFS Cluster
    Import(ImportArguments),
    /// Write a file, a directory or another DAG to standard output as a CAR file
    Export(ExportArguments),
    /// Read and write IPLD data
    #[command(subcommand)]
    Dag(DagCommand),
    /// Show the health of the cluster and the state of each node
    Status(StatusArguments),
    /// Check every copy of every block now, and repair bad copies from other members
    Scrub(ScrubArguments),
    /// Measure how fast the cluster puts and gets blocks, and name the bottleneck
    Bench(BenchArguments),
    /// Show and change the members of the cluster
    #[command(subcommand)]
    Members(MembersCommand),
    /// Create, verify and restore backups in a directory or an S3 bucket
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Manage tiered storage: blocks in an S3 bucket, with the local disks as a cache
    #[command(subcommand)]
    Bucket(BucketCommand),
    /// Create and renew client credentials
    #[command(subcommand)]
    Client(ClientCommand),
    /// Create, list and revoke tokens for the HTTP APIs
    #[command(subcommand)]
    Token(TokenCommand),
    /// Set the quotas and rights of owners (tenants), and list their usage
    #[command(subcommand)]
    Owner(OwnerCommand),
    /// Revoke the keys of lost or stolen machines and client credentials
    #[command(subcommand)]
    LostKey(LostKeyCommand),
    /// Rotate the certificate authority (CA)
    #[command(subcommand)]
    Authority(AuthorityCommand),
    /// Create the data directory of an invited node
    Join(JoinArguments),
    /// Force a new cluster from one surviving node after permanent quorum loss; may lose data
    Recover(RecoverArguments),
    /// Make a stopped node rebuild its catalog after its next start
    RebuildCatalog(RebuildCatalogArguments),
    /// Print the completion script for a shell
    #[command(after_help = COMPLETIONS_HELP)]
    Completions {
        /// The shell that will read the script
        #[arg(ignore_case = true)]
        shell: Shell,
    },
}

/// Builds the clap definition of all user-facing commands, with their aliases.
pub(crate) fn program() -> clap::Command {
    with_aliases(Cli::command())
}

/// What the command line asks for.
#[derive(Debug)]
pub(crate) enum ParsedCommandLine {
    /// Run a regular, user-facing command.
    Command(Box<Cli>),
    /// Write the man pages and completions into a new directory.
    Manual(PathBuf),
}

impl ParsedCommandLine {
    /// Parses the command line, and exits if the arguments are invalid.
    pub(crate) fn read() -> Self {
        Self::parse(&std::env::args_os().collect::<Vec<_>>()).unwrap_or_else(|error| error.exit())
    }

    /// Parses `line`, which begins with the program's name. Like clap, returns help and version output as errors.
    ///
    /// The command `write-manual` isn't part of [`Cli`], so neither man pages nor completions mention it.
    pub(crate) fn parse(line: &[OsString]) -> Result<Self, clap::Error> {
        let dir = Arg::new("DIR").required(true).value_parser(clap::value_parser!(PathBuf));
        let manual = clap::Command::new(WRITE_MANUAL).hide(true).arg(dir);
        let mut program = variables::with_rules(with_groups(program()).subcommand(manual));
        let matches = program.try_get_matches_from_mut(line).map_err(without_secrets);
        let matches = matches.map_err(|refusal| ipfs_hints::explain(&program, line, &refusal).unwrap_or(refusal))?;
        if let Some((WRITE_MANUAL, arguments)) = matches.subcommand()
            && let Some(dir) = arguments.get_one::<PathBuf>("DIR")
        {
            return Ok(Self::Manual(dir.clone()));
        }
        Cli::from_arg_matches(&matches).map(Box::new).map(Self::Command)
    }
}

impl Cli {
    pub(crate) fn format(&self) -> OutputFormat {
        if self.json { OutputFormat::Json } else { OutputFormat::Text }
    }

    /// Starts logging to standard error.
    pub(crate) fn trace(&self) {
        let filter = match self.verbosity() {
            0 => "error",
            1 => "warn,blockraft=info,blockraft_node=info,blockraft_driver=info,blockraft_client=info",
            2 => "info,quinn=warn",
            3 => "debug,quinn=info,rustls=info",
            _ => "trace",
        };
        let mut filter = trace_filter(std::env::var(EnvFilter::DEFAULT_ENV).ok().as_deref(), filter);
        if matches!(&self.command, Command::Serve(arguments) if arguments.log_requests) {
            filter = filter.add_directive("blockraft_requests=debug".parse().expect("a target and a level"));
        }
        tracing_subscriber::fmt()
            .fmt_fields(EscapingFieldFormatter)
            .with_env_filter(filter)
            .with_writer(|| StandardStream::Stderr)
            // Don't let `tracing` report its own write errors: printing them to a standard error that has just failed
            // would panic.
            .log_internal_errors(false)
            .with_ansi(std::io::stderr().is_terminal())
            .init();
    }

    /// The log verbosity: the number of `-v` flags, plus one if the command is `serve`.
    fn verbosity(&self) -> u8 {
        self.verbose.saturating_add(matches!(self.command, Command::Serve(_)).into())
    }
}

/// Parses the log filter `told`, and falls back to `otherwise` if it is empty or invalid. Compose files unset a
/// variable by giving it an empty value, which `EnvFilter` would read as "log nothing".
fn trace_filter(told: Option<&str>, otherwise: &str) -> EnvFilter {
    let told = told.filter(|told| !told.trim().is_empty());
    told.and_then(|told| EnvFilter::try_new(told).ok()).unwrap_or_else(|| EnvFilter::new(otherwise))
}

/// The name of the hidden subcommand with which packagers generate man pages and shell completions.
const WRITE_MANUAL: &str = "write-manual";

const COMPLETIONS_HELP: &str = "\
Examples:
  source <(blockraft completions bash)      in ~/.bashrc
  source <(blockraft completions zsh)       in ~/.zshrc, after compinit
  blockraft completions fish | source       in ~/.config/fish/config.fish";

const AFTER_HELP: &str = "\
Examples:
  blockraft dev                          start a local cluster of three nodes
  blockraft serve                        start a single node, in ./blockraft-data
  blockraft add photos                   add a directory and print its CID
  blockraft cat CID/notes.txt            print one of its files
  blockraft get CID -o photos-again      download the whole directory
  blockraft status                       show the health of the cluster
  blockraft help add                     show the options of a command";

const AFTER_LONG_HELP: &str = "\
Examples:
  blockraft dev                          start a local cluster of three nodes
  blockraft serve                        start a single node, in ./blockraft-data
  blockraft add photos                   add a directory and print its CID
  blockraft cat CID/notes.txt            print one of its files
  blockraft get CID -o photos-again      download the whole directory
  blockraft status                       show the health of the cluster
  blockraft help add                     show the options of a command

Commands find the cluster through its client credentials: the directory in --client or BLOCKRAFT_CLIENT, by default \
./blockraft-data/client.

Exit codes:
  0    success
  1    the command failed, completely or in part
  2    the command line is invalid
  3    at least one block that the command needs is missing
  4    outcome unknown: a write timed out, and may or may not take effect
  5    no member of the cluster can be reached, or the client's own certificate isn't valid now
  6    serve: the node was permanently removed from its cluster
  7    serve: the data directory was rolled back, for example to an old copy; replace the node
  8    status --check: the cluster is degraded
  9    status --check: the cluster has no quorum
  141  the output pipe was closed
If several apply, the order of precedence is 4, 5, 1, 3.

With --json, each line of standard output is one object with the fields that each command's --help names. Fields may \
be added; none will change its meaning. Errors go to standard error, as text.";

#[cfg(test)]
mod tests {
    use clap::Parser;
    use tracing_subscriber::filter::LevelFilter;

    use super::{Cli, trace_filter};

    #[test]
    fn an_empty_variable_silences_no_node() {
        let level = |told| trace_filter(told, "warn").max_level_hint();
        assert_eq!(level(None), Some(LevelFilter::WARN));
        assert_eq!(level(Some(" ")), Some(LevelFilter::WARN));
        assert_eq!(level(Some("debug")), Some(LevelFilter::DEBUG));
    }

    #[test]
    fn a_node_logs_one_level_more_up_to_the_highest() {
        for (command, count, level) in [("status", 1, 1), ("serve", 1, 2), ("serve", 300, 255)] {
            let cli = Cli::try_parse_from(["blockraft", command, &format!("-{}", "v".repeat(count))]).unwrap();
            assert_eq!(cli.verbosity(), level);
        }
    }
}
