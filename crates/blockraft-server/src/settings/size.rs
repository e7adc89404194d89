//! Sizes with a unit.

/// Parses sizes such as `262144`, `256KiB`, `1MiB` and `1MB`; spaces and case don't matter.
///
/// # Errors
/// The expected form.
pub fn parse_size(text: &str) -> Result<u64, String> {
    let text = text.trim();
    let digits = text.find(|character: char| !character.is_ascii_digit() && character != '_').unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let unit: u64 = match unit.trim().to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "k" | "kib" => 1 << 10,
        "kb" => 1_000,
        "m" | "mib" => 1 << 20,
        "mb" => 1_000_000,
        "g" | "gib" => 1 << 30,
        "gb" => 1_000_000_000,
        "t" | "tib" => 1 << 40,
        "tb" => 1_000_000_000_000,
        _ => return Err("expected a number of bytes, such as 262144, 256KiB or 1MiB".to_owned()),
    };
    let number = number.replace('_', "").parse::<u64>();
    let number = number.map_err(|_| "expected a number of bytes, such as 262144 or 1MiB".to_owned())?;
    number.checked_mul(unit).ok_or_else(|| "more bytes than fit into 64 bits".to_owned())
}
