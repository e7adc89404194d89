//! The size of the slowest tests.

/// `full` if `FULL_SIZE_TESTS` is set, as in CI's step `seeds`, which lists the tests that call this. Otherwise `small`.
pub(crate) fn sized<T>(small: T, full: T) -> T {
    if std::env::var_os("FULL_SIZE_TESTS").is_some() { full } else { small }
}
