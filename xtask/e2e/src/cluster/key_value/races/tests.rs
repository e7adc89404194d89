//! The clients and the checks, against a scripted program.

use std::process::Command;

use anyhow::Result;

use super::{Clients, Request};
use crate::cluster::key_value::member::Member;
use crate::cluster::rng::SeededRng;

/// A key-value store that responds to every write with an error. With `apply`, the write takes effect anyway.
const PROGRAM: &str = r#"
while read -r request key value; do
    if [ "$request" = set ]; then
        if [ "$ACTION" = apply ]; then echo "Some(\"$value\")" > "$key"; fi
        echo "error: $ERROR"
    elif [ -f "$key" ]; then cat "$key"
    else echo None
    fi
done"#;

/// The verdicts on the shared key and on the inserted key.
fn check(action: &str, error: &str) -> [Result<()>; 2] {
    let directory = tempfile::tempdir().unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", PROGRAM]).env("ACTION", action).env("ERROR", error).current_dir(directory.path());
    let member = Member::start(&mut command, directory.path().join("log")).unwrap();
    let clients = Clients { is_over: true.into(), ..Clients::default() };
    let mut history = clients.work((1, &member), &[Request::Set], SeededRng::new(1));
    history.extend(clients.work((1, &member), &[Request::Get], SeededRng::new(1)));
    let contents = clients.protocol.check_contents(1, &member, &clients.contents());
    [clients.protocol.check_history(&history), contents]
}

#[test]
fn a_refused_write_that_takes_effect_is_detected_whatever_the_text() {
    for error in
        ["the member is overloaded (kind=Unavailable)", "the log is full (kind=Unavailable)", "no answer in time"]
    {
        assert!(check("drop", error).iter().all(Result::is_ok), "{error}");
        assert!(check("apply", error).iter().all(Result::is_err), "{error}");
    }
}

#[test]
fn a_write_with_an_unknown_outcome_or_without_a_kind_may_take_effect() {
    for error in ["no answer in time (kind=Unknown)", "the log is full"] {
        assert!(check("drop", error).iter().all(Result::is_ok), "{error}");
        assert!(check("apply", error).iter().all(Result::is_ok), "{error}");
    }
}
