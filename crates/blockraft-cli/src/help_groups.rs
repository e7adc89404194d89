//! Lists the commands in `--help` by purpose.

use clap::Command;

/// Replaces the single list of commands in the program's help by one list per group.
///
/// Only the help's template changes: no command is hidden from suggestions, man pages or completions.
pub(crate) fn with_groups(program: Command) -> Command {
    let style = program.get_styles().get_header();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n\n".to_owned();
    for (heading, names) in GROUPS {
        template += &format!("{style}{heading}:{style:#}\n{}\n", list(&program, names));
    }
    template += &format!("{style}Options:{style:#}\n{{options}}{{after-help}}");
    program.help_template(template)
}

/// The commands `names` with their summaries, aligned and wrapped by clap.
fn list(program: &Command, names: &[&'static str]) -> String {
    let rows = names.iter().filter_map(|name| {
        let summary = program.find_subcommand(name)?.get_about()?;
        Some(Command::new(name).about(summary.clone()))
    });
    let group = Command::new("group").subcommands(rows).disable_help_subcommand(true);
    group.max_term_width(HELP_COLUMNS_MAX).help_template("{subcommands}").render_help().ansi().to_string()
}

/// The width at which help is wrapped on a wide terminal.
pub(crate) const HELP_COLUMNS_MAX: usize = 100;

/// Headings and their commands, in the order of the help. Every command is in exactly one group.
const GROUPS: &[(&str, &[&str])] = &[
    ("Run a node", &["dev", "serve", "config", "secret", "init", "join"]),
    ("Files and DAGs", &["add", "get", "cat", "files", "import", "export", "dag"]),
    ("Single blocks", &["put", "block", "has", "stat", "ls", "rm"]),
    ("Pins and garbage collection", &["pin", "ref", "gc", "imports"]),
    ("Websites and IPNS names", &["site", "name", "key"]),
    ("Operate a cluster", &["status", "members", "scrub", "backup", "bucket", "bench", "recover", "rebuild-catalog"]),
    ("Access and certificates", &["client", "token", "owner", "lost-key", "authority"]),
    ("Shell", &["completions"]),
];

#[cfg(test)]
mod tests;
