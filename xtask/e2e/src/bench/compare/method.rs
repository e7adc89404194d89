//! Describes the method of a comparison, beside the numbers.

use std::fs;
use std::path::Path;

use crate::bench::stage::Stage;

/// The conditions for all systems, on the disk and the network of the stage.
pub(crate) fn words(stage: &Stage, rounds: u32) -> String {
    let dir = stage.dir();
    let network = stage.network.words();
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    let disk = disk_of(&mounts, dir).unwrap_or_else(|| "an unknown disk".to_owned());
    format!(
        "Medians of {rounds} rounds (lowest to highest); in each round every contestant is measured once, in turn.\n\
         Three copies each, all on {disk} and {network}; a put is answered when a majority has synced it.\n\
         Clients are tasks of one process on up to 15 connections, spread over the members; each does one thing, and waits.\n\
         Each connection puts 32 short blocks before the clock starts.\n\
         New blocks are overlapping slices of random bytes, hashed before the clock starts: 250 MiB for each second, at \
         most 150,000 blocks. Further blocks are made and hashed during the run.\n\
         A lone client talks to a follower, the other follower and the leader, a round each.\n\
         From any member, blockraft's client sends deletes and puts of up to 4 KiB straight to the leader, over a further \
         connection; with few requests on a connection, puts of up to 16 KiB too. etcd's clients don't.\n\
         etcd: gRPC without TLS, its own settings but for the limits of request and store. Its gets are linearizable; \
         blockraft's are as the client asks by default, and may miss a delete of the last moments.\n\
         Costs are those of one operation: processor time of the three servers, flushes of the disk, bytes that each \
         server writes, bytes on the network with the client's.\n\
         Disk writes are the pages that Linux charges to the servers; device writes are the sectors that the disk counts, \
         with those of the file system and of any other program."
    )
}

/// The file system of `dir`, from the kernel's table.
fn disk_of(mounts: &str, dir: &Path) -> Option<String> {
    let mounts = mounts.lines().filter_map(|line| {
        let mut words = line.split(' ');
        let device = words.next()?;
        let point = words.next()?.replace("\\040", " ");
        let kind = words.next()?;
        dir.starts_with(&point).then(|| (point.len(), device.to_owned(), kind.to_owned()))
    });
    // Of two file systems at the same path, the later hides the earlier.
    let (_, device, kind) = mounts.max_by_key(|(length, ..)| *length)?;
    let free = if kind == "tmpfs" { ", where syncs cost nothing" } else { "" };
    Some(format!("{kind} ({device}{free})"))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::disk_of;

    #[test]
    fn the_innermost_file_system_counts() {
        let mounts = "/dev/vda / ext4 rw 0 0\ntmpfs /tmp tmpfs rw 0 0\n/dev/vdb /tmpest xfs rw 0 0\n";
        assert_eq!(disk_of(mounts, Path::new("/srv/a")).unwrap(), "ext4 (/dev/vda)");
        assert_eq!(disk_of(mounts, Path::new("/tmp/a")).unwrap(), "tmpfs (tmpfs, where syncs cost nothing)");
        assert_eq!(disk_of("", Path::new("/tmp/a")), None);
    }
}
