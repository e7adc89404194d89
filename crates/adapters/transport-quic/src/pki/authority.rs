//! A cluster's self-contained certificate authority (CA).
//!
//! In a CA rotation, an authority is replaced by a successor. The old authority cross-signs the new one, and that
//! certificate accompanies all certificates from the new authority. So nodes and clients that trust only the old
//! authority accept new certificates too; all others are configured to trust both. Nodes and clients needn't switch at
//! the same moment, and the old authority is dropped once it is no longer used.

use std::time::{Duration, UNIX_EPOCH};

use blockraft_types::ClusterId;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ED25519, PublicKeyData, SanType,
};
use thiserror::Error;
use x509_parser::parse_x509_certificate;

use crate::pki::bundle;
use crate::pki::credentials::{Credentials, certificate, certificate_with_key};
use crate::provider::provider;
use crate::revoked_keys::KeyFingerprint;
use crate::subject::Subject;

pub use crate::pki::validity::CertificateValidity;

/// A cluster's certificate authority, with its private key.
///
/// New keys use rcgen's default algorithm, even if the authority's own key uses a different one.
///
/// Keep the key only where `init`, `members invite`, `members renew` and `client` run.
pub struct Authority {
    cluster: ClusterId,
    /// The trusted CA certificates: the predecessor's, if it is still trusted, followed by this authority's own.
    certificate_pem: String,
    key: KeyPair,
    /// This authority's certificate as cross-signed by its predecessor. `None` without a predecessor, or once the
    /// predecessor was dropped.
    voucher_pem: Option<String>,
}

/// Why no certificate could be made.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum IssueCertificateError {
    /// The subject belongs to another cluster than the authority.
    #[error("the CA of cluster {authority} can't issue certificates for cluster {subject}")]
    OtherCluster {
        /// The authority's cluster.
        authority: ClusterId,
        /// The subject's cluster.
        subject: ClusterId,
    },
    /// The key or the certificate couldn't be made or read.
    #[error("can't create or read the certificate or key of cluster {cluster}")]
    Certificate {
        /// The authority's cluster.
        cluster: ClusterId,
        /// The cause.
        source: rcgen::Error,
    },
    /// A CA rotation is still in progress: this authority's predecessor hasn't been dropped yet.
    #[error("a CA rotation of cluster {cluster} is unfinished: the previous CA wasn't dropped yet")]
    Succeeding {
        /// The authority's cluster.
        cluster: ClusterId,
    },
}

impl Authority {
    /// Makes the authority of a new cluster, valid for [`AUTHORITY_DAYS`] from an hour ago.
    ///
    /// # Errors
    ///
    /// [`IssueCertificateError::Certificate`] when the key can't be generated.
    pub fn generate(cluster: ClusterId) -> Result<Self, IssueCertificateError> {
        Self::generate_for(cluster, CertificateValidity::starting_now(AUTHORITY_DAYS))
    }

    /// Makes the authority of a new cluster with a validity of the caller's choice.
    ///
    /// # Errors
    ///
    /// [`IssueCertificateError::Certificate`] when the key can't be generated.
    pub fn generate_for(cluster: ClusterId, validity: CertificateValidity) -> Result<Self, IssueCertificateError> {
        let key = KeyPair::generate().map_err(|source| IssueCertificateError::Certificate { cluster, source })?;
        Self::with_key(cluster, key, validity)
    }

    /// Makes an authority that never expires, and whose key is derived from `seed`.
    ///
    /// The key is always Ed25519: all members must derive the same key, whatever their release, and ring makes no other
    /// type from a seed.
    pub(crate) fn from_seed(cluster: ClusterId, seed: &[u8; 32]) -> Result<Self, IssueCertificateError> {
        let key = KeyPair::from_pkcs8_der_and_sign_algo(&[ED25519_PKCS8_HEAD, seed].concat().into(), &PKCS_ED25519);
        let key = key.map_err(|source| IssueCertificateError::Certificate { cluster, source })?;
        Self::with_key(cluster, key, always())
    }

    /// Issues credentials that never expire, signed by the authority [of `seed`](Self::from_seed).
    pub(crate) fn issue_from_seed(seed: &[u8; 32], subject: &Subject) -> Result<Credentials, IssueCertificateError> {
        Self::from_seed(subject.cluster(), seed)?.issue_for(subject, always())
    }

    pub(crate) fn with_key(
        cluster: ClusterId,
        key: KeyPair,
        validity: CertificateValidity,
    ) -> Result<Self, IssueCertificateError> {
        let failed = |source| IssueCertificateError::Certificate { cluster, source };
        let mut params = authority_params(cluster);
        validity.apply(&mut params);
        let certificate = params.self_signed(&key).map_err(failed)?;
        Ok(Self { cluster, certificate_pem: certificate.pem(), key, voucher_pem: None })
    }

    /// Restores an authority from its [`certificate_pem`](Self::certificate_pem) and [`key_pem`](Self::key_pem).
    ///
    /// # Errors
    ///
    /// [`IssueCertificateError::Certificate`] when the key can't be read.
    pub fn from_pem(cluster: ClusterId, certificate_pem: &str, key_pem: &str) -> Result<Self, IssueCertificateError> {
        let key =
            KeyPair::from_pem(key_pem).map_err(|source| IssueCertificateError::Certificate { cluster, source })?;
        let voucher_pem = certificate_with_key(key_pem);
        Ok(Self { cluster, certificate_pem: certificate_pem.to_owned(), key, voucher_pem })
    }

    /// Creates the successor that replaces this authority.
    ///
    /// Nodes and clients that trust only the old authority accept the successor's certificates. Credentials from the
    /// successor trust both authorities. The successor expires later than the old authority, whatever the clock says.
    ///
    /// # Errors
    ///
    /// [`IssueCertificateError::Succeeding`] until this authority's own predecessor has been
    /// [dropped](Self::drop_predecessor), and [`IssueCertificateError::Certificate`].
    pub fn succeed(&self) -> Result<Self, IssueCertificateError> {
        let cluster = self.cluster;
        if self.has_predecessor() {
            return Err(IssueCertificateError::Succeeding { cluster });
        }
        let validity = self.successor_validity();
        let successor = Self::generate_for(cluster, validity)?;
        let mut params = authority_params(cluster);
        params.use_authority_key_identifier_extension = true;
        validity.apply(&mut params);
        let issuer_params = authority_params(cluster);
        let issuer = Issuer::from_params(&issuer_params, &self.key);
        let voucher = params.signed_by(&successor.key, &issuer);
        let voucher = voucher.map_err(|source| IssueCertificateError::Certificate { cluster, source })?;
        let certificate_pem = format!("{}\n{}", self.own_certificate_pem().trim_end(), successor.certificate_pem);
        Ok(Self { certificate_pem, voucher_pem: Some(voucher.pem()), ..successor })
    }

    /// Whether the previous CA, which this one replaces, is still trusted.
    #[must_use]
    pub const fn has_predecessor(&self) -> bool {
        self.voucher_pem.is_some()
    }

    /// Stops trusting the previous CA, which this one replaces.
    ///
    /// Certificates issued by the previous CA are refused by every node and client that learns of the change.
    pub fn drop_predecessor(&mut self) {
        self.certificate_pem = self.own_certificate_pem().trim_end().to_owned() + "\n";
        self.voucher_pem = None;
    }

    /// Returns a copy of `credentials` that no longer trusts the previous CA, which this one replaces.
    #[must_use]
    pub fn without_predecessor(&self, credentials: &Credentials) -> Credentials {
        let certificate = bundle::sections(&credentials.certificate_pem).next().unwrap_or_default();
        Credentials {
            certificate_pem: certificate.to_owned(),
            key_pem: credentials.key_pem.clone(),
            authority_pem: self.own_certificate_pem().to_owned(),
        }
    }

    /// Whether this CA, and not the previous one that it replaces, issued the certificate in `credentials`.
    #[must_use]
    pub fn has_issued(&self, credentials: &Credentials) -> bool {
        self.has_signed(&credentials.certificate_pem)
    }

    /// The SHA-256 hash of the authority's public key, which distinguishes it from its predecessors and successors.
    #[doc(hidden)]
    #[must_use]
    pub fn key_fingerprint(&self) -> KeyFingerprint {
        KeyFingerprint::of_public_key(&self.key.subject_public_key_info())
    }

    /// Whether any certificate in [`certificate_pem`](Self::certificate_pem) belongs to the authority's key.
    #[must_use]
    pub fn has_certificate(&self) -> bool {
        bundle::sections(&self.certificate_pem).any(|section| self.has_signed(section))
    }

    /// The CA certificates that members and clients trust: that of the previous CA if it is still trusted, then this
    /// CA's own.
    #[must_use]
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// The private key as PEM, followed by the certificate cross-signed by the predecessor, if any.
    ///
    /// The holder of the key can pose as any node of the cluster.
    #[must_use]
    pub fn key_pem(&self) -> String {
        self.key.serialize_pem() + self.voucher_pem.as_deref().unwrap_or_default()
    }

    /// Issues a certificate and a fresh key, valid for [`SUBJECT_DAYS`] from an hour ago.
    ///
    /// A node id belongs to one [incarnation](Subject::Node) for ever, which the caller has to ensure. A subject may
    /// get a new certificate before or after the old certificate expires.
    ///
    /// # Errors
    ///
    /// [`IssueCertificateError`].
    pub fn issue(&self, subject: &Subject) -> Result<Credentials, IssueCertificateError> {
        self.issue_for(subject, CertificateValidity::starting_now(SUBJECT_DAYS))
    }

    /// Issues a certificate and a fresh key with a validity of the caller's choice.
    ///
    /// # Errors
    ///
    /// [`IssueCertificateError`].
    pub fn issue_for(
        &self,
        subject: &Subject,
        validity: CertificateValidity,
    ) -> Result<Credentials, IssueCertificateError> {
        let key = KeyPair::generate()
            .map_err(|source| IssueCertificateError::Certificate { cluster: self.cluster, source })?;
        self.certify(&key, subject, validity)
    }

    pub(crate) fn certify(
        &self,
        key: &KeyPair,
        subject: &Subject,
        validity: CertificateValidity,
    ) -> Result<Credentials, IssueCertificateError> {
        if subject.cluster() != self.cluster {
            return Err(IssueCertificateError::OtherCluster { authority: self.cluster, subject: subject.cluster() });
        }
        let failed = |source| IssueCertificateError::Certificate { cluster: self.cluster, source };
        let mut params = CertificateParams::default();
        let name = subject.to_string().as_str().try_into().map_err(failed)?;
        params.subject_alt_names = vec![SanType::URI(name)];
        params.distinguished_name = DistinguishedName::new();
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = match subject {
            Subject::Node { .. } => vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth],
            Subject::Client { .. } => vec![ExtendedKeyUsagePurpose::ClientAuth],
        };
        params.use_authority_key_identifier_extension = true;
        validity.apply(&mut params);
        let issuer_params = authority_params(self.cluster);
        let issuer = Issuer::from_params(&issuer_params, &self.key);
        let certificate = params.signed_by(key, &issuer).map_err(failed)?;
        Ok(Credentials {
            certificate_pem: certificate.pem() + self.voucher_pem.as_deref().unwrap_or_default(),
            key_pem: key.serialize_pem(),
            authority_pem: self.certificate_pem.clone(),
        })
    }

    /// The validity period for a successor. It always ends after this authority's, whatever the clock says, because
    /// nodes consider the authority that expires later to be the newer one.
    fn successor_validity(&self) -> CertificateValidity {
        let usual = CertificateValidity::starting_now(AUTHORITY_DAYS);
        let own = certificate("authority", self.own_certificate_pem()).ok();
        let Some(own) = own.and_then(|own| CertificateValidity::of_certificate(&own).ok()) else { return usual };
        let later = (own.until + Duration::from_secs(1)).min(UNIX_EPOCH + END_MAX);
        CertificateValidity { until: usual.until.max(later), ..usual }
    }

    /// This authority's own certificate, selected from the trusted certificates by its key.
    fn own_certificate_pem(&self) -> &str {
        let own = bundle::sections(&self.certificate_pem).find(|section| self.has_signed(section));
        own.unwrap_or(&self.certificate_pem)
    }

    fn has_signed(&self, pem: &str) -> bool {
        let Ok(certificate) = certificate("certificate", pem) else { return false };
        let Ok((_, signed)) = parse_x509_certificate(&certificate) else { return false };
        let key = self.key.public_key_raw();
        // Check the certificate's signature against this authority's key with every supported algorithm; those for
        // other key types simply reject the key.
        provider().signature_verification_algorithms.all.iter().any(|algorithm| {
            algorithm.verify_signature(key, signed.tbs_certificate.as_ref(), &signed.signature_value.data).is_ok()
        })
    }
}

impl core::fmt::Debug for Authority {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Authority").field("cluster", &self.cluster).finish_non_exhaustive()
    }
}

fn always() -> CertificateValidity {
    CertificateValidity { from: UNIX_EPOCH, until: UNIX_EPOCH + END_MAX }
}

/// The authority's certificate parameters, which are the same at every start. Issuing needs only the authority's name,
/// not its certificate.
fn authority_params(cluster: ClusterId) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, format!("blockraft cluster {cluster}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

/// Validity of the authority's own certificate in days: 10 years.
///
/// Nodes and clients don't check its expiry, so certificates issued in its last 5 years are valid for their full time
/// too.
pub const AUTHORITY_DAYS: u32 = 3_653;

/// Validity of a node's or client's certificate in days: 5 years.
///
/// A shorter time would turn a forgotten renewal into an outage of the whole cluster. Access is revoked through the
/// membership, not by expiry.
pub const SUBJECT_DAYS: u32 = 1_826;

/// The latest expiry time that a certificate can express: the last second of the year 9999, as time since 1970.
const END_MAX: Duration = Duration::from_secs(253_402_300_799);

/// The bytes before the seed in the PKCS #8 form of an Ed25519 key.
const ED25519_PKCS8_HEAD: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

#[cfg(test)]
mod tests;
