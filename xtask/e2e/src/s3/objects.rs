//! The objects of a bucket, through `curl`: a witness without any code of the product.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use xtask::{apt, process};

use crate::s3::server::{BUCKET, KEY, REGION, SECRET};

/// The bucket of the server at an address. Keys need no escapes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Objects(pub(crate) SocketAddr);

/// The objects by key.
pub(crate) type Listing = BTreeMap<String, Object>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Object {
    pub(crate) bytes: u64,
    /// The tag and the time of the last write.
    version: [String; 2],
}

impl Objects {
    /// All objects below `prefix`.
    pub(crate) fn list(self, prefix: &str) -> Result<Listing> {
        let mut listing = Listing::new();
        loop {
            // Older releases of curl sign the query as written, so the names are sorted.
            let after = listing.keys().next_back().map(|key| format!("&start-after={key}")).unwrap_or_default();
            let query = format!("?list-type=2&prefix={prefix}/{after}").replace('/', "%2F");
            let page = process::capture(&mut self.request(&query))?;
            listing.extend(parse(&page).with_context(|| format!("can't understand the listing {page}"))?);
            if element(&page, "IsTruncated") != Some("true") {
                return Ok(listing);
            }
        }
    }

    pub(crate) fn upload(self, key: &str, file: &Path) -> Result<()> {
        process::capture(self.request(&format!("/{key}")).arg("--upload-file").arg(file)).map(drop)
    }

    pub(crate) fn delete(self, key: &str) -> Result<()> {
        process::capture(self.request(&format!("/{key}")).args(["--request", "DELETE"])).map(drop)
    }

    /// A command that writes the object to standard output.
    pub(crate) fn download(self, key: &str) -> Command {
        self.request(&format!("/{key}"))
    }

    fn request(self, rest: &str) -> Command {
        let mut curl = curl(&format!("http://{}/{BUCKET}{rest}", self.0));
        curl.args(["--aws-sigv4", &format!("aws:amz:{REGION}:s3"), "--user", &format!("{KEY}:{SECRET}")]);
        curl.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
        curl
    }
}

/// Finds or installs `curl`.
pub(crate) fn ensure_curl() -> Result<()> {
    ensure!(process::exists("curl") || apt::install_as_root("curl"), "curl is needed to look into the bucket");
    Ok(())
}

/// A request without the caller's settings and proxies.
pub(crate) fn curl(url: &str) -> Command {
    let mut curl = Command::new("curl");
    curl.args(["--disable", "--silent", "--show-error", "--fail", "--noproxy", "*", "--max-time", "1800", url]);
    curl
}

fn parse(page: &str) -> Option<Listing> {
    element(page, "IsTruncated")?;
    let object = |text| {
        let version = [element(text, "ETag")?, element(text, "LastModified")?].map(str::to_owned);
        Some((element(text, "Key")?.to_owned(), Object { bytes: element(text, "Size")?.parse().ok()?, version }))
    };
    page.split("<Contents>").skip(1).map(object).collect()
}

fn element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0)
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn a_listing_shows_a_rewritten_object_and_other_text_is_no_listing() {
        let page = "<IsTruncated>false</IsTruncated><Contents><Key>a/b</Key><LastModified>1</LastModified>\
                    <ETag>e</ETag><Size>7</Size></Contents>";
        assert_eq!(parse(page).unwrap()["a/b"].bytes, 7);
        assert_ne!(parse(page), parse(&page.replace(">1<", ">2<")));
        assert_eq!(parse("<Error></Error>"), None);
    }
}
