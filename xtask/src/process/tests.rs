use std::process::Command;
use std::time::{Duration, Instant};

use super::{capture, run, run_lines, run_quoted};

const LIMIT: Duration = Duration::from_secs(60);

#[test]
fn a_failing_process_is_an_error_that_names_the_command() {
    let error = run(&mut Command::new("false"), LIMIT).unwrap_err();
    assert!(error.to_string().starts_with("false ended with"), "{error}");
}

#[test]
fn a_process_past_its_limit_is_ended_with_its_descendants() {
    let started = Instant::now();
    let script = "(exec tail -f /dev/null) & wait";
    let error = run(Command::new("sh").args(["-c", script]), Duration::from_millis(200)).unwrap_err();
    assert!(error.to_string().contains("took longer"), "{error}");
    assert!(started.elapsed() < LIMIT);
}

#[test]
fn lines_reach_the_caller_in_order() {
    let mut lines = Vec::new();
    run_lines(Command::new("sh").args(["-c", "echo one; echo two"]), LIMIT, |line| lines.push(line.to_owned()))
        .unwrap();
    assert_eq!(lines, ["one", "two"]);
}

#[test]
fn a_failed_capture_carries_standard_error() {
    let error = capture(Command::new("sh").args(["-c", "echo broken >&2; exit 3"])).unwrap_err();
    assert!(error.to_string().ends_with("failed: broken"), "{error}");
}

#[test]
fn a_quoted_failure_tells_what_was_said_last() {
    // The reader of standard error is done first.
    let script = "echo broken >&2; exec 2>&-; seq 100; exit 3";
    let error = format!("{:#}", run_quoted(Command::new("sh").args(["-c", script]), LIMIT).unwrap_err());
    let told: Vec<&str> = error.lines().map(str::trim).collect();
    assert!(told.contains(&"100") && !told.contains(&"50"), "{error}");
    assert!(told.iter().any(|line| line.starts_with("broken")) && error.contains("ended with"), "{error}");
    assert!(run_quoted(&mut Command::new("true"), LIMIT).is_ok());
}

#[test]
fn cargo_does_not_inherit_the_variables_of_the_running_package() {
    let cargo = super::cargo();
    let removed: Vec<_> = cargo.get_envs().filter(|(_, value)| value.is_none()).map(|(name, _)| name).collect();
    for name in ["CARGO_MANIFEST_DIR", "CARGO_PKG_NAME", "CARGO_PKG_VERSION_MAJOR"] {
        assert!(removed.contains(&name.as_ref()), "{name}, which `cargo test` sets, is passed on");
    }
}
