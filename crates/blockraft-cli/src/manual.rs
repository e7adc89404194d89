//! Writes the man pages and shell completions.

use std::fs;
use std::io;
use std::path::Path;

use clap::Command;
use clap::builder::Resettable;
use clap_complete::Shell;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};

/// Writes one man page per command to `man1`, and one file per shell to `completions`, in the new directory `dir`.
///
/// # Errors
/// The directory exists, or the file system failed.
pub(crate) fn write(command: &Command, dir: &Path) -> io::Result<()> {
    fs::create_dir(dir)?;
    let completions = dir.join("completions");
    fs::create_dir(&completions)?;
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        clap_complete::generate_to(shell, &mut command.clone(), command.get_name(), &completions)?;
    }
    let pages = dir.join("man1");
    fs::create_dir(&pages)?;
    let mut command = command.clone().disable_help_subcommand(true);
    command.build();
    write_pages(&command, &pages)
}

/// The completion script for one shell.
pub(crate) fn completions(mut command: Command, shell: Shell) -> Vec<u8> {
    let name = command.get_name().to_owned();
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, name, &mut script);
    script
}

fn write_pages(command: &Command, dir: &Path) -> io::Result<()> {
    let notes = command.get_after_long_help().or(command.get_after_help()).map(ToString::to_string);
    let without_notes = command.clone().after_help(Resettable::Reset).after_long_help(Resettable::Reset);
    let man = Man::new(without_notes);
    let mut page = Vec::new();
    man.render(&mut page)?;
    if let Some(notes) = notes {
        render_notes(&notes, &mut page)?;
    }
    fs::write(dir.join(man.get_filename()), page)?;
    command.get_subcommands().try_for_each(|command| write_pages(command, dir))
}

/// Renders the examples and tables that follow a command's help, preserving their line breaks, which a man page would
/// otherwise reflow.
fn render_notes(notes: &str, page: &mut Vec<u8>) -> io::Result<()> {
    let mut section = Roff::default();
    section.control("SH", ["NOTES"]).control("nf", []);
    for line in notes.lines() {
        section.text([roman(line)]);
    }
    section.control("fi", []).to_writer(page)
}

#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;
