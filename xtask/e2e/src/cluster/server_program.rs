//! A user's program in place of `blockraft serve`.

use std::os::unix::fs::PermissionsExt;
use std::path::{self, PathBuf};

use anyhow::{Result, ensure};

/// Parses the value of `--server-program`.
pub(crate) fn parse(text: &str) -> Result<PathBuf> {
    let path = path::absolute(text)?;
    let is_program = path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0);
    ensure!(is_program, "{} is no executable file: build the program, and give its path", path.display());
    Ok(path)
}

/// Says which transport the nodes use, from their logs. Fails for a log without events, which would hide alarms.
pub(crate) fn describe(logs: &[String]) -> Result<String> {
    let count = |event| logs.iter().filter(|log| log.contains(event)).count();
    ensure!(
        count("chose_threads") == logs.len(),
        "the server program must print the events of `tracing` from the level info on, as with \
         `tracing_subscriber::fmt().init()`: the run reads alarms and snapshots there"
    );
    Ok(format!("{} of {} nodes serve over a custom transport", count("opened_custom_transport"), logs.len()))
}

#[cfg(test)]
mod tests {
    use super::{describe, parse};

    #[test]
    fn only_an_executable_file_is_a_server_program() {
        parse(std::env::current_exe().unwrap().to_str().unwrap()).unwrap();
        assert!(["Cargo.toml", "src", "absent"].into_iter().all(|path| parse(path).is_err()));
    }

    #[test]
    fn a_node_over_quic_is_not_counted_and_a_silent_node_is_refused() {
        let logs = ["opened_custom_transport\nchose_threads", "chose_threads", ""].map(str::to_owned);
        assert_eq!(describe(&logs[..2]).unwrap(), "1 of 2 nodes serve over a custom transport");
        assert!(describe(&logs).is_err());
    }
}
