use blockraft_types::{ClusterId, Incarnation, NodeId};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384, PKCS_ED25519};

use crate::pki::authority::{AUTHORITY_DAYS, Authority, CertificateValidity, IssueCertificateError};
use crate::subject::Subject;

const CLUSTER: ClusterId = ClusterId::from_bytes([1; 16]);

fn node(cluster: ClusterId) -> Subject {
    Subject::Node { cluster, node: NodeId(1), incarnation: Incarnation::from_bytes([1; 16]) }
}

#[test]
fn a_certificate_names_exactly_its_subject() {
    let credentials = Authority::generate(CLUSTER).unwrap().issue(&node(CLUSTER)).unwrap();
    assert_eq!(credentials.subject().unwrap(), node(CLUSTER));
    let client = Subject::Client { cluster: CLUSTER, name: "backup".parse().unwrap() };
    assert_eq!(Authority::generate(CLUSTER).unwrap().issue(&client).unwrap().subject().unwrap(), client);
}

#[test]
fn new_keys_have_the_default_type_of_rcgen() {
    let default = KeyPair::generate().unwrap().algorithm();
    let authority = Authority::generate(CLUSTER).unwrap();
    for key in [authority.key_pem(), authority.issue(&node(CLUSTER)).unwrap().key_pem] {
        assert_eq!(KeyPair::from_pem(&key).unwrap().algorithm(), default);
    }
}

/// Releases up to 0.7.0 stored P-256 keys.
#[test]
fn a_stored_authority_of_any_key_type_issues_and_gets_a_successor() {
    for algorithm in [&PKCS_ECDSA_P256_SHA256, &PKCS_ECDSA_P384_SHA384, &PKCS_ED25519] {
        let generate = || {
            let key = KeyPair::generate_for(algorithm).unwrap();
            Authority::with_key(CLUSTER, key, CertificateValidity::starting_now(AUTHORITY_DAYS)).unwrap()
        };
        let stored = generate();
        let other = generate();
        let old = Authority::from_pem(CLUSTER, stored.certificate_pem(), &stored.key_pem()).unwrap();
        assert!(old.has_certificate(), "{algorithm:?}");
        assert!(!Authority::from_pem(CLUSTER, other.certificate_pem(), &stored.key_pem()).unwrap().has_certificate());

        let new = old.succeed().unwrap();
        let (by_old, by_new) = (old.issue(&node(CLUSTER)).unwrap(), new.issue(&node(CLUSTER)).unwrap());
        assert_eq!([&old, &new, &other].map(|authority| authority.has_issued(&by_old)), [true, false, false]);
        assert_eq!([&old, &new, &other].map(|authority| authority.has_issued(&by_new)), [false, true, false]);
        by_old.check_for_node(node(CLUSTER)).unwrap();
        by_new.check_for_node(node(CLUSTER)).unwrap();
    }
}

#[test]
fn an_authority_issues_nothing_for_another_cluster() {
    let other = ClusterId::from_bytes([2; 16]);
    let refused = Authority::generate(CLUSTER).unwrap().issue(&node(other)).map(|_| ());
    assert!(
        matches!(refused, Err(IssueCertificateError::OtherCluster { authority, subject }) if (authority, subject) == (CLUSTER, other))
    );
}

#[test]
fn no_debug_output_holds_a_private_key() {
    let authority = Authority::generate(CLUSTER).unwrap();
    let credentials = authority.issue(&node(CLUSTER)).unwrap();
    for (text, key) in
        [(format!("{authority:?}"), authority.key_pem()), (format!("{credentials:?}"), credentials.key_pem)]
    {
        assert!(!text.contains("PRIVATE KEY"));
        assert!(key.lines().filter(|line| !line.starts_with("-----")).all(|line| !text.contains(line)));
    }
}

#[test]
fn a_successor_is_read_back_from_its_texts_with_what_it_was_told() {
    let old = Authority::generate(CLUSTER).unwrap();
    let new = old.succeed().unwrap();
    assert!(new.certificate_pem().starts_with(old.certificate_pem().trim_end()), "the predecessor comes first");
    let mut new = Authority::from_pem(CLUSTER, new.certificate_pem(), &new.key_pem()).unwrap();
    assert!(new.has_predecessor());
    let (by_old, by_new) = (old.issue(&node(CLUSTER)).unwrap(), new.issue(&node(CLUSTER)).unwrap());
    assert_eq!((new.has_issued(&by_old), new.has_issued(&by_new)), (false, true));
    assert!(matches!(new.succeed(), Err(IssueCertificateError::Succeeding { cluster: CLUSTER })));

    new.drop_predecessor();
    let new = Authority::from_pem(CLUSTER, new.certificate_pem(), &new.key_pem()).unwrap();
    assert!(!new.has_predecessor());
    assert!(!new.certificate_pem().contains(old.certificate_pem().trim_end()));
    assert_eq!(new.issue(&node(CLUSTER)).unwrap().certificate_pem.matches("BEGIN").count(), 1);
    new.succeed().unwrap();
}

/// As after a power cut between writing the two files of an authority.
#[test]
fn a_successor_whose_key_is_lost_is_forgotten_by_the_next_one() {
    let old = Authority::generate(CLUSTER).unwrap();
    let lost = old.succeed().unwrap();
    let old = Authority::from_pem(CLUSTER, lost.certificate_pem(), &old.key_pem()).unwrap();
    let new = old.succeed().unwrap();
    assert_eq!(new.certificate_pem().matches("BEGIN").count(), 2);
    assert!(new.has_issued(&new.issue(&node(CLUSTER)).unwrap()));
}

#[test]
fn a_successor_ends_later_even_within_one_second_or_after_a_clock_that_was_ahead() {
    let end = |authority: &Authority| authority.issue(&node(CLUSTER)).unwrap().authority_validity().unwrap().until;
    for days in [AUTHORITY_DAYS, AUTHORITY_DAYS + 400] {
        let old = Authority::generate_for(CLUSTER, CertificateValidity::starting_now(days)).unwrap();
        let mut new = old.succeed().unwrap();
        new.drop_predecessor();
        assert!(end(&old) < end(&new), "{days}");
        assert!(end(&new) < end(&new.succeed().unwrap()), "{days}");
    }
}
