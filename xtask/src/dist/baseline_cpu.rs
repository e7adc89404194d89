//! Runs the program on an emulated CPU that has only the instructions of common virtual machines.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::apt;
use crate::live::daemon::Daemon;
use crate::process;

/// Fails unless `program` adds a file, restarts, and reads the file back under QEMU.
pub(crate) fn check(program: &Path, scratch: &Path) -> Result<()> {
    if !cfg!(target_arch = "x86_64") {
        println!("skipped: the CPU check applies only to x86-64");
        return Ok(());
    }
    ensure!(
        process::exists(QEMU) || apt::install_as_root("qemu-user"),
        "{QEMU} is missing, so the program was not run on the baseline CPU; try: sudo apt-get install qemu-user"
    );
    let program = program.canonicalize().with_context(|| format!("can't find {}", program.display()))?;
    check_emulator(scratch)?;

    let command = |arguments: &str| {
        let mut command = emulated(&program, scratch);
        command.args(arguments.split(' '));
        command
    };
    let with_node = |serve: &str, client: &str| -> Result<String> {
        let mut node = Daemon::start(&mut command(serve), scratch.join("emulated.log"))?;
        node.until(|log| log.contains(" serving ").then_some(()))?;
        let (status, output, errors) = process::outcome(&mut command(client), TIMEOUT)?;
        ensure!(status.success(), "`{client}` ended with {status}: {errors}; the node's status: {:?}", node.ended());
        let status = node.stop()?;
        ensure!(status.success(), "the node ended with {status}");
        Ok(output)
    };
    let text: String = (0..20_000).map(|line| line.to_string() + "\n").collect();
    fs::write(scratch.join("file"), &text)?;
    let failure = || format!("{} fails under `{QEMU} -cpu {CPU}`", program.display());
    // Many blocks make long database records, and RocksDB has separate checksum code for those.
    let add = "add --quiet --chunker size-1024 --client node/client --timeout 120 file";
    let cid = with_node("serve --data node --new --listen 127.0.0.1:0", add).with_context(failure)?;
    let cat = format!("cat --client node/client --timeout 120 {}", cid.trim());
    let read = with_node("serve --data node", &cat).with_context(failure)?;
    ensure!(read == text, "the emulated node returned other bytes for {}", cid.trim());
    println!("The program added and read a file under `{QEMU} -cpu {CPU}`.");
    Ok(())
}

/// The negative control: the emulator must reject an instruction that the CPU lacks.
fn check_emulator(scratch: &Path) -> Result<()> {
    fs::write(scratch.join("probe.cc"), r#"int main() { asm volatile("pclmulqdq $0, %xmm0, %xmm0"); }"#)?;
    process::capture(Command::new("c++").current_dir(scratch).args(["probe.cc", "-o", "probe"]))?;
    let (status, ..) = process::outcome(&mut emulated(&scratch.join("probe"), scratch), TIMEOUT)?;
    ensure!(status.signal() == Some(SIGILL), "{QEMU} doesn't reject PCLMULQDQ ({status}), so it can't check the CPU");
    Ok(())
}

fn emulated(program: &Path, directory: &Path) -> Command {
    let mut command = Command::new(QEMU);
    command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    command.current_dir(directory).args(["-cpu", CPU]).arg(program);
    command
}

const QEMU: &str = "qemu-x86_64";

/// Proxmox's CPU model `x86-64-v2-AES`, which has neither PCLMULQDQ nor AVX.
const CPU: &str = "qemu64,+aes,+popcnt,+pni,+sse4.1,+sse4.2,+ssse3";

const SIGILL: i32 = 4;
const TIMEOUT: Duration = Duration::from_secs(180);
