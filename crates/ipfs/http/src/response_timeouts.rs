//! How long a response waits for its optional parts.

use std::time::Duration;

/// The timeouts for the optional parts of responses. When one expires, the response is sent with what is known by then.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResponseTimeouts {
    /// How long to wait for the value of the `Blockraft-Position` header.
    pub(crate) position: Duration,
    /// How long to wait for a pin of the Pinning Service API to complete. Most pins do so in time.
    pub(crate) pin: Duration,
    /// How long to wait for each catalog read of `/metrics` and `/overview`. A slow disk must not hold up diagnostics.
    pub(crate) catalog: Duration,
}

impl Default for ResponseTimeouts {
    fn default() -> Self {
        Self { position: Duration::from_secs(2), pin: Duration::from_secs(1), catalog: Duration::from_millis(500) }
    }
}
