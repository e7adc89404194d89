//! Request options that differ between S3 providers.

use blockraft_objects::ObjectError;
use object_store::aws::{AmazonS3Builder, Checksum};
use reqwest::Url;

use crate::failure::refused;
use crate::variables::{EnvironmentVariables, header};

pub(crate) struct RequestOptions<'a> {
    is_virtual: bool,
    has_checksum: bool,
    encryption: Option<&'static str>,
    kms_key: Option<&'a str>,
    pub(crate) storage_class: Option<String>,
}

impl<'a> RequestOptions<'a> {
    pub(crate) fn read(variables: &'a EnvironmentVariables) -> Result<Self, ObjectError> {
        let options = Self {
            is_virtual: variables.choice(STYLE, &["path", "virtual"])? == Some("virtual"),
            has_checksum: variables.choice(CHECKSUM, &["none", "sha256"])? == Some("sha256"),
            encryption: variables.choice(ENCRYPTION, &["AES256", "aws:kms", "aws:kms:dsse"])?,
            kms_key: header(KMS_KEY, variables.get(KMS_KEY))?,
            storage_class: header(CLASS, variables.get(CLASS))?.map(str::to_ascii_uppercase),
        };
        if options.kms_key.is_some() && matches!(options.encryption, None | Some("AES256")) {
            return Err(refused(format!("{KMS_KEY} has no effect: remove it, or set {ENCRYPTION}=aws:kms")));
        }
        if matches!(options.storage_class.as_deref(), Some("GLACIER" | "DEEP_ARCHIVE")) {
            return Err(refused(format!("{CLASS} is an archive storage class: choose one with instant retrieval")));
        }
        Ok(options)
    }

    /// The URL that requests to `bucket` begin with.
    pub(crate) fn endpoint(&self, mut server: Url, bucket: &str) -> Result<Url, ObjectError> {
        if self.is_virtual {
            let host = server.domain().map(|domain| format!("{bucket}.{domain}"));
            // Refuse a bucket name that the URL parser changes: it converts host names to lower case, so a name with
            // capitals would address a different bucket.
            if !host.is_some_and(|host| server.set_host(Some(&host)).is_ok() && server.domain() == Some(&host)) {
                return Err(refused(format!(
                    "{STYLE}=virtual needs a host name in AWS_ENDPOINT_URL, and a bucket name in lower case"
                )));
            }
        }
        Ok(server)
    }

    pub(crate) fn apply(&self, mut builder: AmazonS3Builder) -> object_store::Result<AmazonS3Builder> {
        if self.has_checksum {
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }
        for (key, value) in [("server_side_encryption", self.encryption), ("sse_kms_key_id", self.kms_key)] {
            if let Some(value) = value {
                builder = builder.with_config(key.parse()?, value);
            }
        }
        Ok(builder.with_virtual_hosted_style_request(self.is_virtual))
    }
}

pub(crate) const VARIABLES: [&str; 5] = [STYLE, CHECKSUM, ENCRYPTION, KMS_KEY, CLASS];

const STYLE: &str = "AWS_S3_ADDRESSING_STYLE";
const CHECKSUM: &str = "AWS_CHECKSUM_ALGORITHM";
const ENCRYPTION: &str = "AWS_SERVER_SIDE_ENCRYPTION";
const KMS_KEY: &str = "AWS_SSE_KMS_KEY_ID";
const CLASS: &str = "AWS_STORAGE_CLASS";
