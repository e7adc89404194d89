//! Mutated tokens and token records.

use blockraft_blocks::Cid;
use blockraft_catalog::ReferenceTarget;
use blockraft_test_inputs::check_parser;

use crate::token::{Token, TokenScope, parse};

fn issued() -> [(Token, String); 2] {
    let name = "ci-1.a".parse().unwrap();
    let of_owner = Token::issue_for("alice".parse().unwrap(), &name, [0xcd; 32], TokenScope::Pin, None);
    [Token::issue(&name, [0xab; 32], TokenScope::Write, Some(1 << 30), Some(9)), of_owner]
}

#[test]
fn mutated_tokens_prove_nothing_without_the_exact_secret() {
    let issued = issued();
    check_parser(&issued.each_ref().map(|(_, text)| text), |bytes| {
        let text = String::from_utf8_lossy(bytes);
        let Some((name, secret)) = parse(&text) else { return false };
        assert!(name.token_label().as_str().ends_with(&name.to_string()));
        for (token, original) in &issued {
            assert_eq!(token.is_proven_by(secret), secret == parse(original).unwrap().1);
        }
        true
    });
}

#[test]
fn mutated_token_records_survive_encoding() {
    check_parser(&issued().map(|(token, _)| token.to_target().0.to_bytes()), |bytes| {
        let Ok(Ok(token)) = Cid::from_bytes(bytes).map(|cid| Token::from_target(&ReferenceTarget(cid))) else {
            return false;
        };
        assert_eq!(Token::from_target(&token.to_target()).unwrap(), token);
        true
    });
}
