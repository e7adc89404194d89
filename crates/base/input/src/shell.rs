//! Builds the commands that messages suggest, so that a shell passes each name as the argument that was meant.

use std::fmt::{self, Display};

use crate::escape::replace_hidden;

/// A command for the user to paste into a shell.
///
/// ```
/// use blockraft_input::shell::ShellCommand;
///
/// let serve = ShellCommand::new("blockraft serve").option("--data", "my data");
/// assert_eq!(serve.to_string(), "blockraft serve --data 'my data'");
/// let keep = ShellCommand::new("blockraft ref keep").operand("-beta").operand(2);
/// assert_eq!(keep.to_string(), "blockraft ref keep -- -beta 2");
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct ShellCommand {
    start: Option<&'static str>,
    arguments: Vec<ShellArgument>,
}

#[derive(Clone, Debug)]
enum ShellArgument {
    /// An option with its value, as it is printed.
    Option(String),
    /// A positional argument, not yet quoted.
    Operand(String),
}

impl ShellCommand {
    /// Creates a command that begins with the fixed words `start`, such as the program and its subcommand.
    pub const fn new(start: &'static str) -> Self {
        Self { start: Some(start), arguments: Vec::new() }
    }

    /// Starts a list of arguments without a program, for the user to add to their own command.
    pub const fn arguments() -> Self {
        Self { start: None, arguments: Vec::new() }
    }

    /// Appends an option that has no value.
    pub fn flag(mut self, name: &'static str) -> Self {
        self.arguments.push(ShellArgument::Option(name.to_owned()));
        self
    }

    /// Appends a long option. A value with a leading dash is attached with `=`.
    pub fn option(mut self, name: &'static str, value: impl Display) -> Self {
        let value = value.to_string();
        let separator = if value.starts_with('-') { '=' } else { ' ' };
        self.arguments.push(ShellArgument::Option(format!("{name}{separator}{}", word(value))));
        self
    }

    /// Appends a positional argument. If one has a leading dash, all are printed last, after `--`.
    pub fn operand(mut self, value: impl Display) -> Self {
        self.arguments.push(ShellArgument::Operand(value.to_string()));
        self
    }
}

impl Display for ShellCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let looks_like_option =
            |argument: &ShellArgument| matches!(argument, ShellArgument::Operand(text) if text.starts_with('-'));
        let needs_separator = self.arguments.iter().any(looks_like_option);
        let mut words = Vec::from_iter(self.start.map(str::to_owned));
        let mut separated = Vec::from_iter(needs_separator.then(|| "--".to_owned()));
        for argument in &self.arguments {
            match argument {
                ShellArgument::Option(text) => words.push(text.clone()),
                ShellArgument::Operand(text) if needs_separator => separated.push(word(text)),
                ShellArgument::Operand(text) => words.push(word(text)),
            }
        }
        f.write_str(&[words, separated].concat().join(" "))
    }
}

/// Formats `value` as one shell word, quoted only if necessary. For a command's arguments, use [`ShellCommand`]
/// instead.
pub fn word(value: impl Display) -> String {
    let text = value.to_string();
    // A word that starts with `=` needs quotes, because zsh expands it.
    let is_plain = !text.is_empty()
        && !text.starts_with('=')
        && text.chars().all(|letter| letter.is_alphanumeric() || "._-/:@,+=".contains(letter));
    if is_plain && !has_hidden(&text) { text } else { quoted(text) }
}

/// `value` as one shell word, always with quotes.
///
/// Messages never print hidden characters, so those become escapes in `$'…'`, which bash, zsh and POSIX.1-2024 define.
pub fn quoted(value: impl Display) -> String {
    let text = value.to_string();
    if !has_hidden(&text) {
        return format!("'{}'", text.replace('\'', r"'\''"));
    }
    let octal =
        |letter: char| letter.to_string().bytes().map(|byte| format!("\\{byte:03o}")).collect::<Vec<_>>().concat();
    format!("$'{}'", replace_hidden(&text.replace('\\', r"\\").replace('\'', r"\'"), octal))
}

fn has_hidden(text: &str) -> bool {
    replace_hidden(text, |_| String::new()) != text
}

#[cfg(test)]
mod tests {
    use super::{ShellCommand, word};

    #[test]
    fn only_words_with_special_characters_are_quoted() {
        for plain in ["site", "/srv/node-1", "s3://bucket/a", "1=10.0.0.1:4001", "größe"] {
            assert_eq!(word(plain), plain);
        }
        for special in ["", "my data", "prices-$USD", "[::1]:4001", "~", "=ls", "a;b", "*", "`a`", "a\\b", "#a", "a!"] {
            assert_eq!(word(special), format!("'{special}'"));
        }
        assert_eq!(word("it's"), r"'it'\''s'");
        assert_eq!(word("a\n1'\\\u{202e}"), r"$'a\0121\'\\\342\200\256'");
    }

    #[test]
    fn a_leading_dash_never_makes_an_option() {
        let command = |name| ShellCommand::new("run").operand("a").option("--key", name).operand(name).flag("--all");
        assert_eq!(command("b").to_string(), "run a --key b b --all");
        assert_eq!(command("-r f").to_string(), "run --key='-r f' --all -- a '-r f'");
        assert_eq!(ShellCommand::arguments().option("--name", "-a").to_string(), "--name=-a");
    }
}
