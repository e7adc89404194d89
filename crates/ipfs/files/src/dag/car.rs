//! CAR files: a decoder for bytes in pieces of any size, and an encoder.

pub mod decoder;
pub mod encoder;
pub mod verify;

mod input;

pub use decoder::{
    CarDecoder, CarError, CarHeader, CarItem, CarOptions, CarPadding, CarPart, CarProblem, CarSection, CarVersion,
};
pub use encoder::CarEncoder;
pub use verify::{VerifySectionError, verify_sections};
