//! The options of `add` that change the CIDs.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, UNIX_EPOCH};

use crate::harness::run_in;

/// Kubo 0.40.1 gave the CIDs, with `--cid-version 1`.
#[test]
fn the_options_give_the_cids_of_kubo() {
    let dir = tempfile::tempdir().unwrap();
    let path = |path| dir.path().join(path);
    fs::create_dir_all(path("t/e")).unwrap();
    fs::write(path("t/a"), "x").unwrap();
    fs::write(path("t/e/b"), (0..3_000_u32).map(|at| (at * at % 251) as u8).collect::<Vec<_>>()).unwrap();
    for (name, mode) in [("t/a", 0o600), ("t/e/b", 0o644), ("t/e", 0o750), ("t", 0o750)] {
        fs::set_permissions(path(name), Permissions::from_mode(mode)).unwrap();
        File::open(path(name)).unwrap().set_modified(UNIX_EPOCH + Duration::from_secs(1_000)).unwrap();
    }
    for (options, cid) in [
        ("--hash blake3", "bafyb4ibxl6hoahlhoywguv27ja5ephhbkvege5gcefqcv5qglxy2qmnynm"),
        ("--chunker rabin-48", "bafybeihqubwbfiqyerybhpp4uq57rijrxjjvfafwb6tjnownfwynp2vmm4"),
        ("-s size-100 -t --max-file-links 3", "bafybeiap6qzebxhdlmphkf5tqwpg3j4w5we54jhib5qs7gaybkebzfhtay"),
        ("--raw-leaves=false", "bafybeietvt5rjzf2ibxgm2sl4a7btpvkcdl5airb4ugmrrbvz6mkc3unja"),
        ("--inline", "bafybeiabfxi3qdpscr2sasqkd6coeucnshpl3roh2zskngd6ilms3ahhxi"),
        (
            "--inline --inline-limit 100",
            "bafyaauqsbqfakakvaaaxqeqbmemacer6bi3ac4aagijcycreafkreia4comk5lyfljjbv726rutp4yjneyuk5qhexygo4l6bkujrxuiyvajacyqyxalquaqiaejacziy5ilquaqiae",
        ),
        ("--max-directory-links 1 --max-hamt-fanout 16", "bafybeigxv2p4bq6deuh4zrpju65kfnhc2f4il4cn7pcbfj4jpzpk4xozly"),
        ("--preserve-mode", "bafybeig6x4ylti3vde7iekznqqavkez3x2yep7eh4ovlt5v43de3jddxia"),
        ("--preserve-mtime", "bafybeibol27txqjuw6s3bvy5cjq6i7li4prsfn7c4h64qmq6clvfupa5rm"),
        ("--mode 0755", "bafybeicaku5owqoxc552lgrjij5ssqnmche675o56o3vbzdvjif2kyh6fi"),
        ("--mtime 5 --mtime-nsecs 7", "bafybeicrsxuxf2yebg5x57zlbucrjnhfmu2wromspcyr4xufqovrswvyji"),
    ] {
        let arguments: Vec<_> = ["add", "-nQ", "t"].into_iter().chain(options.split(' ')).collect();
        assert_eq!(run_in(dir.path(), &arguments, b"").text().trim(), cid, "{options}");
    }
}

#[test]
fn options_without_a_possible_effect_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    for (options, words) in [
        ("--cid-version 0 --hash blake3", "--cid-version 1"),
        ("--chunker fastcdc", "rabin-MIN-AVG-MAX"),
        ("--cache here", "would be added too"),
        ("--cache -", "--cache FILE"),
        ("--inline-limit 64", "--inline"),
        ("--raw-leaves --preserve-mode", "leave --raw-leaves out"),
        ("--mode 755", "leading zero"),
        ("--mode 04755", "to 0777"),
        ("--mode 0755 --preserve-mode", "--preserve-mode"),
        ("--mtime 0", "no time"),
        ("--mtime-nsecs 1", "--mtime"),
    ] {
        let arguments: Vec<_> = ["add", "-n", "."].into_iter().chain(options.split(' ')).collect();
        let run = run_in(dir.path(), &arguments, b"");
        assert!(run.code == 2 && run.stderr.contains(words), "{options}: {}", run.stderr);
    }
}

#[test]
fn a_hidden_cache_that_changes_a_preserved_time_gets_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let run = run_in(dir.path(), &["add", "-n", ".", "--cache", ".here", "--preserve-mtime"], b"");
    assert!(run.code == 0 && run.stderr.contains("its directory's time"), "{}", run.stderr);
}
