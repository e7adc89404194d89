//! Roles. Every address is that of a mock, and incomplete settings are never opened.

use blockraft_objects::ErrorKind;
use object_store::client::{HttpErrorKind, HttpRequest, HttpRequestBody, HttpService};

use crate::connection::{ProxyMode, S3HttpClients};
use crate::failure::ServerInfo;
use crate::tests::mock::{Mock, open};

#[tokio::test]
async fn a_role_needs_all_its_variables_and_renews_keys_that_expire() {
    let bucket = Mock::new().await;
    let service = Mock::new().await;
    let token = tempfile::NamedTempFile::new().unwrap();
    let url = service.url();
    let file = token.path().to_str().unwrap();
    std::fs::write(file, "proof").unwrap();
    let web = [("AWS_ENDPOINT_URL_STS", &*url), ("AWS_ROLE_ARN", "arn"), ("AWS_WEB_IDENTITY_TOKEN_FILE", file)];
    for (source, variables, responses, asked) in [
        ("web-identity", &web[..], &[XML][..], "WebIdentityToken=proof"),
        ("container", &[("AWS_CONTAINER_CREDENTIALS_FULL_URI", &*url)], &[JSON], "GET / "),
        ("instance", &[("AWS_EC2_METADATA_SERVICE_ENDPOINT", &*url)], &["t", "r", JSON], "PUT /latest/api/token"),
    ] {
        let variables = [variables, &[("AWS_CREDENTIAL_SOURCE", source)]].concat();
        for &(name, _) in &variables {
            let incomplete = bucket.settings(&[&[(name, "")], &variables[..]].concat());
            assert!(incomplete.check().is_err_and(|error| error.to_string().contains(name)), "{name}");
        }
        assert!(bucket.settings(&variables).keys("id", "hush").check().is_err());
        let store = open(&bucket.settings(&variables));
        for year in ["2001", "2200"] {
            let mut heads = String::new();
            let (put, ()) = tokio::join!(bucket.put(&*store, 1), async {
                for response in responses {
                    heads += &service.respond("200 OK", &response.replace("YEAR", year)).await;
                }
            });
            assert!(heads.contains(asked) && !heads.contains("authorization"), "{heads}");
            assert!(put.contains(&format!("Credential=id{year}/")) && put.contains("token: session"), "{put}");
        }
        assert!(bucket.put(&*store, 1).await.contains("Credential=id2200/"));
    }
}

#[tokio::test]
async fn a_failure_of_a_role_is_no_response_of_the_bucket_and_shows_no_secret() {
    let bucket = Mock::new().await;
    let service = Mock::new().await;
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token, "hush").unwrap();
    let store = open(&bucket.settings(&[
        ("AWS_CREDENTIAL_SOURCE", "container"),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &format!("{}/hush", service.url())),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token.path().to_str().unwrap()),
    ]));
    for (status, body) in [("404 No", "<Code>NoSuchKey</Code>hush"), ("200 OK", "\"hush\"")] {
        let (got, head) = tokio::join!(store.get("x", 0..1), service.respond(status, body));
        let (kind, text) = got.map_err(|error| (error.kind(), error.to_string())).unwrap_err();
        assert!(kind == ErrorKind::Refused && text.contains(&service.url()) && !text.contains("hush"), "{text}");
        assert!(head.contains("authorization: hush"));
    }
}

#[tokio::test]
async fn an_expired_token_is_an_outage_only_under_a_role() {
    let bucket = Mock::new().await;
    let service = Mock::new().await;
    let url = service.url();
    let role = [("AWS_CREDENTIAL_SOURCE", "container"), ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &url)];
    let with_role = open(&bucket.settings(&role));
    let with_keys = bucket.store();
    let keys = JSON.replace("YEAR", "2200");
    let expired = || bucket.respond("400 Bad", "<Code>ExpiredToken</Code>");
    assert!(
        tokio::join!(with_role.delete("x"), service.respond("200 OK", &keys), expired()).0.unwrap_err().is_outage()
    );
    assert!(!tokio::join!(with_keys.delete("x"), expired()).0.unwrap_err().is_outage());
}

#[tokio::test]
async fn a_connection_reaches_only_its_own_server() {
    let own = Mock::new().await;
    let other = Mock::new().await;
    let connection =
        S3HttpClients::new(&own.url().parse().unwrap(), ProxyMode::Direct, None, ServerInfo::new(own.url())).unwrap();
    let call = |mock: &Mock| {
        let mut request = HttpRequest::new(HttpRequestBody::empty());
        *request.uri_mut() = mock.url().parse().unwrap();
        connection.call(request)
    };
    assert_eq!(call(&other).await.unwrap_err().kind(), HttpErrorKind::InvalidRequest);
    tokio::join!(call(&own), own.respond("200 OK", "")).0.unwrap();
}

const JSON: &str =
    r#"{"AccessKeyId":"idYEAR","SecretAccessKey":"hush","Token":"session","Expiration":"YEAR-01-01T00:00:00Z"}"#;

const XML: &str = "<R><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>idYEAR</AccessKeyId>\
    <SecretAccessKey>hush</SecretAccessKey><SessionToken>session</SessionToken>\
    <Expiration>YEAR-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult></R>";
