//! The age header of an object, whose label binds the object to its name and length.
//!
//! The label is a stanza of its own. The header's MAC covers it, and other age programs ignore it.

use std::cell::RefCell;
use std::collections::HashSet;

use age::{DecryptError, Decryptor, EncryptError, Encryptor, Identity, Recipient};
use age_core::format::{FileKey, Stanza};
use bytes::Bytes;

use crate::key::EncryptionKey;

/// The age header of a stored object, after its MAC has been verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AgeHeader {
    /// The raw header: all bytes before the first encrypted chunk, including the nonce.
    pub(crate) bytes: Bytes,
    /// The length of the plaintext.
    pub(crate) length: u64,
}

/// Why a header is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeaderError {
    /// The header was altered, or is not an age header.
    Invalid,
    /// The header is for another key, or its key stanza was altered.
    OtherKey,
    /// The header is authentic, but was written for an object with another name.
    OtherName,
}

impl AgeHeader {
    /// Parses and authenticates the header in `start`, the first bytes of the object `name`.
    pub(crate) fn parse(key: &EncryptionKey, name: &str, start: &[u8]) -> Result<Self, HeaderError> {
        let bytes = start.get(..length_needed(start)).ok_or(HeaderError::Invalid)?;
        let reader = HeaderLabelReader { identity: key.identity(), label: RefCell::default() };
        match Decryptor::new_buffered(bytes).and_then(|it| it.decrypt([&reader as &dyn Identity].into_iter())) {
            Ok(_) => {}
            Err(DecryptError::NoMatchingKeys) => return Err(HeaderError::OtherKey),
            Err(_) => return Err(HeaderError::Invalid),
        }
        let label = reader.label.take();
        match label.split_first_chunk::<4>() {
            Some((length, labelled)) if labelled == name.as_bytes() => {
                Ok(Self { bytes: Bytes::copy_from_slice(bytes), length: u32::from_be_bytes(*length).into() })
            }
            _ => Err(HeaderError::OtherName),
        }
    }
}

/// The length of the header that begins with `start`. If `start` doesn't contain the header's end, returns a lower
/// bound that is greater than the length of `start`. The `age` crate adds a stanza of random length to each header.
pub(crate) fn length_needed(start: &[u8]) -> usize {
    match start.windows(MAC_PREFIX.len()).position(|window| window == MAC_PREFIX) {
        Some(at) => at + MAC_PREFIX.len() + MAC_AND_NONCE_BYTES,
        None => (start.len() + MAC_AND_NONCE_BYTES).max(HEADER_BYTES_MIN),
    }
}

/// Creates an encryptor whose header records the object's `name` and plaintext `length`.
pub(crate) fn encryptor(key: &EncryptionKey, name: &str, length: u32) -> Result<Encryptor, EncryptError> {
    let label = HeaderLabel([length.to_be_bytes().as_slice(), name.as_bytes()].concat());
    Encryptor::with_recipients([key.recipient(), &label as &dyn Recipient].into_iter())
}

struct HeaderLabel(Vec<u8>);

impl Recipient for HeaderLabel {
    fn wrap_file_key(&self, _: &FileKey) -> Result<(Vec<Stanza>, HashSet<String>), EncryptError> {
        Ok((vec![Stanza { tag: LABEL_TAG.to_owned(), args: Vec::new(), body: self.0.clone() }], HashSet::new()))
    }
}

/// Wraps an age identity to capture our label stanza (the object's length and name) during decryption. The `age` crate
/// exposes a header's stanzas only to identities.
struct HeaderLabelReader<'a> {
    identity: &'a dyn Identity,
    label: RefCell<Vec<u8>>,
}

impl Identity for HeaderLabelReader<'_> {
    fn unwrap_stanza(&self, stanza: &Stanza) -> Option<Result<FileKey, DecryptError>> {
        self.identity.unwrap_stanza(stanza)
    }

    fn unwrap_stanzas(&self, stanzas: &[Stanza]) -> Option<Result<FileKey, DecryptError>> {
        if let Some(label) = stanzas.iter().find(|stanza| stanza.tag == LABEL_TAG) {
            self.label.borrow_mut().clone_from(&label.body);
        }
        self.identity.unwrap_stanzas(stanzas)
    }
}

/// The maximum length of an object's name, which keeps its header within 800 bytes.
pub(crate) const NAME_BYTES_MAX: usize = 256;

pub(crate) const HEADER_BYTES_MAX: usize = 1_024;

/// The length of the shortest header, with only an X25519 stanza, including the nonce.
const HEADER_BYTES_MIN: usize = 184;

const LABEL_TAG: &str = "blockraft-object";

const MAC_PREFIX: &[u8] = b"\n--- ";

/// The length of the end of a header: the MAC in Base64, a newline, and the nonce.
const MAC_AND_NONCE_BYTES: usize = 43 + 1 + 16;
