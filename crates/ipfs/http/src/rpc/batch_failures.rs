//! Lets a command continue after a failed argument, and reports all failures in its one error.
//!
//! `pin/add`, `key/rm` and `ls?stream` stop after 16 failures.

use crate::rpc::error::RpcError;

pub(crate) struct BatchFailures {
    arguments: usize,
    failures: Vec<RpcError>,
}

impl BatchFailures {
    pub(crate) const fn of(arguments: usize) -> Self {
        Self { arguments, failures: Vec::new() }
    }

    /// Records the result for one argument of the command. Returns `None` if that argument failed, and an error if the
    /// whole command must stop.
    pub(crate) fn note<T>(&mut self, argument: &str, result: Result<T, RpcError>) -> Result<Option<T>, RpcError> {
        match result {
            Ok(value) => return Ok(Some(value)),
            // With a single argument, return the error unchanged, because clients match on Kubo's messages.
            Err(failure) if self.arguments == 1 => return Err(failure),
            Err(failure) if failure.message().contains(argument) => self.failures.push(failure),
            Err(failure) => self.failures.push(failure.about(argument)),
        }
        if self.failures.len() == FAILURES_MAX {
            self.report(&format!("stopped after {FAILURES_MAX} failures, without trying later arguments"))?;
        }
        Ok(None)
    }

    pub(crate) fn finish(mut self) -> Result<(), RpcError> {
        let summary = format!("{} of {} arguments succeeded", self.arguments - self.failures.len(), self.arguments);
        self.report(&summary)
    }

    /// Returns one error that lists all recorded failures, if there are any. The last failure decides the status code.
    fn report(&mut self, summary: &str) -> Result<(), RpcError> {
        let Some(last) = self.failures.pop() else { return Ok(()) };
        let earlier: String = self.failures.iter().flat_map(|failure| ["; failed: ", failure.message()]).collect();
        Err(last.about(&format!("{summary}{earlier}; failed")))
    }
}

/// The maximum number of failed arguments before a command stops. This limits the error's length, and the time that a
/// command spends on an outage.
const FAILURES_MAX: usize = 16;
