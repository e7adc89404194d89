//! Accepts both `ls` and `list`, and both `rm` and `remove`, as subcommands.

use clap::Command;

/// Gives every `ls`, `list`, `rm` and `remove` below `command` its short or long form as an alias.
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
