//! The program in the containers of `ports.rs`, which compiles it: busybox has no server for UDP.
//!
//! It answers with its name on the UDP ports 7000 and 7001, and on a random TCP port of its host name's address, as the workers of
//! Ray and Gloo do. On the TCP port 7000, it carries out one order of the test for each connection.

use std::{
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpListener, TcpStream, UdpSocket},
    thread,
    time::Duration,
};

/// How long it waits for a datagram. The test repeats its order.
const PATIENCE: Duration = Duration::from_secs(2);

fn main() -> io::Result<()> {
    let host = std::fs::read_to_string("/etc/hostname")?.trim().to_owned();
    let name = format!("{host}{}", std::env::var("SUFFIX").unwrap_or_default());
    let random = TcpListener::bind((host.as_str(), 0))?;
    let address = random.local_addr()?;
    for port in [7000, 7001] {
        let socket = UdpSocket::bind(("0.0.0.0", port))?;
        let name = name.clone();
        thread::spawn(move || {
            let mut buffer = [0; 1 << 16];
            while let Ok((length, from)) = socket.recv_from(&mut buffer) {
                let _ = socket.send_to(&[name.as_bytes(), &buffer[..length]].concat(), from);
            }
        });
    }
    thread::spawn(move || random.incoming().flatten().for_each(|mut stream| drop(stream.write_all(name.as_bytes()))));
    for mut stream in TcpListener::bind(("0.0.0.0", 7000))?.incoming().flatten() {
        let answer = carry_out(&stream, address).unwrap_or_else(|error| format!("{:?}", error.kind()));
        let _ = stream.write_all(answer.as_bytes());
    }
    Ok(())
}

fn carry_out(stream: &TcpStream, address: SocketAddr) -> io::Result<String> {
    let mut order = String::new();
    let mut answer = String::new();
    BufReader::new(stream).read_line(&mut order)?;
    match order.trim().split_once(' ') {
        Some(("tcp", to)) => drop(TcpStream::connect(to)?.read_to_string(&mut answer)?),
        Some(("udp", to)) => {
            let socket = UdpSocket::bind("0.0.0.0:0")?;
            let mut buffer = [0; 64];
            socket.set_read_timeout(Some(PATIENCE))?;
            socket.connect(to)?;
            socket.send(b"")?;
            let length = socket.recv(&mut buffer)?;
            answer = String::from_utf8_lossy(&buffer[..length]).into_owned();
        }
        _ => answer = address.to_string(),
    }
    Ok(answer)
}
