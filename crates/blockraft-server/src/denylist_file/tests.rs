//! Tests of reading the denylist.

use std::fs;

use super::DenylistFile;

#[test]
fn a_denylist_with_an_error_is_refused_by_its_line() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("denied.txt");
    let refusal = || format!("{:#}", DenylistFile::open(&file).unwrap_err());
    assert!(refusal().contains("denied.txt"), "the file is missing");
    fs::write(&file, "/ipfs/bafkqaaa\nnonsense\n").unwrap();
    assert!(refusal().contains("denied.txt") && refusal().contains("line 2"), "{}", refusal());
    fs::write(&file, b"\xff").unwrap();
    assert!(refusal().contains("denied.txt"), "the file is no text");
    fs::write(&file, b"# refus\xe9\r\n/ipfs/bafkqaaa").unwrap();
    assert!(refusal().contains("line 1") && refusal().contains("UTF-8"), "{}", refusal());
}

#[test]
fn a_changed_denylist_is_read_once_it_is_at_rest_and_a_broken_one_is_reported_once() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("denied.txt");
    fs::write(&path, "/ipfs/bafkqaaa\n").unwrap();
    let (mut file, _) = DenylistFile::open(&path).unwrap();
    let mut look = || file.look().map(|list| list.map(|list| list.len()).ok());
    assert_eq!(look(), None);
    fs::write(&path, "").unwrap();
    assert_eq!(look(), None, "an editor may be writing");
    fs::write(&path, "/ipfs/bafkqaaa\n/ipfs/bafkqaaa/a\n").unwrap();
    assert_eq!([look(), look(), look()], [None, Some(Some(2)), None]);
    fs::write(&path, "nonsense").unwrap();
    assert_eq!([look(), look(), look()], [None, Some(None), None]);
    fs::remove_file(&path).unwrap();
    assert_eq!([look(), look(), look()], [None, Some(None), None]);
    fs::write(&path, "").unwrap();
    assert_eq!([look(), look(), look()], [None, Some(None), None], "a failed download");
    fs::write(&path, "# nothing").unwrap();
    assert_eq!([look(), look(), look()], [None, Some(Some(0)), None]);
}

#[test]
fn a_node_starts_with_a_blank_denylist_only_if_it_never_had_a_list() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("denied.txt");
    let starts = ["", "", "/ipns/a.test", " \n", "#"].map(|text| {
        fs::write(&path, text).unwrap();
        DenylistFile::open(&path).unwrap().0.used_in(dir.path()).is_ok()
    });
    assert_eq!(starts, [true, true, true, false, true]);
}
