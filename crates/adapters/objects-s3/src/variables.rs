//! The values of optional variables.

use std::collections::BTreeMap;

use blockraft_objects::ObjectError;
use reqwest::Url;

use crate::failure::refused;

/// Values by name. No error quotes a value, which may be a misplaced secret.
#[derive(Clone, Default)]
pub(crate) struct EnvironmentVariables(pub(crate) BTreeMap<&'static str, String>);

impl EnvironmentVariables {
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// The one of `words` that the variable names, in any case.
    pub(crate) fn choice(&self, name: &str, words: &[&'static str]) -> Result<Option<&'static str>, ObjectError> {
        let Some(value) = self.get(name) else { return Ok(None) };
        let word = words.iter().copied().find(|word| word.eq_ignore_ascii_case(value));
        word.map(Some).ok_or_else(|| refused(format!("{name} has an unknown value: write {}", words.join(" or "))))
    }
}

/// Refuses a value that can't be part of a header.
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
