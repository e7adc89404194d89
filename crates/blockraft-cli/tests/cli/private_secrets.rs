//! Secrets stay out of readable files and out of the process list.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use crate::harness::{SingleNode, shell};
use crate::migration::Mock;

#[test]
fn a_secret_that_is_redirected_to_a_file_is_private() {
    let node = SingleNode::start();
    let commands = ["secret", "secret --json", "backup keygen -", "token add app --owner app"];
    for (number, command) in commands.into_iter().enumerate() {
        let script = format!("umask 022; blockraft {command} > out-{number}");
        let ran = shell(node.dir()).args(["-ec", &script]).output().unwrap();
        assert!(ran.status.success(), "{command}: {ran:?}");
        let file = fs::metadata(node.dir().join(format!("out-{number}"))).unwrap();
        assert_ne!(file.len(), 0, "{command}");
        assert_eq!(file.permissions().mode() & 0o777, 0o600, "{command}");
    }
}

#[test]
fn the_credentials_for_kubo_come_from_a_file() {
    let node = SingleNode::start();
    let import = |content: &str| {
        let kubo = Mock::start(|_| (403, Vec::new()));
        fs::write(node.dir().join("login"), content).unwrap();
        let from = format!("http://{}", kubo.address);
        let run = node.run(&["import", "--from", &from, "--credentials-file", "login"]);
        assert!(!run.stderr.contains("hid"), "{}", run.stderr);
        (run.code, kubo.asked.lock().unwrap().clone())
    };
    let basic = "Basic bWU6aGlkQCM6ZGVu";
    for (content, header) in [
        ("me:hid@#:den\r\n", basic),
        ("basic:me:hid@#:den", basic),
        ("basic:bWU6aGlkQCM6ZGVu", basic),
        ("hid/den\n", "Bearer hid/den"),
        ("bearer:hid:den", "Bearer hid:den"),
    ] {
        let (_, asked) = import(content);
        assert!(asked.contains(&format!("authorization: {header}")), "{content}: {asked:?}");
    }
    for content in ["", "\n", "bearer:", "hid\nden", "basic:hid!"] {
        assert_eq!(import(content), (2, Vec::new()), "{content:?}");
    }
}
