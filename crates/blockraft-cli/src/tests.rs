mod mutated;

use clap::{CommandFactory, Parser};

use super::*;

#[test]
fn the_command_line_is_consistent() {
    cli::program().debug_assert();
}

#[test]
fn both_notations_of_list_and_remove_mean_the_same() {
    let parsed = |line: &str| {
        let words: Vec<_> = ["blockraft"].into_iter().chain(line.split(' ')).map(Into::into).collect();
        format!("{:?}", ParsedCommandLine::parse(&words).expect(line))
    };
    for command in ["members", "client", "pin", "token", "owner", "ref", "key", "config", "imports", "lost-key"] {
        assert_eq!(parsed(&format!("{command} ls")), parsed(&format!("{command} list")));
    }
    for command in ["members", "token", "owner", "ref"] {
        assert_eq!(parsed(&format!("{command} rm db")), parsed(&format!("{command} remove db")));
    }
}

#[test]
fn usage_outranks_what_happened_and_unknown_outranks_failed() {
    use crate::exit::CliExitCode;
    let ranked =
        [CliExitCode::Done, CliExitCode::Absent, CliExitCode::Failed, CliExitCode::Unreachable, CliExitCode::Unknown];
    assert!(ranked.is_sorted());
}

fn refused(line: &[&str]) -> String {
    Cli::try_parse_from(line).unwrap_err().to_string()
}

#[test]
fn bad_words_are_refused_with_the_reason() {
    assert!(refused(&["blockraft", "get"]).contains("<CID>"));
    assert!(refused(&["blockraft", "get", "hello"]).contains("not a CID"));
    let sha1 = format!("f01551114{}", "00".repeat(20));
    assert!(refused(&["blockraft", "get", &sha1]).contains("hash function 0x11"));
    assert!(refused(&["blockraft", "put", "--hash", "md5"]).contains("sha2-256, sha2-512, sha3-256, blake3"));
    assert!(refused(&["blockraft", "put", "--codec", "jpeg"]).contains("dag-cbor"));
    assert!(refused(&["blockraft", "put", "--chunk", "many"]).contains("256KiB"));
    assert!(refused(&["blockraft", "get", "--consistency", "eventual", "x"]).contains("linearizable"));
    assert!(refused(&["blockraft", "frobnicate"]).contains("unrecognized subcommand"));
}

#[test]
fn a_cid_is_found_in_the_links_that_browsers_show() {
    use crate::connection::parse_cid;
    let cid = "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e";
    let expected = parse_cid(cid).unwrap();
    let gateways = [format!("https://example.org/ipfs/{cid}"), format!("https://{cid}.ipfs.example.org/?download")];
    for link in [format!("ipfs://{cid}"), format!("/ipfs/{cid}"), format!("ipfs://{cid}/")].iter().chain(&gateways) {
        assert_eq!(parse_cid(link).as_ref(), Ok(&expected), "{link}");
    }
    for path in [format!("/ipfs/{cid}/readme.md"), format!("https://example.org/ipfs/{cid}/a")] {
        assert!(parse_cid(&path).unwrap_err().contains("name the CID of the block"), "{path}");
    }
    let lower = "QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG".to_lowercase();
    assert!(parse_cid(&lower).unwrap_err().contains("in lower case"));
}

#[test]
fn an_address_that_is_none_gets_a_hint_with_what_is_expected() {
    for address in ["localhost", "::1:4001", "10.0.0.1", "no..such.host"] {
        let refused = refused(&["blockraft", "serve", "--listen", address]);
        assert!(refused.contains("[::1]:4001"), "{refused}");
    }
}

#[test]
fn a_name_in_place_of_a_cid_gets_a_hint_with_ref_get() {
    for name in ["site", "site/index.html", "blog/index.html", "face", "/ipns/site"] {
        for command in ["cat", "get", "files", "export", "stat"] {
            let refused = refused(&["blockraft", command, name]);
            assert!(refused.contains("`blockraft ref get NAME`"), "{refused}");
        }
    }
    let sha1 = format!("f01551114{}", "00".repeat(20));
    assert!(!refused(&["blockraft", "cat", &sha1]).contains("ref get"));
}

#[test]
fn no_help_names_a_release_by_its_commit() {
    let is_commit = |word: &str| {
        let is_hex = word.chars().all(|digit| digit.is_ascii_hexdigit()) && !word.eq_ignore_ascii_case("ed25519");
        word.len() == 7 && is_hex && word.parse::<u32>().is_err()
    };
    let names_a_commit = |text: &str| text.split(|letter: char| !letter.is_alphanumeric()).any(is_commit);
    assert!(names_a_commit("Commit 868a06d, which"));
    let mut commands = vec![Cli::command()];
    while let Some(mut command) = commands.pop() {
        commands.extend(command.get_subcommands().cloned());
        // The values of variables are the user's.
        command = command.mut_args(|argument| argument.hide_env(true));
        let help = command.render_long_help().to_string();
        assert!(!names_a_commit(&help), "{help}");
    }
}

#[test]
fn out_and_output_are_the_same_option() {
    let invite = "members invite --address 127.0.0.1:4001";
    for command in ["get bafkqaaa", "key export site", "secret", "client issue app", "members renew 2", invite] {
        let parsed = |option| Cli::try_parse_from(format!("blockraft {command} {option} file").split(' ')).unwrap();
        assert_eq!(format!("{:?}", parsed("--out")), format!("{:?}", parsed("--output")));
    }
}
