//! Pinsets of all versions, as people save them.

use blockraft_node::PinRequest;
use blockraft_test_inputs::check_parser;
use serde_json::{Map, Value, json};

use crate::migration::foreign_pin::{ForeignPin, ForeignPinKind};
use crate::migration::json_objects::JsonObjectReader;
use crate::migration::pinset::{fill, list};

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
        ("a", ForeignPinKind::Recursive, None),
        ("b", ForeignPinKind::Recursive, None),
        ("c", ForeignPinKind::Direct, Some(2_500)),
        ("d", ForeignPinKind::Recursive, None),
        ("e", ForeignPinKind::Shard, None),
    ];
    for text in [lines.join("\n"), lines.join("\r\n"), array.to_string(), format!("{array:#}")] {
        let marked = format!("\u{feff}{text}");
        let [little, big] = [u16::to_le_bytes, u16::to_be_bytes].map(|to| marked.encode_utf16().flat_map(to).collect());
        for pins in [text.into_bytes(), marked.into_bytes(), little, big].map(pins) {
            assert_eq!(pins.iter().map(|pin| (pin.cid.as_str(), pin.kind, pin.expires)).collect::<Vec<_>>(), expected);
            assert!(pins[0].name == name && pins.iter().all(|pin| pin.flaw.is_none()), "{pins:?}");
        }
    }
}

#[test]
fn invalid_bytes_never_change_a_name() {
    let start = "\u{feff}\n{\"cid\":\"a\",\"name\":\"";
    let units = start.encode_utf16().chain([0xd800]).chain("\"}".encode_utf16());
    let utf16: Vec<u8> = units.flat_map(u16::to_le_bytes).collect();
    assert!(JsonObjectReader::new(&utf16[..]).unwrap().next().unwrap_err().to_string().starts_with("line 2 "));

    let latin1 = [start.as_bytes(), b"\xe9\"}"].concat();
    let (_, object) = JsonObjectReader::new(&latin1[..]).unwrap().next().unwrap().unwrap();
    assert!(object.contains(&0xe9) && serde_json::from_slice::<Value>(&object).is_err());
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
    assert!(pins(r#"[{"cid":"a"},"#)[1].flaw.as_ref().unwrap().contains("is truncated"));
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
    assert_eq!(
        found,
        [
            (ForeignPinKind::Direct, "", false),
            (ForeignPinKind::Shard, "", false),
            (ForeignPinKind::Recursive, "n", false)
        ]
    );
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

#[test]
fn each_field_is_kept_or_named() {
    let read = |object: Value| {
        let mut pin = ForeignPin::default();
        fill(&mut pin, object.to_string().as_bytes()).map(|dropped| (json!(pin.meta), dropped.join(" ")))
    };
    for (object, meta, dropped) in [
        (json!({ "cid": "a", "origins": [], "meta": { "k": "v" } }), json!({ "k": "v" }), ""),
        (
            json!({ "cid": "a", "meta": { "k": "v" }, "metadata": { "k": "v", "l": "w" } }),
            json!({ "k": "v", "l": "w" }),
            "",
        ),
        (json!({ "cid": "a", "mode": "direct", "max_depth": 0, "reference": null }), json!({}), ""),
        (
            json!({ "Cid": "a", "Status": "failed", "max_depth": 0, "origins": ["o"] }),
            json!({}),
            "Status max_depth origins",
        ),
    ] {
        assert_eq!(read(object), Ok((meta, dropped.to_owned())));
    }
    assert!(read(json!({ "cid": "a", "meta": { (PinRequest::EXPIRY_KEY): "1h" } })).unwrap().1.contains("expire_at"));
    assert!(
        read(json!({ "cid": "a", "meta": { "k": "v" }, "metadata": { "k": "w" } })).unwrap_err().contains("different")
    );
}

#[test]
fn mutated_pinsets_are_cut_into_the_objects_of_a_valid_array() {
    let array = json!([{ "cid": "a", "name": "ä🦀 }\"{\\" }, { "cid": { "/": "b" }, "metadata": {} }]);
    let utf16 = format!("\u{feff}{array}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    check_parser(&[array.to_string().into_bytes(), format!("{array:#}").into_bytes(), utf16], |bytes| {
        let mut objects = JsonObjectReader::new(bytes).unwrap();
        let mut texts = Vec::new();
        while let Ok(Some((_, text))) = objects.next() {
            texts.push(text);
            assert!(texts.len() <= bytes.len());
        }
        // A brace at the start of a line begins a new object, so that a line that breaks off fails alone.
        if let Ok(expected) = serde_json::from_slice::<Vec<Map<String, Value>>>(bytes)
            && !bytes.windows(2).any(|pair| matches!(pair, b"\n{" | b"\r{"))
        {
            assert_eq!(
                Vec::from_iter(texts.iter().map(|text| serde_json::from_slice::<Map<_, _>>(text).unwrap())),
                expected
            );
        }
        !texts.is_empty()
    });
}

#[test]
fn mutated_pinset_entries_survive_the_pin_list_and_keep_their_cid() {
    let samples = [
        json!({ "cid": { "/": "bafkqaaa" }, "type": 2, "metadata": { "a": "b" }, "timestamp": "2020-01-31T12:00:00Z" }),
        json!({ "cid": "bafkqaaa", "type": "pin", "mode": "direct", "expire_at": "9999-01-01T01:00:02.5+01:00" }),
        json!({ "Cid": "bafkqaaa", "Type": "recursive", "Name": "n" }),
    ];
    check_parser(&samples.map(|sample| sample.to_string()), |bytes| {
        let mut pin = ForeignPin { line: Some(1), ..ForeignPin::default() };
        pin.flaw = fill(&mut pin, bytes).err();
        assert_eq!(serde_json::from_slice::<ForeignPin>(&serde_json::to_vec(&pin).unwrap()).unwrap(), pin);
        pin.request().inspect(|(root, _)| assert_eq!(pin.cid.parse().as_ref(), Ok(root))).is_ok()
    });
}
