use clap::Parser;

use crate::Command;

/// The parsed options as text.
fn parse(line: &str) -> Result<String, clap::Error> {
    Ok(format!("{:?}", Command::try_parse_from(["xtask"].into_iter().chain(line.split_whitespace()))?))
}

#[test]
fn a_subcommand_of_bench_has_its_own_options() {
    for (name, options) in [
        ("maintenance", "--only join --small-blocks 5000 --dir a --programs b"),
        ("slow-links", "--only lines --at-once 2 --between nodes"),
        ("transfers", "--only http2 --slow-clients --budget-mib 128"),
    ] {
        assert_ne!(parse(&format!("bench {name} {options}")).unwrap(), parse(&format!("bench {name}")).unwrap());
    }
}

#[test]
fn the_old_names_of_two_subcommands_still_work() {
    for (old, new) in [("upkeep", "maintenance"), ("lines", "slow-links")] {
        assert_eq!(parse(&format!("bench {old}")).unwrap(), parse(&format!("bench {new}")).unwrap());
    }
}

#[test]
fn options_of_bench_that_a_subcommand_would_ignore_are_refused() {
    parse("bench --dir lines --seconds 1").unwrap();
    for line in [
        "bench --dir a maintenance",
        "bench --rafts slow-links",
        "bench --peers transfers",
        "bench slow-links --seconds 1",
    ] {
        parse(line).unwrap_err();
    }
}
