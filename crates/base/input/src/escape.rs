//! Escapes text from users for display, so that it can't move the cursor, start a new line, reverse the text direction
//! or hide anything.
//!
//! Backslashes aren't escaped, so escaping twice changes nothing. The web page has the same rules in `elements.js`.

use std::fmt::{self, Display};

/// Displays `text` with escapes such as `\n` and `\u{202e}` for hidden characters, and for spaces at either end.
pub const fn escaped<T: Display>(text: T) -> EscapedDisplay<T> {
    EscapedDisplay(text)
}

/// A value that is displayed escaped; made by [`escaped`].
#[derive(Clone, Copy, Debug)]
pub struct EscapedDisplay<T>(T);

impl<T: Display> Display for EscapedDisplay<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.0.to_string();
        let (front, rest) = text.split_at(text.len() - text.trim_start().len());
        let (middle, back) = rest.split_at(rest.trim_end().len());
        let [front, back] = [front, back].map(|spaces| spaces.chars().map(escape).collect::<String>());
        write!(f, "{front}{}{back}", replace_hidden(middle, escape))
    }
}

/// Replaces control characters, bidirectional marks and invisible characters, except where a script or an emoji needs
/// them.
pub fn replace_hidden(text: &str, replacement: impl Fn(char) -> String) -> String {
    let mut shown = String::with_capacity(text.len());
    let mut rest = text.chars();
    while let Some(letter) = rest.next() {
        let before = shown.chars().next_back();
        let after = rest.clone().next();
        if is_hidden(letter) && !is_needed(before.unwrap_or(' '), letter, after.unwrap_or(' ')) {
            shown += &replacement(letter);
            continue;
        }
        shown.push(letter);
        if letter == '🏴'
            && let Some(tags) = FLAG_TAGS.iter().find(|tags| rest.as_str().starts_with(**tags))
        {
            shown.extend(rest.by_ref().take(tags.chars().count()));
        }
    }
    shown
}

fn escape(letter: char) -> String {
    match letter {
        '\0' | '\t' | '\n' | '\r' => letter.escape_debug().to_string(),
        _ => letter.escape_unicode().to_string(),
    }
}

/// Whether `letter` is a control character, a line separator, a default ignorable code point, or one of some other
/// characters that are drawn blank.
fn is_hidden(letter: char) -> bool {
    matches!(
        u32::from(letter),
        0..=0x1f | 0x7f..=0x9f | 0xad | 0x34f | 0x61c | 0x115f | 0x1160 | 0x17b4 | 0x17b5 | 0x180b..=0x180f
            | 0x2000..=0x200f | 0x2028..=0x202e | 0x205f..=0x206f | 0x2800 | 0x3164 | 0xfe00..=0xfe0f | 0xfeff | 0xffa0
            | 0xfff0..=0xfffc | 0x1_bca0..=0x1_bca3 | 0x1_d173..=0x1_d17a | 0xe_0000..=0xe_0fff
    )
}

/// Whether the invisible `letter` is a joiner or variation selector that affects how its neighbours are drawn, and so
/// must be kept.
fn is_needed(before: char, letter: char, after: char) -> bool {
    match letter {
        '\u{200c}' | '\u{200d}' | '\u{180b}'..='\u{180f}' if joins(before) && joins(after) => true,
        '\u{200d}' => (is_symbol(before) || before == '\u{fe0f}') && is_symbol(after),
        '\u{fe0e}' | '\u{fe0f}' => is_symbol(before) || after == '\u{20e3}',
        '\u{e0100}'..='\u{e01ef}' => matches!(before, '\u{3400}'..='\u{9fff}'),
        _ => false,
    }
}

/// Whether `letter` is in a script that uses joiners: Arabic and its neighbours, the scripts of India, Myanmar, Khmer
/// and Mongolian.
fn joins(letter: char) -> bool {
    matches!(u32::from(letter), 0x600..=0xdff | 0x1000..=0x109f | 0x1780..=0x18af) && !is_hidden(letter)
}

/// Whether `letter` is in one of the Unicode ranges that contain emoji.
fn is_symbol(letter: char) -> bool {
    matches!(
        u32::from(letter),
        0xa9 | 0xae | 0x203c | 0x2049 | 0x2122..=0x2bff | 0x3030 | 0x303d | 0x3297 | 0x3299 | 0x1_f000..=0x1_faff
    )
}

/// The tags that turn a black flag into the flag of England, Scotland or Wales.
const FLAG_TAGS: [&str; 3] = [
    "\u{e0067}\u{e0062}\u{e0065}\u{e006e}\u{e0067}\u{e007f}",
    "\u{e0067}\u{e0062}\u{e0073}\u{e0063}\u{e0074}\u{e007f}",
    "\u{e0067}\u{e0062}\u{e0077}\u{e006c}\u{e0073}\u{e007f}",
];

#[cfg(test)]
mod tests;
