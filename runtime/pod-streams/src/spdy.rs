//! SPDY/3.1, as far as Kubernetes' clients use it: streams that the client opens, without flow control.
//!
//! A frame has eight bytes of header. In a control frame, they are the version, the type, flags and the length; in a data frame, the
//! stream, flags and the length.

pub(crate) mod headers;

use std::io;

use bytes::{BufMut as _, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::sync::mpsc;

use self::headers::{Compressor, Decompressor};
use crate::messages::{Arrival, MAX_PIECE, Piece, Receive, StreamKind};

/// The first two bytes of a control frame: its mark, and the version.
const CONTROL: u16 = 0x8003;
/// The types of control frames.
const OPEN: u16 = 1;
const ACCEPTED: u16 = 2;
const RESET: u16 = 3;
const PING: u16 = 6;
const GO_AWAY: u16 = 7;
const HEADERS: u16 = 8;
/// Flag of the last frame of a stream.
const LAST: u8 = 1;
/// The most bytes of a control frame.
const MAX_CONTROL: usize = 16 << 10;

/// Reads frames.
pub(crate) struct Reader<R> {
    from: BufReader<R>,
    headers: Decompressor,
    /// For answers of the protocol itself. This side doesn't keep the connection open.
    answers: mpsc::WeakSender<Piece>,
    /// The data frame that is being read: its stream, the bytes left, and whether it is the last one.
    data: Option<(u32, usize, bool)>,
    /// A stream that has ended with its opening.
    ended: Option<u32>,
}

impl<R: AsyncRead + Send + Unpin> Reader<R> {
    pub(crate) fn new(from: R, answers: &mpsc::Sender<Piece>) -> Self {
        let headers = Decompressor::new();
        Self { from: BufReader::new(from), headers, answers: answers.downgrade(), data: None, ended: None }
    }

    /// Reads the next piece of a data frame.
    async fn piece(&mut self, (stream, left, is_last): (u32, usize, bool)) -> io::Result<Arrival> {
        let mut piece = BytesMut::with_capacity(left.min(MAX_PIECE));
        if left > 0 && (&mut self.from).take(left.min(MAX_PIECE) as u64).read_buf(&mut piece).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let left = left - piece.len();
        self.data = (left > 0).then_some((stream, left, is_last));
        if left == 0 && is_last {
            self.ended = Some(stream);
        }
        Ok(Arrival::Data(stream, piece.freeze()))
    }

    /// Handles a control frame; `None` if it concerns no stream of the client.
    async fn control(&mut self, kind: u16, flags: u8, body: &[u8]) -> io::Result<Option<Arrival>> {
        let id = body.first_chunk().map(|id| u32::from_be_bytes(*id)).ok_or(io::ErrorKind::InvalidData)?;
        let stream = id & 0x7fff_ffff;
        // All headers are one compressed text, so none may be left out.
        let skipped = match kind {
            OPEN => 10,
            ACCEPTED | HEADERS => 4,
            _ => body.len(),
        };
        let headers = self.headers.read(body.get(skipped..).ok_or(io::ErrorKind::InvalidData)?)?;
        match kind {
            OPEN => {
                answer(&self.answers, Piece::Accept(stream)).await;
                self.ended = (flags & LAST != 0).then_some(stream);
                Ok(Some(Arrival::Opened(stream, kind_of(headers)?)))
            }
            HEADERS if flags & LAST != 0 => Ok(Some(Arrival::Ended(stream))),
            RESET => Ok(Some(Arrival::Ended(stream))),
            PING => {
                answer(&self.answers, Piece::Pong(id)).await;
                Ok(None)
            }
            _ => Ok(None),
        }
    }
}

impl<R: AsyncRead + Send + Unpin + 'static> Receive for Reader<R> {
    async fn next(&mut self) -> io::Result<Option<Arrival>> {
        loop {
            if let Some(data) = self.data.take() {
                return self.piece(data).await.map(Some);
            }
            if let Some(stream) = self.ended.take() {
                return Ok(Some(Arrival::Ended(stream)));
            }
            let mut start = [0; 8];
            if self.from.read(&mut start[..1]).await? == 0 {
                return Ok(None);
            }
            self.from.read_exact(&mut start[1..]).await?;
            let [first, second, third, fourth, flags, length @ ..] = start;
            let length = length.into_iter().fold(0, |length, byte| length << 8 | usize::from(byte));
            if first & 0x80 == 0 {
                self.data = Some((u32::from_be_bytes([first, second, third, fourth]), length, flags & LAST != 0));
                continue;
            }
            if u16::from_be_bytes([first, second]) != CONTROL || length > MAX_CONTROL {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "this is not a SPDY/3.1 frame"));
            }
            let mut body = vec![0; length];
            self.from.read_exact(&mut body).await?;
            let kind = u16::from_be_bytes([third, fourth]);
            if kind == GO_AWAY {
                return Ok(None);
            }
            if let Some(arrival) = self.control(kind, flags, &body).await? {
                return Ok(Some(arrival));
            }
        }
    }
}

async fn answer(answers: &mpsc::WeakSender<Piece>, piece: Piece) {
    if let Some(answers) = answers.upgrade() {
        let _ = answers.send(piece).await;
    }
}

fn kind_of(headers: Vec<(String, String)>) -> io::Result<StreamKind> {
    let mut kind = StreamKind::default();
    for (name, value) in headers {
        match name.as_str() {
            "streamtype" => kind.role = value,
            "port" => kind.port = Some(value.parse().map_err(io::Error::other)?),
            "requestid" => kind.request = value,
            _ => {}
        }
    }
    Ok(kind)
}

/// Writes frames until there are no more.
pub(crate) async fn write(mut to: impl AsyncWrite + Unpin, mut pieces: mpsc::Receiver<Piece>) {
    let mut headers = Compressor::new();
    let mut frame = BytesMut::new();
    let mut latest = 0;
    while let Some(piece) = pieces.recv().await {
        frame.clear();
        let mut data = Bytes::new();
        match piece {
            Piece::Accept(stream) => {
                latest = stream.max(latest);
                let none = headers.write(&[]);
                control(&mut frame, ACCEPTED, 4 + none.len());
                frame.put_u32(stream);
                frame.put_slice(&none);
            }
            Piece::Data(stream, bytes) => {
                frame.put_u32(stream);
                frame.put_uint(bytes.len() as u64, 4);
                data = bytes;
            }
            Piece::End(stream) => {
                frame.put_u32(stream);
                frame.put_u8(LAST);
                frame.put_uint(0, 3);
            }
            Piece::Pong(id) => {
                control(&mut frame, PING, 4);
                frame.put_u32(id);
            }
        }
        if to.write_all(&frame).await.is_err() || to.write_all(&data).await.is_err() || to.flush().await.is_err() {
            return;
        }
    }
    frame.clear();
    control(&mut frame, GO_AWAY, 8);
    frame.put_u32(latest);
    frame.put_u32(0);
    let _ = to.write_all(&frame).await;
    let _ = to.shutdown().await;
}

/// Starts a control frame without flags.
fn control(frame: &mut BytesMut, kind: u16, length: usize) {
    frame.put_u16(CONTROL);
    frame.put_u16(kind);
    frame.put_uint(length as u64, 4);
}
