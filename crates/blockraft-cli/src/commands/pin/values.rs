//! The arguments that set a pin's metadata in `pin add`, and its new values in `pin edit`.

use blockraft_catalog::Owner;
use blockraft_catalog::label::LABEL_BYTES_MAX;
use blockraft_client::PinEdit;
use blockraft_input::escape::escaped;
use blockraft_protocol::client::dag::PinMetadataEntry;
use clap::Args;

use crate::output::Output;
use crate::value_parsers;

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub(crate) struct PinUpdateArguments {
    /// Transfer the pins to this owner, within its quota
    #[arg(long, value_name = "OWNER", value_parser = value_parsers::name::<Owner>)]
    set_owner: Option<Owner>,
    /// Take the pins from --owner, and keep them without an owner
    #[arg(long, conflicts_with = "set_owner", requires = "owner")]
    clear_owner: bool,
    /// Replace all metadata; up to 8 times
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_meta)]
    set_meta: Vec<(String, String)>,
    /// Remove all metadata
    #[arg(long, conflicts_with = "set_meta")]
    clear_meta: bool,
}

impl PinUpdateArguments {
    pub(super) fn into_edit(self, output: &Output) -> PinEdit {
        let mut edit = PinEdit::default();
        let owner = self.set_owner.as_ref().map(Owner::to_string);
        edit.owner = (self.clear_owner || owner.is_some()).then_some(owner);
        warn_of_repeated_keys("--set-meta", &self.set_meta, output);
        let meta = Vec::from_iter(self.set_meta.into_iter().map(|(key, value)| PinMetadataEntry { key, value }));
        edit.meta = (self.clear_meta || !meta.is_empty()).then_some(meta);
        edit
    }
}

pub(super) fn warn_of_repeated_keys(flag: &str, meta: &[(String, String)], output: &Output) {
    for (key, value) in meta {
        if meta.iter().rfind(|(later, _)| later == key).is_some_and(|(_, last)| last != value) {
            output.warn(escaped(format_args!("{flag} {key}={value} is dropped: a key keeps its last value")));
        }
    }
}

pub(super) fn parse_meta(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some(("blockraft.expires", _)) => {
            Err("this metadata key sets an expiry only over HTTP; use --expires or `pin expire`".to_owned())
        }
        None | Some(("", _)) => Err("metadata has the form KEY=VALUE".to_owned()),
        Some((key, value)) if key.len().max(value.len()) > LABEL_BYTES_MAX => {
            Err(format!("a metadata key or value is limited to {LABEL_BYTES_MAX} bytes"))
        }
        Some((key, value)) => Ok((key.to_owned(), value.to_owned())),
    }
}
