//! A mock of `/routing/v1` that names the same providers for every CID, and sends wrong blocks and IPNS records.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

use anyhow::Result;
use serde_json::{Value, json};

use crate::clients::kubo::multiaddress;

/// Stops when dropped.
#[derive(Debug)]
pub(crate) struct Router {
    pub(crate) address: SocketAddr,
    list: Option<Arc<String>>,
}

impl Router {
    /// `providers` gets the router's address.
    pub(crate) fn start(providers: impl FnOnce(SocketAddr) -> Vec<Value>) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = listener.local_addr()?;
        let list = Arc::new(json!({ "Providers": providers(address) }).to_string());
        let served = Arc::downgrade(&list);
        thread::spawn(move || {
            while let Ok((client, _)) = listener.accept()
                && let Some(list) = served.upgrade().as_deref().cloned()
            {
                thread::spawn(move || respond(&client, &list));
            }
        });
        Ok(Self { address, list: Some(list) })
    }
}

impl Drop for Router {
    fn drop(&mut self) {
        drop(self.list.take());
        let _wakes_listener = TcpStream::connect(self.address);
    }
}

/// The record of a provider that serves blocks over HTTP.
pub(crate) fn gateway_record(id: &str, gateway: SocketAddr) -> Value {
    let address = format!("{}/http", multiaddress(gateway));
    json!({ "Schema": "peer", "ID": id, "Addrs": [address], "Protocols": ["transport-ipfs-gateway-http"] })
}

fn respond(mut client: &TcpStream, list: &str) -> io::Result<()> {
    let mut line = String::new();
    BufReader::new(client).read_line(&mut line)?;
    let (status, kind, body) = match line.split('/').collect::<Vec<_>>()[..] {
        ["GET ", "routing", "v1", "providers", ..] => (200, "json", list),
        ["GET ", "routing", "v1", "ipns", ..] => (200, "vnd.ipfs.ipns-record", "wrong"),
        ["GET ", "ipfs", ..] => (200, "vnd.ipld.raw", "wrong"),
        _ => (501, "json", ""),
    };
    write!(client, "HTTP/1.1 {status} \r\nContent-Type: application/{kind}\r\nConnection: close\r\n")?;
    write!(client, "Content-Length: {}\r\n\r\n{body}", body.len())?;
    // Unread bytes would reset the connection before the client has the response.
    io::copy(&mut client, &mut io::sink()).map(drop)
}
