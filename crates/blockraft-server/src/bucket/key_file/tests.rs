//! Tests of the file with the keys.

use std::fs;

use blockraft_objects_s3::S3Settings;

use super::{GROUPS, KEY_FILE, KeyFile, s3_settings};

fn read(text: impl AsRef<[u8]>) -> Result<KeyFile, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, text).unwrap();
    KeyFile::read(file.path())
}

#[test]
fn a_file_works_as_people_write_it() {
    let text = "\u{feff}# keys\r\n\r\nexport AWS_ACCESS_KEY_ID = id # mine\r\n  AWS_SECRET_ACCESS_KEY='$a #b=' # c\r\n\
                AWS_SESSION_TOKEN=t#1==\nAWS_DEFAULT_REGION=\nexport\tAWS_REGION=\"eu-1\"";
    let expected = [
        ("AWS_ACCESS_KEY_ID", "id"),
        ("AWS_SECRET_ACCESS_KEY", "$a #b="),
        ("AWS_SESSION_TOKEN", "t#1=="),
        ("AWS_REGION", "eu-1"),
    ];
    assert_eq!(read(text).unwrap().0, expected.map(|(name, value)| (name, value.to_owned())).into());
}

#[test]
fn a_file_works_as_other_tools_save_it() {
    let text = "aws_region = eu-1\rAWS_CREDENTIAL_EXPIRATION=2030-01-01T00:00:00Z";
    for bytes in
        [text.as_bytes().to_vec(), format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()]
    {
        assert_eq!(read(bytes).unwrap().over("AWS_REGION", |_| None).unwrap(), "eu-1");
    }
}

#[test]
fn a_wrong_line_is_named_and_not_quoted() {
    for line in [
        "s3cret",
        "s3cret=",
        "AWS_SECRET_KEY=s3cret",
        "AWS_SECRET_ACCESS_KEY: s3cret",
        "AWS_SECRET_ACCESS_KEY=\"s3cret",
        "AWS_SECRET_ACCESS_KEY='s3cret' s3cret",
        "AWS_SECRET_ACCESS_KEY=$s3cret",
        "AWS_ACCESS_KEY_ID=s3cret",
        "export AWS_REGION=s3cret AWS_SECRET_ACCESS_KEY=s3cret",
    ] {
        let error = read(format!("AWS_ACCESS_KEY_ID=s3cret\n\n{line}\n")).err().expect(line);
        assert!(error.contains("line 3 ") && !error.contains("s3cret"), "{error}");
    }
    assert!(read(b"AWS_REGION=\xe9").err().unwrap().contains("UTF-8"));
    assert!(read("\n".repeat(100_000)).err().unwrap().contains("too long"));
}

#[test]
fn variables_that_belong_together_come_from_one_place() {
    let file = read("AWS_ENDPOINT_URL=file\nAWS_ACCESS_KEY_ID=file\nAWS_REGION=").unwrap();
    let value = |name| file.over(name, |_| Some("environment".to_owned()));
    assert_eq!(["AWS_ENDPOINT_URL_S3", "AWS_SESSION_TOKEN"].map(value), [None, None]);
    assert_eq!(["AWS_ENDPOINT_URL", "AWS_REGION"].map(|name| value(name).unwrap()), ["file", "environment"]);
    drop(S3Settings::from_variables(|name| {
        assert!(GROUPS.iter().any(|group| group.contains(&name)), "{name}");
        None
    }));
}

#[test]
fn the_file_of_the_data_directory_comes_first_with_a_warning_and_is_the_base_of_paths() {
    let named = tempfile::tempdir().unwrap();
    let data_dir = named.path().join("node-1");
    fs::create_dir(&data_dir).unwrap();
    for dir in [named.path(), &data_dir] {
        fs::write(dir.join(KEY_FILE), "AWS_CA_BUNDLE=s3.pem").unwrap();
        let (path, warning) = KeyFile::find(&data_dir, |_| None);
        assert_eq!(warning.map(|said| said.matches(KEY_FILE).count()), (dir == data_dir).then_some(2));
        let file = KeyFile::read(&path).unwrap();
        assert_eq!(file.over("AWS_CA_BUNDLE", |_| None).as_deref(), dir.join("s3.pem").to_str());
    }
}

#[test]
fn a_variable_names_a_file_outside_the_volume_which_comes_first_once_it_exists() {
    let volume = tempfile::tempdir().unwrap();
    let etc = tempfile::tempdir().unwrap();
    let inside = volume.path().join(KEY_FILE);
    let outside = etc.path().join(KEY_FILE);
    let find = || KeyFile::find(volume.path(), |_| Some(outside.display().to_string()));
    assert_eq!(find(), (outside.clone(), None));
    fs::write(&inside, "").unwrap();
    assert_eq!(find(), (inside, None));
    fs::write(&outside, "").unwrap();
    assert!(matches!(find(), (used, Some(_)) if used == outside));
}

#[test]
fn a_role_in_the_file_hides_the_keys_of_the_environment_and_takes_its_token() {
    let file = read("AWS_CREDENTIAL_SOURCE=web-identity").unwrap();
    let is_set = |name| file.over(name, |_| Some("environment".to_owned())).is_some();
    assert_eq!(["AWS_ACCESS_KEY_ID", "AWS_WEB_IDENTITY_TOKEN_FILE"].map(is_set), [false, true]);
}

#[test]
fn a_file_that_a_command_names_must_exist() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join(KEY_FILE);
    assert!(s3_settings(&file).unwrap_err().to_string().contains(KEY_FILE));
    fs::write(&file, "AWS_REGION=eu-1").unwrap();
    assert!(format!("{:?}", s3_settings(&file).unwrap()).contains("eu-1"));
}
