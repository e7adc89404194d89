//! New values for an existing pin.

use blockraft_types::frames::bounded;
use serde::{Deserialize, Deserializer, Serialize};

use crate::client::pin_options::{NOTES_MAX, PinMetadataEntry};

/// What to change in a pin. A field that is `None` stays unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PinEdit {
    /// Change only the pin with this id, as a pin search returns it.
    pub id: Option<String>,
    /// The new expiry in milliseconds since 1970, or `Some(None)` for none.
    pub expires: Option<Option<u64>>,
    /// The metadata that replaces all present metadata.
    #[serde(deserialize_with = "bounded_meta")]
    pub meta: Option<Vec<PinMetadataEntry>>,
    /// The new owner, or `Some(None)` for none.
    pub owner: Option<Option<String>>,
}

fn bounded_meta<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<PinMetadataEntry>>, D::Error> {
    #[derive(Deserialize)]
    struct WirePinMetadata(#[serde(deserialize_with = "bounded::vec::<_, _, NOTES_MAX>")] Vec<PinMetadataEntry>);
    Ok(Option::<WirePinMetadata>::deserialize(deserializer)?.map(|meta| meta.0))
}
