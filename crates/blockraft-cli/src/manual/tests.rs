use std::fs;

use clap::CommandFactory;

use super::write;
use crate::cli::Cli;

#[test]
fn every_command_has_a_page_that_keeps_the_lines_of_its_examples() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("manual");
    write(&Cli::command(), &dir).unwrap();
    let mut pages = vec!["blockraft".to_owned(), "blockraft-members-invite".to_owned()];
    pages.extend(Cli::command().get_subcommands().map(|command| format!("blockraft-{command}")));
    for page in pages {
        let text = fs::read_to_string(dir.join(format!("man1/{page}.1"))).unwrap();
        assert!(text.contains(".SH NAME") && !text.contains("write\\-manual"), "{text}");
    }
    let serve = fs::read_to_string(dir.join("man1/blockraft-serve.1")).unwrap();
    let (_, notes) = serve.split_once(".nf").unwrap();
    assert!(notes.contains("a single node\n"), "{notes}");
    assert!(write(&Cli::command(), &dir).is_err(), "an existing folder was written to");
}

#[test]
fn completions_know_the_commands_of_users_only() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("manual");
    write(&Cli::command(), &dir).unwrap();
    for shell in ["blockraft.bash", "_blockraft", "blockraft.fish"] {
        let text = fs::read_to_string(dir.join("completions").join(shell)).unwrap();
        assert!(text.contains("recover") && !text.contains("write-manual"), "{shell}");
    }
}
