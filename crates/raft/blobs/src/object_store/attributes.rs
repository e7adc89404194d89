//! Converts between an object's attributes and a blob's metadata.

use std::collections::BTreeMap;

use object_store::{Attribute, Attributes, Result};

use crate::object_store::unsupported;

pub(super) fn to_metadata(attributes: &Attributes) -> Result<BTreeMap<String, String>> {
    attributes.iter().map(|(attribute, value)| Ok((key_of(attribute)?, value.to_string()))).collect()
}

pub(super) fn from_metadata(metadata: &BTreeMap<String, String>) -> Attributes {
    let attribute = |key: &String| standard_attribute(key).unwrap_or_else(|| Attribute::Metadata(key.clone().into()));
    metadata.iter().map(|(key, value)| (attribute(key), value.clone())).collect()
}

fn key_of(attribute: &Attribute) -> Result<String> {
    let key = match attribute {
        Attribute::Metadata(key) => standard_attribute(key).is_none().then(|| key.to_string()),
        _ => STANDARD.into_iter().find(|(_, standard)| standard == attribute).map(|(key, _)| key.to_owned()),
    };
    key.ok_or_else(|| unsupported(format!("the attribute {attribute:?} is unknown or reserved; use another key")))
}

fn standard_attribute(key: &str) -> Option<Attribute> {
    STANDARD.into_iter().find(|(standard, _)| *standard == key).map(|(_, attribute)| attribute)
}

/// The keys are stored, so they must never change. The colon keeps them apart from custom keys.
const STANDARD: [(&str, Attribute); 6] = [
    (":cache-control", Attribute::CacheControl),
    (":content-disposition", Attribute::ContentDisposition),
    (":content-encoding", Attribute::ContentEncoding),
    (":content-language", Attribute::ContentLanguage),
    (":content-type", Attribute::ContentType),
    (":storage-class", Attribute::StorageClass),
];
