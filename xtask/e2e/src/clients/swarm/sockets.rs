//! The sockets of a process, as Linux lists them.

use std::fs;

use anyhow::{Context, Result};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Socket {
    /// A listener or a connection, with the local port.
    Tcp(u16),
    Udp(u16),
    /// Neither of these, nor a socket of the Unix domain.
    Other,
}

/// The sockets that stay open while the tables are read, except those of the Unix domain.
pub(crate) fn of(process: u32) -> Result<Vec<Socket>> {
    let before = inodes(process)?;
    let read = |name: &str| fs::read_to_string(format!("/proc/{process}/net/{name}")).unwrap_or_default();
    // Linux may skip a line while other sockets come and go.
    let table = |name: &str| read(name) + &read(name);
    let tcp = table("tcp") + &table("tcp6");
    let udp = table("udp") + &table("udp6");
    let unix = table("unix");
    let is_unix = |inode: &str| unix.lines().any(|line| line.split_whitespace().nth(6) == Some(inode));
    let lasting = inodes(process)?.into_iter().filter(|inode| before.contains(inode) && !is_unix(inode));
    let kind = |inode: String| port(&tcp, &inode).map(Socket::Tcp).or_else(|| port(&udp, &inode).map(Socket::Udp));
    Ok(lasting.map(|inode| kind(inode).unwrap_or(Socket::Other)).collect())
}

fn inodes(process: u32) -> Result<Vec<String>> {
    let files = fs::read_dir(format!("/proc/{process}/fd")).context("can't list the files of a process")?;
    let targets = files.flatten().filter_map(|file| fs::read_link(file.path()).ok());
    Ok(targets.filter_map(|to| Some(to.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.to_owned())).collect())
}

fn port(table: &str, inode: &str) -> Option<u16> {
    let line = table.lines().find(|line| line.split_whitespace().nth(9) == Some(inode))?;
    u16::from_str_radix(line.split_whitespace().nth(1)?.rsplit(':').next()?, 16).ok()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::{TcpListener, UdpSocket};

    use super::{Socket, of};

    #[test]
    fn a_listener_and_a_datagram_socket_are_found_with_their_ports() {
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
        let found = of(std::process::id()).unwrap();
        assert!(found.contains(&Socket::Tcp(tcp.local_addr().unwrap().port())), "{found:?}");
        assert!(found.contains(&Socket::Udp(udp.local_addr().unwrap().port())), "{found:?}");
    }
}
