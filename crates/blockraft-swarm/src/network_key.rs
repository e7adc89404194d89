//! The key of a private network, from a file in the format of Kubo's `swarm.key`.
//!
//! The key is encoded as `/base16/`, `/base64/` or `/bin/`, and read only at startup. A node refuses to start if the
//! file is missing or malformed.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use blockraft_input::text;
use libp2p::pnet::{PnetConfig, PreSharedKey};
use multibase::Base;

/// The pre-shared key of a private network. It wraps libp2p's type, whose `Display` would print the secret. `Debug`
/// prints only the fingerprint.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NetworkKey(PreSharedKey);

impl NetworkKey {
    pub(crate) fn read(path: &Path) -> Result<Self, String> {
        let mut bytes = Vec::new();
        let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
        read.map_err(|error| format!("swarm_key_file: reading {}: {error}", path.display()))?;
        let key = binary(&bytes).or_else(|| encoded(&bytes)).map(|key| Self(PreSharedKey::new(key)));
        key.ok_or_else(|| {
            let lines = format!("{HEADING}, /base16/ and 64 hexadecimal digits");
            format!("swarm_key_file: {} is not a swarm.key: it needs three lines, {lines}", path.display())
        })
    }

    /// Returns the key's fingerprint, as Kubo prints it at startup.
    pub(crate) fn fingerprint(self) -> String {
        self.0.fingerprint().to_string()
    }

    pub(crate) fn cipher(self) -> PnetConfig {
        PnetConfig::new(self.0)
    }
}

fn binary(bytes: &[u8]) -> Option<[u8; 32]> {
    let mut lines = bytes.splitn(3, |byte| *byte == b'\n');
    let is_binary = lines.next()?.trim_ascii() == HEADING.as_bytes() && lines.next()?.trim_ascii() == b"/bin/";
    lines.next().filter(|_| is_binary)?.first_chunk().copied()
}

/// Parses a `swarm.key` in base 16 or base 64. Like Kubo, uses only the first 32 bytes of a longer key.
fn encoded(bytes: &[u8]) -> Option<[u8; 32]> {
    let text: String = text::read(bytes, FILE_BYTES_MAX).ok()?.split_whitespace().collect();
    let rest = text.strip_prefix(HEADING)?;
    let key = match rest.strip_prefix("/base16/") {
        Some(digits) => Base::Base16Lower.decode(digits.get(..64)?.to_ascii_lowercase()),
        // The 32 key bytes take 43 base 64 digits; append one more to complete the last group of four.
        None => Base::Base64.decode(format!("{}A", rest.strip_prefix("/base64/")?.get(..43)?)),
    };
    key.ok()?.first_chunk().copied()
}

const HEADING: &str = "/key/swarm/psk/1.0.0/";

const FILE_BYTES_MAX: u64 = 4_096;
