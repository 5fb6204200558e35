//! A client's connection to a workload's port.
//!
//! When a workload can't be reached, or is lost before it responds, an HTTP client gets an error response. Other
//! protocols have no such response, so their connections are reset.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf},
    time::{Sleep, sleep, timeout},
};

use super::navigation::{self, Start};

/// First bytes of a client to keep. The longest registered HTTP method has 16 letters.
const HEAD: usize = 24;
/// How long a rejected client may take to show its protocol and to read the error response.
const ERROR_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the first bytes of a client are held that may become a request, and those that are the start of one: browsers send a
/// request at once, and cookies in it must not pass.
const START_TIMEOUT: Duration = Duration::from_millis(100);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Why an HTTP client gets no response from the workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WorkloadError {
    /// The workload could not be reached.
    Unavailable,
    /// The connection broke before the workload responded.
    Lost,
}

/// A client's stream.
pub(crate) struct Client<S> {
    stream: S,
    /// The first bytes from the client.
    head: Vec<u8>,
    /// Whether anything was sent to the client.
    is_answered: bool,
    /// The host name of the workload's pages, until the client's first request has passed.
    host: Option<Arc<str>>,
    /// Bytes that the client has sent, and the workload has not received yet.
    held: Vec<u8>,
    /// When the workload gets them, even if they may become a request: the client may wait for an answer.
    release: Option<Pin<Box<Sleep>>>,
    /// The response to a browser that opened the bare address.
    redirect: Option<String>,
}

impl<S> Client<S> {
    pub(crate) const fn new(stream: S) -> Self {
        Self {
            stream,
            head: Vec::new(),
            is_answered: false,
            host: None,
            held: Vec::new(),
            release: None,
            redirect: None,
        }
    }

    /// Redirects browsers that open the bare address to this host name.
    pub(super) fn with_host(self, host: Option<Arc<str>>) -> Self {
        Self { host, ..self }
    }

    /// Returns whether the client's request must not reach the workload.
    pub(super) const fn is_redirected(&self) -> bool {
        self.redirect.is_some()
    }
}

impl<S: AsyncRead + Unpin> Client<S> {
    /// Reads the client's first request, and decides whether the workload gets it.
    fn poll_first(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(host) = self.host.clone() else { return Poll::Ready(Ok(())) };
        let mut piece = [0; 4096];
        loop {
            let mut buf = ReadBuf::new(&mut piece);
            if let Poll::Ready(read) = Pin::new(&mut self.stream).poll_read(cx, &mut buf) {
                read?;
            } else {
                let Some(release) = &mut self.release else { return Poll::Pending };
                ready!(release.as_mut().poll(cx));
                break;
            }
            let read = buf.filled();
            self.held.extend_from_slice(read);
            match navigation::decide(&self.held, &host) {
                Start::Undecided if !read.is_empty() => {
                    let longest = if navigation::is_request(&self.held) { REQUEST_TIMEOUT } else { START_TIMEOUT };
                    self.release = Some(Box::pin(sleep(longest)));
                }
                Start::Undecided | Start::Passes => break,
                Start::Redirected(response) => {
                    self.redirect = Some(response);
                    return Poll::Ready(Err(io::Error::other(
                        "the browser was redirected to the workload's host name",
                    )));
                }
            }
        }
        (self.host, self.release) = (None, None);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Client<S> {
    /// Sends a browser to the workload's host name.
    pub(super) async fn redirect(mut self) -> io::Result<()> {
        let Some(response) = self.redirect.take() else { return Ok(()) };
        self.stream.write_all(response.as_bytes()).await?;
        self.stream.shutdown().await
    }

    /// Sends the client an error response, if it uses HTTP/1 and has received nothing yet.
    pub(crate) async fn fail(mut self, failed: WorkloadError, reason: &str) -> io::Result<()> {
        if self.is_answered {
            return Ok(());
        }
        self.host = None;
        let responding = async {
            let mut piece = [0; 1024];
            while self.head.len() < HEAD && self.head.iter().all(is_of_method) && self.read(&mut piece).await? > 0 {}
            if let Some(page) = page(&self.head, failed, reason) {
                self.write_all(page.as_bytes()).await?;
                self.shutdown().await?;
                // Closing with unread bytes would reset the connection, and the response would be lost.
                while self.read(&mut piece).await? > 0 {}
            }
            Ok(())
        };
        timeout(ERROR_TIMEOUT, responding).await.unwrap_or(Ok(()))
    }
}

const fn is_of_method(byte: &u8) -> bool {
    byte.is_ascii_uppercase() || *byte == b'-'
}

/// Returns the error response for an HTTP/1 client, and `None` for any other protocol.
fn page(head: &[u8], failed: WorkloadError, reason: &str) -> Option<String> {
    let end = head.iter().position(|byte| *byte == b' ')?;
    let method = &head[..end];
    // `PRI` starts an HTTP/2 connection.
    if method.is_empty() || method == b"PRI" || !method.iter().all(is_of_method) {
        return None;
    }
    let (status, retry, text) = match failed {
        WorkloadError::Unavailable => {
            ("503 Service Unavailable", "retry-after: 1\r\n", "the workload cannot be reached")
        }
        WorkloadError::Lost => {
            ("502 Bad Gateway", "", "the connection to the workload was lost before the workload responded")
        }
    };
    let body = format!("{text}: {reason}\n");
    let length = body.len();
    let body = if method == b"HEAD" { "" } else { &body };
    Some(format!(
        "HTTP/1.1 {status}\r\ncontent-type: text/plain; charset=utf-8\r\ncontent-length: {length}\r\n{retry}\
         connection: close\r\n\r\n{body}"
    ))
}

impl<S: AsyncRead + Unpin> AsyncRead for Client<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        ready!(self.poll_first(cx))?;
        let Self { stream, head, held, .. } = &mut *self;
        if held.is_empty() {
            ready!(Pin::new(stream).poll_read(cx, buf))?;
        } else {
            let rest = held.split_off(held.len().min(buf.remaining()));
            buf.put_slice(held);
            *held = rest;
        }
        let new = &buf.filled()[before..];
        head.extend_from_slice(&new[..new.len().min(HEAD - head.len().min(HEAD))]);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Client<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.is_answered = true;
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use tokio::io::{copy_bidirectional, duplex};

    use super::*;

    /// Returns the error response to a client that has sent these bytes.
    async fn error_page(sent: &[u8], failed: WorkloadError) -> String {
        let (mut client, stream) = duplex(1 << 16);
        client.write_all(sent).await.unwrap();
        let mut read = String::new();
        let failing = Client::new(stream).fail(failed, "nobody is there");
        let reading = async {
            client.read_to_string(&mut read).await.unwrap();
            client.shutdown().await.unwrap();
        };
        let (failed, ()) = tokio::join!(failing, reading);
        failed.unwrap();
        read
    }

    #[tokio::test]
    async fn an_http_client_gets_an_error_page_with_the_reason() {
        let page = error_page(b"GET / HTTP/1.1\r\nHost: web\r\n\r\n", WorkloadError::Unavailable).await;
        assert!(page.starts_with("HTTP/1.1 503 Service Unavailable\r\n"), "{page}");
        assert!(page.contains("retry-after: 1\r\n"), "{page}");
        assert!(page.ends_with("\r\n\r\nthe workload cannot be reached: nobody is there\n"), "{page}");
        let page = error_page(b"POST / HTTP/1.1\r\n", WorkloadError::Lost).await;
        assert!(page.starts_with("HTTP/1.1 502 Bad Gateway\r\n"), "{page}");
        let page = error_page(b"HEAD / HTTP/1.1\r\n", WorkloadError::Unavailable).await;
        assert!(page.ends_with("\r\n\r\n"), "a response to HEAD must have no body: {page}");
    }

    #[tokio::test]
    async fn a_redirected_request_never_reaches_the_workload() {
        let request = "GET / HTTP/1.1\r\nHost: 127.0.0.1:1\r\nConnection: keep-alive\r\nUser-Agent: Firefox/140.0\r\n\
            Sec-Fetch-Mode: navigate\r\nCookie: secret\r\n\r\n";
        for (host, reaches) in [("web.hello.localhost", false), ("127.0.0.1", true)] {
            let request = if reaches { request.replace("navigate", "cors") } else { request.to_owned() };
            let (mut browser, stream) = duplex(1 << 16);
            let (mut workload, mut stream_end) = duplex(1 << 16);
            let mut client = Client::new(stream).with_host(Some(host.into()));
            browser.write_all(request.as_bytes()).await.unwrap();
            browser.shutdown().await.unwrap();
            workload.shutdown().await.unwrap();
            let copied = copy_bidirectional(&mut client, &mut stream_end).await;
            assert_eq!((copied.is_ok(), client.is_redirected()), (reaches, !reaches));
            drop(stream_end);
            client.redirect().await.unwrap();
            let mut received = String::new();
            let mut response = String::new();
            workload.read_to_string(&mut received).await.unwrap();
            browser.read_to_string(&mut response).await.unwrap();
            assert_eq!(received, if reaches { &request } else { "" });
            assert_eq!(response.contains("location: http://web.hello.localhost:1/\r\n"), !reaches, "{response}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_waits_after_its_first_bytes_gets_its_answer() {
        for start in ["G", "GET /key"] {
            let (mut client, stream) = duplex(1 << 16);
            let (mut workload, mut stream_end) = duplex(1 << 16);
            let mut wrapped = Client::new(stream).with_host(Some("web.hello.localhost".into()));
            tokio::spawn(async move { copy_bidirectional(&mut wrapped, &mut stream_end).await });
            client.write_all(start.as_bytes()).await.unwrap();
            let mut received = vec![0; start.len()];
            workload.read_exact(&mut received).await.unwrap();
            workload.write_all(b"yes").await.unwrap();
            let mut answer = [0; 3];
            client.read_exact(&mut answer).await.unwrap();
            assert_eq!((&*received, &answer), (start.as_bytes(), b"yes"));
        }
    }

    #[tokio::test]
    async fn a_client_of_another_protocol_gets_no_error_page() {
        for sent in [&b"\x16\x03\x01\x02\x00\x01"[..], b"SSH-2.0-x\r\n", b"PRI * HTTP/2.0\r\n\r\n", b"hello there\r\n"]
        {
            assert_eq!(error_page(sent, WorkloadError::Unavailable).await, "", "{}", sent.escape_ascii());
        }
    }

    #[tokio::test]
    async fn a_silent_client_does_not_keep_a_connection_that_the_workload_has_closed() {
        let (mut client, stream) = duplex(1 << 16);
        let (mut workload, mut stream_end) = duplex(1 << 16);
        let stream = proxying::IdleLimit::new(stream, || false);
        let joined = tokio::spawn(async move { copy_bidirectional(&mut Client::new(stream), &mut stream_end).await });
        workload.write_all(b"bye").await.unwrap();
        workload.shutdown().await.unwrap();
        let mut read = Vec::new();
        client.read_to_end(&mut read).await.unwrap();
        assert_eq!(read, b"bye");
        assert_eq!(joined.await.unwrap().unwrap_err().kind(), io::ErrorKind::TimedOut);
    }
}
