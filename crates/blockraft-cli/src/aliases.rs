//! Accepts both `ls` and `list`, and both `rm` and `remove`, as subcommands.

use clap::Command;

/// Adds aliases to all subcommands of `command`, recursively, so that `ls` and `list`, and `rm` and `remove`, are
/// interchangeable.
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
