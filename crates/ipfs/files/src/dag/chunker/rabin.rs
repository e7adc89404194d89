//! The Rabin chunker, which finds chunk boundaries with a Rabin fingerprint: the last 16 bytes as a polynomial over
//! GF(2), modulo a fixed polynomial.

use std::ops::RangeInclusive;

/// The chunk size parameters of the `rabin` chunker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RabinParameters {
    min: usize,
    /// A chunk ends where these bits of the fingerprint are zero.
    mask: u64,
    max: usize,
}

impl RabinParameters {
    /// Creates parameters from chunk lengths in bytes; `None` unless 16 ≤ `min` < `average` < `max`.
    ///
    /// As in Kubo, `average` is rounded down to a power of two, and is the mean number of bytes from `min` to the next
    /// chunk boundary.
    #[must_use]
    pub const fn new(min: usize, average: usize, max: usize) -> Option<Self> {
        if min >= WINDOW_BYTES && average > min && average < max {
            Some(Self { min, mask: (1 << average.ilog2()) - 1, max })
        } else {
            None
        }
    }

    pub(super) const fn lengths(&self) -> RangeInclusive<usize> {
        self.min..=self.max
    }

    /// The smallest length, at least `from`, at which a chunk of `bytes` may end.
    pub(super) fn first_cut(&self, bytes: &[u8], from: usize) -> Option<usize> {
        let leaving = bytes.get(from.checked_sub(WINDOW_BYTES)?..)?;
        let (window, entering) = leaving.split_at_checked(WINDOW_BYTES)?;
        let mut print = window.iter().fold(0, |print, byte| append(print, *byte));
        let mut length = from;
        for (old, new) in leaving.iter().zip(entering) {
            if print & self.mask == 0 {
                break;
            }
            print = append(print ^ lookup(&OLDEST, *old), *new);
            length += 1;
        }
        (print & self.mask == 0).then_some(length)
    }
}

/// Returns the fingerprint `print` with `byte` appended to its input.
fn append(print: u64, byte: u8) -> u64 {
    (print << 8 | u64::from(byte))
        ^ lookup(&OVERFLOW, (print >> (DEGREE - 8)) as u8)
        ^ (print >> (DEGREE - 8) << DEGREE)
}

fn lookup(table: &[u64; 256], byte: u8) -> u64 {
    table.get(usize::from(byte)).copied().unwrap_or_default()
}

/// For each byte, the byte times x^`power`, modulo the polynomial.
const fn remainders(power: u32) -> [u64; 256] {
    let mut table = [0; 256];
    let mut rest: &mut [u64] = &mut table;
    let mut byte = 0;
    while let [slot, behind @ ..] = rest {
        *slot = byte;
        let mut shifts = 0;
        while shifts < power {
            *slot <<= 1;
            *slot ^= (*slot >> DEGREE) * POLYNOMIAL;
            shifts += 1;
        }
        (rest, byte) = (behind, byte + 1);
    }
    table
}

/// The contribution of the window's oldest byte to the fingerprint.
static OLDEST: [u64; 256] = remainders(8 * (WINDOW_BYTES as u32 - 1));

/// For each byte that a shift pushes past the polynomial's degree, its remainder modulo the polynomial.
static OVERFLOW: [u64; 256] = remainders(DEGREE);

/// The polynomial of all IPFS implementations, from `chunker/rabin.go` of github.com/ipfs/boxo.
const POLYNOMIAL: u64 = 17_437_180_132_763_653;

const DEGREE: u32 = POLYNOMIAL.ilog2();

const WINDOW_BYTES: usize = 16;
