//! The location of a store: a local directory, or a prefix in a bucket.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

use blockraft_objects::{ObjectError, ObjectStore};
use object_store::path::Path;
use reqwest::Url;

use crate::bucket;
use crate::directory::DirectoryStore;
use crate::failure::refused;
use crate::settings::S3Settings;

/// A directory path, `file:///directory`, `s3://bucket` or `s3://bucket/prefix`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target(ParsedStoreUrl);

impl Target {
    /// Opens the store without a request to a server. A local directory needs no `settings`.
    ///
    /// For a bucket, ring becomes the process's default provider of rustls, unless there is a default already.
    ///
    /// # Errors
    /// The directory is missing, or the settings for a bucket are incomplete or malformed.
    pub fn open(&self, settings: &S3Settings) -> Result<Arc<dyn ObjectStore>, ObjectError> {
        Ok(match &self.0 {
            ParsedStoreUrl::Directory(path) => Arc::new(DirectoryStore::open(path)?),
            ParsedStoreUrl::Bucket { name, prefix } => Arc::new(bucket::open(name, prefix, settings)?),
        })
    }

    /// Like [`open`](Self::open), but first creates a missing directory, private to the user. Never creates a bucket.
    ///
    /// # Errors
    /// Fails like `open`, and also if the directory's parent is missing, as with a disk that isn't mounted.
    pub fn create(&self, settings: &S3Settings) -> Result<Arc<dyn ObjectStore>, ObjectError> {
        if let ParsedStoreUrl::Directory(path) = &self.0 {
            DirectoryStore::create(path)?;
        }
        self.open(settings)
    }

    /// Whether the target is in a bucket, and so uses [`S3Settings`].
    pub fn is_bucket(&self) -> bool {
        matches!(self.0, ParsedStoreUrl::Bucket { .. })
    }
}

impl FromStr for Target {
    type Err = ObjectError;

    // The error messages never quote `text`, since a URL may contain a password.
    fn from_str(text: &str) -> Result<Self, ObjectError> {
        let text = text.trim_end_matches(['\r', '\n']);
        if text.trim().is_empty() {
            return Err(refused("the target is empty: name a directory or s3://bucket/prefix"));
        }
        let scheme = text.split_once(':').filter(|(scheme, _)| !scheme.contains('/'));
        let parsed = match scheme {
            None if text.starts_with("s3//") => Err(S3_FORM),
            None => Ok(ParsedStoreUrl::Directory(text.into())),
            Some((scheme, rest)) => match scheme.to_ascii_lowercase().as_str() {
                "s3" => in_bucket(rest),
                "file" => Url::parse(text)
                    .ok()
                    .filter(|url| rest.starts_with("//") && rest != "//" && url.query().or(url.fragment()).is_none())
                    .and_then(|url| url.to_file_path().ok())
                    .map(ParsedStoreUrl::Directory)
                    .ok_or("write a directory as a plain path, or as file:///absolute/path"),
                "http" | "https" => Err("write s3://bucket/prefix, and put the server's URL into AWS_ENDPOINT_URL"),
                _ => Err("a target is a directory or s3://bucket/prefix; put ./ before a path that contains a colon"),
            },
        };
        parsed.map(Self).map_err(refused)
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            ParsedStoreUrl::Directory(path) => write!(f, "{}", path.display()),
            ParsedStoreUrl::Bucket { name, prefix } => f.write_str(&bucket::url(name, prefix)),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum ParsedStoreUrl {
    Directory(PathBuf),
    Bucket { name: String, prefix: Path },
}

fn in_bucket(text: &str) -> Result<ParsedStoreUrl, &'static str> {
    let text = text.strip_prefix("//").ok_or(S3_FORM)?;
    let (name, prefix) = text.split_at(text.find('/').unwrap_or(text.len()));
    if name.contains([':', '@']) || text.contains('?') {
        return Err(
            "write only s3://bucket/prefix; server and keys belong in AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and \
                    AWS_SECRET_ACCESS_KEY",
        );
    }
    let plain = |c: char| c.is_ascii_alphanumeric();
    if !name.starts_with(plain) || !name.chars().all(|c| plain(c) || ".-_".contains(c)) {
        return Err("write s3://bucket/prefix, with a bucket name of letters, digits, dots and hyphens");
    }
    let prefix = Path::parse(prefix).map_err(|_| "write the prefix without `//`, `.`, `..` and control characters")?;
    Ok(ParsedStoreUrl::Bucket { name: name.to_owned(), prefix })
}

const S3_FORM: &str = "write s3://bucket/prefix, with a colon and two slashes";
