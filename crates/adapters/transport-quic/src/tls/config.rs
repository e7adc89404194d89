//! rustls configurations for both ends, without early data and resumption.
//!
//! The configurations are built piece by piece, since the convenience constructors of quinn and rustls turn early data
//! and resumption on.

use std::sync::Arc;

use rustls::client::Resumption;
use rustls::server::NoServerSessionStorage;
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore, ServerConfig, SupportedProtocolVersion};
use rustls_pki_types::CertificateDer;

use crate::pki::credentials::{Credentials, CredentialsError, ParsedCredentials};
use crate::provider::provider;
use crate::tls::verifier::{MemberVerifier, NodeVerifier};
use crate::trust::AcceptedClusters;

/// The ALPN protocol name for connections between nodes.
pub const PEER_ALPN: &[u8] = b"blockraft-peer/1";

/// The ALPN protocol name for connections from clients to nodes.
pub const CLIENT_ALPN: &[u8] = b"blockraft-client/1";

/// Builds the TLS server configuration, which accepts both the peer and the client protocol. Whether a certificate's
/// role fits the chosen protocol is checked after the handshake.
pub(crate) fn server(
    credentials: &Credentials,
    clusters: impl Into<AcceptedClusters>,
) -> Result<ServerConfig, CredentialsError> {
    let ParsedCredentials { certificates, key, authorities } = credentials.parse()?;
    let provider = provider();
    let verifier = MemberVerifier::new(clusters.into(), trusting(authorities)?, Arc::clone(&provider))?;
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(VERSIONS)?
        .with_client_cert_verifier(Arc::new(verifier))
        .with_single_cert(certificates, key)?;
    config.alpn_protocols = vec![PEER_ALPN.to_vec(), CLIENT_ALPN.to_vec()];
    config.max_early_data_size = 0;
    config.send_tls13_tickets = 0;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    Ok(config)
}

/// Builds the TLS client configuration for dialling with the ALPN name `protocol`.
pub(crate) fn client(
    credentials: &Credentials,
    clusters: impl Into<AcceptedClusters>,
    protocol: &[u8],
) -> Result<ClientConfig, CredentialsError> {
    let ParsedCredentials { certificates, key, authorities } = credentials.parse()?;
    let provider = provider();
    let verifier = NodeVerifier {
        clusters: clusters.into(),
        authorities: trusting(authorities)?,
        provider: Arc::clone(&provider),
    };
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(VERSIONS)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_client_auth_cert(certificates, key)?;
    config.alpn_protocols = vec![protocol.to_vec()];
    config.enable_early_data = false;
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    Ok(config)
}

fn trusting(authorities: Vec<CertificateDer<'static>>) -> Result<Arc<RootCertStore>, CredentialsError> {
    let mut trusted = RootCertStore::empty();
    for authority in authorities {
        trusted.add(authority)?;
    }
    Ok(Arc::new(trusted))
}

/// Only TLS 1.3. QUIC forbids TLS 1.2 (RFC 9001, section 4.2), which rustls would offer by default if the application
/// enables that feature.
static VERSIONS: &[&SupportedProtocolVersion] = &[&TLS13];

#[cfg(test)]
mod tests;
