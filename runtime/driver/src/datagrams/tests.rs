//! Datagrams in streams, with sockets on loopback.

#![allow(clippy::unwrap_used)]

use super::*;

async fn socket() -> UdpSocket {
    UdpSocket::bind("127.0.0.1:0").await.unwrap()
}

/// Sends a datagram from a new socket, and returns that with its stream.
async fn new_sender(senders: &mut Senders, datagram: &[u8]) -> (UdpSocket, Box<dyn Stream>) {
    let client = socket().await;
    client.connect(senders.address()).await.unwrap();
    client.send(datagram).await.unwrap();
    (client, senders.accept().await.unwrap())
}

async fn received(socket: &UdpSocket) -> (Vec<u8>, SocketAddr) {
    let mut buffer = vec![0; MAX_DATAGRAM];
    let (length, from) = socket.recv_from(&mut buffer).await.unwrap();
    (buffer[..length].to_vec(), from)
}

#[tokio::test]
async fn datagrams_of_any_size_arrive_whole_and_responses_reach_their_senders() {
    let server = socket().await;
    let mut senders = Senders::new(socket().await).unwrap();
    for datagram in [vec![], vec![1], vec![2; 65_507]] {
        let (client, mut stream) = new_sender(&mut senders, &datagram).await;
        let near = socket().await;
        near.connect(server.local_addr().unwrap()).await.unwrap();
        tokio::spawn(async move { tokio::io::copy_bidirectional(&mut stream, &mut stream_of(near)).await });
        let (arrived, from) = received(&server).await;
        assert_eq!(arrived, datagram);
        server.send_to(&arrived, from).await.unwrap();
        assert_eq!(received(&client).await.0, datagram);
    }
}

#[tokio::test]
async fn sender_beyond_the_limit_replaces_the_one_that_was_silent_longest() {
    let mut senders = Senders::new(socket().await).unwrap();
    let mut open = Vec::new();
    for _ in 0..MAX_SENDERS {
        let (client, mut stream) = new_sender(&mut senders, b"first").await;
        read(&mut stream).await.unwrap();
        open.push((client, stream));
    }
    open[0].0.send(b"second").await.unwrap();
    assert_eq!(read(&mut open[0].1).await.unwrap(), b"second");
    let _further = new_sender(&mut senders, b"first").await;
    assert_eq!(read(&mut open[1].1).await.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    open[0].0.send(b"third").await.unwrap();
    assert_eq!(read(&mut open[0].1).await.unwrap(), b"third");
}

#[tokio::test]
async fn idle_stream_ends_and_the_next_datagram_starts_another() {
    let mut senders = Senders::new(socket().await).unwrap();
    let (client, mut stream) = new_sender(&mut senders, b"first").await;
    read(&mut stream).await.unwrap();
    tokio::time::pause();
    assert_eq!(read(&mut stream).await.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    tokio::time::resume();
    client.send(b"second").await.unwrap();
    assert_eq!(read(&mut senders.accept().await.unwrap()).await.unwrap(), b"second");
}

#[tokio::test]
async fn stalled_stream_delays_no_other_sender() {
    let mut senders = Senders::new(socket().await).unwrap();
    let (flooding, _unread) = new_sender(&mut senders, b"first").await;
    let (client, mut stream) = new_sender(&mut senders, b"ping").await;
    for _ in 0..4 * MAX_WAITING_BYTES / BUFFER {
        assert_eq!(read(&mut stream).await.unwrap(), b"ping");
        flooding.send(&[0; BUFFER]).await.unwrap();
        client.send(b"ping").await.unwrap();
    }
}
