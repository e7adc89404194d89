use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use blockraft_client::ClientConfig;

use super::{CaDirectory, CertificateError};
use crate::data_dir::DataDir;
use crate::init::{self, InitOptions, InitializedCluster};

fn form(dir: &Path) -> (InitializedCluster, CaDirectory) {
    let addresses = (1..=3).map(|port| SocketAddr::from(([127, 0, 0, 1], port))).collect();
    let formed = init::run(InitOptions { dir: dir.to_owned(), addresses }).unwrap();
    (formed, CaDirectory::open(dir).unwrap())
}

#[test]
fn the_first_certificates_end_a_month_apart_and_a_new_one_lasts_longer() {
    let dir = tempfile::tempdir().unwrap();
    let (formed, authority) = form(&dir.path().join("cluster"));
    let days = |data: &Path| DataDir::open(data).unwrap().credentials.validity().unwrap().days_left();
    let ends: Vec<i64> = formed.members.iter().map(|member| days(&member.data_dir)).collect();
    assert_eq!([ends[0] - ends[1], ends[1] - ends[2]], [30, 30]);

    let data = &formed.members[2].data_dir;
    let before = DataDir::open(data).unwrap().credentials.clone();
    let (node, validity) = authority.renew_node(data).unwrap();
    assert_eq!((node, validity.days_left()), (formed.members[2].node, days(data)));
    assert!(ends[2] < days(data));
    let after = DataDir::open(data).unwrap().credentials.clone();
    assert_eq!(after.subject().unwrap(), before.subject().unwrap());
    assert_ne!(after.key_pem, before.key_pem);
    assert_eq!(fs::metadata(data.join("node.key")).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn a_renewal_that_was_cut_short_leaves_a_key_and_a_certificate_that_fit() {
    let dir = tempfile::tempdir().unwrap();
    let (formed, authority) = form(&dir.path().join("cluster"));
    let data = &formed.members[0].data_dir;
    let old = fs::read(data.join("node.pem")).unwrap();
    let (_, validity) = authority.renew_node(data).unwrap();
    fs::write(data.join("node.pem"), old).unwrap();
    assert_eq!(DataDir::open(data).unwrap().credentials.validity().unwrap(), validity);
}

#[test]
fn an_authority_renews_nobody_of_another_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let one = form(&dir.path().join("one"));
    let two = form(&dir.path().join("two"));
    let node = two.1.renew_node(&one.0.members[0].data_dir);
    assert!(matches!(node, Err(CertificateError::OtherCluster { .. })));
    let client = two.1.renew_client(&one.0.client_dir);
    assert!(matches!(client, Err(CertificateError::OtherCluster { .. })));
}

#[test]
fn clients_are_issued_once_renewed_often_and_listed() {
    let dir = tempfile::tempdir().unwrap();
    let (formed, authority) = form(&dir.path().join("cluster"));
    let names = || authority.clients().unwrap().iter().map(|client| client.name.to_string()).collect::<Vec<_>>();
    assert_eq!(names(), ["admin"]);

    let name = "backup".parse().unwrap();
    let backup = dir.path().join("backup");
    authority.issue_client(&name, &backup).unwrap();
    assert_eq!(names(), ["admin", "backup"]);
    let issued = ClientConfig::load(&backup).unwrap();
    assert_eq!(issued.members, ClientConfig::load(&formed.client_dir).unwrap().members);
    let again = authority.issue_client(&name, &dir.path().join("another"));
    assert!(matches!(again, Err(CertificateError::NameTaken { .. })));
    assert!(!dir.path().join("another").exists());

    let renewed = authority.renew_client(&backup).unwrap();
    assert_eq!(renewed.name, name);
    let loaded = ClientConfig::load(&backup).unwrap();
    assert_eq!(loaded.credentials.validity().unwrap(), renewed.validity);
    assert_ne!(loaded.credentials.key_pem, issued.credentials.key_pem);
    assert_eq!(names(), ["admin", "backup"]);
}

#[test]
fn an_old_authority_is_kept_while_a_client_needs_it() {
    let dir = tempfile::tempdir().unwrap();
    let (formed, mut authority) = form(&dir.path().join("cluster"));
    assert!(matches!(authority.drop_predecessor(), Err(CertificateError::NoPredecessor)));
    let backup = dir.path().join("backup");
    authority.issue_client(&"backup".parse().unwrap(), &backup).unwrap();
    authority.renew_authority().unwrap();
    let mut authority = CaDirectory::open(&dir.path().join("cluster")).unwrap();
    authority.renew_client(&formed.client_dir).unwrap();
    let kept = authority.drop_predecessor().unwrap_err();
    assert!(matches!(&kept, CertificateError::StillInUse { clients } if clients.len() == 1), "{kept}");
    assert!(kept.to_string().ends_with("backup"), "{kept}");

    authority.renew_client(&backup).unwrap();
    let trusted = |dir: &Path| ClientConfig::load(dir).unwrap().credentials.authority_pem.matches("BEGIN").count();
    assert_eq!(trusted(&backup), 2);
    authority.drop_predecessor().unwrap();
    authority.renew_client(&backup).unwrap();
    assert_eq!(trusted(&backup), 1);
}
