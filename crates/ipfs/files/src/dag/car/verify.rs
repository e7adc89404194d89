//! Hashes sections of a CAR file, many at once.

use blockraft_blocks::block::BlockVerifyError;
use blockraft_blocks::{Block, Cid, CidTarget};
use thiserror::Error;

use super::decoder::CarSection;

/// A section whose bytes don't match its CID.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("byte {offset} of the CAR file: the block doesn't match its CID {cid}; fetch or export the file again")]
pub struct VerifySectionError {
    /// The offset of the section in the file.
    pub offset: u64,
    /// The CID that the file claims for the block.
    pub cid: Box<Cid>,
    /// The verification error, with the actual hash of the bytes.
    pub source: BlockVerifyError,
}

/// Hashes the bytes of all `sections`, many at a time with SIMD, and returns the blocks in order.
///
/// Sections of identity CIDs are checked and left out: the CID carries the bytes, and no store keeps such blocks.
///
/// # Errors
///
/// [`VerifySectionError`] of the first section with wrong bytes.
pub fn verify_sections(sections: Vec<CarSection>) -> Result<Vec<(Cid, Block)>, VerifySectionError> {
    let mut names = Vec::new();
    let mut said = Vec::new();
    let mut wrong_inline = None;
    for CarSection { cid, bytes, offset } in sections {
        match cid.target() {
            CidTarget::Stored(multihash) => {
                said.push((*multihash, bytes));
                names.push((cid, offset));
            }
            CidTarget::Inline(inline) if *inline == bytes => {}
            CidTarget::Inline(_) => {
                wrong_inline =
                    Some(VerifySectionError { offset, cid: cid.into(), source: BlockVerifyError::InlineMismatch });
                break;
            }
        }
    }
    let mut blocks = Vec::with_capacity(names.len());
    for ((cid, offset), block) in names.into_iter().zip(Block::verify_many(said)) {
        match block {
            Ok(block) => blocks.push((cid, block)),
            Err(source) => return Err(VerifySectionError { offset, cid: cid.into(), source }),
        }
    }
    wrong_inline.map_or(Ok(blocks), Err)
}
