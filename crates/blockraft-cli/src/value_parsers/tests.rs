use std::ffi::OsString;
use std::fs;

use super::target;
use crate::cli::ParsedCommandLine;

/// The parsed command or the error, as text.
fn parsed(command: &str, last: &str) -> Result<String, String> {
    let line: Vec<_> = ["blockraft"].into_iter().chain(command.split(' ')).chain([last]).map(OsString::from).collect();
    ParsedCommandLine::parse(&line).map(|asked| format!("{asked:?}")).map_err(|error| error.to_string())
}

#[test]
fn notations_of_one_value_give_one_command() {
    for (command, plain, other) in [
        ("status --wait", "60", "1m"),
        ("gc --remove --wait", "0", "0s"),
        ("add f --timeout", "300", "5m"),
        ("add f --hash", "blake2b-256", "Blake2b-256"),
        ("add f --mtime", "86400", "1970-01-02"),
        ("ls --codec", "dag-cbor", "DAG-CBOR\r"),
        ("members renew 1 --out f --valid", "48", "2d"),
        ("backup prune b --keep-days", "14", "2w"),
        ("backup ls", "s3://b/p", " \"s3://b/p\"\r"),
        ("token add a --scope READ --quota", "1500000000", "1.5GB"),
        ("token rm", "ci", "'ci' "),
        ("key rm", "site", "site\r"),
        ("client issue --out d", "guest", "guest\n"),
        ("init --dir", "new", "\"new\""),
        ("join --token t --data", "new", "new "),
    ] {
        assert_eq!(parsed(command, other), Ok(parsed(command, plain).unwrap()));
    }
    assert!(parsed("status --wait", "2d").unwrap_err().contains("1 to 86400 seconds"));
}

#[test]
fn a_token_ends_after_a_time_or_at_a_date_in_the_future() {
    let ends = ["1h30m", "9999-01-01", "2001-01-01", "0d", "90", "1ms"];
    let taken = ends.map(|end| parsed("token add a --scope read --expires", end).is_ok());
    assert_eq!(taken, [true, true, false, false, false, false]);
}

#[test]
fn a_name_with_stray_characters_can_be_read_and_removed_but_not_set() {
    for name in ["site ", "site\r", "\"site\""] {
        for command in ["add f --ref", "import f --ref", "ref set"] {
            assert!(parsed(command, name).unwrap_err().contains("around the name"), "{command}");
        }
        for command in ["ref get", "ref rm", "pin rm --name", "pin ls --name"] {
            assert!(parsed(command, name).unwrap().contains(&format!("{name:?}")), "{command}");
        }
    }
}

#[test]
fn backups_under_a_name_with_a_space_stay_reachable() {
    let dir = tempfile::tempdir().unwrap();
    let typed = format!("{}/old ", dir.path().display());
    assert_eq!(target(&typed).unwrap().to_string(), typed.trim());
    fs::create_dir(&typed).unwrap();
    assert_eq!(target(&typed).unwrap().to_string(), typed);
    assert!(target("s3://b/old ").unwrap_err().contains("slash"));
    assert_eq!(target("s3://b/old /").unwrap().to_string(), "s3://b/old ");
}

#[test]
fn a_refused_secret_is_not_repeated() {
    for (command, secret) in [
        ("backup ls", "s3://id:hush@b"),
        ("backup", "s3://id:hush@b"),
        ("bucket attach", "s3://b?key=hush"),
        ("join --data d --token", "format = 1\nkey = 'hush'"),
        ("key import k", "-----BEGIN PRIVATE KEY----- hush"),
        ("token rm", "blockraft_ci_hush"),
        ("join --data d --token", "LS0tLS1CRUdJThush"),
        ("status --wait", "IyBUaGUgc2VjcmV0hush"),
    ] {
        let error = parsed(command, secret).unwrap_err();
        assert!(!error.contains("hush"), "{error}");
    }
}

#[test]
fn no_option_guesses_between_two_notations_that_exist() {
    let dir = tempfile::tempdir().unwrap();
    let stray = format!("{}/blockraft_data ", dir.path().display());
    for path in [stray.as_str(), stray.trim()] {
        fs::create_dir(path).unwrap();
    }
    for command in ["serve --data", "recover --data", "ls --client", "secret --ca", "backup ls"] {
        assert!(parsed(command, &stray).unwrap_err().contains("both "), "{command}");
        assert!(parsed(command, stray.trim()).is_ok() && parsed(command, &format!("{stray}/")).is_ok(), "{command}");
    }
}
