//! Mutated values on the command line.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use blockraft_test_inputs::check_parser;
use clap::FromArgMatches;

use crate::cli::{self, Cli};
use crate::commands::bucket::parse_target;
use crate::connection::{parse_cid, parse_path};
use crate::{ipfs_hints, value_parsers, variables};

#[test]
fn mutated_option_values_give_a_command_or_a_refusal_without_a_password() {
    // `--listen` is missing because its parser asks DNS.
    let samples = [
        ("add f --mode", "0o644"),
        ("add f --mtime", "2030-01-31T12:00:00.5+01:00"),
        ("backup prune b --keep-days", "2w"),
        ("backup restore b --data d --at", "2030-01-31"),
        ("bench --size", "1.5KiB"),
        ("get", "bafkqaaa/a"),
        ("imports end", "12.3456"),
        ("members admit", "[::1]:4001"),
        ("members relocate --data d", "1=node-1.test:4001"),
        ("name publish --key k www --ttl", "1h30m"),
        ("pin add --fetch --origin", "/dns4/a.test/tcp/443/https"),
        ("pin add --meta", "key=http://me:hidden@a.test"),
        ("ref keep", "www"),
        ("serve --threads", "auto"),
        ("status --node", "'Node-1'"),
        ("token add a --scope read --expires", "30d"),
    ];
    // The first byte selects the option, so that mutations aren't spent on the command.
    let inputs = Vec::from_iter((0..).zip(samples).map(|(row, (_, value))| [&[row], value.as_bytes()].concat()));
    let mut program = variables::with_rules(cli::program());
    check_parser(&inputs, |bytes| {
        let Some((row, value)) = bytes.split_first() else { return false };
        let command = ["blockraft"].into_iter().chain(samples[usize::from(*row) % samples.len()].0.split(' '));
        let line = Vec::from_iter(command.map(Into::into).chain([OsStr::from_bytes(value).to_owned()]));
        let matches = program.try_get_matches_from_mut(&line).map_err(value_parsers::without_secrets);
        matches
            .inspect(|matches| drop(Cli::from_arg_matches(matches).unwrap()))
            .map_err(|refusal| ipfs_hints::explain(&program, &line, &refusal).unwrap_or(refusal))
            .inspect_err(|refusal| assert!(!refusal.to_string().contains("me:hidden@"), "{refusal}"))
            .is_ok()
    });
}

#[test]
fn mutated_content_paths_are_cids_only_without_names() {
    let samples = [" \"bafkqaaa\"\r\n", "/ipfs/bafkqaaa/a b/../c/\n", "https://bafkqaaa.ipfs.a.test/a%20b?c#d"];
    check_parser(&samples, |bytes| {
        let text = String::from_utf8_lossy(bytes);
        let Ok(path) = parse_path(&text) else { return false };
        assert!(path.names.iter().all(|name| !matches!(&name[..], b"" | b"." | b"..")));
        assert_eq!(parse_cid(&text).ok(), path.names.is_empty().then_some(path.root));
        true
    });
}

#[test]
fn mutated_bucket_targets_are_s3_addresses_or_absolute_paths() {
    check_parser(&[" \"s3://bucket/a/b/\"\r", "/no-such-directory/./a//b/"], |bytes| {
        let Ok(target) = parse_target(&String::from_utf8_lossy(bytes)) else { return false };
        assert!(target.starts_with("s3://") || Path::new(&target).is_absolute(), "{target}");
        true
    });
}
