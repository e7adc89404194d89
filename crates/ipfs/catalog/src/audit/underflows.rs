//! Saturating subtraction from stored counts, which records underflows.

/// The number of times that a stored count was too low for a subtraction.
///
/// An underflow doesn't fail the entry, because every replica would then stop at that entry again after each restart.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct UnderflowCount(pub(crate) u64);

impl UnderflowCount {
    /// Subtracts `amount`. A count that is too low becomes 0, and the underflow is recorded.
    pub(crate) const fn take(&mut self, count: &mut u64, amount: u64) {
        self.take_above(0, count, amount);
    }

    /// Like [`take`](Self::take), but a count that would fall below `minimum` becomes `minimum`, and the underflow is
    /// recorded.
    pub(crate) const fn take_above(&mut self, minimum: u64, count: &mut u64, amount: u64) {
        *count = match count.checked_sub(amount) {
            Some(rest) if rest >= minimum => rest,
            _ => {
                self.0 += 1;
                minimum
            }
        };
    }
}
