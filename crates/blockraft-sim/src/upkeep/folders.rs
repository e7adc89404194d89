//! A request to the mutable folders at a node. Production's course chooses the steps.

use blockraft_catalog::{FoldersCommit, Label, NewPin, Notes, PinMode, PinRoot, Target, Vertex};
use blockraft_keeper::Replica;
use blockraft_member::consistency::Consistency;
use blockraft_member::folders_course::{CommitAnswer, FoldersCourse, Step, Way};

use crate::call::Call;
use crate::marks::Mark;
use crate::upkeep::host::KeeperHost;
use crate::wanted::Wanted;

/// Writes a file, and perhaps copies a graph, in place of the oldest entries. `None` unless that is acknowledged.
pub(crate) async fn write(host: &KeeperHost, copied: Option<Vertex>) -> Option<()> {
    let file = host.library.make(Vec::new(), Vec::new());
    let mut way = if host.knows_upkeep() && host.permille(850) { Way::OneCommand } else { Way::PinFirst };
    for _ in 0..ATTEMPTS_MAX {
        let expected = root(host);
        let old = host.library.folders(expected.as_ref());
        let (kept, changes) = old.map(|old| (old.links, old.changes)).unwrap_or_default();
        let links: Vec<Vertex> = [file].into_iter().chain(copied).chain(kept).take(1 + host.below(3)).collect();
        let new = host.library.make(links.clone(), [changes, vec![file]].concat());
        let (first, second) = futures::future::join(host.put(file), host.put(new)).await;
        first.and(second)?;
        let commit = FoldersCommit::new(expected, Target(PinRoot::any(new).cid()), vec![(new, links)]);
        match attempt(host, commit, way).await? {
            CommitAnswer::Done { .. } => {
                host.meet(if way == Way::OneCommand { Mark::FoldersCommitted } else { Mark::FoldersPinnedFirst });
                host.node.line.tell(Call::Changed(file));
                return Some(());
            }
            CommitAnswer::Raced => host.meet(Mark::FoldersRaced),
            CommitAnswer::Unpinned => {
                host.meet(Mark::FoldersUnpinned);
                way = Way::PinFirst;
            }
            CommitAnswer::Foreign => return None,
        }
    }
    None
}

/// A change without effect, which must have seen all changes that were acknowledged before.
pub(crate) async fn look(host: &KeeperHost) -> Option<()> {
    let seen = root(host)?;
    // The change joins a commit whose root was read earlier.
    host.ask(Wanted::Count(Consistency::Linearizable)).await.ok()?;
    let (acknowledged, commit) =
        (host.library.acknowledged(), FoldersCommit::new(Some(seen.clone()), seen.clone(), Vec::new()));
    if let CommitAnswer::Done { .. } = attempt(host, commit, Way::PinFirst).await? {
        host.node.line.tell(Call::Judge(host.library.judge_changes(Some(&seen), &acknowledged)));
    }
    Some(())
}

async fn attempt(host: &KeeperHost, commit: FoldersCommit, way: Way) -> Option<CommitAnswer> {
    let (mut course, mut step) = FoldersCourse::begin(commit, way);
    loop {
        step = match step {
            Step::Confirm => {
                host.ask(Wanted::Count(Consistency::Linearizable)).await.ok()?;
                course.confirmed(root(host).as_ref())
            }
            Step::Pin(Target(cid)) => {
                let pin = NewPin::new(PinRoot::of(&cid)?, PinMode::Recursive, Label::folders_pin(), Notes::default());
                host.complete(host.add(pin).await?).await?;
                course.pinned()
            }
            Step::Commit(command) => course.committed(host.request(command).await?),
            Step::Answer(answer) => return Some(answer),
        };
    }
}

/// The root in the local catalog, which may be old.
fn root(host: &KeeperHost) -> Option<Target> {
    Some(host.rows().reference(&Label::folders_reference()).ok()?.value?.target)
}

const ATTEMPTS_MAX: usize = 3;
