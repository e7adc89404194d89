//! Which responses count as refusals.

use super::Failure;

fn is_refusal(response: &str) -> Option<bool> {
    Failure::parse(response).map(Failure::is_refusal)
}

#[test]
fn the_kind_decides_and_not_the_text() {
    assert_eq!(is_refusal("error: the log is full (kind=Unavailable)"), Some(true));
    assert_eq!(is_refusal("error: no space: 0 bytes (kind=StorageFull)"), Some(true));
    assert_eq!(is_refusal("error: no answer in time (kind=Unknown)"), Some(false));
    assert_eq!(is_refusal("was Some(\"error\")"), None);
}

#[test]
fn a_program_without_kinds_is_checked_by_its_text() {
    assert_eq!(is_refusal("error: no answer in time: a majority must be up"), Some(true));
    for text in [
        "the log is full",
        "Failed: my own words",
        "my own words (kind=timed out)",
        "late (kind=)",
        "late (kind=Failed) again",
        "",
    ] {
        assert_eq!(is_refusal(&format!("error: {text}")), Some(false), "{text}");
    }
}
