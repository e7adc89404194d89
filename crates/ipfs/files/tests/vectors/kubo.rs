//! CIDs printed by kubo, as recorded in kubo's own tests.
//!
//! `test/sharness/t0260-sharding.sh` has the directories with numbered files, `test/cli/cid_profiles_test.go` the others:
//! names and bytes there are a `ChaCha20` stream, with the SHA-256 of a text as key.

use blockraft_blocks::{HashCode, Multihash};
use blockraft_files::dag::directory::DirectoryBuilder;
use blockraft_files::dag::file::FileBuilder;
use blockraft_files::dag::profile::UnixFsProfile;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

const KIB: u64 = 1 << 10;

#[test]
fn files_around_a_chunk_and_around_a_full_node() {
    let old = UnixFsProfile::UNIXFS_V0_2015;
    let new = UnixFsProfile::UNIXFS_V1_2025;
    let stream = |seed: &str, size: u64| {
        let mut bytes = vec![0_u8; size as usize];
        random(seed).fill_bytes(&mut bytes);
        bytes
    };
    let chunk_v0 = stream("chunk-v0-seed", 256 * KIB + 1);
    let node_v0 = stream("v0-seed", 175 * 256 * KIB);
    let chunk_v1 = stream("chunk-v1-seed", 1024 * KIB + 1);
    let cases = [
        (old, &chunk_v0, 256 * KIB, "QmWmRj3dFDZdb6ABvbmKhEL6TmPbAfBZ1t5BxsEyJrcZhE"),
        (old, &chunk_v0, 256 * KIB + 1, "QmYyLxtzZyW22zpoVAtKANLRHpDjZtNeDjQdJrcQNWoRkJ"),
        (old, &node_v0, 174 * 256 * KIB, "QmUbBALi174SnogsUzLpYbD4xPiBSFANF4iztWCsHbMKh2"),
        (old, &node_v0, 174 * 256 * KIB + 1, "QmV81WL765sC8DXsRhE5fJv2rwhS4icHRaf3J9Zk5FdRnW"),
        (old, &node_v0, 175 * 256 * KIB, "QmepeWtdmS1hHXx1oZXsPUv6bMrfRRKfZcoPPU4eEfjnbf"),
        (new, &chunk_v1, 1024 * KIB, "bafkreiacndfy443ter6qr2tmbbdhadvxxheowwf75s6zehscklu6ezxmta"),
        (new, &chunk_v1, 1024 * KIB + 1, "bafybeigmix7t42i6jacydtquhet7srwvgpizfg7gjbq7627d35mjomtu64"),
    ];
    for (profile, bytes, size, cid) in cases {
        let mut builder = FileBuilder::new(profile).with_batches_of(8);
        for piece in bytes[..size as usize].chunks(1 << 20) {
            builder.push(piece.to_vec());
        }
        let file = builder.finish();
        assert_eq!(file.file_size, size);
        assert_eq!(file.cid.to_string(), cid, "{size} bytes");
    }
}

#[test]
fn directories_at_the_limit_and_a_byte_above() {
    let old = UnixFsProfile::UNIXFS_V0_2015;
    let new = UnixFsProfile::UNIXFS_V1_2025;
    let cases = [
        (old, "hamt-unixfs-v0-2015", 4096, 30, 30, "QmX5GtRk3TSSEHtdrykgqm4eqMEn3n2XhfkFAis5fjyZmN"),
        (old, "hamt-unixfs-v0-2015", 4033, 31, 31, "QmeMiJzmhpJAUgynAcxTQYek5PPKgdv3qEvFsdV3XpVnvP"),
        (new, "hamt-unixfs-v1-2025", 4766, 11, 21, "bafybeic3h7rwruealwxkacabdy45jivq2crwz6bufb5ljwupn36gicplx4"),
        (new, "hamt-unixfs-v1-2025", 4766, 11, 22, "bafybeiegvuterwurhdtkikfhbxcldohmxp566vpjdofhzmnhv6o4freidu"),
    ];
    for (profile, seed, files, characters, last, cid) in cases {
        let mut bytes = vec![0; 1 << 20];
        random(seed).fill_bytes(&mut bytes);
        let mut names = bytes.iter().map(|byte| ALPHABET[usize::from(*byte) % ALPHABET.len()]);
        let name = |file| names.by_ref().take(if file == files { last } else { characters }).collect::<Vec<u8>>();
        let files = (1..=files).map(name).map(|name| (name, "x".to_owned()));
        assert_eq!(directory(profile, files), cid);
    }
}

#[test]
fn directories_with_numbered_files() {
    let old = UnixFsProfile::UNIXFS_V0_2015;
    let new = UnixFsProfile::KUBO_CID_V1;
    let cases = [
        (old, 1..=5960, "QmWfjnRWRvdvYezQWnfbvrvY7JjrpevsE9cato1x76UqGr"),
        (old, 6..=5960, "QmbVxi5zDdzytrjdufUejM92JsWj8wGVmukk6tiPce3p1m"),
        (old, 1..=100, "QmdBXmm4HRpUhyzzctbFvi2tLai3XFL1YjmE1qfpJe61NX"),
        (new, 1..=5960, "bafybeiglv7wdwjqaqxjs4nk3uo4vvldhmmod5vkinvgwihyrv6bdzuzbbm"),
    ];
    for (profile, numbers, cid) in cases {
        let files = numbers.map(|number| (format!("file{number:06}").into_bytes(), format!("{number}\n")));
        assert_eq!(directory(profile, files), cid);
    }
}

fn directory(profile: UnixFsProfile, files: impl Iterator<Item = (Vec<u8>, String)>) -> String {
    let mut directory = DirectoryBuilder::new(profile);
    for (name, content) in files {
        let mut builder = FileBuilder::new(profile);
        builder.push(content);
        directory.add(builder.finish().into_entry(name)).expect("a safe name");
    }
    directory.finish().expect("no equal hashes").cid.to_string()
}

fn random(seed: &str) -> ChaCha20Rng {
    let key = Multihash::of(HashCode::Sha2_256, seed.as_bytes());
    ChaCha20Rng::from_seed(key.digest().try_into().expect("32 bytes"))
}

/// Characters of the names in kubo's test.
const ALPHABET: &[u8] = b"abcdefghijklmnopqrstuvwxyz01234567890-_";
