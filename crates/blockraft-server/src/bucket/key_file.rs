//! Parses `bucket.env`, the file with a bucket's S3 endpoint and credentials. Errors never quote the file, because it
//! contains secrets.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::panic::RefUnwindSafe;
use std::path::{Path, PathBuf};

use blockraft_input::{text, value};
use blockraft_objects::{ErrorKind, ObjectError};
use blockraft_objects_s3::S3Settings;

use crate::file_access::is_absent;
use crate::location;

/// Reads S3 settings from a file in the format of `bucket.env`, falling back to the environment. A store opened with
/// them rereads the access keys from the file.
///
/// # Errors
/// The file is missing or malformed.
pub fn s3_settings(file: &Path) -> Result<S3Settings, ObjectError> {
    let found = file.metadata().map_err(|error| format!("{}: {error}", file.display()));
    let read = found.and_then(|_| KeyFile::read(file));
    let settings = read.map(|first| settings(file, first, |name| std::env::var(name).ok()));
    settings.map_err(|message| ObjectError::new(ErrorKind::Refused, message))
}

/// Builds S3 settings from the variables in `first`, falling back to `environment`. Renewed access keys are reread from
/// `path`, the file that `first` came from.
pub(crate) fn settings(
    path: &Path,
    first: KeyFile,
    environment: impl Fn(&str) -> Option<String> + Send + Sync + RefUnwindSafe + 'static,
) -> S3Settings {
    let of = move |file: KeyFile| S3Settings::from_variables(|name| file.over(name, &environment));
    let first = of(first);
    let path = path.to_owned();
    first.renewing_keys(move || {
        // Reread only regular files, because a pipe can be read only once. Also ignore a file without an access key: it
        // may be empty only briefly, and must not cause a fallback to the environment's keys.
        let file = path.is_file().then(|| KeyFile::read(&path))?.ok()?;
        file.0.contains_key("AWS_ACCESS_KEY_ID").then(|| of(file))
    })
}

/// The variables set in a `bucket.env` file. Empty if the file is missing.
#[derive(Default)]
pub(crate) struct KeyFile(BTreeMap<&'static str, String>);

impl KeyFile {
    /// Finds the bucket credentials file: the one given in [`KEY_FILE_VARIABLE`], or else the one in the data directory
    /// or in the directory that contains it. Also returns a warning if there are several.
    ///
    /// Several files aren't an error, because that would cut a running node off from the blocks that it has evicted to
    /// the bucket.
    pub(crate) fn find(data_dir: &Path, environment: impl Fn(&str) -> Option<String>) -> (PathBuf, Option<String>) {
        let named = environment(KEY_FILE_VARIABLE).map(|text| PathBuf::from(value::clean(&text)));
        let named = named.filter(|path| !path.as_os_str().is_empty());
        let present = named.clone().filter(|path| path.is_symlink() || !is_absent(path));
        let mut files: Vec<_> = present.into_iter().chain(location::files(data_dir, KEY_FILE)).collect();
        files.dedup_by_key(|file| file.canonicalize().ok());
        let mut files = files.into_iter();
        // If no credentials file exists, return the path that error messages should recommend for it. If the data
        // directory doesn't exist yet, recommend its parent, because creating the data directory would make a restore
        // refuse the target.
        let outer = location::around(data_dir).filter(|_| is_absent(data_dir));
        let used = files.next().or(named).unwrap_or_else(|| outer.as_deref().unwrap_or(data_dir).join(KEY_FILE));
        let warning = files.next().map(|outer| {
            format!("{} is ignored, because {} comes first: remove one of the files", outer.display(), used.display())
        });
        (used, warning)
    }

    pub(crate) fn read(path: &Path) -> Result<Self, String> {
        let read = match File::open(path).and_then(|file| text::read(file, BYTES_MAX)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && !path.is_symlink() => Ok(Self::default()),
            Err(error) => Err(error.to_string()),
            Ok(text) => Self::parse(&text),
        };
        let mut file = read.map_err(|problem| format!("{}: {problem}", path.display()))?;
        for name in [CA_BUNDLE, IDENTITY_FILE, CONTAINER_FILE] {
            if let Some((value, dir)) = file.0.get_mut(name).zip(path.parent()) {
                *value = dir.join(&value).to_string_lossy().into_owned();
            }
        }
        Ok(file)
    }

    /// Looks up a variable in the file, or else in the environment. Related variables, such as an access key and its
    /// secret, all come from the same source.
    pub(crate) fn over(&self, name: &str, environment: impl Fn(&str) -> Option<String>) -> Option<String> {
        let group = GROUPS.iter().find(|group| group.contains(&name))?;
        if group.iter().any(|other| self.0.contains_key(other)) { self.0.get(name).cloned() } else { environment(name) }
    }

    /// The effective values of all variables, which callers compare to detect a change.
    pub(crate) fn values(&self, environment: impl Fn(&str) -> Option<String>) -> Vec<Option<String>> {
        GROUPS.into_iter().flatten().map(|name| self.over(name, &environment)).collect()
    }

    fn parse(text: &str) -> Result<Self, String> {
        let mut variables = BTreeMap::new();
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let (name, value) = assignment(line).map_err(|problem| format!("line {number} {problem}"))?;
            if !value.is_empty() && variables.insert(name, value.to_owned()).is_some() {
                return Err(format!("line {number} sets {name} again: remove one of the lines"));
            }
        }
        Ok(Self(variables))
    }
}

fn assignment(line: &str) -> Result<(&'static str, &str), &'static str> {
    let line = line.strip_prefix("export").filter(|rest| rest.starts_with([' ', '\t'])).unwrap_or(line);
    let (name, written) = line.split_once('=').ok_or("has no `=`: write NAME=VALUE")?;
    let name = GROUPS
        .into_iter()
        .flatten()
        .chain(&IGNORED_VARIABLES)
        .find(|known| known.eq_ignore_ascii_case(name.trim()))
        .ok_or(
            "has an unknown name: use AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION, \
         AWS_SESSION_TOKEN, AWS_CA_BUNDLE, or another name from docs/operate/bucket.md",
        )?;
    let quoted = |quote: char| Some(written.trim_start().strip_prefix(quote)?.split_once(quote));
    let value = match quoted('"').or_else(|| quoted('\'')) {
        Some(None) => return Err("lacks the closing quote"),
        Some(Some((value, rest))) if rest.is_empty() || rest.trim_start().starts_with('#') => value,
        Some(Some(_)) => return Err("has text after the closing quote"),
        // As in a shell, `#` starts a comment only at the beginning of a word.
        None => [" #", "\t#"].iter().fold(written, |value, mark| value.split(mark).next().unwrap_or(value)),
    };
    if value.trim_start().starts_with('$') && !written.trim_start().starts_with('\'') {
        return Err("refers to another variable: write the value itself, in single quotes if it begins with `$`");
    }
    if value.contains(" AWS_") || value.contains(" aws_") && value.contains('=') {
        return Err("has several variables: write each on a line of its own");
    }
    Ok((name, value.trim()))
}

pub(crate) const KEY_FILE: &str = "bucket.env";

/// The environment variable with the path of a bucket credentials file outside the volume.
const KEY_FILE_VARIABLE: &str = "BLOCKRAFT_BUCKET_CREDENTIALS_FILE";

const CA_BUNDLE: &str = "AWS_CA_BUNDLE";
const IDENTITY_FILE: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";
const CONTAINER_FILE: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";

/// The variables that `S3Settings::from_variables` reads, in groups that must come from the same source: the file or
/// the environment.
const GROUPS: [&[&str]; 14] = [
    &["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"],
    &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_CREDENTIAL_SOURCE"],
    &["AWS_REGION", "AWS_DEFAULT_REGION"],
    &[CA_BUNDLE],
    &["AWS_ENDPOINT_URL_STS"],
    &["AWS_ROLE_ARN"],
    &["AWS_ROLE_SESSION_NAME"],
    &[IDENTITY_FILE],
    &["AWS_CONTAINER_CREDENTIALS_FULL_URI", CONTAINER_FILE],
    &["AWS_EC2_METADATA_SERVICE_ENDPOINT"],
    &["AWS_S3_ADDRESSING_STYLE"],
    &["AWS_CHECKSUM_ALGORITHM"],
    &["AWS_SERVER_SIDE_ENCRYPTION", "AWS_SSE_KMS_KEY_ID"],
    &["AWS_STORAGE_CLASS"],
];

/// Variables that AWS's tools write beside the keys, and that a node can safely ignore. Other unknown names may be
/// typos.
const IGNORED_VARIABLES: [&str; 6] = [
    "AWS_ACCOUNT_ID",
    "AWS_CREDENTIAL_EXPIRATION",
    "AWS_DEFAULT_OUTPUT",
    "AWS_EC2_METADATA_DISABLED",
    "AWS_PAGER",
    "AWS_SESSION_EXPIRATION",
];

const BYTES_MAX: u64 = 64 << 10;

#[cfg(test)]
mod tests;
