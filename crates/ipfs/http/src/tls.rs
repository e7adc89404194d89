//! The certificate of the server for HTTPS.

use core::fmt;
use std::sync::Arc;

use parking_lot::RwLock;
use rustls::ServerConfig;
use rustls::crypto::ring;
use rustls_pki_types::pem::{self, PemObject};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use thiserror::Error;
use x509_parser::parse_x509_certificate;

/// A certificate with its key. Clones share the newest certificate.
#[derive(Clone)]
pub struct TlsCertificate {
    newest: Arc<RwLock<ActiveCertificate>>,
}

struct ActiveCertificate {
    config: Arc<ServerConfig>,
    end: Option<i64>,
}

/// Why a certificate can't be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TlsError {
    /// The text holds no valid certificate.
    #[error("reading the certificate as PEM")]
    Certificate(#[source] pem::Error),
    /// The text holds no valid key.
    #[error("reading the key as PEM")]
    Key(#[source] pem::Error),
    /// Certificate and key don't belong together, or have an unknown kind.
    #[error("using the certificate with the key")]
    Pair(#[from] rustls::Error),
}

impl TlsCertificate {
    /// Takes a chain of certificates and the key, as PEM.
    ///
    /// # Errors
    ///
    /// See [`TlsError`].
    pub fn new(certificate: &str, key: &str) -> Result<Self, TlsError> {
        Ok(Self { newest: Arc::new(RwLock::new(read(certificate, key)?)) })
    }

    /// Presents another certificate to all clients from now on. Open connections aren't affected.
    ///
    /// # Errors
    ///
    /// See [`TlsError`]; the old certificate stays.
    pub fn renew(&self, certificate: &str, key: &str) -> Result<(), TlsError> {
        let shown = read(certificate, key)?;
        *self.newest.write() = shown;
        Ok(())
    }

    pub(crate) fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.newest.read().config)
    }

    /// When the certificate expires, in seconds since 1970.
    pub(crate) fn end(&self) -> Option<i64> {
        self.newest.read().end
    }
}

impl fmt::Debug for TlsCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsCertificate").finish_non_exhaustive()
    }
}

fn read(certificate: &str, key: &str) -> Result<ActiveCertificate, TlsError> {
    let chain: Result<Vec<CertificateDer<'static>>, pem::Error> =
        CertificateDer::pem_slice_iter(certificate.as_bytes()).collect();
    let chain = chain.map_err(TlsError::Certificate)?;
    if chain.is_empty() {
        return Err(TlsError::Certificate(pem::Error::NoItemsFound));
    }
    let end = chain.first().and_then(|own| {
        let (_, parsed) = parse_x509_certificate(own).ok()?;
        Some(parsed.validity().not_after.timestamp())
    });
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(TlsError::Key)?;
    #[expect(deprecated, reason = "the IPFS node uses ring, although it has no post-quantum key exchange")]
    let builder = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()));
    // Our feature `tls12` adds TLS 1.2 to the defaults: nginx before 1.23.4 offers its upstreams no later version.
    let builder = builder.with_safe_default_protocol_versions()?.with_no_client_auth();
    let mut config = builder.with_single_cert(chain, key)?;
    config.alpn_protocols = vec![HTTP_2.to_vec(), b"http/1.1".to_vec()];
    Ok(ActiveCertificate { config: Arc::new(config), end })
}

/// The name of HTTP/2 in a handshake.
pub(crate) const HTTP_2: &[u8] = b"h2";
