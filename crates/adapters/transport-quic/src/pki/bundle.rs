//! Reads PEM texts with several certificates, such as `ca.pem` during a CA rotation.

use core::iter;

use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::{Error, PemObject};

/// Splits a PEM text into its certificates, each from its begin marker to its end marker. Skips comments, byte order
/// marks and other lines between them, and accepts any line endings.
pub(crate) fn sections(pem: &str) -> impl Iterator<Item = &str> {
    let mut rest = pem;
    iter::from_fn(move || {
        let (_, section) = rest.split_at_checked(rest.find(BEGIN)?)?;
        // Extend a truncated certificate up to the start of the next one, so that parsing it fails. Skipping it would
        // hide the damage.
        let next = section.match_indices(BEGIN).nth(1).map_or(section.len(), |(at, _)| at);
        let end = section.find(END).map_or(next, |at| next.min(at + END.len()));
        let (section, behind) = section.split_at_checked(end)?;
        rest = behind;
        Some(section)
    })
}

/// Reads all certificates in a text, in order. A text without a certificate is an error.
pub(crate) fn certificates(pem: &str) -> Result<Vec<CertificateDer<'static>>, Error> {
    let read: Vec<_> =
        sections(pem).map(|section| CertificateDer::from_pem_slice(section.as_bytes())).collect::<Result<_, _>>()?;
    if read.is_empty() { Err(Error::NoItemsFound) } else { Ok(read) }
}

const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

#[cfg(test)]
mod tests;
