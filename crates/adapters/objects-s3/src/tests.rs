//! Targets, settings, local directories and messages. `cargo xtask s3` tests buckets against a real server.

mod mock;
mod mutated;
mod requests;
mod responses;
mod roles;

use std::ffi::OsStr;
use std::io::{BufRead, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::{fs, io};

use blockraft_objects::{ErrorKind, ObjectError, suite};
use futures::StreamExt;

use crate::failure::{ServerInfo, StoreLocation, of_response};
use crate::settings::{CredentialSource, S3Settings};
use crate::target::Target;

#[test]
fn a_target_is_shown_as_a_text_that_names_it() {
    for (text, shown) in [
        ("backups", "backups"),
        ("./12:00", "./12:00"),
        ("file:///a%20b", "/a b"),
        ("s3://b/", "s3://b"),
        ("S3://b/p/q/\r", "s3://b/p/q"),
    ] {
        let target: Target = text.parse().unwrap();
        assert_eq!(target.to_string(), shown);
        assert_eq!(target, shown.parse().unwrap());
        assert_eq!(target.is_bucket(), shown.starts_with("s3"));
    }
}

#[test]
fn a_typo_is_not_taken_for_a_directory() {
    for (texts, advice) in [
        (
            &["", "s3:/x", "s3:x", "s3//x", "s3://", "s3:///p", "s3://../p", "gs://b", "host:/x"][..],
            "s3://bucket/prefix",
        ),
        (&["https://host/b", "s3://host:9000/b", "s3://id:hush@b", "s3://b/p?region=x"], "AWS_ENDPOINT_URL"),
        (&["s3://b//p", "s3://b/../p"], "the prefix"),
        (&["file://", "file:x", "file://x/y", "file:///x#y"], "file:///"),
    ] {
        for text in texts {
            is_refused(text.parse::<Target>(), advice);
        }
    }
}

#[test]
fn incomplete_or_malformed_settings_give_no_access() {
    assert!(settings(&[]).check().is_ok());
    for (name, value) in [
        ("AWS_ENDPOINT_URL", ""),
        ("AWS_ENDPOINT_URL", "localhost:9000"),
        ("AWS_ENDPOINT_URL", "http://id:hush@localhost"),
        ("AWS_ENDPOINT_URL", "http://localhost?hush"),
        ("AWS_ACCESS_KEY_ID", " \r"),
        ("AWS_ACCESS_KEY_ID", "a\nb"),
        ("AWS_SECRET_ACCESS_KEY", ""),
        ("AWS_SESSION_TOKEN", "hush\nhush"),
        ("AWS_REGION", "eu west"),
        ("AWS_CREDENTIAL_SOURCE", "hush"),
        ("AWS_S3_ADDRESSING_STYLE", "hush"),
        ("AWS_CHECKSUM_ALGORITHM", "md5"),
        ("AWS_SERVER_SIDE_ENCRYPTION", "yes"),
        ("AWS_SSE_KMS_KEY_ID", "hush"),
        ("AWS_STORAGE_CLASS", "glacier"),
    ] {
        let settings = settings(&[(name, value)]);
        is_refused(settings.check(), name);
        assert!(!format!("{settings:?}").contains("hush"));
    }
    is_refused(S3Settings::new().check(), "AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY");
}

#[test]
fn the_more_specific_setting_wins() {
    assert_eq!(settings(&[("AWS_DEFAULT_REGION", "b")]).check().unwrap().region, "b");
    let both =
        settings(&[("AWS_ENDPOINT_URL_S3", "http://localhost:2"), ("AWS_REGION", " a\r"), ("AWS_DEFAULT_REGION", "b")]);
    let access = both.check().unwrap();
    assert_eq!((access.endpoint.port(), access.region), (Some(2), "a"));
    assert_eq!(both.endpoint("http://localhost:3".into()).check().unwrap().endpoint.port(), Some(3));
}

#[test]
fn a_foreign_key_that_fails_a_listing_is_named() {
    let site = StoreLocation::Bucket { url: "s3://b".into(), server: ServerInfo::new("http://localhost".into()) };
    for key in ["packs//a", "packs/Icon\r", "packs/../a"] {
        let error = object_store::Error::from(object_store::path::Path::parse(key).unwrap_err());
        let said = site.explain("list", "packs", &error).to_string();
        assert!(said.contains(&format!("{key:?}")) && said.contains("rename or delete"), "{said}");
    }
}

#[test]
fn a_self_signed_certificate_of_a_ca_gives_advice() {
    use object_store::client::{HttpError, HttpErrorKind};
    let site = StoreLocation::Bucket { url: "s3://b".into(), server: ServerInfo::new("https://localhost".into()) };
    for (why, advice) in [("CaUsedAsEndEntity", "CA:FALSE"), ("UnknownIssuer", "AWS_CA_BUNDLE")] {
        let cause = io::Error::other(format!("invalid peer certificate: {why}"));
        is_refused::<()>(Err(site.explain("list", "", &HttpError::new(HttpErrorKind::Connect, cause))), advice);
    }
}

#[test]
fn a_ca_bundle_needs_certificates() {
    let empty = tempfile::NamedTempFile::new().unwrap();
    for file in [empty.path().to_owned(), empty.path().join("missing")] {
        let settings = settings(&[("AWS_ENDPOINT_URL", "https://localhost")]).ca_bundle(file);
        is_refused("s3://b".parse::<Target>().unwrap().open(&settings), "AWS_CA_BUNDLE");
    }
}

#[tokio::test]
async fn a_directory_passes_the_suite_and_is_private() {
    let parent = tempfile::tempdir().unwrap();
    let root = parent.path().join("ä %41 #1");
    suite::run(&*target(&root).create(&S3Settings::new()).unwrap()).await.unwrap();
    for dir in [root.join("a/b"), root] {
        assert_eq!(fs::metadata(dir).unwrap().permissions().mode() & 0o077, 0);
    }
}

#[tokio::test]
async fn a_missing_directory_is_not_an_empty_store() {
    let parent = tempfile::tempdir().unwrap();
    let none = S3Settings::new();
    let root = parent.path().join("root");
    is_refused(target(&root).open(&none), "doesn't exist");
    is_refused(target(&root.join("below")).create(&none), "parent directory");
    let store = target(&root).create(&none).unwrap();
    fs::remove_dir(&root).unwrap();
    is_refused(store.put("x", "1".into()).await, "doesn't exist");
    is_refused(store.get("x", 0..1).await, "doesn't exist");
    is_refused(store.list("").next().await.unwrap(), "doesn't exist");
    is_refused(store.delete("x").await, "doesn't exist");
    fs::write(&root, "").unwrap();
    is_refused(target(&root).create(&none), "names a file");
}

#[tokio::test]
async fn only_staging_files_below_the_directory_are_removed() {
    let root = tempfile::tempdir().unwrap();
    let store = target(root.path()).open(&S3Settings::new()).unwrap();
    fs::create_dir_all(root.path().join("a/b")).unwrap();
    let files = ["a/b/x#1", "a/x#12", "a/x", "a/x#y", "x#1"].map(|name| root.path().join(name));
    for file in &files {
        fs::write(file, "1").unwrap();
    }
    assert_eq!(store.list("").count().await, 2);
    store.remove_unfinished_of("a", |key| key == "a/y").await.unwrap();
    assert!(files.iter().all(|file| file.exists()));
    store.remove_unfinished_of("a", |key| key == "a/x").await.unwrap();
    assert_eq!(files.each_ref().map(|file| file.exists()), [true, false, true, true, true]);
    store.remove_unfinished("a").await.unwrap();
    assert_eq!(files.map(|file| file.exists()), [false, false, true, true, true]);
}

#[tokio::test]
async fn odd_names_and_links_stop_no_listing() {
    let root = tempfile::tempdir().unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    let store = target(root.path()).open(&S3Settings::new()).unwrap();
    let dir = root.path().join("a");
    store.put("a/x", "1".into()).await.unwrap();
    for name in [&b"caf\xe9"[..], b"Icon\r", b"a\tb"] {
        fs::write(dir.join(OsStr::from_bytes(name)), "").unwrap();
    }
    symlink("..", dir.join("up")).unwrap();
    symlink("circle", dir.join("circle")).unwrap();
    symlink(elsewhere.path(), dir.join("moved")).unwrap();
    symlink(&dir, elsewhere.path().join("back")).unwrap();
    fs::write(elsewhere.path().join("y"), "").unwrap();
    for listed in ["", "a"] {
        let mut keys: Vec<_> = store.list(listed).map(|object| object.unwrap().key).collect().await;
        keys.sort();
        assert_eq!(keys, ["a/circle", "a/moved/y", "a/x"]);
    }
}

#[tokio::test]
async fn no_key_leaves_the_directory() {
    let parent = tempfile::tempdir().unwrap();
    let store = target(&parent.path().join("root")).create(&S3Settings::new()).unwrap();
    for key in ["../x/y", parent.path().join("x/y").to_str().unwrap(), "x/", "x//y", "x#1"] {
        is_refused(store.put(key, "1".into()).await, "invalid key");
        is_refused(store.delete(key).await, "invalid key");
        is_refused(store.remove_unfinished(key).await, "invalid key");
    }
    assert!(!parent.path().join("x").exists());
}

#[test]
fn failures_of_disks_give_advice() {
    for (kind, advice) in [
        (io::ErrorKind::StorageFull, "free space"),
        (io::ErrorKind::QuotaExceeded, "free space"),
        (io::ErrorKind::ReadOnlyFilesystem, "mount it for writing"),
        (io::ErrorKind::PermissionDenied, "owner and mode"),
    ] {
        let error = object_store::Error::Generic { store: "", source: Box::new(io::Error::from(kind)) };
        assert!(StoreLocation::Directory("root".into()).explain("write", "x", &error).to_string().contains(advice));
    }
}

#[test]
fn a_directory_that_cannot_be_examined_is_not_called_absent() {
    let parent = tempfile::tempdir().unwrap();
    let root = parent.path().join("loop");
    symlink(&root, &root).unwrap();
    let error = StoreLocation::Directory(root).explain("read", "x", &io::Error::from(io::ErrorKind::NotFound));
    assert_eq!(error.kind(), ErrorKind::Unavailable, "{error}");
}

#[test]
fn only_a_denied_read_may_mean_a_missing_object() {
    let hints = |verb| of_response(verb, 403, "<Code>AccessDenied</Code>").1.contains("s3:ListBucket");
    assert_eq!(["read", "write"].map(hints), [true, false]);
}

#[test]
fn responses_of_servers_give_advice_and_no_secret() {
    for (status, code, kind, advice) in [
        (404, "NoSuchKey", ErrorKind::NotFound, "missing"),
        (404, "NoSuchBucket", ErrorKind::Refused, "create it"),
        (404, "", ErrorKind::Refused, "endpoint"),
        (301, "", ErrorKind::Refused, "AWS_REGION"),
        (400, "AuthorizationHeaderMalformed", ErrorKind::Refused, "AWS_REGION to eu-1"),
        (400, "ExpiredToken", ErrorKind::Refused, "AWS_SESSION_TOKEN"),
        (400, "InvalidRequest</Code><Message>Content-MD5", ErrorKind::Refused, "AWS_CHECKSUM_ALGORITHM=sha256"),
        (501, "NotImplemented", ErrorKind::Refused, "without AWS_CHECKSUM_ALGORITHM"),
        (403, "SecondLevelDomainForbidden", ErrorKind::Refused, "AWS_S3_ADDRESSING_STYLE"),
        (400, "KMS.NotFoundException", ErrorKind::Refused, "AWS_SSE_KMS_KEY_ID"),
        (404, "kms:KeyNotFound", ErrorKind::Refused, "AWS_SSE_KMS_KEY_ID"),
        (503, "SlowDown", ErrorKind::Unavailable, "later"),
    ] {
        let (found, text) =
            of_response("write", status, &format!("<Code>{code}</Code><Token>hush</Token><Region>eu-1</Region>"));
        assert!(found == kind && text.contains(advice) && !text.contains("hush"), "{found:?}: {text}");
    }
}

#[test]
fn quotes_around_a_variable_are_dropped() {
    let settings = settings(&[("AWS_SECRET_ACCESS_KEY", "\"hush\"\r")]);
    assert!(matches!(settings.check().unwrap().identity, CredentialSource::Keys(keys) if keys.secret_key == "hush"));
}

#[tokio::test]
async fn a_bucket_inside_the_endpoint_is_named() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}/b", listener.local_addr().unwrap());
    let server = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        assert!(io::BufReader::new(&stream).lines().any(|line| line.unwrap().is_empty()));
        stream.write_all(b"HTTP/1.1 404 Not Found\r\nConnection: close\r\n\r\n<Code>NoSuchKey</Code>").unwrap();
    });
    let store = "s3://b".parse::<Target>().unwrap().open(&settings(&[("AWS_ENDPOINT_URL", &endpoint)])).unwrap();
    is_refused(store.list("").next().await.unwrap(), "AWS_ENDPOINT_URL");
    server.join().unwrap();
}

fn settings(changes: &[(&str, &str)]) -> S3Settings {
    let usual =
        [("AWS_ENDPOINT_URL", "http://localhost"), ("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "hush")];
    S3Settings::from_variables(|name| {
        changes.iter().chain(&usual).find(|set| set.0 == name).map(|set| set.1.to_owned())
    })
}

fn target(dir: &Path) -> Target {
    dir.to_str().unwrap().parse().unwrap()
}

#[track_caller]
fn is_refused<T>(result: Result<T, ObjectError>, advice: &str) {
    let error = result.map(drop).unwrap_err();
    let text = error.to_string();
    assert!(error.kind() == ErrorKind::Refused && text.contains(advice) && !text.contains("hush"), "{error:?}");
}
