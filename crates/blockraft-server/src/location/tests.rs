//! Tests of the search for the settings file.

use std::fs;
use std::os::unix::fs::symlink;

use super::{SETTINGS, find, settings_file};

#[test]
fn both_names_of_a_node_lead_to_one_settings_file_and_two_files_are_refused() {
    for name in ["node", "node-1"] {
        let volume = tempfile::tempdir().unwrap();
        let data = volume.path().join(name);
        let outer = volume.path().join(SETTINGS);
        let own = data.join(SETTINGS);
        fs::create_dir(&data).unwrap();
        fs::write(data.join("node.toml"), "").unwrap();
        let files =
            || [volume.path(), &data, &data.join(".")].map(|named| settings_file(&find(named).unwrap().unwrap()));
        assert!(files().into_iter().all(|file| file.unwrap().is_none()));
        fs::write(&outer, "").unwrap();
        assert!(files().into_iter().all(|file| file.unwrap().unwrap() == outer));
        fs::write(&own, "").unwrap();
        for said in files().map(|file| file.unwrap_err().to_string()) {
            assert!([&outer, &own].iter().all(|file| said.contains(file.to_str().unwrap())), "{said}");
        }
        fs::remove_file(&outer).unwrap();
        symlink(&own, &outer).unwrap();
        assert!(files().into_iter().all(|file| file.unwrap().unwrap() == own), "a link is no second file");
    }
}

#[test]
fn a_volume_that_cannot_be_read_is_not_taken_for_an_empty_one() {
    for name in ["node", "node-1"] {
        let volume = tempfile::tempdir().unwrap();
        // A link to itself stops root too.
        symlink(name, volume.path().join(name)).unwrap();
        let said = format!("{:#}", find(volume.path()).unwrap_err());
        assert!(said.contains(&format!("{name}/node.toml")), "{said}");
    }
}
