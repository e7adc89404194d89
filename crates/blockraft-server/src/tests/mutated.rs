//! Mutated addresses, member lists, secrets, tokens and files of a data directory.

use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use blockraft_test_inputs::check_parser;
use blockraft_types::{Incarnation, NodeId};
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::bootstrap::decision::{BootstrapDecider, BootstrapStep};
use crate::bootstrap::inquiry::BootstrapInquiryResponse;
use crate::bucket::key_file::KeyFile;
use crate::data_dir::NodeFile;
use crate::renewal_token::RenewalToken;
use crate::token::JoinToken;
use crate::{ClusterPlan, ClusterSecret, address, address_file, revoked_keys};

/// Like `check_parser`, with each input in a private file of this name. `parse` gets the file's directory.
pub(crate) fn check_file(name: &str, samples: &[impl AsRef<[u8]>], mut parse: impl FnMut(&Path, &[u8]) -> bool) {
    let dir = tempfile::tempdir().unwrap();
    let file = File::options().write(true).create_new(true).mode(0o600).open(dir.path().join(name)).unwrap();
    check_parser(samples, |bytes| {
        file.write_all_at(bytes, 0).and_then(|()| file.set_len(bytes.len() as u64)).unwrap();
        parse(dir.path(), bytes)
    });
}

/// An id in quotes, made of one repeated digit.
fn id(digit: u8) -> String {
    format!("\"{}\"", digit.to_string().repeat(32))
}

/// The keys of a `[[member]]`.
fn member(node: u8) -> String {
    format!("node = {node}\nincarnation = {}\naddress = \"10.0.0.{node}:4001\"\n", id(node))
}

#[test]
fn mutated_addresses_survive_printing() {
    check_parser(&["10.0.0.1:4001", " \"[fe80::1%2]:4001\"\r", "Node-1.example.:65535", "localhost:1"], |bytes| {
        let Ok(parsed) = address::parse(&String::from_utf8_lossy(bytes)) else { return false };
        assert_eq!(address::parse(parsed.as_str()).unwrap(), parsed);
        true
    });
}

#[test]
fn mutated_member_lists_have_distinct_dialable_addresses() {
    let secret = ClusterSecret::generate().unwrap();
    check_parser(
        &["a=10.0.0.1:4001, B = [::1]:4001,c=c.test:1", "\"a.test:4001\"\nb.test:4001 c.test:4001"],
        |bytes| {
            let Ok(plan) = ClusterPlan::new("a", &String::from_utf8_lossy(bytes), secret.clone()) else { return false };
            assert_eq!(BTreeSet::from_iter(plan.listed().into_values()).len(), plan.members.len());
            assert!(plan.members.values().all(address::is_dialable) && plan.members["a"] == plan.address);
            true
        },
    );
}

#[test]
fn mutated_inquiry_responses_format_a_member_only_under_its_own_incarnation() {
    let plan = ClusterPlan::new("a", "a=a.test:1,b=b.test:1,c=c.test:1", ClusterSecret::generate().unwrap()).unwrap();
    let samples = [
        format!("[empty]\nname = \"b\"\nincarnation = {}\nlisted = {{ b = \"b.test:1\" }}", id(2)),
        format!(
            "[running]\nincarnation = {}\nindex = 7\nis_committed = true\nnext_id = 3\n\
             [[running.genesis]]\n{}[[running.members]]\n{}is_voter = false",
            id(2),
            member(2),
            member(1)
        ),
    ];
    let own = Incarnation::from_bytes([0x11; 16]);
    check_parser(&samples, |bytes| {
        let Ok(response) = toml::from_slice::<BootstrapInquiryResponse>(bytes) else { return false };
        let round = [("b".to_owned(), Ok(response))].into();
        if let BootstrapStep::Format(identity, addresses) = BootstrapDecider::new(&plan, own).decide(&round) {
            assert_eq!((identity.incarnation, &addresses[&identity.node]), (own, &plan.address));
        }
        true
    });
}

#[test]
fn mutated_secrets_survive_printing() {
    let sample = ClusterSecret::generate().unwrap().to_text();
    check_parser(&[&sample], |bytes| {
        let Ok(secret) = String::from_utf8_lossy(bytes).parse::<ClusterSecret>() else { return false };
        let text = secret.to_text();
        assert!(text == sample || text.parse::<ClusterSecret>().unwrap().to_text() == text);
        true
    });
}

#[test]
fn mutated_join_and_renewal_tokens_survive_printing_or_are_refused_without_their_key() {
    let credentials = "expires = 9\ncertificate = \"c\"\nkey = \"\"\"\nhidden\n\"\"\"\nauthority = \"a\"\n";
    let samples = [
        format!("format = 1\ncluster = {}\n{}{credentials}[[member]]\n{}", id(7), member(2), member(1)),
        format!("renewal_format = 1\n{credentials}"),
    ];
    check_file("token", &samples, |dir, bytes| {
        let path = dir.join("token");
        let read = if bytes.starts_with(b"renewal") {
            let again = |text: String| (toml::from_str::<RenewalToken>(&text).unwrap().to_text(), text);
            RenewalToken::read(&path).map(|token| again(token.to_text())).map_err(anyhow::Error::new)
        } else {
            let again = |text: String| (toml::from_str::<JoinToken>(&text).unwrap().to_text(), text);
            JoinToken::read(&path).map(|token| again(token.to_text())).map_err(anyhow::Error::new)
        };
        read.inspect(|(again, text)| assert_eq!(again, text))
            .inspect_err(|error| assert!(!format!("{error:#}").contains("hidden"), "{error:#}"))
            .is_ok()
    });
}

#[test]
fn mutated_node_files_name_the_node_and_each_member_once() {
    let start = format!("format = 1\ncluster = {}\nnode = 1\nincarnation = {}\n", id(7), id(1));
    let samples = [
        format!("{start}[[member]]\n{}[[member]]\n{}", member(1), member(2)),
        format!("{start}joined = \"[::1]:4001\"\n[[member]]\n{}", member(2)),
    ];
    check_file("node.toml", &samples, |dir, _| {
        let Ok(file) = NodeFile::read(dir) else { return false };
        assert_eq!(file.itself().map(|own| (own.node, own.incarnation)), Some((file.node, file.incarnation)));
        assert!(file.genesis().voters.len() == file.members.len() && !file.genesis().is_voter(NodeId(0)));
        true
    });
}

#[test]
fn mutated_address_files_lose_no_entry() {
    #[derive(Deserialize)]
    struct Entries {
        #[serde(default)]
        member: Vec<IgnoredAny>,
    }
    let sample = "[[member]]\nnode = 1\naddress = \"a.test:4001\"\n[[member]]\nnode = 3\naddress = \"[::1]:4001\"\n";
    check_file("addresses.toml", &[sample], |dir, bytes| {
        let Ok(addresses) = address_file::read(dir) else { return false };
        assert_eq!(addresses.len(), toml::from_slice::<Entries>(bytes).unwrap().member.len());
        true
    });
}

#[test]
fn mutated_lists_of_revoked_keys_keep_every_intact_line() {
    let key = "0f".repeat(32);
    check_file("lost-keys", &[format!("# blockraft lost keys 1\n{key}\n{}\n", "ab".repeat(32))], |dir, bytes| {
        let keys = revoked_keys::read(&dir.join("lost-keys"));
        let text = str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
        let is_intact = text.is_some_and(|text| text.lines().any(|line| line == key));
        assert!(!is_intact || keys.contains(&key.parse().unwrap()));
        !keys.is_empty()
    });
}

#[test]
fn mutated_bucket_key_files_give_trimmed_values_or_an_error_without_them() {
    let sample = "\u{feff}# keys\r\nexport AWS_ACCESS_KEY_ID = hidden # mine\r\naws_secret_access_key='$hidden #b=' # c\n\
        AWS_SESSION_TOKEN=\"hidden#1==\"\nAWS_REGION=\nAWS_PAGER=less";
    check_file("bucket.env", &[sample], |dir, _| {
        KeyFile::read(&dir.join("bucket.env"))
            .inspect(|file| {
                let is_clean = |value: &String| !value.is_empty() && value.trim() == value && !value.contains('\n');
                assert!(file.values(|_| None).iter().flatten().all(is_clean));
            })
            .inspect_err(|error| assert!(!error.contains("hidden"), "{error}"))
            .is_ok()
    });
}
