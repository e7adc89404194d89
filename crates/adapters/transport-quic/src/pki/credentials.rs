//! Credentials of a node or client: certificate, key, and trusted authority.

use core::fmt;
use std::time::{SystemTime, UNIX_EPOCH};

use blockraft_transport::CertificateExpiryTimes;
use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, UnixTime, pem};
use thiserror::Error;

use crate::pki::bundle;
use crate::pki::validity::CertificateValidity;
use crate::provider::provider;
use crate::revoked_keys::KeyFingerprint;
use crate::subject::{Subject, SubjectError};

/// A certificate, its private key and the cluster's authorities, as PEM texts.
#[derive(Clone)]
pub struct Credentials {
    /// The certificate, followed by any intermediate certificates up to a commonly trusted authority.
    pub certificate_pem: String,
    /// The private key; never printed.
    pub key_pem: String,
    /// The certificates of the trusted authorities. The other end's certificate must be signed by one of them.
    pub authority_pem: String,
}

/// Why credentials can't be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum CredentialsError {
    /// A PEM text is damaged, or lacks the expected part.
    #[error("the {part} is not readable PEM")]
    Pem {
        /// Which PEM text is affected: the certificate, the key or the authority.
        part: &'static str,
        /// The reason.
        source: pem::Error,
    },
    /// The certificate doesn't name a node or client of a cluster.
    #[error("invalid certificate name")]
    Subject(#[from] SubjectError),
    /// The certificate was issued for a different subject than the one that is trying to use it.
    #[error("the certificate was issued for {found}, not {expected}")]
    OtherSubject {
        /// The subject that is trying to use the certificate.
        expected: Box<Subject>,
        /// The name in the certificate.
        found: Box<Subject>,
    },
    /// The certificate has expired by this machine's clock, and other nodes refuse it.
    #[error("the certificate expired {days} days ago")]
    Ended {
        /// The number of days since it expired.
        days: u64,
    },
    /// The certificate isn't valid yet according to this machine's clock; most likely a clock is wrong.
    #[error("the certificate isn't valid yet: check this machine's clock, and that of the machine that issued it")]
    Early,
    /// The key doesn't belong to the certificate, or one of the two is of an unknown kind.
    #[error("the certificate, key and CA certificate don't match")]
    Tls(#[from] rustls::Error),
    /// rustls couldn't build a verifier for peer certificates from the CA certificates.
    #[error("the CA certificate can't be trusted")]
    Verifier(#[from] rustls::server::VerifierBuilderError),
}

/// Parsed [`Credentials`].
#[derive(Debug)]
pub(crate) struct ParsedCredentials {
    /// The certificate chain, starting with the holder's own certificate.
    pub(crate) certificates: Vec<CertificateDer<'static>>,
    pub(crate) key: PrivateKeyDer<'static>,
    pub(crate) authorities: Vec<CertificateDer<'static>>,
}

impl Credentials {
    /// The subject of the certificate.
    ///
    /// # Errors
    ///
    /// [`CredentialsError::Pem`] and [`CredentialsError::Subject`].
    pub fn subject(&self) -> Result<Subject, CredentialsError> {
        Ok(Subject::of_certificate(&certificate("certificate", &self.certificate_pem)?)?)
    }

    /// The fingerprint of the certificate's key.
    ///
    /// # Errors
    ///
    /// [`CredentialsError::Pem`] and [`CredentialsError::Subject`].
    pub fn key_fingerprint(&self) -> Result<KeyFingerprint, CredentialsError> {
        Ok(KeyFingerprint::of_certificate(&certificate("certificate", &self.certificate_pem)?)?)
    }

    /// The validity period of the certificate.
    ///
    /// Once it has expired, its holder is refused until it gets a new certificate.
    ///
    /// # Errors
    ///
    /// [`CredentialsError::Pem`] and [`CredentialsError::Subject`].
    pub fn validity(&self) -> Result<CertificateValidity, CredentialsError> {
        Ok(CertificateValidity::of_certificate(&certificate("certificate", &self.certificate_pem)?)?)
    }

    /// The validity period of the authority, or if there are several, of the one that expires last.
    ///
    /// No connection is refused after it expires, but by then the authority should have a
    /// [successor](crate::Authority::succeed).
    ///
    /// # Errors
    ///
    /// [`CredentialsError::Pem`] and [`CredentialsError::Subject`].
    pub fn authority_validity(&self) -> Result<CertificateValidity, CredentialsError> {
        let authorities = certificates("authority", &self.authority_pem)?;
        let validities = authorities.iter().map(CertificateValidity::of_certificate).collect::<Result<Vec<_>, _>>()?;
        let last = validities.into_iter().max_by_key(|validity| validity.until);
        last.ok_or(CredentialsError::Pem { part: "authority", source: pem::Error::NoItemsFound })
    }

    /// The expiry times of the certificate and the authority; `None` if they are unreadable.
    pub(crate) fn ends(&self) -> Option<CertificateExpiryTimes> {
        let end = |validity: CertificateValidity| validity.until.duration_since(UNIX_EPOCH).unwrap_or_default();
        Some(CertificateExpiryTimes {
            node: end(self.validity().ok()?),
            authority: end(self.authority_validity().ok()?),
        })
    }

    /// Whether the credentials trust every authority in `authority_pem`. An unreadable text counts as empty.
    #[must_use]
    pub fn trusts_all(&self, authority_pem: &str) -> bool {
        let read = |pem| bundle::certificates(pem).unwrap_or_default();
        let trusted = read(&self.authority_pem);
        read(authority_pem).iter().all(|authority| trusted.contains(authority))
    }

    /// Checks that the certificate is valid now.
    ///
    /// # Errors
    ///
    /// As [`validity`](Self::validity), and [`CredentialsError::Ended`] and [`CredentialsError::Early`].
    pub fn check_time(&self) -> Result<(), CredentialsError> {
        let validity = self.validity()?;
        let now = SystemTime::now();
        if now < validity.from {
            return Err(CredentialsError::Early);
        }
        if validity.until < now {
            return Err(CredentialsError::Ended { days: (-1 - validity.days_left()).unsigned_abs() });
        }
        Ok(())
    }

    /// Checks that `node` can use the credentials now: the certificate names the node, belongs to the key, and has the
    /// signature of a trusted authority.
    ///
    /// # Errors
    ///
    /// [`CredentialsError`].
    pub fn check_for_node(&self, node: Subject) -> Result<(), CredentialsError> {
        self.check_subject(node)?;
        self.check_time()?;
        let ParsedCredentials { certificates, key, authorities } = self.parse()?;
        let mut trusted = RootCertStore::empty();
        for authority in authorities {
            trusted.add(authority)?;
        }
        let provider = provider();
        let certified = CertifiedKey::from_der(certificates, key, &provider)?;
        let own = ParsedCertificate::try_from(certified.end_entity_cert()?)?;
        let vouchers = certified.cert.get(1..).unwrap_or_default();
        let algorithms = provider.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&own, &trusted, vouchers, UnixTime::now(), algorithms)?;
        Ok(())
    }

    /// The contents of a key file that holds both the key and the certificate, so that a renewal replaces both
    /// atomically: see [`certificate_with_key`].
    #[must_use]
    pub fn key_and_certificate_pem(&self) -> String {
        format!("{}\n{}", self.key_pem.trim_end(), self.certificate_pem)
    }

    pub(crate) fn parse(&self) -> Result<ParsedCredentials, CredentialsError> {
        let key = PrivateKeyDer::from_pem_slice(self.key_pem.as_bytes());
        Ok(ParsedCredentials {
            certificates: certificates("certificate", &self.certificate_pem)?,
            key: key.map_err(|source| CredentialsError::Pem { part: "key", source })?,
            authorities: certificates("authority", &self.authority_pem)?,
        })
    }

    pub(crate) fn check_subject(&self, expected: Subject) -> Result<(), CredentialsError> {
        let found = self.subject()?;
        if found == expected {
            return Ok(());
        }
        Err(CredentialsError::OtherSubject { expected: Box::new(expected), found: Box::new(found) })
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("certificate", &self.certificate_pem).finish_non_exhaustive()
    }
}

/// The certificate inside a key file, if any, with the certificates after it.
///
/// Prefer it to the separate certificate file, which may still hold the old certificate after a power cut.
#[must_use]
pub fn certificate_with_key(key_pem: &str) -> Option<String> {
    let sections: Vec<&str> = bundle::sections(key_pem).collect();
    (!sections.is_empty()).then(|| sections.join("\n") + "\n")
}

/// Parses the first certificate in a PEM text, and ignores the rest of the chain.
pub(crate) fn certificate(part: &'static str, pem: &str) -> Result<CertificateDer<'static>, CredentialsError> {
    let section = bundle::sections(pem).next().unwrap_or_default();
    CertificateDer::from_pem_slice(section.as_bytes()).map_err(|source| CredentialsError::Pem { part, source })
}

fn certificates(part: &'static str, pem: &str) -> Result<Vec<CertificateDer<'static>>, CredentialsError> {
    bundle::certificates(pem).map_err(|source| CredentialsError::Pem { part, source })
}
