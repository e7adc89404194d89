//! Tests of escaped text.

use super::escaped;

#[test]
fn hidden_characters_and_outer_spaces_become_visible() {
    for (text, shown) in [
        ("a\u{1b}[2K\u{9b}\0", r"a\u{1b}[2K\u{9b}\0"),
        ("photo\u{202e}gpj.exe", r"photo\u{202e}gpj.exe"),
        ("a\u{200b}b\u{200d}c\u{fe0f}d\u{ad}", r"a\u{200b}b\u{200d}c\u{fe0f}d\u{ad}"),
        ("да\u{200c}та", r"да\u{200c}та"),
        ("\u{feff}\u{3164}\u{2800}", r"\u{feff}\u{3164}\u{2800}"),
        ("🏴\u{e0061}\u{e007f}", r"🏴\u{e0061}\u{e007f}"),
        ("👩\u{200d}", r"👩\u{200d}"),
        (" my site \r\n", r"\u{20}my site\u{20}\r\n"),
        ("site\u{a0}", r"site\u{a0}"),
        (" ", r"\u{20}"),
    ] {
        assert_eq!(escaped(text).to_string(), shown);
        assert_eq!(escaped(shown).to_string(), shown);
    }
}

#[test]
fn scripts_and_emoji_stay_readable() {
    for text in [
        "",
        "it's gru\u{308}n",
        "写真\u{3000}葛\u{e0100}",
        "שלום",
        "نامه\u{200c}ها",
        "ශ්\u{200d}රී",
        "👩🏽\u{200d}💻 ❤\u{fe0f}\u{200d}🔥 1\u{fe0f}\u{20e3} 🇯🇵",
        "🏴\u{e0067}\u{e0062}\u{e0077}\u{e006c}\u{e0073}\u{e007f}!",
    ] {
        assert_eq!(escaped(text).to_string(), text);
    }
}
