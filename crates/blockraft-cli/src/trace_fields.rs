//! Escapes the fields of traces, so that text from a user or a peer can't forge or hide a line of the log.

use std::fmt;

use blockraft_input::escape::escaped;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};

/// Formats tracing fields like the default formatter, but escapes the text.
pub(crate) struct EscapingFieldFormatter;

impl<'a> FormatFields<'a> for EscapingFieldFormatter {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'a>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        write!(writer, "{}", escaped(text))
    }
}

#[cfg(test)]
mod tests {
    use super::EscapingFieldFormatter;

    #[test]
    fn a_field_begins_no_line_of_the_log() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let traces =
            tracing_subscriber::fmt().fmt_fields(EscapingFieldFormatter).with_writer(log.reopen().unwrap()).finish();
        tracing::subscriber::with_default(traces, || tracing::warn!(pin = %"a\nERROR\u{202e}", "fetch_failed"));
        let log = std::fs::read_to_string(log.path()).unwrap();
        assert!(log.ends_with("fetch_failed pin=a\\nERROR\\u{202e}\n"), "{log}");
    }
}
