//! Stops a series of requests once no member can be reached.
//!
//! Each further request would only time out.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use futures::{Stream, StreamExt, stream};

use crate::exit::CliExitCode;
use crate::output::Output;

/// Whether members can still be reached, as learned from the requests so far.
#[derive(Debug, Default)]
pub(crate) struct MemberReachability {
    lost: AtomicBool,
    asked: AtomicUsize,
}

impl MemberReachability {
    /// Iterates over `items`, and stops early once no member is reachable.
    pub(crate) fn while_reachable<'a, T>(&'a self, items: &'a [T]) -> impl Stream<Item = &'a T> {
        stream::iter(items).take_while(|_| core::future::ready(!self.lost.load(Ordering::Relaxed))).inspect(|_| {
            self.asked.fetch_add(1, Ordering::Relaxed);
        })
    }

    /// Records the result of a request, given as an exit code. `Unreachable` means that no member can be reached any
    /// more.
    pub(crate) fn heard(&self, ended: CliExitCode) {
        self.lost.fetch_or(ended == CliExitCode::Unreachable, Ordering::Relaxed);
    }

    /// Reports to standard error how many of the `all` items were not requested, if any.
    pub(crate) fn report(&self, all: usize, output: &Output) {
        let left = all.saturating_sub(self.asked.load(Ordering::Relaxed));
        if left > 0 {
            output.complain(format_args!("no member can be reached: the last {left} blocks were not tried"));
        }
    }
}
