use super::{is_listed, parse};

const SOURCES: (&str, &str) = ("tests/mutations/sources.toml", "\"fault 1\" = \"Something is forgotten.\"\n");

const MUTATION: &str = r#"
[[mutation]]
name = "Forgotten"
description = "It is forgotten."
source = "fault 1"
detected_by = "simulator"

[[mutation.site]]
file = "crates/a/src/lib.rs"
original = '''
remember();
keep();'''
mutated = ''
"#;

#[test]
fn a_mutation_is_read_with_its_sites() {
    let mutations = parse([("tests/mutations/a.toml", MUTATION), SOURCES]).unwrap();
    let [mutation] = mutations.as_slice() else { panic!("one is listed") };
    assert_eq!((mutation.name.as_str(), mutation.list.as_str()), ("Forgotten", "tests/mutations/a.toml"));
    assert_eq!(mutation.places.first().unwrap().original, "remember();\nkeep();");
}

#[test]
fn line_ends_and_a_byte_order_mark_of_an_editor_change_nothing() {
    let from_windows = format!("\u{feff}{}", MUTATION.replace('\n', "\r\n"));
    let mutations = parse([("tests/mutations/a.toml", from_windows.as_str()), SOURCES]).unwrap();
    assert_eq!(mutations.first().unwrap().places.first().unwrap().original, "remember();\nkeep();");
}

#[test]
fn a_list_that_is_wrong_is_refused_with_its_file() {
    let refused = |text: &str| format!("{:#}", parse([("tests/mutations/a.toml", text), SOURCES]).unwrap_err());
    assert!(refused(&MUTATION.repeat(2)).contains("two mutations named `Forgotten`"));
    assert!(refused(&MUTATION.replace("fault 1", "fault 2")).contains("sources.toml doesn't explain"));
    assert!(refused(&MUTATION.replace("mutated", "mutatedd")).contains("tests/mutations/a.toml"));
    assert!(refused(&MUTATION.replace("remember();\nkeep();", "")).contains("names no text"));
}

#[test]
fn only_its_own_directory_belongs_to_the_list() {
    assert!(is_listed("tests/mutations/core.toml"));
    assert!(!is_listed("tests/Cargo.toml") && !is_listed("tests/mutations/notes.md"));
}
