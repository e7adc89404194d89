//! `object_store::ObjectStore` for [`Blobs`](crate::Blobs).
