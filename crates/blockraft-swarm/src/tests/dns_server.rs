//! A DNS server on loopback.

use std::net::{Ipv4Addr, SocketAddr};

use hickory_resolver::proto::op::{Message, ResponseCode};
use hickory_resolver::proto::rr::rdata::TXT;
use hickory_resolver::proto::rr::{RData, Record};
use tokio::net::UdpSocket;

/// Serves `texts` under `name`. The address of `aside.example` appears only among the additional records. Names under
/// `silent.example` get no response.
pub(super) async fn dns_server(name: &'static str, texts: Vec<String>) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut bytes = [0; 512];
        while let Ok((length, from)) = socket.recv_from(&mut bytes).await {
            let mut message = Message::from_vec(&bytes[..length]).unwrap().into_response();
            let asked = message.queries[0].name().clone();
            let record = |data| Record::from_rdata(asked.clone(), 60, data);
            let text = |text: &String| record(RData::TXT(TXT::try_new([text.as_bytes()].into_iter()).unwrap()));
            match asked.to_ascii().to_lowercase().as_str() {
                "aside.example." => message.additionals.push(record(RData::A(Ipv4Addr::LOCALHOST.into()))),
                asked if asked.ends_with("silent.example.") => continue,
                asked if asked == name => message.answers.extend(texts.iter().map(text)),
                _ => message.metadata.response_code = ResponseCode::NXDomain,
            }
            socket.send_to(&message.to_vec().unwrap(), from).await.unwrap();
        }
    });
    address
}
