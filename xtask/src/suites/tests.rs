use std::num::NonZeroUsize;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use super::{OVERLAP, Suite, run};

const LIMIT: Duration = Duration::from_secs(60);

fn suite(package: &str, script: &str, folder: &Path) -> Suite {
    Suite {
        package: package.to_owned(),
        program: "/bin/sh".into(),
        arguments: vec!["-c".into(), script.into()],
        environment: vec![("WORD".into(), "given".into())],
        folder: folder.to_owned(),
    }
}

#[test]
fn suites_that_wait_for_each_other_end_only_if_they_overlap() {
    let folder = tempfile::tempdir().unwrap();
    assert!(Command::new("mkfifo").arg(folder.path().join("pipe")).status().unwrap().success());
    let suites = ["echo $WORD > pipe", "read word < pipe; echo $word"].map(|script| suite("a", script, folder.path()));
    let mut lines = Vec::new();
    run(&suites, OVERLAP, LIMIT, |line| lines.push(line.to_owned())).unwrap();
    assert_eq!(lines, ["given"]);
    assert!(run(&suites, NonZeroUsize::MIN, Duration::from_millis(200), |_| {}).is_err());
}

#[test]
fn a_failed_suite_is_named_and_the_others_still_run() {
    let suites = [("bad", "exit 3"), ("good", "echo one"), ("late", "printf '\\377\\n' >&2; echo two")];
    let suites = suites.map(|(package, script)| suite(package, script, Path::new("/")));
    let mut lines = 0;
    let error = run(&suites, OVERLAP, LIMIT, |_| lines += 1).unwrap_err();
    assert_eq!((error.to_string().as_str(), lines), ("bad/sh: ended with exit status: 3", 3));
}
