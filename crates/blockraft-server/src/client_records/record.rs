//! The record of one issued client key, and its two encodings: as a reference in the catalog, and as a line of
//! `issued/cluster.txt` on a member's volume.

use core::fmt::Write;
use core::time::Duration;
use std::time::{SystemTime, UNIX_EPOCH};

use blockraft_catalog::ReferenceTarget;
use blockraft_catalog::settings_records::cid_of;
use blockraft_transport_quic::pki::authority::CertificateValidity;
use blockraft_transport_quic::{ClientName, KeyFingerprint};

/// The record of a key that was issued to a client. It contains nothing secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IssuedKeyRecord {
    pub(crate) name: ClientName,
    pub(crate) key: KeyFingerprint,
    pub(crate) validity: CertificateValidity,
    /// The key of the CA that signed the certificate; `None` for a CA that was already replaced when this was recorded.
    pub(crate) issuer: Option<KeyFingerprint>,
}

/// A client key record from a volume's local copy of the cluster's records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CopiedClientRecord {
    pub(crate) record: IssuedKeyRecord,
    pub(crate) is_revoked: bool,
}

/// A certificate's validity as stored in a reference: start and end in Unix seconds, and the fingerprint of the issuing
/// CA's key.
type StoredValidity = (u64, u64, Option<[u8; 32]>);

impl IssuedKeyRecord {
    pub(crate) fn is_admin(&self) -> bool {
        self.name.as_str() == ADMIN
    }

    /// Encodes the record as a reference. Returns its name without the [`KEYS`] prefix, and its target.
    pub(crate) fn to_reference(&self) -> (String, ReferenceTarget) {
        let CertificateValidity { from, until } = self.validity;
        let stored: StoredValidity = (seconds(from), seconds(until), self.issuer.map(|issuer| *issuer.as_bytes()));
        (format!("{}/{}", self.name, self.key), ReferenceTarget(cid_of(&stored)))
    }

    pub(crate) fn of_reference(name: &str, target: &ReferenceTarget) -> Option<Self> {
        let (name, key) = name.split_once('/')?;
        let (from, until, issuer) = target.record::<StoredValidity>().ok()?;
        Self::parse(name, key, (from, until), issuer.map(KeyFingerprint::from_bytes))
    }

    fn parse(name: &str, key: &str, (from, until): (u64, u64), issuer: Option<KeyFingerprint>) -> Option<Self> {
        let time = |seconds| UNIX_EPOCH.checked_add(Duration::from_secs(seconds));
        let validity = CertificateValidity { from: time(from)?, until: time(until)? };
        Some(Self { name: name.parse().ok()?, key: key.parse().ok()?, validity, issuer })
    }
}

pub(crate) fn encode_copy(records: &[CopiedClientRecord]) -> String {
    let mut text = format!("{FIRST_LINE}\n");
    for CopiedClientRecord { record: IssuedKeyRecord { name, key, validity, issuer }, is_revoked } in records {
        let from = seconds(validity.from);
        let until = seconds(validity.until);
        let issuer = issuer.map_or_else(|| "-".to_owned(), |issuer| issuer.to_string());
        let state = if *is_revoked { "revoked" } else { "accepted" };
        writeln!(text, "{name} {key} {from} {until} {issuer} {state}").expect("writing to a String can't fail");
    }
    text
}

/// Parses a volume's local copy of the client key records. Skips damaged lines; the running member rewrites them.
pub(crate) fn decode_copy(text: &str) -> Vec<CopiedClientRecord> {
    let decode = |line: &str| {
        let [name, key, from, until, issuer, state] = line.split(' ').collect::<Vec<_>>().try_into().ok()?;
        let record = IssuedKeyRecord::parse(name, key, (from.parse().ok()?, until.parse().ok()?), issuer.parse().ok())?;
        Some(CopiedClientRecord { record, is_revoked: state == "revoked" })
    };
    text.lines().filter_map(decode).collect()
}

fn seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// The name of the client for which each volume has its own credentials.
pub(crate) const ADMIN: &str = "admin";

/// The prefix of the references for client keys. `NAME/FINGERPRINT` follows.
pub(crate) const KEYS: &str = "blockraft/client/key/";

/// The prefix of the references that mark each member's `admin` key as in use. The member's id follows.
pub(crate) const IN_USE: &str = "blockraft/client/member/";

/// The file in `issued/` with the volume's local copy of the cluster's client key records.
pub(crate) const COPY: &str = "cluster.txt";

const FIRST_LINE: &str = "# blockraft client keys 1";
