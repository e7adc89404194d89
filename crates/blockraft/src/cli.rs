//! The arguments and commands of the command line.

use std::ffi::OsString;
use std::io::IsTerminal;
use std::path::PathBuf;

use clap::{Arg, ArgAction, CommandFactory, FromArgMatches, Parser, Subcommand};
use tracing_subscriber::EnvFilter;

use crate::commands::add::AddArguments;
use crate::commands::authority::AuthorityCommand;
use crate::commands::backup::BackupCommand;
use crate::commands::bench::BenchArguments;
use crate::commands::bucket::BucketCommand;
use crate::commands::cat::CatArguments;
use crate::commands::client::ClientCommand;
use crate::commands::config::ConfigCommand;
use crate::commands::dag::DagCommand;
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
use crate::commands::recover::RecoverArguments;
use crate::commands::reference::RefCommand;
use crate::commands::rm::RmArguments;
use crate::commands::scrub::ScrubArguments;
use crate::commands::secret::SecretArguments;
use crate::commands::serve::ServeArguments;
use crate::commands::stat::StatArguments;
use crate::commands::status::StatusArguments;
use crate::commands::token::TokenCommand;
use crate::help_groups::{HELP_COLUMNS_MAX, with_groups};
use crate::output::Format;
use crate::trace_fields::EscapedFields;
use crate::typed::without_secrets;
use crate::{ipfs_habits, variables};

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
    /// Form a new cluster: an identity and a data directory for each member, and a folder for clients
    Init(InitArguments),
    /// Make the secret with which members form a cluster on empty volumes
    Secret(SecretArguments),
    /// Run one node until told to stop; without a cluster, a lone node
    Serve(ServeArguments),
    /// Change settings for all members, or show and check those of one node
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Put files, or standard input, as blocks and print their CIDs
    Put(PutArguments),
    /// Get blocks, or write a file or folder to the disk
    Get(GetArguments),
    /// Say whether blocks are present
    Has(HasArguments),
    /// Say how long blocks are
    Stat(StatArguments),
    /// Delete blocks
    Rm(RmArguments),
    /// List all blocks
    Ls(LsArguments),
    /// Keep blocks from being deleted or collected, with everything below them
    #[command(subcommand)]
    Pin(PinCommand),
    /// Give CIDs names that stay while the CIDs change
    #[command(subcommand)]
    Ref(RefCommand),
    /// Publish references as IPNS names, and resolve names
    #[command(subcommand)]
    Name(NameCommand),
    /// Make, copy and list the keys of IPNS names
    #[command(subcommand)]
    Key(KeyCommand),
    /// Count the blocks that no pin covers, or remove them
    Gc(GcArguments),
    /// List or end the open imports, which keep the blocks of uploads from `gc`
    #[command(subcommand)]
    Imports(ImportsCommand),
    /// Add files and folders, with the CIDs of `ipfs add`
    Add(AddArguments),
    /// Write a file, or a part of it, to standard output
    Cat(CatArguments),
    /// List a folder
    Files(FilesArguments),
    /// Put the blocks of CAR files
    Import(ImportArguments),
    /// Write a file, a folder or another graph as a CAR file to standard output
    Export(ExportArguments),
    /// Show and make blocks of structured data
    #[command(subcommand)]
    Dag(DagCommand),
    /// Show how every node of the cluster is doing
    Status(StatusArguments),
    /// Check every copy of every block now, and repair bad copies from other members
    Scrub(ScrubArguments),
    /// Measure how fast the cluster puts and gets blocks, and name the bottleneck
    Bench(BenchArguments),
    /// Show and change the members of the cluster
    #[command(subcommand)]
    Members(MembersCommand),
    /// Make, check and restore backups in a folder or an S3 bucket
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Keep the bulk of the blocks in an S3 bucket, with the local disks as a cache
    #[command(subcommand)]
    Bucket(BucketCommand),
    /// Make and renew certificates for clients
    #[command(subcommand)]
    Client(ClientCommand),
    /// Make, list and remove tokens for programs on other machines that use HTTPS
    #[command(subcommand)]
    Token(TokenCommand),
    /// Set the quotas and rights of users, and list their usage
    #[command(subcommand)]
    Owner(OwnerCommand),
    /// Refuse the keys of stolen machines and client folders
    #[command(subcommand)]
    LostKey(LostKeyCommand),
    /// Replace the authority that signs certificates
    #[command(subcommand)]
    Authority(AuthorityCommand),
    /// Make the data directory of an invited node, for `serve`
    Join(JoinArguments),
    /// Go on with one stopped node when a majority of the voters is permanently lost; may lose data
    Recover(RecoverArguments),
}

/// What the command line asks for.
#[derive(Debug)]
pub(crate) enum Asked {
    /// A command for users.
    Command(Box<Cli>),
    /// The man pages and completions, in a new folder.
    Manual(PathBuf),
}

impl Asked {
    /// Parses the command line, and ends the process if the arguments are invalid.
    pub(crate) fn read() -> Self {
        Self::parse(&std::env::args_os().collect::<Vec<_>>()).unwrap_or_else(|error| error.exit())
    }

    /// Parses `line`, which begins with the program's name. Help and version come as errors, as from clap.
    ///
    /// The command `write-manual` is no part of [`Cli`], so neither man pages nor completions mention the command.
    pub(crate) fn parse(line: &[OsString]) -> Result<Self, clap::Error> {
        let folder = Arg::new("DIR").required(true).value_parser(clap::value_parser!(PathBuf));
        let manual = clap::Command::new(WRITE_MANUAL).hide(true).arg(folder);
        let mut program = variables::with_rules(with_groups(Cli::command()).subcommand(manual));
        let matches = program.try_get_matches_from_mut(line).map_err(without_secrets);
        let matches = matches.map_err(|refusal| ipfs_habits::explain(&program, line, &refusal).unwrap_or(refusal))?;
        if let Some((WRITE_MANUAL, arguments)) = matches.subcommand()
            && let Some(folder) = arguments.get_one::<PathBuf>("DIR")
        {
            return Ok(Self::Manual(folder.clone()));
        }
        Cli::from_arg_matches(&matches).map(Box::new).map(Self::Command)
    }
}

impl Cli {
    pub(crate) fn format(&self) -> Format {
        if self.json { Format::Json } else { Format::Text }
    }

    /// Starts the traces to standard error.
    pub(crate) fn trace(&self) {
        let quiet = match self.command {
            Command::Serve(_) => 1,
            _ => 0,
        };
        let filter = match self.verbose + quiet {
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
            .fmt_fields(EscapedFields)
            .with_env_filter(filter)
            .with_writer(std::io::stderr)
            // Reporting to standard error that writing to standard error failed would panic.
            .log_internal_errors(false)
            .with_ansi(std::io::stderr().is_terminal())
            .init();
    }
}

/// The filter that `told` describes, or `otherwise` if `told` is empty or no filter: compose files unset variables with
/// an empty value, which `EnvFilter` reads as "no traces at all".
fn trace_filter(told: Option<&str>, otherwise: &str) -> EnvFilter {
    let told = told.filter(|told| !told.trim().is_empty());
    told.and_then(|told| EnvFilter::try_new(told).ok()).unwrap_or_else(|| EnvFilter::new(otherwise))
}

/// The hidden command for those who make packages.
const WRITE_MANUAL: &str = "write-manual";

const AFTER_HELP: &str = "\
Examples:
  blockraft serve                        a lone node, in ./blockraft-data
  echo hello | blockraft put             put standard input as a block, print its CID
  blockraft get bafkrei… > hello.txt     get it back
  blockraft status                       how the cluster is doing
  blockraft help add                     the options of a command";

const AFTER_LONG_HELP: &str = "\
Examples:
  blockraft serve                        a lone node, in ./blockraft-data
  echo hello | blockraft put             put standard input as a block, print its CID
  blockraft get bafkrei… > hello.txt     get it back
  blockraft add photos                   a folder, with the CIDs of `ipfs add`
  blockraft get bafybei…/may/1.jpg       a file of it, back on the disk
  blockraft put --recursive photos       every file below a folder, a block each
  blockraft put --chunk 1MiB movie.mkv   a long file, cut into blocks
  blockraft ls --json                    all blocks, an object per line
  blockraft status                       how the cluster is doing
  blockraft help add                     the options of a command

A cluster of three on one machine:
  blockraft init --dir cluster
  blockraft serve --data cluster/node-1      (and node-2 and node-3, each in a terminal of its own)
  export BLOCKRAFT_CLIENT=cluster/client
  blockraft status

Exit codes:
  0    done
  1    failed: nothing was done, or not all of it
  2    the command line can't be understood
  3    absent: at least one block that the command needs is missing
  4    outcome unknown: a change got no answer in time, and may take effect or have done so
  5    no member of the cluster can be reached, or the client's own certificate isn't valid now
  6    serve: the node was permanently removed from its cluster
  7    serve: the data directory was rolled back, as by restoring an old copy; replace the node
  141  whoever read the output has gone away
Of several, the first of 4, 5, 1, 3 counts.

With --json, each line of standard output is one object with the fields that each command's --help names. Fields may \
be added; none will change its meaning. Errors go to standard error, as text.";

#[cfg(test)]
mod tests {
    use tracing_subscriber::filter::LevelFilter;

    use super::trace_filter;

    #[test]
    fn an_empty_variable_silences_no_node() {
        let level = |told| trace_filter(told, "warn").max_level_hint();
        assert_eq!(level(None), Some(LevelFilter::WARN));
        assert_eq!(level(Some(" ")), Some(LevelFilter::WARN));
        assert_eq!(level(Some("debug")), Some(LevelFilter::DEBUG));
    }
}
