//! The user's application without its types, so that the members are compiled once.

use core::any::Any;
use core::fmt::Debug;
use std::io;

use blockraft_raft::{App, COMMAND_BYTES_MAX, Snapshot, SnapshotReader};
use rand::rngs::StdRng;

use crate::simulation::failure::{Breach, Law};

pub(crate) struct Model {
    pub(crate) new_replica: Box<dyn Fn() -> Box<dyn Replica> + Send + Sync>,
    pub(crate) command: Box<Draw>,
    pub(crate) compare_states: Box<Compare>,
    pub(crate) compare_replies: Box<Compare>,
}

type Draw = dyn Fn(&mut StdRng) -> Result<Vec<u8>, Breach> + Send + Sync;

/// Describes a found and an expected value if they differ.
type Compare = dyn Fn(&dyn Any, &dyn Any) -> Option<String> + Send + Sync;

pub(crate) type Reply = Box<dyn Any + Send>;

impl Model {
    pub(crate) fn new<A: App<Reply: PartialEq + Debug>>(
        new_app: impl Fn() -> A + Send + Sync + 'static,
        command: impl Fn(&mut StdRng) -> A::Command + Send + Sync + 'static,
        compare: impl Fn(&A, &A) -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        Self {
            new_replica: Box::new(move || Box::new(new_app())),
            command: Box::new(move |chance| match postcard::to_allocvec(&command(chance)) {
                Ok(bytes) if bytes.len() <= COMMAND_BYTES_MAX => Ok(bytes),
                Ok(bytes) => Err(Law::Encodes.broken(format_args!("a command has {} bytes", bytes.len()))),
                Err(error) => Err(Law::Encodes.broken(format_args!("postcard can't encode a command: {error}"))),
            }),
            compare_states: Box::new(move |found, expected| compare(typed(found), typed(expected))),
            compare_replies: Box::new(|found, expected| difference::<A::Reply>(typed(found), typed(expected))),
        }
    }
}

fn typed<T: Any>(value: &dyn Any) -> &T {
    value.downcast_ref().expect("a model compares only its own values")
}

/// An instance of the application.
pub(crate) trait Replica: Any + Send + Sync {
    fn execute(&mut self, command: &[u8]) -> Result<Reply, Breach>;
    fn freeze(&self) -> Snapshot;
    fn replace(&mut self, snapshot: &[u8]) -> Result<(), Breach>;
    fn commit(&mut self, count: usize) -> Result<(), Breach>;
}

impl<A: App> Replica for A {
    fn execute(&mut self, command: &[u8]) -> Result<Reply, Breach> {
        let Ok((command, [])) = postcard::take_from_bytes(command) else {
            return Err(Law::Encodes.broken("postcard can't decode a command that it has encoded"));
        };
        Ok(Box::new(self.apply(command)))
    }

    fn freeze(&self) -> Snapshot {
        self.snapshot()
    }

    fn replace(&mut self, mut snapshot: &[u8]) -> Result<(), Breach> {
        match self.restore(SnapshotReader::new(&mut snapshot)) {
            Ok(()) if snapshot.is_empty() => Ok(()),
            Ok(()) => Err(Law::Restores.broken(format_args!("`restore` left {} bytes unread", snapshot.len()))),
            Err(error) => Err(Law::Restores.broken(format_args!("`restore` failed: {error}"))),
        }
    }

    fn commit(&mut self, count: usize) -> Result<(), Breach> {
        let Some(database) = self.database() else { return Ok(()) };
        let position = count.to_le_bytes().to_vec();
        let failed = |error: io::Error| Law::Commits.broken(format_args!("the database failed: {error}"));
        let stored = database.commit(&position).and_then(|()| database.position()).map_err(failed)?;
        difference(&stored, &Some(position))
            .map_or(Ok(()), |both| Err(Law::Commits.broken(format_args!("the position differs after a commit{both}"))))
    }
}

/// Shows unequal values from shortly before the first difference of their texts.
pub(crate) fn difference<T: PartialEq + Debug>(found: &T, expected: &T) -> Option<String> {
    let texts = (found != expected).then(|| [format!("{found:?}"), format!("{expected:?}")])?;
    let common = texts[0].chars().zip(texts[1].chars()).take_while(|(one, other)| one == other).count();
    let skipped = common.saturating_sub(SHOWN_MAX / 4);
    let dots = |is_cut| if is_cut { "…" } else { "" };
    let [found, expected] = texts.map(|text| {
        let mut rest = text.chars().skip(skipped);
        let shown: String = rest.by_ref().take(SHOWN_MAX).collect();
        [dots(skipped > 0), &shown, dots(rest.next().is_some())].concat()
    });
    Some(format!("\n     found: {found}\n  expected: {expected}"))
}

/// Characters of a value in a failure.
const SHOWN_MAX: usize = 1_000;
