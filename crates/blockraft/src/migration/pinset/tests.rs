//! Pinsets of all versions, as people save them.

use serde_json::json;

use crate::migration::foreign_pin::{ForeignPin, Kind};
use crate::migration::pinset::list;

fn pins(text: impl AsRef<[u8]>) -> Vec<ForeignPin> {
    list(text.as_ref(), "reading").unwrap().read().unwrap().map(Result::unwrap).collect()
}

#[test]
fn each_layout_and_encoding_gives_the_same_pins() {
    let name = "ä🦀 }\"{\\";
    let objects = [
        json!({ "cid": "a", "name": name }),
        json!({ "cid": { "/": "b" }, "type": 2, "metadata": null, "expire_at": "1970-01-01T01:00:00+01:00" }),
        json!({ "cid": "c", "type": "pin", "mode": "direct", "expire_at": "1970-01-01T01:00:02.5+01:00" }),
        json!({ "cid": "d", "type": "meta-pin", "mode": "direct", "expire_at": "0001-01-01T00:00:00Z" }),
        json!({ "cid": "e", "type": 16 }),
    ];
    let lines = objects.clone().map(|object| object.to_string());
    let array = json!(objects);
    let expected = [
        ("a", Kind::Recursive, None),
        ("b", Kind::Recursive, None),
        ("c", Kind::Direct, Some(2_500)),
        ("d", Kind::Recursive, None),
        ("e", Kind::Shard, None),
    ];
    for text in [lines.join("\n"), format!("\u{feff}{}", lines.join("\r\n")), array.to_string(), format!("{array:#}")] {
        let [little, big] = [u16::to_le_bytes, u16::to_be_bytes].map(|to| text.encode_utf16().flat_map(to).collect());
        for pins in [text.into_bytes(), little, big].map(pins) {
            assert_eq!(pins.iter().map(|pin| (pin.cid.as_str(), pin.kind, pin.expires)).collect::<Vec<_>>(), expected);
            assert!(pins[0].name == name && pins.iter().all(|pin| pin.flaw.is_none()), "{pins:?}");
        }
    }
}

#[test]
fn pins_of_one_whole_second_get_different_milliseconds() {
    let pin = |second| json!({ "cid": "a", "timestamp": format!("1970-01-01T00:00:{second}Z") });
    let times = pins(json!(["07", "07", "07.5"].map(pin)).to_string()).into_iter().map(|pin| pin.created.unwrap());
    assert_eq!(times.collect::<Vec<_>>(), [7_000, 7_001, 7_500]);
}

#[test]
fn a_bad_line_fails_alone() {
    let long = json!({ "cid": "a", "name": "n".repeat(300_000) }).to_string();
    for bad in [
        r#"INFO exporting {"cid":"a"}"#,
        r#"{"cid":"a"#,
        r#"{"cid":"a","metadata":{"#,
        r#"{"cid":null}"#,
        r#"{"cid":"a","type":"bad-type"}"#,
        r#"{"cid":"a","expire_at":"soon"}"#,
        r#"{"cid":"a","name":"blockraft/ref/www"}"#,
        &long,
    ] {
        let pins = pins(format!("{bad}\r\n{{\"cid\":\"b\"}}"));
        let found: Vec<_> = pins.iter().map(|pin| (pin.line, pin.flaw.is_some())).collect();
        assert_eq!(found, [(Some(1), true), (Some(2), false)], "{bad:.50}");
    }
    assert!(pins(r#"[{"cid":"a"},"#)[1].flaw.as_ref().unwrap().contains("breaks off"));
    for other in ["", "text", r#"{"cid":"a","peer_map":{}}"#] {
        assert!(list(other.as_bytes(), "reading").unwrap_err().message.contains("no pins"));
    }
}

#[test]
fn only_text_before_the_first_object_is_skipped() {
    let pins = pins("Changing user\nversion 1.1\n{\"cid\":\"a\"}\nKilled\n");
    let found: Vec<_> = pins.iter().map(|pin| (pin.line, pin.flaw.is_some())).collect();
    assert_eq!(found, [(Some(3), false), (Some(4), true)]);
}

#[test]
fn other_pin_lists_are_read_or_named() {
    let read = pins(r#"{"Cid":"a","Type":"direct"} {"Cid":"b","Type":"indirect"} {"Cid":"c","Name":"n"}"#);
    let found: Vec<_> = read.iter().map(|pin| (pin.kind, pin.name.as_str(), pin.flaw.is_some())).collect();
    assert_eq!(found, [(Kind::Direct, "", false), (Kind::Shard, "", false), (Kind::Recursive, "n", false)]);
    assert!(pins(r#"{"cid":"a","metadata":{"size":5}}"#)[0].flaw.as_ref().unwrap().contains("\"size\""));
    for (text, cause) in [
        (r#"{"Keys":{"a":{}}}"#, "--stream"),
        (r#"{"count":0,"results":[]}"#, "GET /pins"),
        (r#"{"cid":"a","peer_map":{}}"#, "ctl status"),
        ("bafkqaaa recursive", "plain CID"),
    ] {
        let message = list(text.as_bytes(), "reading").unwrap_err().message;
        assert!(message.contains("line 1: ") && message.contains(cause), "{message}");
    }
}
