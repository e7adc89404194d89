//! Lists the node and client certificates in a PEM text, with their holders.

use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;

use crate::pki::bundle;
use crate::pki::validity::CertificateValidity;
use crate::revoked_keys::KeyFingerprint;
use crate::subject::Subject;

/// A certificate of a node or client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldCertificate {
    /// The holder.
    pub subject: Subject,
    /// The fingerprint of the holder's key.
    pub key: KeyFingerprint,
    /// The validity period of the certificate.
    pub validity: CertificateValidity,
    /// The certificate alone, as PEM.
    pub pem: String,
}

/// The certificates of nodes and clients in a PEM text, in order.
///
/// Certificates of authorities, other sections and damaged certificates are left out.
#[must_use]
pub fn held_certificates(pem: &str) -> Vec<HeldCertificate> {
    let held = |section: &str| {
        let certificate = CertificateDer::from_pem_slice(section.as_bytes()).ok()?;
        Some(HeldCertificate {
            subject: Subject::of_certificate(&certificate).ok()?,
            key: KeyFingerprint::of_certificate(&certificate).ok()?,
            validity: CertificateValidity::of_certificate(&certificate).ok()?,
            pem: section.to_owned() + "\n",
        })
    };
    bundle::sections(pem).filter_map(held).collect()
}
