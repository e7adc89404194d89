//! Warns if an optimised build uses the prebuilt RocksDB that `cargo xtask demo` and `cargo xtask test` download.

use std::env;

fn main() {
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    let is_prebuilt = env::var("ROCKSDB_LIB_DIR").is_ok_and(|dir| dir.ends_with("-prebuilt/link"));
    if is_prebuilt && env::var("PROFILE").is_ok_and(|profile| profile == "release") {
        println!(
            "cargo::warning=this program will need a slower, shared RocksDB in your cache folder; for production, run \
             `cargo xtask setup` and build again"
        );
    }
}
