//! Dials through an HTTP proxy.

use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional},
    net::{TcpListener, TcpStream},
    sync::oneshot,
};
use transport::{Config, Proxy};

use crate::common::{Node, TCP, config, soon};

/// A name that no resolver knows (RFC 6761).
const ADDRESS: &str = "/dns/node.invalid/tcp/443";

/// Starts a proxy that responds to one request with a status, and then passes its bytes to a port. Returns its address, and the
/// head of the request.
async fn proxy(status: &'static str, port: u16) -> (String, oneshot::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (sender, request) = oneshot::channel();
    tokio::spawn(async move {
        let mut client = BufReader::new(listener.accept().await.unwrap().0);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(client.read_line(&mut head).await.unwrap(), 0, "{head}");
        }
        let _ = sender.send(head);
        client.write_all(format!("HTTP/1.1 {status}\r\n\r\n").as_bytes()).await.unwrap();
        let _ = copy_bidirectional(&mut client, &mut TcpStream::connect(("127.0.0.1", port)).await.unwrap()).await;
    });
    (address, request)
}

async fn port_of(node: &Node) -> u16 {
    node.handle.listening().await[0].rsplit('/').next().unwrap().parse().unwrap()
}

async fn behind(url: &str) -> Node {
    Node::start(Config { proxy: Some(Proxy::new(url, "").unwrap()), ..config(2, &[]) }).await
}

#[tokio::test]
async fn a_proxy_resolves_the_name_and_gets_the_password() {
    let there = Node::listening(1, TCP).await;
    let (address, request) = proxy("200 OK", port_of(&there).await).await;
    let here = behind(&format!("http://user:p%40ss@{address}")).await;
    assert_eq!(soon(here.handle.dial(ADDRESS)).await, Ok(there.id()));
    let request = request.await.unwrap();
    assert!(request.starts_with("CONNECT node.invalid:443 "), "{request}");
    assert!(request.contains("Basic dXNlcjpwQHNz"), "{request}");
}

#[tokio::test]
async fn the_refusal_of_a_proxy_is_the_reason_of_the_failure() {
    let there = Node::listening(1, TCP).await;
    let (address, _) = proxy("407 Proxy Authentication Required", port_of(&there).await).await;
    let failed = soon(behind(&address).await.handle.dial(ADDRESS)).await.unwrap_err().to_string();
    assert!(failed.contains("through the proxy"), "{failed}");
    assert!(failed.contains("authorization required"), "{failed}");
}
