//! Why a transport can't connect to a peer.

use core::fmt;

/// Why the last attempt to connect to a peer failed. It prints as a phrase in which "it" is the peer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectFailure {
    /// The process at the peer's address has no identity yet, and waits for admission.
    NotAdmitted,
    /// Any other cause, as a short lower-case phrase such as "its name doesn't resolve".
    Other(String),
}

impl ConnectFailure {
    /// A wrapper that was written for release 0.5.0 passes on only the text of its inner transport's failure.
    pub(crate) fn from_text(text: String) -> Self {
        if text == AWAITS_ADMISSION { Self::NotAdmitted } else { Self::Other(text) }
    }
}

impl fmt::Display for ConnectFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotAdmitted => AWAITS_ADMISSION,
            Self::Other(text) => text,
        })
    }
}

/// The text of [`ConnectFailure::NotAdmitted`].
pub const AWAITS_ADMISSION: &str = "it runs on an empty data directory, and waits for admission";

#[cfg(test)]
mod tests {
    use super::ConnectFailure;

    #[test]
    fn a_failure_survives_a_wrapper_that_passes_on_only_its_text() {
        for failure in [ConnectFailure::NotAdmitted, ConnectFailure::Other("it is stopping".to_owned())] {
            assert_eq!(ConnectFailure::from_text(failure.to_string()), failure);
        }
    }
}
