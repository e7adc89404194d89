//! Converts S3 server and disk errors into short messages that tell the user what to do.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{io, iter};

use blockraft_objects::ErrorKind::{self, NotFound, Refused, Unavailable};
use blockraft_objects::ObjectError;
use object_store::RetryError;
use object_store::client::{HttpError, HttpErrorKind};
use object_store::path::Error as PathError;

/// The directory or bucket of an object store, for use in error messages.
#[derive(Clone, Debug)]
pub(crate) enum StoreLocation {
    Directory(PathBuf),
    Bucket { url: String, server: ServerInfo },
}

impl StoreLocation {
    pub(crate) fn name(&self, key: &str) -> String {
        let root = match self {
            Self::Directory(root) => root.display().to_string(),
            Self::Bucket { url, .. } => url.clone(),
        };
        if key.is_empty() { root } else { format!("{root}/{key}") }
    }

    pub(crate) fn explain(&self, verb: &str, key: &str, error: &(dyn Error + 'static)) -> ObjectError {
        let say = |text: &str| format!("can't {verb} {}: {text}", self.name(key));
        let (kind, text) = match (self, cause::<ObjectError>(error)) {
            (_, Some(known)) if known.is_outage() => return ObjectError::outage(say(&known.to_string())),
            (_, Some(known)) => (known.kind(), known.to_string()),
            (Self::Directory(root), None) => of_disk(root, error),
            (Self::Bucket { server: server @ ServerInfo { endpoint, .. }, .. }, None) => {
                match of_server(endpoint, verb, error) {
                    // A listing that fails with "not found" means that the server treated the bucket's name as an
                    // object key. That happens if the endpoint's URL already includes a bucket.
                    (NotFound, _) if verb == "list" => {
                        (Refused, format!("the endpoint {endpoint} names a bucket; leave that out of AWS_ENDPOINT_URL"))
                    }
                    (Refused, _) if server.has_expired_role(error) => {
                        let text = "the role's credentials expired; if this persists, check the clock (ExpiredToken)";
                        return ObjectError::outage(say(text));
                    }
                    (Unavailable, text) if server.is_out(error) => return ObjectError::outage(say(&text)),
                    other => other,
                }
            }
        };
        ObjectError::new(kind, say(&text))
    }
}

/// Information about an S3 endpoint or a credentials endpoint, used to classify and describe its errors.
#[derive(Clone, Debug)]
pub(crate) struct ServerInfo {
    endpoint: String,
    has_responded: Arc<AtomicBool>,
    /// Whether requests are signed with the credentials of a role.
    pub(crate) uses_role: bool,
}

impl ServerInfo {
    pub(crate) fn new(endpoint: String) -> Self {
        Self { endpoint, has_responded: Arc::default(), uses_role: false }
    }

    pub(crate) fn note_response(&self) {
        self.has_responded.store(true, Ordering::Relaxed);
    }

    /// Describes a failed request for a role's credentials. Quotes only the status and error code, because the response
    /// may contain keys.
    pub(crate) fn explain_role(&self, error: &(dyn Error + 'static)) -> ObjectError {
        let advice = "check the role, its token, and the variables for AWS_CREDENTIAL_SOURCE";
        let say = |why: &str| format!("no keys from {} ({why}); {advice}", self.endpoint);
        let error_response = cause::<RetryError>(error)
            .and_then(|error_response| Some((error_response.status()?, error_response.body())));
        let why = match (error_response, cause::<HttpError>(error).map(HttpError::kind)) {
            (Some((status, body)), _) => {
                body.and_then(|body| element(body, "Code")).map_or_else(|| format!("HTTP {status}"), str::to_owned)
            }
            (None, Some(HttpErrorKind::InvalidRequest)) => {
                return refused(say("the token contains a line break or an invalid character"));
            }
            (None, None | Some(HttpErrorKind::Decode)) if !root_cause(error).starts_with("Failed to read") => {
                return refused(say("the response has an unexpected format"));
            }
            (None, _) => root_cause(error),
        };
        let is_busy = matches!(why.as_str(), "Throttling" | "IDPCommunicationError");
        if is_busy || self.is_out(error) { ObjectError::outage(say(&why)) } else { refused(say(&why)) }
    }

    /// Whether the request failed because the role's temporary credentials had expired. That is transient:
    /// `object_store` reuses the first attempt's credentials for its retries, but a new request gets fresh ones.
    fn has_expired_role(&self, error: &(dyn Error + 'static)) -> bool {
        let code = cause::<RetryError>(error).and_then(|response| element(response.body()?, "Code"));
        self.uses_role && code == Some("ExpiredToken")
    }

    /// Whether an error indicates a temporary outage. A connection error counts only if the server has responded
    /// before; otherwise its address is more likely mistyped.
    fn is_out(&self, error: &(dyn Error + 'static)) -> bool {
        match cause::<RetryError>(error).and_then(RetryError::status) {
            Some(status) => matches!(status.as_u16(), 408 | 409 | 429 | 500 | 502..=504 | 520..),
            None => cause::<HttpError>(error).is_some() && self.has_responded.load(Ordering::Relaxed),
        }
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
        Some(Io::NotFound) => match root.metadata() {
            Ok(found) if found.is_dir() => (NotFound, "the file is missing"),
            Err(error) if error.kind() != Io::NotFound => return of_disk(root, &error),
            _ => (Refused, "the directory doesn't exist; check the path, and that the disk is mounted"),
        },
        Some(Io::NotADirectory) => (Refused, "the path names a file, not a directory; choose another path"),
        Some(Io::StorageFull | Io::QuotaExceeded) => (Unavailable, "the disk or quota is full; free space there"),
        Some(Io::ReadOnlyFilesystem) => (Refused, "the disk is read-only; mount it for writing, or choose another"),
        Some(Io::PermissionDenied) => (Refused, "permission denied; check the directory's owner and mode"),
        _ => return (Unavailable, format!("{}; check the directory and its disk", root_cause(error))),
    };
    (kind, text.to_owned())
}

fn of_server(endpoint: &str, verb: &str, error: &(dyn Error + 'static)) -> (ErrorKind, String) {
    // `object_store` drops a whole page of a listing if it contains an invalid key. Report that as `Unavailable`:
    // callers may skip a `Refused` error, and would then miss the page's other keys.
    if let Some(PathError::EmptySegment { path } | PathError::BadSegment { path, .. }) = cause(error) {
        let advice = "rename or delete that object with another S3 client, or use a prefix without it";
        return (Unavailable, format!("the key {path:?} has `//`, `.`, `..` or a control character; {advice}"));
    }
    if let Some(error_response) = cause::<RetryError>(error)
        && cause::<HttpError>(error).is_none()
    {
        // If the error has no status, assume 301: `object_store` drops the status of a redirect that has no location.
        return of_response(
            verb,
            error_response.status().map_or(301, |status| status.as_u16()),
            error_response.body().unwrap_or_default(),
        );
    }
    let why = root_cause(error);
    if why.contains("non-partial") {
        (Unavailable, format!("{endpoint} ignores the Range header; check the endpoint and any proxy"))
    } else if why.contains("ETag") {
        (Unavailable, format!("{endpoint} sends no ETag header; check the endpoint and any proxy"))
    } else if cause::<HttpError>(error).is_none() {
        (Unavailable, format!("{endpoint} doesn't respond like an S3 server; check the endpoint and its port"))
    } else if why.contains("CaUsedAsEndEntity") {
        let advice =
            "make it with `-addext basicConstraints=critical,CA:FALSE` and a subjectAltName, or have a CA sign one";
        (Refused, format!("the certificate of {endpoint} is marked as a CA's, as by `openssl req -x509`; {advice}"))
    } else if why.contains("certificate") {
        (Refused, format!("{endpoint} isn't trusted ({why}); check the host name, or name its CA in AWS_CA_BUNDLE"))
    } else {
        (Unavailable, format!("no answer from {endpoint} ({why}); check the endpoint, and that the server runs"))
    }
}

/// Maps an S3 error response to an error kind and a message. The message quotes only the error code and the region,
/// because the rest of a response may repeat keys and tokens.
pub(crate) fn of_response(verb: &str, status: u16, body: &str) -> (ErrorKind, String) {
    let code = element(body, "Code").unwrap_or_default();
    // Some servers, such as Garage, use one error code for several causes and distinguish them only in the message. Map
    // those to specific codes.
    let meant = match code {
        "AccessDenied" if body.contains("No such key") => "InvalidAccessKeyId",
        "AccessDenied" if body.contains("Invalid signature") => "SignatureDoesNotMatch",
        "AccessDenied" if body.contains("quota is reached") => "QuotaExceeded",
        "InvalidRequest" if body.contains("Content-MD5") => "MissingContentMD5",
        "InvalidArgument" | "InvalidRequest" if body.contains("x-amz-checksum") => "NotImplemented",
        code if code.to_ascii_uppercase().starts_with("KMS") && status < 500 => "KMS",
        code => code,
    };
    let (kind, text) = match (status, meant) {
        (_, "NoSuchKey") => (NotFound, "the object is missing"),
        (_, "NoSuchBucket" | "InvalidBucketName") => {
            (Refused, "the bucket doesn't exist; check the bucket's name, or create it")
        }
        (_, "InvalidAccessKeyId") => (Refused, "the server doesn't know the access key; check AWS_ACCESS_KEY_ID"),
        (_, "SignatureDoesNotMatch") => (Refused, "the secret doesn't match the key; check AWS_SECRET_ACCESS_KEY"),
        (_, "ExpiredToken" | "InvalidToken" | "InvalidTokenId") => {
            (Refused, "the session token is wrong or expired; renew the keys and AWS_SESSION_TOKEN")
        }
        (_, "AuthorizationHeaderMalformed" | "InvalidRegion") => {
            let region = element(body, "Region").unwrap_or("the bucket's region");
            return (Refused, format!("the server expects another region; set AWS_REGION to {region} ({code})"));
        }
        (_, "RequestTimeTooSkewed") => (Refused, "this machine's clock and the server's differ; correct them"),
        (_, "InvalidObjectState") => (Refused, "the object is archived; restore it from its storage class first"),
        (_, "MissingContentMD5") => {
            (Refused, "the bucket demands a checksum, as under Object Lock; set AWS_CHECKSUM_ALGORITHM=sha256")
        }
        (_, "SecondLevelDomainForbidden" | "PathStyleDomainForbidden") => {
            (Refused, "the server wants the bucket in the host name; set AWS_S3_ADDRESSING_STYLE=virtual")
        }
        (_, "InvalidStorageClass") => (Refused, "unknown storage class; check AWS_STORAGE_CLASS"),
        (_, "KMS") => (Refused, "the key for encryption can't be used; check AWS_SSE_KMS_KEY_ID and its permissions"),
        (_, "NotImplemented") => {
            (Refused, "the server lacks a feature; try without AWS_CHECKSUM_ALGORITHM and AWS_SERVER_SIDE_ENCRYPTION")
        }
        (507, _) | (_, "QuotaExceeded" | "XMinioAdminBucketQuotaExceeded") => {
            (Unavailable, "the bucket is full; free space there, or raise its quota")
        }
        (300..=399, _) => (Refused, "the server redirects the request; check the endpoint and AWS_REGION"),
        (401 | 403, _) if verb == "read" => (
            Refused,
            "access denied; check the bucket's name, the keys and their permissions; without s3:ListBucket on the whole \
             bucket, a missing object is denied too",
        ),
        (401 | 403, _) => (Refused, "access denied; check the bucket's name, the keys and their permissions"),
        (413, _) | (_, "EntityTooLarge") => (Refused, "the upload is too large; raise the limit of server or proxy"),
        (408 | 409 | 429 | 500.., _) => (Unavailable, "the server is busy or failing; try again later"),
        _ => (Refused, "the server refuses the request; check that the endpoint is an S3 API, and the bucket's name"),
    };
    (kind, if code.is_empty() { format!("{text} (HTTP {status})") } else { format!("{text} ({code})") })
}

/// Returns the text of the first XML element `name`, if it is a single word of at most 64 characters.
pub(crate) fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    let (word, _) = xml.split_once(&format!("<{name}>"))?.1.split_once('<')?;
    ((1..=64).contains(&word.len()) && word.chars().all(|c| c.is_ascii_alphanumeric() || "-.:".contains(c)))
        .then_some(word)
}
