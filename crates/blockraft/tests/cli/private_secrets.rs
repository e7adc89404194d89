//! Secrets stay out of readable files and out of the process list.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use crate::harness::{LoneNode, shell};

#[test]
fn a_secret_that_is_redirected_to_a_file_is_private() {
    let node = LoneNode::start();
    let commands = ["secret", "secret --json", "backup keygen -", "token add app --owner app"];
    for (number, command) in commands.into_iter().enumerate() {
        let script = format!("umask 022; blockraft {command} > out-{number}");
        let ran = shell(node.folder()).args(["-ec", &script]).output().unwrap();
        assert!(ran.status.success(), "{command}: {ran:?}");
        let file = fs::metadata(node.folder().join(format!("out-{number}"))).unwrap();
        assert_ne!(file.len(), 0, "{command}");
        assert_eq!(file.permissions().mode() & 0o777, 0o600, "{command}");
    }
}
