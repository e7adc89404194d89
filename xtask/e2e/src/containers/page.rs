//! The commands of the manual's page about containers.

use anyhow::{Context, Result, ensure};

pub(crate) const PATH: &str = "docs/setup/containers.md";

/// The commands after the prompts of a section. Those for Kubernetes have no prompt, or their own section.
pub(crate) fn commands(page: &str, heading: &str) -> Result<Vec<String>> {
    let section = page.split("\n## ").find(|section| section.lines().next() == Some(heading));
    let section = section.with_context(|| format!("{PATH} has no section {heading:?}"))?.replace("\\\n", "");
    let commands = section.lines().filter_map(|line| line.trim_start().strip_prefix("$ "));
    let commands: Vec<String> = commands.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    ensure!(!commands.is_empty(), "{PATH} has no commands in {heading:?}");
    Ok(commands)
}

/// A command with the image, volumes and directories of the run. A container stands in for `sudo`.
pub(crate) fn localise(command: &str) -> String {
    const SUDO: &str = r#"docker run --network none --rm --user 0 --volume "$SCRATCH:$SCRATCH" --workdir "$PWD" --entrypoint env "$RUN" "#;
    [
        ("cd deploy && ", ""),
        ("docker run ", "docker run --network none "),
        ("localhost/blockraft", "\"$RUN\""),
        ("blockraft_node-", "\"$RUN\"_node-"),
        ("/srv/", "\"$SCRATCH\"/srv/"),
        ("/path/to/", "\"$SCRATCH\"/"),
        ("sudo ", SUDO),
    ]
    .into_iter()
    .fold(command.to_owned(), |command, (from, to)| command.replace(from, to))
}

/// Fails if `text` lacks `from`, because a file has changed.
pub(crate) fn replace(text: &str, from: &str, to: &str) -> Result<String> {
    ensure!(text.contains(from), "a file in deploy no longer has {from:?}");
    Ok(text.replace(from, to))
}

#[cfg(test)]
mod tests {
    use super::{commands, localise};

    #[test]
    fn a_section_gives_its_own_commands_without_their_output() {
        let page = "# Page\n## One\n$ first \\\n    continued\noutput\n## One more\n$ second\n## Empty\n";
        assert_eq!(commands(page, "One").unwrap(), ["first continued"]);
        assert!(commands(page, "Empty").is_err() && commands(page, "Missing").is_err());
    }

    #[test]
    fn a_command_touches_only_what_the_run_made() {
        assert_eq!(localise("docker volume rm blockraft_node-3"), r#"docker volume rm "$RUN"_node-3"#);
        assert_eq!(localise("docker run localhost/blockraft"), r#"docker run --network none "$RUN""#);
    }
}
