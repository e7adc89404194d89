use std::ffi::OsString;

use clap::Parser;

use crate::Command;
use crate::bench::subcommand::expand_alias;

/// The parsed options as text, and the notice of an alias.
fn parse(line: &str) -> Result<(String, Option<String>), clap::Error> {
    let mut arguments = ["xtask"].into_iter().chain(line.split_whitespace()).map(OsString::from).collect();
    let notice = expand_alias(&mut arguments);
    Ok((format!("{:?}", Command::try_parse_from(arguments)?), notice))
}

#[test]
fn an_alias_has_the_options_of_its_subcommand_of_bench_and_names_it() {
    for (name, options) in [
        ("upkeep", "--only join --small-blocks 5000 --dir a --programs b"),
        ("lines", "--only lines --at-once 2 --between nodes"),
        ("transfers", "--only http2 --slow-clients --budget-mib 128"),
    ] {
        let (alias, notice) = parse(&format!("{name} {options}")).unwrap();
        assert!(notice.unwrap().ends_with(&format!("`cargo xtask bench {name}`")));
        assert_ne!(parse(name).unwrap().0, alias, "the options have an effect");
        assert_eq!(parse(&format!("bench {name} {options}")).unwrap(), (alias, None));
    }
}

#[test]
fn options_of_bench_that_a_subcommand_would_ignore_are_refused() {
    parse("bench --dir lines --seconds 1").unwrap();
    for line in ["bench --dir a upkeep", "bench --rafts lines", "bench --goals transfers", "bench lines --seconds 1"] {
        parse(line).unwrap_err();
    }
}
