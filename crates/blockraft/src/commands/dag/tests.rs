//! Tests of values on a terminal.

use blockraft_graph::dag_json::decode;

use super::for_terminal;

#[test]
fn a_terminal_gets_the_same_value_without_control_characters() {
    let json = "{\"\u{9b}31m\":\"é\u{7f}\u{202e}\u{61c}\"}".as_bytes();
    let shown = for_terminal(json);
    assert_eq!(shown, r#"{"\u009b31m":"é\u007f\u202e\u061c"}"#);
    assert_eq!(decode(shown.as_bytes()).unwrap(), decode(json).unwrap());
}
