//! Decides the order of the second tier's rotating steps. The first one always runs, the others if time allows.
//!
//! CI keeps no state between runs, so the commit hash serves as the turn number. A commit count would not do: it is
//! constant in a shallow clone, and pushes of equal length could skip the same step every time.

use std::path::Path;
use std::process::Command;
use std::time::UNIX_EPOCH;

use crate::ci::steps::{Step, When};
use crate::process;

/// The inputs of the choice.
#[derive(Debug, Default)]
pub(crate) struct Rotation {
    turn: usize,
    /// The recently changed paths, one per line.
    changed: String,
}

impl Rotation {
    /// Reads the history of a checkout. Without one, as in a source archive, the clock gives the turn.
    pub(crate) fn of(checkout: &Path) -> Self {
        let git = |line: &str| process::capture(Command::new("git").current_dir(checkout).args(line.split(' '))).ok();
        let hash = git("rev-parse HEAD").and_then(|hash| usize::from_str_radix(hash.get(..7)?, 16).ok());
        let turn = hash.unwrap_or_else(|| UNIX_EPOCH.elapsed().unwrap_or_default().subsec_millis() as usize);
        // The oldest commit of a shallow clone has no parent, and would appear to change every file.
        let changed = git(&format!("log --max-count={RECENT_COMMITS} --min-parents=1 --name-only --format="));
        Self { turn, changed: changed.unwrap_or_default() }
    }

    /// The rotating steps among `steps`, most urgent first.
    ///
    /// Steps whose paths changed come first. Every other turn ignores the paths for the first place, so that paths
    /// which change all the time can't starve the other steps.
    pub(crate) fn order<'a>(&self, steps: &[&'a Step]) -> Vec<&'a Step> {
        let mut order = steps.to_vec();
        order.retain(|step| matches!(step.when, When::Rotating { .. }));
        let Some(first) = (self.turn / 2).checked_rem(order.len()) else { return order };
        order.rotate_left(first);
        order[self.turn % 2..].sort_by_key(|step| !self.affects(step));
        order
    }

    fn affects(&self, step: &Step) -> bool {
        let When::Rotating { paths, .. } = step.when else { return false };
        let mut sources = self.changed.lines().filter(|file| !file.starts_with("docs/"));
        sources.any(|file| paths.iter().any(|part| file.contains(part)))
    }
}

/// A clean clone doesn't tell where the last push began, so this many commits count as the change.
const RECENT_COMMITS: u32 = 50;

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{Command, Rotation, When, process};
    use crate::ci::steps::STEPS;
    use crate::workspace::Workspace;

    fn order(turn: usize, changed: &str) -> Vec<&'static str> {
        let rotation = Rotation { turn, changed: changed.to_owned() };
        rotation.order(&Vec::from_iter(STEPS)).iter().map(|step| step.name).collect()
    }

    #[test]
    fn an_affected_step_is_first_on_even_turns_and_at_least_second_on_odd_ones() {
        for (file, step) in AFFECTED {
            for turn in 0..16 {
                assert!(order(turn, file)[..=turn % 2].contains(&step), "{file}, turn {turn}");
            }
        }
        assert_eq!(order(0, "docs/operate/bucket.md"), order(0, ""));
    }

    #[test]
    fn every_step_gets_the_first_place_even_if_the_same_paths_always_change() {
        let (steps, files) = (order(0, ""), AFFECTED.map(|(file, _)| file));
        for changed in files.into_iter().chain(["", &files[1..].join("\n"), &files.join("\n")]) {
            let firsts: Vec<_> = (0..2 * steps.len()).map(|turn| order(turn, changed)[0]).collect();
            assert!(steps.iter().all(|step| firsts.contains(step)), "{changed}: {firsts:?}");
        }
    }

    #[test]
    fn every_path_of_a_step_matches_a_file() {
        let files = Workspace::find().unwrap().files().unwrap();
        for step in STEPS {
            let When::Rotating { paths, .. } = step.when else { continue };
            for part in paths {
                assert!(files.iter().any(|file| file.to_string_lossy().contains(part)), "{}: {part}", step.name);
            }
        }
    }

    #[test]
    fn changes_span_several_commits_and_a_shallow_clone_has_the_same_turn() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        let git = |line: &str| {
            let line = format!("-c user.name=test -c user.email=test@example.org -c commit.gpgsign=false {line}");
            process::capture(Command::new("git").current_dir(root).args(line.split(' '))).unwrap();
        };
        git("init");
        assert_eq!(Rotation::of(root).changed, "");
        for file in ["a", "b", "c"] {
            fs::write(root.join(file), file).unwrap();
            git("add .");
            git("commit --message=add");
        }
        git("clone --no-local --depth=1 . shallow");
        let (full, shallow) = (Rotation::of(root), Rotation::of(&root.join("shallow")));
        assert!(full.changed.lines().eq(["c", "b"]), "{full:?}");
        assert_eq!((shallow.turn, shallow.changed.as_str()), (full.turn, ""));
    }

    const AFFECTED: [(&str, &str); 6] = [
        ("crates/blockraft-core/src/member.rs", "seeded"),
        ("crates/blockraft-client/src/lib.rs", "api"),
        ("Cargo.lock", "dependents"),
        ("crates/blockraft-packs/src/layout.rs", "bucket"),
        ("crates/blockraft-server/src/recover.rs", "drills"),
        ("tests/ipfrs/src/adapter.rs", "ipfrs"),
    ];
}
