//! Rules about content: the examples of the specification.

use blockraft_blocks::{Cid, HashCode, Multihash};
use bytes::Bytes;

use crate::Denylist;
use crate::denylist::DenialReason;

pub(super) fn reason(list: &Denylist, path: &str) -> Option<DenialReason> {
    let mut names = path.split('/');
    let root: Cid = names.next().unwrap().parse().unwrap();
    list.of_path(&root, &names.map(|name| Bytes::copy_from_slice(name.as_bytes())).collect::<Vec<_>>())
}

pub(super) const ROOT: &str = "QmUboz9UsQBDeS6Tug1U8jgoFkgYxyYood9NDyVURAY9pK";

#[test]
fn the_last_matching_rule_counts() {
    let text = format!(
        "/ipfs/{ROOT}/blocked*\n!/ipfs/{ROOT}/blockednot\n!/ipfs/{ROOT}/blocked/not\n!/ipfs/{ROOT}/blocked/exceptions*\n\
         /ipfs/{ROOT}/a%20b/\n"
    );
    let list: Denylist = text.parse().unwrap();
    for denied in ["blocked", "blocked/a", "blockednotatall", "a b", "a b/c", "blocked/not", "blocked/exceptions/a"] {
        assert_eq!(reason(&list, &format!("{ROOT}/{denied}")), Some(DenialReason::Choice), "{denied}");
    }
    for served in ["blockednot", "other", "a bc"] {
        assert_eq!(reason(&list, &format!("{ROOT}/{served}")), None, "{served}");
    }
    assert_eq!(reason(&list, ROOT), None);
    let everything: Denylist = format!("/ipfs/{ROOT}/*").parse().unwrap();
    assert_eq!(reason(&everything, ROOT), Some(DenialReason::Choice));
    assert_eq!(reason(&everything, &format!("{ROOT}/a/b")), Some(DenialReason::Choice));
}

#[test]
fn a_list_denies_what_it_denies_in_kubo() {
    let hashed = |path: &str| Multihash::of(HashCode::Sha2_256, format!("{ROOT}/{path}").as_bytes());
    for (rules, denied, served) in [
        ("@/d/".to_owned(), "d/e/f", "dx"),
        (format!("//{}", hashed("d")), "d/e/f", "dx"),
        ("@/d/e/f\n!@/d".to_owned(), "d/e/f", "d/g"),
        ("@/d/*\n!@/d\n!@/d/g".to_owned(), "d/e", "d/g"),
        (format!("@/a\n!//{}\n//{}\n!@/b", hashed("a"), hashed("b")), "a", "b"),
        (format!("//{}\n//{1}\n!//{1}", hashed("a"), hashed("b")), "a", "b"),
        ("@/a+b".to_owned(), "a b", "ab"),
        ("@/a+b".to_owned(), "a+b", "ab"),
        ("@/a*\n!@/a+b\n!@/a%20b".to_owned(), "a+b", "a b"),
        ("@/a*\n!@/./a\n!!@/a\n!@/ab/".to_owned(), "a", "ab"),
    ] {
        let list: Denylist = rules.replace('@', &format!("/ipfs/{ROOT}")).parse().unwrap();
        let found = [denied, served].map(|path| reason(&list, &format!("{ROOT}/{path}")));
        assert_eq!(found, [Some(DenialReason::Choice), None], "{rules}");
    }
}

#[test]
fn below_a_name_a_later_exception_lifts_the_denial_of_a_directory() {
    let list: Denylist = "/ipns/a.test/d\n!/ipns/a.test/d/shown".parse().unwrap();
    let found = ["hidden", "shown"].map(|name| list.of_name("a.test", &["d".into(), name.into()]));
    assert_eq!(found, [Some(DenialReason::Choice), None]);
}

#[test]
fn rules_that_can_never_match_are_named() {
    let warnings = |rule: &str| {
        let text = format!("@/d\n{rule}").replace('@', &format!("/ipfs/{ROOT}"));
        text.parse::<Denylist>().unwrap().warnings(&text)
    };
    for rule in ["/ipns/A_b.test./x*", "!@/d", "!@/e/f/*", "!@/100%25", "!@/*", "@/d/e", "# /ipns/x"] {
        assert_eq!(warnings(rule), [""; 0], "{rule}");
    }
    for rule in ["/ipns/*.a.test", "/ipns/a.test:8443", "/ipns/ä.test", "/ipfs/bafkqaaa", "!@/d/e", "!@/a+b", "!@/1%"]
    {
        let found = warnings(rule);
        assert!(found.len() == 1 && found[0].starts_with("line 2 can never match"), "{rule}: {found:?}");
    }
}

#[test]
fn a_rule_above_the_end_of_the_header_is_refused() {
    for rule in ["", "!"].map(|sign| format!("{sign}/ipfs/Qmah2YDTfrox4watLCr3YgKyBwvjq8FJZEFdWY6WtJ3Xt2")) {
        let error = format!("{rule}\nname: appended\n---\n").parse::<Denylist>().unwrap_err();
        assert_eq!((error.line, error.text.as_str()), (2, "name: appended"));
    }
}

#[test]
fn hashed_rules_match_without_naming_the_content() {
    let text = "
hints:
  gateway_status: 451
---
//QmX9dhRcQcKUw3Ws8485T5a9dtjrSCQaUAHnG4iK9i4ceM
//gW813G35CnLsy7gRYYHuf63hrz71U1xoLFDVeV7actx6oX
//d9d295bde21f422d471a90f2a37ec53049fdf3e5fa3ee2e8f20e10003da429e7
//3f8b9febd851873b3774b937cce126910699ceac56e72e64b866f8e258d09572
";
    let list: Denylist = text.parse().unwrap();
    for denied in [
        "bafybeidjwik6im54nrpfg7osdvmx7zojl5oaxqel5cmsz46iuelwf5acja",
        "QmVTF1yEejXd9iMgoRTFDxBv7HAz9kuZcQNBzHrceuK9HR",
        "bafyb4ieqht3b2rssdmc7sjv2cy2gfdilxkfh7623nvndziyqnawkmo266a/path",
        "bafybeiefwqslmf6zyyrxodaxx4vwqircuxpza5ri45ws3y5a62ypxti42e",
        "bafybeiefwqslmf6zyyrxodaxx4vwqircuxpza5ri45ws3y5a62ypxti42e/path",
    ] {
        assert_eq!(reason(&list, denied), Some(DenialReason::Legal), "{denied}");
    }
    assert_eq!(reason(&list, "bafyb4ieqht3b2rssdmc7sjv2cy2gfdilxkfh7623nvndziyqnawkmo266a/path2"), None);
}

#[test]
fn lists_of_other_systems_are_read() {
    let rule = format!("/ipfs/{ROOT}");
    for text in [format!("{rule}\r\n"), format!("hints:\r\n  gateway_status: 410\r\n---\r\n\r\n{rule}")] {
        let list: Denylist = format!("\u{feff}{text}").parse().unwrap();
        assert_eq!((list.len(), reason(&list, ROOT)), (1, Some(DenialReason::Choice)), "{text:?}");
    }
}

#[test]
fn lines_without_a_rule_are_named() {
    let wrong = "# a comment\n\n/ipns/example.org\n/ipfs/nonsense\n".parse::<Denylist>().unwrap_err();
    assert_eq!((wrong.line, wrong.text.as_str()), (4, "/ipfs/nonsense"));
}

#[test]
fn a_legacy_hash_denies_its_block_under_any_codec() {
    let list: Denylist = "//040d75fb1bc33484d1c3e8ec5ede5a1a8636d83c97460430d4950941ea57516c".parse().unwrap();
    let signed: Cid = "bagcqcera4qp2hnitlvpomdqxg75nz4bsjkcchowebzedd7afyhsncp5y7hsa".parse().unwrap();
    assert_eq!(list.of_block(signed.multihash().unwrap()), Some(DenialReason::Choice));
    let list: Denylist = "//d9d295bde21f422d471a90f2a37ec53049fdf3e5fa3ee2e8f20e10003da429e7".parse().unwrap();
    let file: Cid = "bafybeiefwqslmf6zyyrxodaxx4vwqircuxpza5ri45ws3y5a62ypxti42e".parse().unwrap();
    assert_eq!(list.of_block(file.multihash().unwrap()), Some(DenialReason::Choice));
}
