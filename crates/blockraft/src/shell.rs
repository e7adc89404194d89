//! Quotes names in the commands that messages suggest.

/// `name` as one argument of a shell command.
pub(crate) fn shell_word(name: &str) -> String {
    let is_plain = name.chars().all(|letter| letter.is_alphanumeric() || "._-".contains(letter));
    if is_plain { name.to_owned() } else { format!("'{}'", name.replace('\'', r"'\''")) }
}
