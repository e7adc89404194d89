use blockraft_types::{ClusterId, Incarnation, NodeId};

use crate::pki::authority::{AUTHORITY_DAYS, Authority, IssueError, Validity};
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
fn an_authority_issues_nothing_for_another_cluster() {
    let other = ClusterId::from_bytes([2; 16]);
    let refused = Authority::generate(CLUSTER).unwrap().issue(&node(other)).map(|_| ());
    assert!(
        matches!(refused, Err(IssueError::OtherCluster { authority, subject }) if (authority, subject) == (CLUSTER, other))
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
    assert!(
        new.certificate_pem().starts_with(old.certificate_pem().trim_end()),
        "earlier releases read the first alone"
    );
    let mut new = Authority::from_pem(CLUSTER, new.certificate_pem(), &new.key_pem()).unwrap();
    assert!(new.has_predecessor());
    let (by_old, by_new) = (old.issue(&node(CLUSTER)).unwrap(), new.issue(&node(CLUSTER)).unwrap());
    assert_eq!((new.has_issued(&by_old), new.has_issued(&by_new)), (false, true));
    assert!(matches!(new.succeed(), Err(IssueError::Succeeding { cluster: CLUSTER })));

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
        let old = Authority::generate_for(CLUSTER, Validity::starting_now(days)).unwrap();
        let mut new = old.succeed().unwrap();
        new.drop_predecessor();
        assert!(end(&old) < end(&new), "{days}");
        assert!(end(&new) < end(&new.succeed().unwrap()), "{days}");
    }
}
