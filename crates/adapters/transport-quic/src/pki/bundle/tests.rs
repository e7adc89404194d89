mod mutated;

use blockraft_types::ClusterId;

use crate::pki::authority::Authority;
use crate::pki::bundle::certificates;

fn pem() -> String {
    Authority::generate(ClusterId::from_bytes([1; 16])).unwrap().certificate_pem().to_owned()
}

#[test]
fn all_certificates_are_found_however_their_texts_were_put_together() {
    let one = pem();
    let two = pem();
    let expected = certificates(&format!("{one}{two}")).unwrap();
    assert_eq!(expected.len(), 2);
    for text in [
        format!("{one}{two}").replace('\n', "\r\n"),
        format!("\u{feff}{one}\u{feff}{two}"),
        format!("# the old one\n{one}\n\n# its successor\n  {two}"),
        format!("{}{}", one.trim_end(), two.trim_end()),
    ] {
        assert_eq!(certificates(&text).unwrap(), expected, "{text:?}");
    }
}

#[test]
fn a_certificate_that_was_cut_short_isnt_left_out_in_silence() {
    let one = pem();
    let two = pem();
    for cut in [two.len() / 2, two.len() - 10] {
        assert!(certificates(&format!("{one}{}", &two[..cut])).is_err(), "{cut}");
        assert!(certificates(&format!("{}{one}", &two[..cut])).is_err(), "{cut}");
    }
    assert!(certificates("no certificate").is_err());
}
