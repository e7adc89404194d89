//! The current node as a process: the program of the test itself, told to serve.

use std::env;
use std::io::{self, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use blockraft_cli::serve::{self, MissingDataDirAction, ServeOptions};
use tokio::runtime::Runtime;
use xtask::live::daemon::Daemon;

/// In a process started by [`start`], runs the node until stopped, and returns true.
pub(crate) fn serve_if_told() -> bool {
    let Some(data_dir) = env::var_os(DATA_DIR) else { return false };
    let options = ServeOptions {
        data_dir: data_dir.into(),
        missing: MissingDataDirAction::Refuse,
        config: None,
        listen: None,
        block_bytes_max: None,
    };
    let runtime = Runtime::new().unwrap();
    let announce = |_: &_| writeln!(io::stdout(), "{SERVES}").expect("the test that started it listens");
    runtime.block_on(serve::run(options, announce)).unwrap();
    runtime.shutdown_timeout(Duration::from_secs(10));
    true
}

/// Serves `data_dir` in a new process, which runs the test `test`; the test must begin with [`serve_if_told`].
/// Returns when the node listens.
pub(crate) fn start(data_dir: &Path, test: &str) -> Daemon {
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--exact", &format!("stored::{test}"), "--nocapture"]).env(DATA_DIR, data_dir);
    let mut node = Daemon::spawn(command.stdin(Stdio::null()).stdout(Stdio::piped())).unwrap();
    // The pipe stays open, since a test that can't print its result fails.
    node.read_until(SERVES).unwrap();
    node
}

const DATA_DIR: &str = "BLOCKRAFT_RELEASED_DATA_DIR";
const SERVES: &str = "the node serves";
