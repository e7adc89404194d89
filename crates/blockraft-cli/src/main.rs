//! The program `blockraft`: create a cluster, run a node, and use a cluster from the command line.

mod aliases;
mod block_counter;
mod cli;
mod commands;
mod connection;
mod exit;
mod file_failure;
mod help_groups;
mod import_session;
mod interrupt;
mod ipfs_hints;
mod key_file;
mod kubo_keys;
mod line_queue;
mod local_http;
mod manual;
mod member_name;
mod migration;
mod no_quorum;
mod output;
mod output_file;
mod panics;
mod progress;
mod reachability;
mod removals;
mod size;
mod span;
mod stage_times;
mod streams;
mod swarm_failure;
mod threads;
mod trace_fields;
mod validity;
mod value_parsers;
mod variables;
mod versions;

use std::path::Path;
use std::process::ExitCode;
use std::sync::mpsc;
use std::time::Duration;
use std::{io, thread};

use blockraft_server::internal::unknown_variables;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use tokio::runtime::{Builder, Runtime};

use crate::cli::{Cli, Command, ParsedCommandLine};
use crate::commands::config::ConfigCommand;
use crate::exit::CommandError;
use crate::interrupt::{exit_first_process_at, interruptible};
use crate::output::{Output, OutputFormat};

/// Unlike glibc's allocator, mimalloc asks for huge pages. Buffers for blocks then cause fewer page faults.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let cli = match ParsedCommandLine::read() {
        ParsedCommandLine::Command(cli) => *cli,
        ParsedCommandLine::Manual(dir) => return write_manual(&dir),
    };
    cli.trace();
    let mut output = Output::new(cli.format());
    let serves = matches!(cli.command, Command::Serve(_));
    let ended = run(cli, &mut output).and_then(|exit| output.flush().map(|()| exit));
    // Drain the output queues first: a full queue would drop the final error message.
    streams::drain();
    let exit = ended.unwrap_or_else(|failure| {
        output.report(&failure);
        failure.exit
    });
    streams::drain();
    if serves { exit.at_once() } else { exit.into() }
}

fn write_manual(dir: &Path) -> ExitCode {
    let Err(error) = manual::write(&cli::program(), dir) else { return exit::CliExitCode::Done.into() };
    let failure = CommandError::failed(format_args!("writing the manual to {}", dir.display()), &error);
    Output::new(OutputFormat::Text).report(&failure);
    failure.exit.into()
}

fn run(cli: Cli, output: &mut Output) -> Result<exit::CliExitCode, CommandError> {
    // Make termination signals work even if this process is PID 1 in a container. Omit those for which `serve`, `dev`
    // and `bench` install their own handlers.
    exit_first_process_at(match cli.command {
        Command::Serve(_) | Command::Dev(_) => &[],
        Command::Bench(_) => &[SIGHUP, SIGTERM],
        _ => &[SIGHUP, SIGINT, SIGTERM],
    })?;
    // Warn of unknown environment variables here, except for the commands that report them together with the node's
    // settings.
    if !matches!(cli.command, Command::Serve(_) | Command::Config(ConfigCommand::Show(_) | ConfigCommand::Check(_))) {
        unknown_variables().iter().for_each(|warning| output.warn(warning));
    }
    let command = match cli.command {
        Command::Init(arguments) => return commands::init::run(&arguments, output),
        Command::Secret(arguments) => return commands::secret::run(&arguments, output),
        Command::Join(arguments) => return commands::join::run(&arguments, output),
        Command::Client(command) => return commands::client::run(&command, output),
        Command::Completions { shell } => {
            return output.bytes(&manual::completions(cli::program(), shell)).map(|()| exit::CliExitCode::Done);
        }
        command => command,
    };
    let runtime = runtime(&command);
    let runtime = runtime.map_err(|error| CommandError::failed("starting the runtime", &error))?;
    let waits = matches!(command, Command::Serve(_));
    let ended = runtime.block_on(async {
        match command {
            Command::Init(_)
            | Command::Secret(_)
            | Command::Join(_)
            | Command::Client(_)
            | Command::Completions { .. } => {
                unreachable!("these commands were handled earlier")
            }
            Command::Dev(arguments) => commands::dev::run(&arguments, output).await,
            Command::Serve(arguments) => commands::serve::run(arguments, output).await,
            Command::Config(command) => commands::config::run(&command, output).await,
            Command::Put(arguments) => commands::put::run(arguments, output).await,
            Command::Get(arguments) => commands::get::run(arguments, output).await,
            Command::Block(command) => commands::block::run(command, output).await,
            Command::Has(arguments) => commands::has::run(arguments, output).await,
            Command::Stat(arguments) => commands::stat::run(arguments, output).await,
            Command::Rm(arguments) => commands::rm::run(arguments, output).await,
            Command::Ls(arguments) => commands::ls::run(arguments, output).await,
            Command::Pin(command) => commands::pin::run(command, output).await,
            Command::Ref(command) => interruptible(commands::reference::run(command, output)).await,
            Command::Site(command) => commands::site::run(&command, output).await,
            Command::Key(command) => commands::key::run(command, output).await,
            Command::Name(command) => commands::name::run(command, output).await,
            Command::Gc(arguments) => commands::gc::run(arguments, output).await,
            Command::Imports(command) => commands::imports::run(command, output).await,
            Command::Add(arguments) => interruptible(commands::add::run(arguments, output)).await,
            Command::Cat(arguments) => commands::cat::run(arguments, output).await,
            Command::Files(arguments) => commands::files::run(arguments, output).await,
            Command::Import(arguments) => interruptible(commands::import::run(arguments, output)).await,
            Command::Export(arguments) => commands::export::run(arguments, output).await,
            Command::Dag(command) => commands::dag::run(command, output).await,
            Command::Status(arguments) => commands::status::run(arguments, output).await,
            Command::Scrub(arguments) => interruptible(commands::scrub::run(arguments, output)).await,
            Command::Bench(arguments) => commands::bench::run(arguments, output).await,
            Command::Recover(arguments) => commands::recover::run(&arguments, output).await,
            Command::RebuildCatalog(arguments) => commands::rebuild_catalog::run(&arguments, output),
            Command::Members(command) => commands::members::run(command, output).await,
            Command::Backup(command) => interruptible(commands::backup::run(command, output)).await,
            Command::Bucket(command) => interruptible(commands::bucket::run(command, output)).await,
            Command::Token(command) => commands::token::run(command, output).await,
            Command::Owner(command) => commands::owner::run(command, output).await,
            Command::LostKey(command) => commands::lost_key::run(command, output).await,
            Command::Authority(command) => commands::authority::run(command, output).await,
        }
    });
    let ended = runtime.block_on(no_quorum::explain(ended, output));
    if waits {
        close_stores(runtime);
    } else {
        // Don't wait for the runtime's threads: one that reads standard input may block for ever, and no remaining task
        // matters.
        runtime.shutdown_background();
    }
    ended
}

/// Lets the node's last tasks close their stores before the process exits, unless a disk hangs.
///
/// The stores close while the runtime is dropped. The drop runs on a separate thread, which is abandoned after a
/// timeout.
fn close_stores(runtime: Runtime) {
    let (closed, until_closed) = mpsc::channel::<()>();
    thread::spawn(move || {
        runtime.shutdown_timeout(STORES_CLOSE_TIME_MAX);
        drop(closed);
    });
    // Nothing is ever sent: the receiver returns when the thread drops the sender, or after the timeout.
    let _closed_or_late = until_closed.recv_timeout(STORES_CLOSE_TIME_MAX);
}

fn runtime(command: &Command) -> io::Result<Runtime> {
    let mut builder = match command {
        Command::Serve(arguments) => arguments.threads.builder(),
        _ => Builder::new_multi_thread(),
    };
    builder.enable_all().build()
}

/// The timeout for closing a node's stores. Acknowledged writes don't depend on a clean close.
const STORES_CLOSE_TIME_MAX: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests;
