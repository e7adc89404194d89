//! Sends 1 GiB up and down, and reads each member's peak memory from Linux's `/proc`.

use std::fs;
use std::io::{BufReader, Read, Write};
use std::time::Instant;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use ring::digest::{Context, SHA256};
use xtask::live::reply::{Reply, connect, request_head};

use crate::group::{Group, TIMEOUT, cas_path};

#[test]
fn a_gib_goes_up_and_down_while_each_member_stays_under_300_mib() {
    let mut hash = Context::new(&SHA256);
    mebibytes().for_each(|part| hash.update(&part));
    let path = cas_path(hash.finish());
    let group = Group::start(2048);
    let leader = group.leader();
    let [writer, reader] = [1, 2].map(|offset| group.addresses[(leader + offset) % 3]);

    let started = Instant::now();
    let request = format!("PUT {path}");
    let mut upload = connect(writer, TIMEOUT).unwrap();
    upload.write_all(request_head(writer, &request, 1 << 30).as_bytes()).unwrap();
    let sent = mebibytes().try_for_each(|part| upload.write_all(&part));
    let reply = Reply::read(upload, &request).unwrap();
    assert!(sent.is_ok() && reply.status == 200, "{} {}", reply.status, reply.text());
    println!("upload: {:.1?}", started.elapsed());

    let started = Instant::now();
    let mut download = BufReader::new(connect(reader, TIMEOUT).unwrap());
    download.get_mut().write_all(request_head(reader, &format!("GET {path}"), 0).as_bytes()).unwrap();
    assert_eq!(Reply::head(&mut download).unwrap().status, 200);
    let mut received = vec![0; 1 << 20];
    for expected in mebibytes() {
        download.read_exact(&mut received).unwrap();
        assert!(received == expected);
    }
    assert_eq!(download.read(&mut received).unwrap(), 0);
    println!("download: {:.1?}", started.elapsed());

    let peaks = Vec::from_iter(group.pids.iter().map(|pid| peak_mib(*pid)));
    println!("peak resident memory in MiB: {peaks:?}");
    assert!(peaks.iter().all(|peak| (1..300).contains(peak)));
}

/// All parts differ, so no two share a block.
fn mebibytes() -> impl Iterator<Item = Vec<u8>> {
    let mut part = vec![0; 1 << 20];
    StdRng::seed_from_u64(0).fill_bytes(&mut part);
    (0..1024).map(move |_| {
        part.rotate_left(1);
        part.clone()
    })
}

fn peak_mib(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")).unwrap();
    kib.parse::<u64>().unwrap().div_ceil(1024)
}
