//! Tests of text and values on a terminal.

use blockraft_files::dag::dag_json::decode;

use super::{visible, visible_json};

#[test]
fn a_terminal_gets_the_same_value_without_control_characters() {
    let json = "{\"\u{9b}31m\":\"é\u{7f}\u{202e}\u{61c}\u{e0061}\"}";
    let shown = visible_json(json);
    assert_eq!(shown, r#"{"\u009b31m":"é\u007f\u202e\u061c\udb40\udc61"}"#);
    assert_eq!(decode(shown.as_bytes()).unwrap(), decode(json.as_bytes()).unwrap());
}

#[test]
fn a_message_keeps_its_layout_and_hides_nothing() {
    assert_eq!(visible("  a\r\u{1b}[2K\n  b\u{200b}"), "  a\\r\\u{1b}[2K\n  b\\u{200b}");
}
