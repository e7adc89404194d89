use clap::error::ErrorKind;
use clap::{Command, CommandFactory};

use super::table::{COMMANDS, OPTIONS, SURPLUS};
use crate::cli::{Cli, ParsedCommandLine};

fn refusal(line: &str) -> Option<clap::Error> {
    let words: Vec<_> = line.split_whitespace().map(|word| word.replace("CID", "bafkqaaa").into()).collect();
    ParsedCommandLine::parse(&words).err().filter(clap::Error::use_stderr)
}

fn hint_for(typed: &str) -> String {
    refusal(&format!("blockraft {typed}")).map(|error| error.to_string()).unwrap_or_default()
}

fn all_advice() -> impl Iterator<Item = &'static str> {
    COMMANDS.iter().map(|(_, advice)| *advice).chain(OPTIONS.iter().map(|(.., advice)| *advice))
}

fn gets_advice(typed: &str) -> bool {
    let response = hint_for(typed);
    all_advice().any(|advice| response.contains(advice))
}

fn is_ours(command: &str) -> bool {
    command.split(' ').try_fold(&Cli::command(), Command::find_subcommand).is_some()
}

#[test]
fn a_habit_gets_its_counterpart_as_the_only_tip_and_exit_code_2() {
    for (typed, counterpart) in [
        ("ls CID", "blockraft files CID"),
        ("ls -v /ipfs/CID", "blockraft files CID"),
        ("files ls -l /", "blockraft files CID"),
        ("dag export CID", "blockraft export CID"),
        ("--json dag -v import a.car", "blockraft import FILE"),
        ("daemon --init", "blockraft serve"),
        ("help daemon", "blockraft serve"),
        ("block stat CID", "use `blockraft stat CID`"),
        ("files ls /", "to list MFS"),
        ("pin ls --type=recursive", "leave the option out: `blockraft pin ls`"),
        ("unpin CID", "blockraft pin rm CID"),
        ("token create ci", "blockraft token add NAME"),
        ("tenant add alice", "blockraft owner --help"),
        ("repo gc", "blockraft gc --remove"),
        ("add --pin=false a", "--no-pin"),
        ("add a -rp", "progress"),
        ("pin add -r CID", "`blockraft pin add CID` is recursive"),
        ("add --ignore x a", "no ignore rules"),
        ("--api /ip4/127.0.0.1/tcp/5001 add a", "--client"),
    ] {
        let error = refusal(&format!("blockraft {typed}")).expect(typed);
        let text = error.to_string();
        assert!(text.contains(counterpart) && text.matches("tip:").count() == 1, "{typed}: {text}");
        assert_eq!(error.exit_code(), 2, "{typed}");
    }
}

#[test]
fn every_named_counterpart_parses() {
    let refused = |advice: &'static str| advice.split('`').skip(1).step_by(2).filter(|line| refusal(line).is_some());
    assert_eq!(all_advice().flat_map(refused).collect::<Vec<_>>(), [""; 0]);
    assert_eq!(refused("`blockraft gc` or `blockraft gc --all`").collect::<Vec<_>>(), ["blockraft gc --all"]);
}

#[test]
fn every_row_is_reached_and_hides_no_command_of_ours() {
    for (commands, advice) in COMMANDS {
        for command in commands.split(", ") {
            assert!(!is_ours(command) && hint_for(command).contains(advice), "{command}: {}", hint_for(command));
        }
    }
    for (command, options, advice) in OPTIONS {
        for option in options.split(' ') {
            let typed = format!("{command} {}", option.replace(SURPLUS, "CID CID"));
            assert!(hint_for(&typed).contains(advice), "{typed}: {}", hint_for(&typed));
        }
    }
}

/// The list is the output of `ipfs commands --flags` of Kubo 0.40.1, with one line per command.
#[test]
fn every_command_and_option_of_kubo_is_known_or_gets_advice() {
    for row in include_str!("kubo_commands.txt").lines() {
        let (command, options) = row.split_once(':').unwrap();
        if !is_ours(command) {
            assert!(gets_advice(command), "{command}");
            continue;
        }
        for typed in options.split_whitespace().map(|option| format!("{command} {option}")) {
            let kind = refusal(&format!("blockraft {typed}")).map(|error| error.kind());
            assert!(kind != Some(ErrorKind::UnknownArgument) || gets_advice(&typed), "{typed}");
        }
    }
}

#[test]
fn other_invalid_commands_keep_their_errors() {
    for (typed, said) in [
        ("statsu", "status"),
        ("add daemon --hiden", "--hidden"),
        ("ls --limit x", "invalid value"),
        ("files x", "not a CID"),
    ] {
        assert!(hint_for(typed).contains(said) && !gets_advice(typed), "{typed}: {}", hint_for(typed));
    }
    assert_eq!(hint_for("add -- --pin"), "");
}
