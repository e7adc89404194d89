//! Failures of servers and disks as short messages that say what to do.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{io, iter};

use blockraft_objects::ErrorKind::{self, NotFound, Refused, Unavailable};
use blockraft_objects::ObjectError;
use object_store::RetryError;
use object_store::client::HttpError;
use object_store::path::Error as PathError;

/// Where a store is, for messages.
#[derive(Clone, Debug)]
pub(crate) enum Site {
    Folder(PathBuf),
    Bucket { url: String, endpoint: String },
}

impl Site {
    pub(crate) fn name(&self, key: &str) -> String {
        let root = match self {
            Self::Folder(root) => root.display().to_string(),
            Self::Bucket { url, .. } => url.clone(),
        };
        if key.is_empty() { root } else { format!("{root}/{key}") }
    }

    pub(crate) fn explain(&self, verb: &str, key: &str, error: &(dyn Error + 'static)) -> ObjectError {
        let (kind, text) = match self {
            Self::Folder(root) => of_disk(root, error),
            Self::Bucket { endpoint, .. } => match of_server(endpoint, error) {
                // The server took the bucket's name for a key, so it had found a bucket in the URL before.
                (NotFound, _) if verb == "list" => {
                    (Refused, format!("the endpoint {endpoint} names a bucket; leave that out of AWS_ENDPOINT_URL"))
                }
                other => other,
            },
        };
        ObjectError::new(kind, format!("can't {verb} {}: {text}", self.name(key)))
    }
}

pub(crate) fn refused(message: impl Into<String>) -> ObjectError {
    ObjectError::new(Refused, message)
}

pub(crate) fn cause<'a, T: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a T> {
    iter::successors(Some(error), |&error| error.source()).find_map(|error| error.downcast_ref())
}

pub(crate) fn root_cause(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

fn of_disk(root: &Path, error: &(dyn Error + 'static)) -> (ErrorKind, String) {
    use io::ErrorKind as Io;
    let (kind, text) = match cause::<io::Error>(error).map(io::Error::kind) {
        Some(Io::NotFound) if root.is_dir() => (NotFound, "the file is missing"),
        Some(Io::NotFound) => (Refused, "the folder doesn't exist; check the path, and that the disk is mounted"),
        Some(Io::NotADirectory) => (Refused, "the path names a file where a folder is needed; choose another path"),
        Some(Io::StorageFull | Io::QuotaExceeded) => (Unavailable, "the disk or quota is full; free space there"),
        Some(Io::ReadOnlyFilesystem) => (Refused, "the disk is read-only; mount it for writing, or choose another"),
        Some(Io::PermissionDenied) => (Refused, "permission denied; check the folder's owner and mode"),
        _ => return (Unavailable, format!("{}; check the folder and its disk", root_cause(error))),
    };
    (kind, text.to_owned())
}

fn of_server(endpoint: &str, error: &(dyn Error + 'static)) -> (ErrorKind, String) {
    // The library drops the whole page of a listing with such a key. Callers may skip a refusal, and would miss the rest.
    if let Some(PathError::EmptySegment { path } | PathError::BadSegment { path, .. }) = cause(error) {
        let cure = "rename or delete that object with another S3 client, or use a prefix without it";
        return (Unavailable, format!("the key {path:?} has `//`, a name of dots or a control character; {cure}"));
    }
    if let Some(answer) = cause::<RetryError>(error)
        && cause::<HttpError>(error).is_none()
    {
        // The library drops the status of a redirect without a location.
        return of_answer(answer.status().map_or(301, |status| status.as_u16()), answer.body().unwrap_or_default());
    }
    let why = root_cause(error);
    if cause::<HttpError>(error).is_none() {
        (Unavailable, format!("{endpoint} doesn't answer like an S3 server; check the endpoint and its port"))
    } else if why.contains("certificate") {
        (Refused, format!("{endpoint} isn't trusted ({why}); check the host name, or name its CA in AWS_CA_BUNDLE"))
    } else {
        (Unavailable, format!("no answer from {endpoint} ({why}); check the endpoint, and that the server runs"))
    }
}

/// Quotes only code and region: the rest of an answer may repeat keys and tokens.
pub(crate) fn of_answer(status: u16, body: &str) -> (ErrorKind, String) {
    let code = element(body, "Code").unwrap_or_default();
    // Garage tells these causes apart only in the message.
    let meant = match code {
        "AccessDenied" if body.contains("No such key") => "InvalidAccessKeyId",
        "AccessDenied" if body.contains("Invalid signature") => "SignatureDoesNotMatch",
        "AccessDenied" if body.contains("quota is reached") => "QuotaExceeded",
        code => code,
    };
    let (kind, text) = match (status, meant) {
        (_, "NoSuchKey") => (NotFound, "the object is missing"),
        (_, "NoSuchBucket" | "InvalidBucketName") => {
            (Refused, "the bucket doesn't exist; check the bucket's name, or create it")
        }
        (_, "InvalidAccessKeyId") => (Refused, "the server doesn't know the key; check AWS_ACCESS_KEY_ID"),
        (_, "SignatureDoesNotMatch") => (Refused, "the secret doesn't fit the key; check AWS_SECRET_ACCESS_KEY"),
        (_, "ExpiredToken" | "InvalidToken" | "InvalidTokenId") => {
            (Refused, "the session token is wrong or expired; renew the keys and AWS_SESSION_TOKEN")
        }
        (_, "AuthorizationHeaderMalformed" | "InvalidRegion") => {
            let region = element(body, "Region").unwrap_or("the bucket's region");
            return (Refused, format!("the server expects another region; set AWS_REGION to {region} ({code})"));
        }
        (_, "RequestTimeTooSkewed") => (Refused, "the clocks of this machine and the server differ; set them"),
        (_, "InvalidObjectState") => (Refused, "the object is archived; restore it from its storage class first"),
        (507, _) | (_, "QuotaExceeded" | "XMinioAdminBucketQuotaExceeded") => {
            (Unavailable, "the bucket is full; free space there, or raise its quota")
        }
        (300..=399, _) => (Refused, "the bucket is elsewhere; check the endpoint and AWS_REGION"),
        (401 | 403, _) => (Refused, "access denied; check the bucket's name, the keys and their permissions"),
        (413, _) | (_, "EntityTooLarge") => (Refused, "the upload is too large; raise the limit of server or proxy"),
        (408 | 409 | 429 | 500.., _) | (_, "RequestTimeout") => {
            (Unavailable, "the server is busy or failing; try again later")
        }
        _ => (Refused, "the server refuses the request; check that the endpoint is an S3 API, and the bucket's name"),
    };
    (kind, if code.is_empty() { format!("{text} (HTTP {status})") } else { format!("{text} ({code})") })
}

/// The content of an XML element, if that is one short word.
fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    let (word, _) = xml.split_once(&format!("<{name}>"))?.1.split_once('<')?;
    ((1..=64).contains(&word.len()) && word.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')).then_some(word)
}
