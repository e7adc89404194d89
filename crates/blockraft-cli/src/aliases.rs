//! Accepts both usual spellings of the subcommands that list and remove.

use clap::Command;

/// Gives every `ls`, `list`, `rm` and `remove` below `command` the other spelling as an alias.
pub(crate) fn with_aliases(command: Command) -> Command {
    let other = match command.get_name() {
        "ls" => "list",
        "list" => "ls",
        "rm" => "remove",
        "remove" => "rm",
        _ => return command.mut_subcommands(with_aliases),
    };
    if command.get_all_aliases().any(|alias| alias == other) { command } else { command.visible_alias(other) }
}
