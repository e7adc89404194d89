use clap::{Command, CommandFactory};

use super::GROUPS;
use crate::cli::{Cli, ParsedCommandLine};

fn not_in_one_group(program: &Command) -> Vec<&str> {
    let count = |name: &str| GROUPS.iter().flat_map(|(_, names)| *names).filter(|known| **known == name).count();
    program.get_subcommands().map(Command::get_name).filter(|name| count(name) != 1).collect()
}

fn help(line: &str) -> String {
    ParsedCommandLine::parse(&line.split(' ').map(Into::into).collect::<Vec<_>>()).unwrap_err().to_string()
}

#[test]
fn every_command_is_in_one_group() {
    assert_eq!(not_in_one_group(&Cli::command()), [""; 0], "add the command to GROUPS in help_groups.rs");
    assert_eq!(not_in_one_group(&Cli::command().subcommand(Command::new("stray"))), ["stray"]);
}

#[test]
fn every_form_of_help_lists_the_commands_below_their_headings() {
    for line in ["blockraft", "blockraft -h", "blockraft --help", "blockraft help"] {
        let help = help(line);
        for (heading, names) in GROUPS {
            let rows = help.lines().skip_while(|row| *row != format!("{heading}:")).skip(1);
            let rows = rows.take_while(|row| !row.is_empty()).filter(|row| !row.starts_with("   "));
            let listed: Vec<_> = rows.filter_map(|row| row.split_whitespace().next()).collect();
            assert_eq!(listed, *names, "{help}");
        }
        assert!(["Usage:", "--json", "--version", "Examples:"].iter().all(|part| help.contains(part)), "{help}");
        assert!(!help.contains("Commands:") && !help.contains("write-manual"), "{help}");
    }
    assert!(help("blockraft pin --help").contains("Commands:"));
}
