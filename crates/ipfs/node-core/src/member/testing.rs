//! What the unit tests share.

use core::time::Duration;

/// Turns a hang into a failure. No test comes near this limit, even on a busy machine.
pub(crate) const WATCHDOG: Duration = Duration::from_secs(120);
