//! Mutated certificate bundles.

use blockraft_test_inputs::check_parser;

use crate::pki::bundle;

#[test]
fn mutated_bundles_lose_no_certificate_silently() {
    let section = |label: &str| format!("-----BEGIN {label}-----\r\nAQIDBA==\n-----END {label}-----\n");
    let sample = format!("# é\n{}{}{}", section("CERTIFICATE"), section("PRIVATE KEY"), section("CERTIFICATE"));
    check_parser(&[sample], |bytes| {
        let text = String::from_utf8_lossy(bytes);
        let Ok(certificates) = bundle::certificates(&text) else { return false };
        assert_eq!(certificates.len(), text.matches("-----BEGIN CERTIFICATE-----").count());
        true
    });
}
