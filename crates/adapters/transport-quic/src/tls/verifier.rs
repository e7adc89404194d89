//! Verification of certificates during the handshake.
//!
//! A certificate must be signed by an authority of the cluster, valid now, and have exactly one name, of an accepted
//! cluster. rustls' own server verifier refuses a certificate whose only name is a URI, so the name is compared here.
//! The role of the dialling end, ids and incarnations are compared after the handshake, where a refusal can name the
//! reason.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{CryptoProvider, verify_tls13_signature};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, VerifierBuilderError, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, PeerIncompatible, RootCertStore, SignatureScheme,
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use crate::subject::{Subject, SubjectError};
use crate::trust::AcceptedClusters;

/// Accepts nodes of a cluster as servers.
#[derive(Debug)]
pub(crate) struct NodeVerifier {
    pub(crate) clusters: AcceptedClusters,
    pub(crate) authorities: Arc<RootCertStore>,
    pub(crate) provider: Arc<CryptoProvider>,
}

/// Accepts dialling nodes and clients of a cluster.
#[derive(Debug)]
pub(crate) struct MemberVerifier {
    clusters: AcceptedClusters,
    chain: Arc<dyn ClientCertVerifier>,
}

impl MemberVerifier {
    pub(crate) fn new(
        clusters: AcceptedClusters,
        authorities: Arc<RootCertStore>,
        provider: Arc<CryptoProvider>,
    ) -> Result<Self, VerifierBuilderError> {
        let chain = WebPkiClientVerifier::builder_with_provider(authorities, provider).build()?;
        Ok(Self { clusters, chain })
    }
}

impl ServerCertVerifier for NodeVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let algorithms = self.provider.signature_verification_algorithms.all;
        let certificate = ParsedCertificate::try_from(end_entity)?;
        verify_server_cert_signed_by_trust_anchor(&certificate, &self.authorities, intermediates, now, algorithms)?;
        match subject_in(&self.clusters, end_entity)? {
            Subject::Node { .. } => Ok(ServerCertVerified::assertion()),
            Subject::Client { .. } => Err(CertificateError::InvalidPurpose.into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for MemberVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chain.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.chain.verify_client_cert(end_entity, intermediates, now)?;
        subject_in(&self.clusters, end_entity)?;
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chain.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chain.supported_verify_schemes()
    }
}

fn subject_in(clusters: &AcceptedClusters, certificate: &CertificateDer<'_>) -> Result<Subject, Error> {
    let subject = Subject::of_certificate(certificate).map_err(|error| match error {
        SubjectError::Malformed => CertificateError::BadEncoding,
        SubjectError::NotOneName | SubjectError::NotAName { .. } => CertificateError::NotValidForName,
    })?;
    if !clusters.contains(subject.cluster()) {
        return Err(CertificateError::NotValidForName.into());
    }
    Ok(subject)
}
