//! S3 buckets and local folders behind blockraft's seam to an object store.
