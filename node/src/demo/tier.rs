//! One tier of the application in the containers' story: a web server that shows its own line and the page of the next
//! tier.

use std::env;

use anyhow::Context as _;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

/// The port of all tiers.
const PORT: u16 = 80;
/// Most bytes of a request.
const MAX_REQUEST: u64 = 16 << 10;

/// Serves pages until the process is ended. The variable `LINE` has the own line, and `NEXT` the host of the next tier.
///
/// # Errors
/// If it can't listen.
pub(crate) async fn serve() -> anyhow::Result<()> {
    let listener =
        TcpListener::bind(("0.0.0.0", PORT)).await.with_context(|| format!("cannot listen on port {PORT}"))?;
    loop {
        let (stream, _) = listener.accept().await?;
        // The caller may be gone.
        tokio::spawn(async move { drop(respond(stream).await) });
    }
}

async fn respond(mut stream: TcpStream) -> anyhow::Result<()> {
    let mut request = Vec::new();
    let mut byte = [0; 1];
    let mut reading = (&mut stream).take(MAX_REQUEST);
    while !request.ends_with(b"\r\n\r\n") && reading.read(&mut byte).await? > 0 {
        request.extend_from_slice(&byte);
    }
    let mut page = format!("{}\n", env::var("LINE").unwrap_or_default());
    if let Ok(next) = env::var("NEXT") {
        let response = reqwest::get(format!("http://{next}/")).await;
        page += &match response {
            Ok(response) => response.text().await?,
            Err(error) => format!("cannot reach {next}: {error}\n"),
        };
    }
    let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n", page.len());
    stream.write_all((head + &page).as_bytes()).await?;
    Ok(stream.shutdown().await?)
}
