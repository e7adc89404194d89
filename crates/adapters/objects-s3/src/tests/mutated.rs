//! Mutated targets, settings and error responses. No request is sent.

use blockraft_test_inputs::check_parser;

use crate::failure::of_response;
use crate::{S3Settings, Target};

#[test]
fn mutated_targets_of_buckets_round_trip() {
    check_parser(&["s3://my-bucket.1/a b/é/", "S3://b\r\n", "file:///srv/a%20b", "./a:b"], |bytes| {
        let Ok(target) = String::from_utf8_lossy(bytes).parse::<Target>() else { return false };
        if target.is_bucket() {
            assert_eq!(target.to_string().parse::<Target>().unwrap(), target);
        }
        true
    });
}

#[test]
fn mutated_variables_give_a_plain_endpoint_and_a_region_that_fits_a_header() {
    let samples = [
        "AWS_ENDPOINT_URL=\"https://s3.example:9000/\"\nAWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=secret\n\
         AWS_SESSION_TOKEN=token\nAWS_REGION=eu-1\nAWS_S3_ADDRESSING_STYLE=path\nAWS_CHECKSUM_ALGORITHM=sha256",
        "AWS_ENDPOINT_URL_S3=http://[::1]:9000\nAWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=secret",
        "AWS_ENDPOINT_URL=https://s3.example\nAWS_CREDENTIAL_SOURCE=web-identity\nAWS_ROLE_ARN=role\n\
         AWS_WEB_IDENTITY_TOKEN_FILE=token\nAWS_ENDPOINT_URL_STS=https://sts.example",
    ];
    check_parser(&samples, |bytes| {
        let text = String::from_utf8_lossy(bytes);
        let variable =
            |name: &str| Some(text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='))?.into());
        let settings = S3Settings::from_variables(variable);
        let Ok(access) = settings.check() else { return false };
        let url = &access.endpoint;
        assert!(url.has_host() && url.username().is_empty() && url.password().or(url.query()).is_none());
        assert!(access.region.bytes().all(|byte| byte.is_ascii_graphic()));
        true
    });
}

#[test]
fn mutated_error_responses_give_a_short_printable_message() {
    let samples = [
        "<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-1</Region></Error>",
        "<?xml version=\"1.0\"?><Error><Code>AccessDenied</Code><Message>No such key</Message></Error>",
    ];
    check_parser(&samples, |bytes| {
        let (_, message) = of_response("read", 400, &String::from_utf8_lossy(bytes));
        assert!(message.len() < 300 && message.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic()));
        !message.ends_with("(HTTP 400)")
    });
}
