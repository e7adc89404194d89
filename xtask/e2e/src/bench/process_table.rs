//! Linux's counters for the nodes' processes: disk writes, memory and processor time.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use xtask::live::wait;
use xtask::process;

/// The peak memory of a process, in bytes.
pub(crate) fn resident_bytes_max(id: u32) -> Result<u64> {
    Ok(number(id, "status", "VmHWM:")? * 1024)
}

/// The peak memory of a process, in MiB.
pub(crate) fn resident_mib_max(id: u32) -> Result<f64> {
    Ok(resident_bytes_max(id)? as f64 / 1_048_576.0)
}

/// Resets the peak memory of a process.
pub(crate) fn forget_resident_bytes_max(id: u32) -> Result<()> {
    let path = format!("/proc/{id}/clear_refs");
    fs::write(&path, "5").with_context(|| format!("can't write {path}: Linux forgets such things"))
}

/// Bytes that a process has written to files, whether they have reached a disk or not.
pub(crate) fn bytes_written(id: u32) -> Result<u64> {
    number(id, "io", "wchar:")
}

/// Bytes that a process has caused to be written to disks.
pub(crate) fn bytes_to_disk(id: u32) -> Result<u64> {
    number(id, "io", "write_bytes:")
}

/// The processor time of a process, with all its threads.
pub(crate) fn cpu_seconds(id: u32) -> Result<f64> {
    let path = format!("/proc/{id}/stat");
    let text = fs::read_to_string(&path).with_context(|| format!("can't read {path}: Linux tells such things"))?;
    let ticks = ticks(&text, OWN_TIME).with_context(|| format!("{path} tells no processor time"))?;
    Ok(ticks as f64 / TICKS_PER_SECOND)
}

/// The processor time of this process and of the children that it has waited for; `None` without `/proc`.
pub(crate) fn own_cpu_seconds() -> Option<f64> {
    let text = fs::read_to_string("/proc/self/stat").ok()?;
    Some((ticks(&text, OWN_TIME)? + ticks(&text, CHILDREN_TIME)?) as f64 / TICKS_PER_SECOND)
}

/// Waits until the processes take less than a fifth of a core, for at most half a minute. Then syncs the disk of
/// `dir`.
pub(crate) fn await_idle(ids: &[u32], dir: &Path) -> Result<()> {
    let spent = || ids.iter().copied().map(cpu_seconds).sum::<Result<f64>>();
    let look = Duration::from_millis(200);
    let end = Instant::now() + Duration::from_secs(30);
    loop {
        let before = spent()?;
        wait::pause(look);
        if spent()? - before < look.as_secs_f64() / 5.0 {
            break;
        }
        if end <= Instant::now() {
            eprintln!("the servers are still busy, and disturb the next measurement");
            break;
        }
    }
    process::capture(Command::new("sync").arg("-f").arg(dir)).map(drop)
}

/// The time in user mode and in the kernel. The program's name, which may have spaces, ends with the last bracket.
fn ticks(text: &str, position: usize) -> Option<u64> {
    let (_, behind_name) = text.rsplit_once(')')?;
    let mut fields = behind_name.split_whitespace().skip(position);
    let mut field = || fields.next()?.parse::<u64>().ok();
    Some(field()? + field()?)
}

fn number(id: u32, file: &str, field: &str) -> Result<u64> {
    let path = format!("/proc/{id}/{file}");
    let text = fs::read_to_string(&path).with_context(|| format!("can't read {path}: Linux tells such things"))?;
    parse(&text, field).with_context(|| format!("{path} tells no {field}"))
}

fn parse(text: &str, field: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(field))?;
    line.split_whitespace().next()?.parse().ok()
}

/// Positions in `/proc/ID/stat`, counted from the end of the name.
const OWN_TIME: usize = 11;
const CHILDREN_TIME: usize = 13;

/// The unit of processor time that Linux reports to programs, whatever the kernel uses itself.
const TICKS_PER_SECOND: f64 = 100.0;

#[cfg(test)]
mod tests {
    use super::{CHILDREN_TIME, OWN_TIME, parse, ticks};

    #[test]
    fn processor_time_is_found_behind_any_name() {
        let text = "7 (a (b) c) S 1 7 7 0 -1 4194560 100 0 0 0 250 50 7 2 20 0 1 0";
        assert_eq!((ticks(text, OWN_TIME), ticks(text, CHILDREN_TIME)), (Some(300), Some(9)));
        assert_eq!(ticks("7 (a) S 1", OWN_TIME), None);
    }

    #[test]
    fn a_field_is_found_by_its_whole_name() {
        let text = "rchar: 5\nwrite_bytes: 4096\ncancelled_write_bytes: 7\nVmHWM:\t  1234 kB\n";
        assert_eq!(parse(text, "write_bytes:"), Some(4_096));
        assert_eq!(parse(text, "VmHWM:"), Some(1_234));
        assert_eq!(parse(text, "syscw:"), None);
    }
}
