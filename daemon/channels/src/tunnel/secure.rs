//! An encrypted stream between the two ends of a contract: Noise over any transport.
//!
//! ```text
//! header   "TMBL"  version: u16  contract: 16 bytes          in clear, from the initiator; relays replace the contract
//! then     48 bytes of Noise each way                        KK: both static keys are known, one round trip
//! records  length: u16  ciphertext with its tag              numbers big-endian; at most 16 KiB of plaintext each
//!          or: 2^15 + length - 1: u16  plaintext             only where the transport protects it: see `direct.rs`
//! end      a record without plaintext                        if it is missing, the stream was truncated
//! ```
//! The handshake doesn't include the contract's id, which differs at each hop. The static keys bind a stream to its
//! contract instead: each end derives its own key for one order and takes the other's from the signed contract. So if a
//! relay forwards a stream to the end of another contract, the handshake fails.
//!
//! Each direction numbers its encrypted records, so none can be dropped, repeated or reordered. The 64-bit counter never
//! overflows, so keys are not renewed. A stream holds memory only for the records that are on their way: one
//! outgoing, and one incoming.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use kernel::ContractId;
use snow::{Builder, HandshakeState, StatelessTransportState};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use zeroize::Zeroizing;

use super::failure::Failure;

/// The Noise pattern with both static keys known, X25519, ChaCha20-Poly1305, BLAKE2s (Noise Protocol Framework,
/// revision 34, §7.5).
const NOISE: &str = "Noise_KK_25519_ChaChaPoly_BLAKE2s";
const MAGIC: [u8; 4] = *b"TMBL";
/// Bytes of the clear header.
pub(super) const HEADER: usize = 4 + 2 + 16;
/// Bytes of each handshake message: an ephemeral key, and the tag of an empty payload.
pub(super) const HANDSHAKE: usize = 32 + TAG;
/// Bytes of an authentication tag.
const TAG: usize = 16;
/// Bytes of a record's length field.
const HEAD: usize = 2;
/// Maximum plaintext of one record: enough that the tag adds only a thousandth, as in TLS.
pub(super) const MAX_SEALED: usize = 16 * 1024;
const MAX_RECORD: usize = MAX_SEALED + TAG;
/// Maximum data of a plain record; also the bit that marks its length field.
pub(super) const MAX_PLAIN: usize = 1 << 15;

/// The kind of a stream, by its version in the header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Records follow the handshake.
    Records = 1,
    /// The handshake contains one request and its response: see `zero_rtt.rs`.
    ZeroRtt = 2,
}

impl Kind {
    /// Returns the clear header, which tells the next node the contract's id.
    pub(super) fn header(self, contract: &ContractId) -> [u8; HEADER] {
        let mut header = [0; HEADER];
        header[..4].copy_from_slice(&MAGIC);
        header[4..6].copy_from_slice(&(self as u16).to_be_bytes());
        header[6..].copy_from_slice(contract.as_bytes());
        header
    }

    /// Returns the name that the handshake authenticates, so that no relay can change the kind.
    const fn prologue(self) -> &'static [u8] {
        match self {
            Self::Records => b"tombolo tunnel 1",
            Self::ZeroRtt => b"tombolo tunnel 2",
        }
    }
}

/// The keys of one end.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Keys {
    /// Its own secret X25519 key.
    pub(super) secret: Zeroizing<[u8; 32]>,
    /// The other end's public key.
    pub(super) remote: [u8; 32],
}

impl Keys {
    /// Begins a handshake, which succeeds only if both ends have the same `context`.
    pub(super) fn handshake(&self, kind: Kind, context: &[u8], initiator: bool) -> Result<HandshakeState, Failure> {
        let prologue = [kind.prologue(), context].concat();
        let build = || {
            let builder = Builder::new(NOISE.parse()?)
                .prologue(&prologue)?
                .local_private_key(self.secret.as_ref())?
                .remote_public_key(&self.remote)?;
            if initiator { builder.build_initiator() } else { builder.build_responder() }
        };
        build().map_err(|_: snow::Error| Failure::Unauthenticated)
    }
}

/// Returns the clear header of a stream with records.
pub(super) fn header(contract: &ContractId) -> [u8; HEADER] {
    Kind::Records.header(contract)
}

/// Sends the header and performs the handshake with the remote end.
pub(super) async fn initiate<S>(mut io: S, keys: &Keys, contract: &ContractId) -> Result<Secure<S>, Failure>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut handshake = keys.handshake(Kind::Records, &[], true)?;
    let mut hello = [0; HEADER + HANDSHAKE];
    hello[..HEADER].copy_from_slice(&header(contract));
    handshake.write_message(&[], &mut hello[HEADER..]).map_err(|_| Failure::Unauthenticated)?;
    io.write_all(&hello).await.map_err(Failure::ClosedEarly)?;
    io.flush().await.map_err(Failure::ClosedEarly)?;
    let mut answer = [0; HANDSHAKE];
    io.read_exact(&mut answer).await.map_err(Failure::ClosedEarly)?;
    handshake.read_message(&answer, &mut []).map_err(|_| Failure::Unauthenticated)?;
    Secure::new(io, handshake)
}

/// Reads the header and returns the stream's kind and the contract's id. It is not authenticated.
pub(super) async fn read_header(io: &mut (impl AsyncRead + Unpin)) -> Result<(Kind, ContractId), Failure> {
    let mut header = [0; HEADER];
    io.read_exact(&mut header).await?;
    let [m0, m1, m2, m3, v0, v1, contract @ ..] = header;
    if [m0, m1, m2, m3] != MAGIC {
        return Err(Failure::BadMagic);
    }
    let version = u16::from_be_bytes([v0, v1]);
    let kind = [Kind::Records, Kind::ZeroRtt].into_iter().find(|kind| *kind as u16 == version);
    Ok((kind.ok_or(Failure::Version(version))?, ContractId(contract)))
}

/// Performs the handshake with the initiator, after its header. Sends nothing to a peer without the contract's key.
///
/// A replayed handshake succeeds here, but the replay fails at its first record.
pub(super) async fn respond<S>(mut io: S, keys: &Keys) -> Result<Secure<S>, Failure>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut handshake = keys.handshake(Kind::Records, &[], false)?;
    let mut message = [0; HANDSHAKE];
    io.read_exact(&mut message).await?;
    handshake.read_message(&message, &mut []).map_err(|_| Failure::Unauthenticated)?;
    handshake.write_message(&[], &mut message).map_err(|_| Failure::Unauthenticated)?;
    io.write_all(&message).await?;
    io.flush().await?;
    Secure::new(io, handshake)
}

/// An encrypted byte stream in both directions, each of which ends separately.
///
/// Written bytes are sent with the next record, or when flushed. Reading returns the end only of a complete stream; a
/// truncated one ends with an error.
pub(super) struct Secure<S> {
    io: S,
    noise: StatelessTransportState,
    reading: Reading,
    writing: Writing,
    /// Whether the stream below stays open until both directions have ended.
    is_connection: bool,
}

#[derive(Default)]
struct Reading {
    /// Number of records read.
    count: u64,
    /// The incoming record, and how many of its bytes have arrived.
    record: Vec<u8>,
    filled: usize,
    /// The plaintext of the last record, and the range that the reader has not taken yet.
    plain: Vec<u8>,
    start: usize,
    end: usize,
    /// Bytes of a plain record that are still to come; `None` if the stream takes no such records.
    plain_rest: Option<usize>,
    state: State,
}

#[derive(Default)]
struct Writing {
    /// Number of records encrypted.
    count: u64,
    /// The outgoing record, and the range that has not been sent yet.
    record: Vec<u8>,
    start: usize,
    end: usize,
    /// Whether the final record has been encrypted.
    ended: bool,
    /// Whether records with data are plain.
    is_plain: bool,
    linger: Linger,
}

/// See [`Secure::lingering`].
#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum Linger {
    #[default]
    Off,
    Wanted,
    Waiting,
}

#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum State {
    #[default]
    Open,
    Ended,
    Broken,
}

impl<S> Secure<S> {
    fn new(io: S, handshake: HandshakeState) -> Result<Self, Failure> {
        let noise = handshake.into_stateless_transport_mode().map_err(|_| Failure::Unauthenticated)?;
        Ok(Self { io, noise, reading: Reading::default(), writing: Writing::default(), is_connection: false })
    }

    /// Keeps the stream below open until both directions have ended, for a connection to a workload.
    ///
    /// If it is dropped before, the remote end can't write any more. Otherwise a workload would go on sending to a client
    /// that has left, since a stream whose writing side is closed can't be reset over TCP.
    pub(super) fn into_connection(mut self) -> Self {
        self.is_connection = true;
        self
    }

    /// If the remote end of this connection finishes sending first, makes the shutdown wait until it has also finished reading. A sender
    /// whose contract is about to end has no other sign that its data has left the tunnel.
    pub(super) const fn lingering(mut self) -> Self {
        self.writing.linger = Linger::Wanted;
        self
    }

    /// Takes plain records from now on, too. Nobody but the remote end may have access to the stream below.
    pub(super) fn accept_plain(&mut self) {
        self.reading.plain_rest.get_or_insert(0);
    }

    pub(super) const fn accepts_plain(&self) -> bool {
        self.reading.plain_rest.is_some()
    }

    /// Sends data in plain records from now on. The remote end must take them.
    pub(super) const fn send_plain(&mut self) {
        self.writing.is_plain = true;
    }

    /// Returns the stream below the encryption.
    pub(super) const fn get_mut(&mut self) -> &mut S {
        &mut self.io
    }

    /// Returns whether all data and the final record were sent.
    pub(super) const fn has_sent_all(&self) -> bool {
        self.writing.ended && self.writing.start == self.writing.end
    }

    /// Puts the start of some data into a record, and returns its length; the previous record must have been sent.
    fn pack(&mut self, data: &[u8]) -> io::Result<usize> {
        if !self.writing.is_plain {
            let taken = data.len().min(MAX_SEALED);
            return self.seal(&data[..taken]).map(|()| taken);
        }
        let taken = data.len().min(MAX_PLAIN);
        let head = u16::try_from(MAX_PLAIN + taken - 1).map_err(io::Error::other)?;
        let Writing { record, start, end, .. } = &mut self.writing;
        (*record, *start, *end) = ([&head.to_be_bytes(), &data[..taken]].concat(), 0, HEAD + taken);
        Ok(taken)
    }

    /// Encrypts a record; the previous one must have been sent.
    fn seal(&mut self, plain: &[u8]) -> io::Result<()> {
        let Writing { count, record, start, end, .. } = &mut self.writing;
        *record = vec![0; HEAD + plain.len() + TAG];
        let (head, body) = record.split_at_mut(HEAD);
        let sealed = self.noise.write_message(*count, plain, body).map_err(io::Error::other)?;
        head.copy_from_slice(&u16::try_from(sealed).map_err(io::Error::other)?.to_be_bytes());
        *count += 1;
        (*start, *end) = (0, HEAD + sealed);
        Ok(())
    }
}

impl<S: AsyncRead + Unpin> Secure<S> {
    /// Reads an encrypted record, and returns where it ends in the buffer; `None` after the head of a plain one.
    fn poll_sealed(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Option<usize>>> {
        let Reading { record, filled, plain_rest, .. } = &mut self.reading;
        loop {
            let wanted = match *record.as_slice() {
                [high, low, ..] if *filled >= HEAD => HEAD + usize::from(u16::from_be_bytes([high, low])),
                _ => HEAD,
            };
            if let Some(rest) = plain_rest.as_mut().filter(|_| wanted >= HEAD + MAX_PLAIN) {
                (*rest, *filled) = (wanted - HEAD - MAX_PLAIN + 1, 0);
                return Poll::Ready(Ok(None));
            }
            if *filled >= HEAD && !(HEAD + TAG..=HEAD + MAX_RECORD).contains(&wanted) {
                return Poll::Ready(Err(invalid("the tunnel received an encrypted record with an invalid length")));
            }
            if *filled == wanted && wanted > HEAD {
                return Poll::Ready(Ok(Some(wanted)));
            }
            if record.len() < wanted {
                let head = std::mem::replace(record, vec![0; wanted]);
                record[..head.len()].copy_from_slice(&head);
            }
            let mut buffer = ReadBuf::new(&mut record[*filled..wanted]);
            ready!(Pin::new(&mut self.io).poll_read(cx, &mut buffer))?;
            match buffer.filled().len() {
                0 => return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into())),
                read => *filled += read,
            }
        }
    }

    /// Reads and decrypts one record: into the reader's buffer if that is large enough for any, which saves a copy.
    fn poll_record(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if let Some(rest @ 1..) = &mut self.reading.plain_rest {
            return poll_plain(&mut self.io, rest, cx, buf);
        }
        let Some(sealed) = ready!(self.poll_sealed(cx))? else { return Poll::Ready(Ok(())) };
        let Reading { count, record, filled, plain, start, end, state, .. } = &mut self.reading;
        let is_direct = buf.remaining() >= MAX_SEALED;
        let out = if is_direct {
            buf.initialize_unfilled_to(MAX_SEALED)
        } else {
            *plain = vec![0; sealed - HEAD];
            plain.as_mut_slice()
        };
        let opened = self.noise.read_message(*count, &record[HEAD..sealed], out);
        let length = opened.map_err(|_| invalid("cannot decrypt the tunnel's data: it was changed in transit"))?;
        *count += 1;
        (*record, *filled) = (Vec::new(), 0);
        if length == 0 {
            *state = State::Ended;
        } else if is_direct {
            buf.advance(length);
        } else {
            (*start, *end) = (0, length);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> Secure<S> {
    /// Sends the pending record.
    fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Writing { record, start, end, .. } = &mut self.writing;
        while *start < *end {
            match ready!(Pin::new(&mut self.io).poll_write(cx, &record[*start..*end]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => *start += sent,
            }
        }
        *record = Vec::new();
        Poll::Ready(Ok(()))
    }

    /// Closes the stream below: the remote end can still read everything that was sent.
    pub(super) async fn close(&mut self) -> io::Result<()> {
        self.io.shutdown().await
    }

    /// Sends the final record, and closes the stream below unless a connection still needs it.
    fn poll_end(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(cx))?;
        if !self.writing.ended {
            self.seal(&[])?;
            self.writing.ended = true;
            ready!(self.poll_drain(cx))?;
        }
        let io = Pin::new(&mut self.io);
        if self.is_connection && self.reading.state == State::Open { io.poll_flush(cx) } else { io.poll_shutdown(cx) }
    }
}

/// Reads up to the `rest` of a plain record into the reader's buffer, which must have room.
fn poll_plain(
    io: &mut (impl AsyncRead + Unpin),
    rest: &mut usize,
    cx: &mut Context<'_>,
    buf: &mut ReadBuf<'_>,
) -> Poll<io::Result<()>> {
    let mut part = ReadBuf::new(buf.initialize_unfilled_to(buf.remaining().min(*rest)));
    ready!(Pin::new(io).poll_read(cx, &mut part))?;
    let read = part.filled().len();
    buf.advance(read);
    *rest -= read;
    Poll::Ready(if read == 0 { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(()) })
}

fn invalid(why: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Secure<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let before = buf.filled().len();
        loop {
            if buf.filled().len() > before || buf.remaining() == 0 {
                return Poll::Ready(Ok(()));
            }
            let is_over = this.is_connection && this.has_sent_all();
            let Reading { plain, start, end, state, .. } = &mut this.reading;
            if *start < *end {
                let taken = buf.remaining().min(*end - *start);
                buf.put_slice(&plain[*start..*start + taken]);
                *start += taken;
                if *start == *end {
                    *plain = Vec::new();
                }
                return Poll::Ready(Ok(()));
            }
            match state {
                State::Open => {}
                State::Ended if is_over => {
                    // Everything was sent, so an error doesn't matter.
                    let _ = ready!(Pin::new(&mut this.io).poll_shutdown(cx));
                    this.is_connection = false;
                    return Poll::Ready(Ok(()));
                }
                State::Ended => return Poll::Ready(Ok(())),
                State::Broken => return Poll::Ready(Err(invalid("the stream has already failed"))),
            }
            if let Err(error) = ready!(this.poll_record(cx, buf)) {
                this.reading.state = State::Broken;
                return Poll::Ready(Err(error));
            }
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Secure<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.poll_drain(cx))?;
        if this.writing.ended || this.reading.state == State::Broken {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        // An empty record would end the stream.
        if buf.is_empty() {
            return Poll::Ready(Ok(0));
        }
        let taken = this.pack(buf)?;
        // The rest of the record is sent before the next one, or when flushed.
        match this.poll_drain(cx) {
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Ready(Ok(())) | Poll::Pending => Poll::Ready(Ok(taken)),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(this.poll_drain(cx))?;
        Pin::new(&mut this.io).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.writing.linger != Linger::Waiting {
            let has_remote_ended = this.reading.state == State::Ended;
            match ready!(this.poll_end(cx)) {
                // A remote end that has ended its direction may have left.
                Err(_) if this.is_connection && has_remote_ended => return Poll::Ready(Ok(())),
                Ok(()) if this.writing.linger == Linger::Wanted && has_remote_ended => {
                    this.writing.linger = Linger::Waiting
                }
                ended => return Poll::Ready(ended),
            }
        }
        // The remote end closes the stream below when it has read the final record.
        Pin::new(&mut this.io).poll_read(cx, &mut ReadBuf::new(&mut [0])).map(|_| Ok(()))
    }
}
