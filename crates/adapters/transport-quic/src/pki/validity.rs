//! The validity period of a certificate.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::CertificateParams;
use rustls_pki_types::CertificateDer;
use x509_parser::parse_x509_certificate;

use crate::subject::SubjectError;

/// The validity period of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CertificateValidity {
    /// The time at which the certificate becomes valid.
    pub from: SystemTime,
    /// The last moment at which the certificate is valid.
    pub until: SystemTime,
}

impl CertificateValidity {
    /// A period that ends `days` days from now. It starts an hour ago, so that a machine with a slightly slow clock
    /// accepts a new certificate.
    #[must_use]
    pub fn starting_now(days: u32) -> Self {
        let now = SystemTime::now();
        let from = now.checked_sub(Duration::from_secs(3_600)).unwrap_or(UNIX_EPOCH);
        Self { from, until: now + Duration::from_secs(u64::from(days) * SECONDS_OF_A_DAY) }
    }

    /// The number of whole days until the certificate expires; -1 on the first day after expiry.
    #[must_use]
    pub fn days_left(&self) -> i64 {
        let days = |time: Duration| i64::try_from(time.as_secs() / SECONDS_OF_A_DAY).unwrap_or(i64::MAX);
        match self.until.duration_since(SystemTime::now()) {
            Ok(left) => days(left),
            Err(over) => -1 - days(over.duration()),
        }
    }

    pub(crate) fn apply(self, params: &mut CertificateParams) {
        params.not_before = self.from.into();
        params.not_after = self.until.into();
    }

    pub(crate) fn of_certificate(certificate: &CertificateDer<'_>) -> Result<Self, SubjectError> {
        let (_, certificate) = parse_x509_certificate(certificate).map_err(|_| SubjectError::Malformed)?;
        let at = |seconds: i64| UNIX_EPOCH + Duration::from_secs(u64::try_from(seconds).unwrap_or(0));
        let validity = certificate.validity();
        Ok(Self { from: at(validity.not_before.timestamp()), until: at(validity.not_after.timestamp()) })
    }
}

const SECONDS_OF_A_DAY: u64 = 86_400;
