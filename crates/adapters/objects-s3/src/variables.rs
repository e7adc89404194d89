//! Reads and validates the optional `AWS_*` environment variables.

use std::collections::BTreeMap;

use blockraft_objects::ObjectError;
use reqwest::Url;

use crate::failure::refused;

/// The values of environment variables, by name. Errors never quote a value, because it may be a misplaced secret.
#[derive(Clone, Default)]
pub(crate) struct EnvironmentVariables(pub(crate) BTreeMap<&'static str, String>);

impl EnvironmentVariables {
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Returns the entry of `words` that equals the variable's value, ignoring case, or `None` if the variable is
    /// unset. Any other value is an error.
    pub(crate) fn choice(&self, name: &str, words: &[&'static str]) -> Result<Option<&'static str>, ObjectError> {
        let Some(value) = self.get(name) else { return Ok(None) };
        let word = words.iter().copied().find(|word| word.eq_ignore_ascii_case(value));
        word.map(Some).ok_or_else(|| refused(format!("{name} has an unknown value: write {}", words.join(" or "))))
    }
}

/// Checks that the value of the variable `name` can be sent in an HTTP header.
pub(crate) fn header<'a>(name: &str, value: Option<&'a str>) -> Result<Option<&'a str>, ObjectError> {
    if value.is_some_and(|value| !value.bytes().all(|byte| byte.is_ascii_graphic())) {
        return Err(refused(format!("{name} contains a space or an unusual character: copy the value again")));
    }
    Ok(value)
}

pub(crate) fn plain_url(text: &str) -> Option<Url> {
    let plain = |url: &Url| url.as_str().chars().all(|c| c.is_ascii_alphanumeric() || ":/.-_~%[]".contains(c));
    Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https") && plain(url))
}

pub(crate) const URL_FORM: &str = "https://host or http://host:port, without user, password or query";
