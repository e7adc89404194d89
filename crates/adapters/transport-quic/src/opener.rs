//! QUIC with mutual TLS from one shared secret.

use core::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use blockraft_input::value;
use blockraft_transport::{Binding, Peer, Transport, TransportOpener};
use blockraft_types::ClusterId;
use thiserror::Error;

use crate::endpoint::ResetKey;
use crate::limits::QuicLimits;
use crate::listen::{address_to_bind, listening_for, resolve_localhost};
use crate::pki::authority::{Authority, IssueCertificateError};
use crate::provider::hkdf::{HKDF_SHA256, KeyType, Prk, Salt};
use crate::subject::Subject;
use crate::transport::{BindError, QuicConfig, QuicTransport};
use crate::trust::TrustSource;

/// Opens a [`QuicTransport`] between members that share a secret.
///
/// Each member derives the same certificate authority from the secret, and issues its own certificate, with a new key, at
/// each start. Certificates are valid from 1970 to 9999, so clocks don't matter and nothing has to be renewed.
///
/// The holder of the secret can pose as any member, so each cluster needs its own. Members with different secrets don't
/// connect, and warn with `refused_connection`: change the secret with [`also_accept`](Self::also_accept).
///
/// The transport serves no clients. If its socket fails, [`receive`](Transport::receive) ends.
///
/// ```no_run
/// let quic = blockraft_transport_quic::Quic::from_secret(std::fs::read("cluster.secret")?)?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Quic {
    secret: SharedSecret,
    also_accepted: Vec<SharedSecret>,
    listen: Option<SocketAddr>,
}

/// A secret that is too short to be safe.
#[derive(Clone, PartialEq, Eq, Error)]
#[error("the secret has {bytes} bytes, and needs at least {SECRET_BYTES_MIN}: make one with `openssl rand -hex 32`")]
pub struct SecretTooShortError {
    bytes: usize,
}

impl Quic {
    /// Takes the cluster's secret, such as the output of `openssl rand -hex 32`.
    ///
    /// The secret must be random, not a phrase: whoever reaches a member's port gets a certificate against which guesses
    /// can be tried offline. White space, a byte order mark and quotes around a UTF-8 text are ignored.
    ///
    /// # Errors
    ///
    /// [`SecretTooShortError`]: fewer than 32 bytes are left.
    pub fn from_secret(secret: impl AsRef<[u8]>) -> Result<Self, SecretTooShortError> {
        Ok(Self { secret: SharedSecret::new(secret.as_ref())?, also_accepted: Vec::new(), listen: None })
    }

    /// Also accepts peers that use `secret`. The member's own certificate still comes from the secret of
    /// [`from_secret`](Self::from_secret), and two members connect if each accepts the other's.
    ///
    /// To change the secret without an outage, restart the members one at a time, in three rounds. Finish each round on all
    /// members before you begin the next:
    ///
    /// ```no_run
    /// # use blockraft_transport_quic::Quic;
    /// let old = std::fs::read("old.secret")?;
    /// let new = std::fs::read("new.secret")?;
    /// let first_round = Quic::from_secret(&old)?.also_accept(&new)?;
    /// let second_round = Quic::from_secret(&new)?.also_accept(&old)?;
    /// let third_round = Quic::from_secret(&new)?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// The holder of any accepted secret can pose as any member, so `secret` must be as random and as private as the
    /// member's own. Each call adds a secret.
    ///
    /// # Errors
    ///
    /// As [`from_secret`](Self::from_secret).
    pub fn also_accept(mut self, secret: impl AsRef<[u8]>) -> Result<Self, SecretTooShortError> {
        self.also_accepted.push(SharedSecret::new(secret.as_ref())?);
        Ok(self)
    }

    /// Listens on `address`, as needed behind NAT; port 0 means the port of the member's address.
    ///
    /// By default a member listens on its own address. If that is a host name other than `localhost`, it listens on all
    /// addresses of the machine.
    #[must_use]
    pub const fn listen(mut self, address: SocketAddr) -> Self {
        self.listen = Some(address);
        self
    }

    pub(crate) fn bind(&self, binding: &Binding) -> io::Result<QuicTransport> {
        let config = self.config(binding).map_err(io::Error::other)?;
        let others = self.also_accepted.iter().map(SharedSecret::cluster).collect();
        match QuicTransport::bind_trusting(config, TrustSource::SharedSecret, others) {
            Ok((transport, _no_clients)) => Ok(transport),
            Err(BindError::Listen { listen, source }) => {
                let advice = match source.kind() {
                    io::ErrorKind::AddrInUse => {
                        "stop the process that has the port, or give the member another address"
                    }
                    _ => "correct the member's address, or name an address of this machine with `Quic::listen`",
                };
                Err(io::Error::new(source.kind(), format!("listening on UDP {listen}: {source}: {advice}")))
            }
            Err(error @ (BindError::Credentials { .. } | BindError::Quic(_))) => Err(io::Error::other(error)),
        }
    }

    pub(crate) fn config(&self, binding: &Binding) -> Result<QuicConfig, IssueCertificateError> {
        let Peer { node, incarnation, boot } = binding.peer();
        let cluster = self.secret.cluster();
        let subject = Subject::Node { cluster, node, incarnation };
        let mut credentials = Authority::issue_from_seed(&self.secret.authority_seed(), &subject)?;
        for other in &self.also_accepted {
            credentials.authority_pem +=
                Authority::from_seed(other.cluster(), &other.authority_seed())?.certificate_pem();
        }
        Ok(QuicConfig {
            listen: address_to_bind(listening_for(&resolve_localhost(binding.address().clone())), self.listen),
            credentials,
            cluster,
            node,
            incarnation,
            boot,
            // Derive a separate key for each member. With a shared key, an unauthenticated peer could obtain from one
            // member the token that resets another member's connection. After a restart with another secret, the
            // member can't reset its old connections, but its own dials replace them.
            reset_key: ResetKey::from_bytes(self.secret.derive(&[b"reset", &node.0.to_be_bytes()])),
            // The transport's own handshake (the Hello) offers only version 1, in every release. `RaftNode` negotiates
            // its protocol version separately, once connected.
            wire_versions: 1..=1,
            policy: binding.policy(),
            limits: QuicLimits::default(),
        })
    }
}

impl TransportOpener for Quic {
    async fn open(self, binding: Binding) -> io::Result<Arc<dyn Transport>> {
        Ok(Arc::new(self.bind(&binding)?))
    }
}

impl fmt::Debug for Quic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Quic").field("listen", &self.listen).finish_non_exhaustive()
    }
}

/// Prints the message, because a `main` that returns the error prints its `Debug` form.
impl fmt::Debug for SecretTooShortError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The key that HKDF has extracted from a secret.
#[derive(Clone)]
struct SharedSecret(Prk);

impl SharedSecret {
    fn new(secret: &[u8]) -> Result<Self, SecretTooShortError> {
        let secret = str::from_utf8(secret).map_or(secret, |text| value::clean(text).as_bytes());
        if secret.len() < SECRET_BYTES_MIN {
            return Err(SecretTooShortError { bytes: secret.len() });
        }
        Ok(Self(Salt::new(HKDF_SHA256, SALT).extract(secret)))
    }

    fn cluster(&self) -> ClusterId {
        ClusterId::from_bytes(self.derive(&[b"cluster"]))
    }

    fn authority_seed(&self) -> [u8; 32] {
        self.derive(&[b"authority"])
    }

    fn derive<const BYTES: usize>(&self, label: &[&[u8]]) -> [u8; BYTES] {
        let mut bytes = [0; BYTES];
        let filled = self.0.expand(label, SecretLength(BYTES)).and_then(|key| key.fill(&mut bytes));
        filled.expect("HKDF gives up to 255 digests, and our keys take at most two");
        bytes
    }
}

struct SecretLength(usize);

impl KeyType for SecretLength {
    fn len(&self) -> usize {
        self.0
    }
}

/// The HKDF salt for the cluster's secret. The salt, the labels and the choice of HKDF-SHA-256 are part of the
/// protocol: members that differ in them can't connect.
const SALT: &[u8] = b"blockraft shared secret 1";

/// Minimum length of the secret: enough for 128 bits written in hexadecimal.
const SECRET_BYTES_MIN: usize = 32;
