//! Protection of the encryption against the nodes that forward the stream.

use std::{
    io::ErrorKind,
    pin::pin,
    sync::atomic::AtomicUsize,
    task::{Context, Poll, Waker},
};

use proptest::prelude::*;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use zeroize::Zeroizing;

use super::*;
use crate::tunnel::secure::{self, Keys, MAX_SEALED, Secure};

fn keys(mine: usize, theirs: usize) -> Keys {
    let secret = |which: usize| SECRETS.get(which).copied().unwrap_or([13; 32]);
    Keys { secret: Zeroizing::new(secret(mine)), remote: public(&secret(theirs)) }
}

/// Returns both ends of an encrypted stream over a pipe.
async fn sealed(pipe: usize) -> (Secure<DuplexStream>, Secure<DuplexStream>) {
    let (local, mut remote) = duplex(pipe);
    let responder = async {
        secure::read_header(&mut remote).await.unwrap();
        secure::respond(remote, &keys(1, 0)).await.unwrap()
    };
    let initiator = keys(0, 1);
    let (initiator, responder) = tokio::join!(secure::initiate(local, &initiator, &CONTRACT), responder);
    (initiator.unwrap(), responder)
}

/// An attacker between the two ends that can change all bytes.
struct Attacker {
    initiator: Secure<DuplexStream>,
    from_initiator: DuplexStream,
    to_responder: DuplexStream,
    responder: Secure<DuplexStream>,
}

async fn between() -> Attacker {
    let (local, mut from_initiator) = duplex(PIPE);
    let (mut to_responder, mut remote) = duplex(PIPE);
    let initiator = keys(0, 1);
    let (initiator, responder, ()) = tokio::join!(
        secure::initiate(local, &initiator, &CONTRACT),
        async {
            secure::read_header(&mut remote).await.unwrap();
            secure::respond(remote, &keys(1, 0)).await.unwrap()
        },
        async {
            let mut hello = [0; 22 + 48];
            from_initiator.read_exact(&mut hello).await.unwrap();
            to_responder.write_all(&hello).await.unwrap();
            let mut answer = [0; 48];
            to_responder.read_exact(&mut answer).await.unwrap();
            from_initiator.write_all(&answer).await.unwrap();
        }
    );
    Attacker { initiator: initiator.unwrap(), from_initiator, to_responder, responder }
}

impl Attacker {
    /// Lets the initiator send each text as one record, then the end, and returns the records.
    async fn records(&mut self, texts: &[&[u8]]) -> Vec<Vec<u8>> {
        for text in texts {
            self.initiator.write_all(text).await.unwrap();
            self.initiator.flush().await.unwrap();
        }
        self.initiator.shutdown().await.unwrap();
        let mut records = Vec::new();
        while let Ok(length) = self.from_initiator.read_u16().await {
            let mut record = length.to_be_bytes().to_vec();
            record.resize(2 + usize::from(length), 0);
            self.from_initiator.read_exact(&mut record[2..]).await.unwrap();
            records.push(record);
        }
        records
    }

    /// Sends the responder only these bytes; returns the data that it reads, and how the stream ended.
    async fn gives(self, bytes: &[u8]) -> (Vec<u8>, std::io::Result<usize>) {
        let Self { mut to_responder, mut responder, .. } = self;
        to_responder.write_all(bytes).await.unwrap();
        to_responder.shutdown().await.unwrap();
        let mut read = Vec::new();
        let ended = responder.read_to_end(&mut read).await;
        if ended.is_err() {
            assert!(responder.read_u8().await.is_err(), "a failed stream must stay failed");
            assert!(responder.write_u8(0).await.is_err(), "a failed stream must stay failed");
        }
        (read, ended)
    }
}

#[tokio::test]
async fn bytes_pass_both_ways_and_each_end_is_seen_by_itself() {
    let (mut initiator, mut responder) = sealed(100).await;
    let sent: Vec<u8> = (0..100_000_u32).map(|n| n as u8).collect();
    let (written, read) = tokio::join!(
        async {
            initiator.write_all(&sent).await.unwrap();
            initiator.shutdown().await
        },
        async {
            let mut read = Vec::new();
            responder.read_to_end(&mut read).await.unwrap();
            read
        }
    );
    written.unwrap();
    assert_eq!(read, sent);
    assert_eq!(initiator.write(b"more").await.unwrap_err().kind(), ErrorKind::BrokenPipe);
    // The other direction is still open.
    let answering = async {
        responder.write_all(b"heard you").await.unwrap();
        responder.shutdown().await.unwrap();
    };
    let mut answer = String::new();
    tokio::join!(answering, async { initiator.read_to_string(&mut answer).await.unwrap() });
    assert_eq!(answer, "heard you");
}

#[tokio::test]
async fn flushed_data_arrives_without_further_writes() {
    let (mut initiator, mut responder) = sealed(100).await;
    let writing = async {
        initiator.write_all(&[1; 1000]).await.unwrap();
        initiator.flush().await.unwrap();
    };
    let mut read = [0; 1000];
    soon(async { tokio::join!(writing, responder.read_exact(&mut read)) }).await.1.unwrap();
    assert_eq!(read, [1; 1000]);
}

#[tokio::test]
async fn a_peer_without_the_key_gets_no_response() {
    let check = async |initiator: Keys, responder: Keys| {
        let (local, mut remote) = duplex(PIPE);
        let answering = async {
            assert_eq!(secure::read_header(&mut remote).await.unwrap(), (secure::Kind::Records, CONTRACT));
            secure::respond(remote, &responder).await.err()
        };
        let (local, remote) = tokio::join!(secure::initiate(local, &initiator, &CONTRACT), answering);
        assert!(matches!(remote, Some(Failure::Unauthenticated)), "{remote:?}");
        assert!(matches!(local.err(), Some(Failure::ClosedEarly(_))), "the responder must send nothing");
    };
    check(keys(2, 1), keys(1, 0)).await;
    check(keys(0, 2), keys(1, 0)).await;
    check(keys(0, 1), keys(1, 2)).await;
}

#[tokio::test]
async fn a_responder_without_the_key_is_detected() {
    let (local, mut remote) = duplex(PIPE);
    let initiator = keys(0, 1);
    let pretending = async {
        let mut hello = [0; 22 + 48];
        remote.read_exact(&mut hello).await.unwrap();
        remote.write_all(&hello[22..]).await.unwrap();
    };
    let (local, ()) = tokio::join!(secure::initiate(local, &initiator, &CONTRACT), pretending);
    assert!(matches!(local.err(), Some(Failure::Unauthenticated)));
}

#[tokio::test]
async fn any_flipped_bit_ends_the_stream_before_its_record() {
    let whole = between().await.records(&[b"first", b"second"]).await.concat();
    for at in 0..whole.len() {
        let mut between = between().await;
        let mut bytes = between.records(&[b"first", b"second"]).await.concat();
        bytes[at] ^= 1;
        let (read, ended) = between.gives(&bytes).await;
        assert!(ended.is_err(), "byte {at}");
        let intact: &[u8] = match at {
            0..23 => b"",
            23..47 => b"first",
            _ => b"firstsecond",
        };
        assert_eq!(read, intact, "byte {at}");
    }
}

#[tokio::test]
async fn a_stream_cut_short_anywhere_is_noticed() {
    let whole = between().await.records(&[b"first", b"second"]).await.concat().len();
    for length in 0..whole {
        let mut between = between().await;
        let bytes = between.records(&[b"first", b"second"]).await.concat();
        let (read, ended) = between.gives(&bytes[..length]).await;
        assert_eq!(ended.unwrap_err().kind(), ErrorKind::UnexpectedEof, "cut at {length}");
        assert!(b"firstsecond".starts_with(&read));
    }
    let mut between = between().await;
    let bytes = between.records(&[b"first", b"second"]).await.concat();
    let (read, ended) = between.gives(&bytes).await;
    assert_eq!((read.as_slice(), ended.unwrap()), (&b"firstsecond"[..], 11));
}

#[tokio::test]
async fn records_can_not_be_left_out_repeated_or_moved() {
    for (order, intact) in [(&[1, 2][..], ""), (&[0, 2], "a"), (&[0, 0, 1, 2], "a"), (&[1, 0, 2], ""), (&[2], "")] {
        let mut between = between().await;
        let records = between.records(&[b"a", b"b"]).await;
        let bytes: Vec<u8> = order.iter().flat_map(|&at| records[at].clone()).collect();
        let (read, ended) = between.gives(&bytes).await;
        assert!(ended.is_err(), "{order:?}");
        assert_eq!(read, intact.as_bytes(), "{order:?}");
    }
}

#[tokio::test]
async fn a_replayed_stream_fails_at_its_first_record() {
    let (local, mut remote) = duplex(PIPE);
    let mut tape = vec![0; 22 + 48];
    let initiator = keys(0, 1);
    let (initiator, ()) = tokio::join!(secure::initiate(local, &initiator, &CONTRACT), async {
        remote.read_exact(&mut tape).await.unwrap();
        let (mut replay, mut responder) = duplex(PIPE);
        replay.write_all(&tape).await.unwrap();
        secure::read_header(&mut responder).await.unwrap();
        let _responder = secure::respond(responder, &keys(1, 0)).await.unwrap();
        let mut answer = [0; 48];
        replay.read_exact(&mut answer).await.unwrap();
        remote.write_all(&answer).await.unwrap();
    });
    initiator.unwrap().write_all(b"do it").await.unwrap();
    remote.read_to_end(&mut tape).await.unwrap();
    assert!(tape.len() > 70);

    let (mut replay, mut responder) = duplex(PIPE);
    replay.write_all(&tape).await.unwrap();
    secure::read_header(&mut responder).await.unwrap();
    let mut responder = secure::respond(responder, &keys(1, 0)).await.unwrap();
    assert_eq!(responder.read_u8().await.unwrap_err().kind(), ErrorKind::InvalidData);
}

#[tokio::test]
async fn a_writer_waits_for_a_reader_that_does_not_read() {
    let (mut initiator, mut responder) = sealed(PIPE).await;
    let taken = AtomicUsize::new(0);
    {
        let mut writing = pin!(async {
            loop {
                let n = initiator.write(&[0; 1000]).await.unwrap();
                taken.fetch_add(n, Ordering::Relaxed);
            }
        });
        let polled: Poll<()> = writing.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        assert!(polled.is_pending());
        let before = taken.load(Ordering::Relaxed);
        assert!(before <= PIPE + MAX_SEALED, "accepted {before} bytes without a reader");
        soon(responder.read_exact(&mut vec![0; before / 2])).await.unwrap();
        assert!(writing.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        assert!(taken.load(Ordering::Relaxed) > before, "the writer must continue after a read");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn the_bytes_are_the_same_for_any_sizes_of_writes_and_reads(
        pipe in 1_usize..40_000,
        writes in prop::collection::vec((0_usize..40_000, any::<bool>()), 0..8),
        reads in prop::collection::vec(1_usize..40_000, 1..8),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let (mut initiator, mut responder) = sealed(pipe).await;
            let total: usize = writes.iter().map(|(size, _)| size).sum();
            let sent: Vec<u8> = (0..total).map(|n| (n % 251) as u8).collect();
            let mut rest = sent.as_slice();
            let writing = async {
                for (size, flush) in writes {
                    let (now, later) = rest.split_at(size);
                    initiator.write_all(now).await.unwrap();
                    if flush {
                        initiator.flush().await.unwrap();
                    }
                    rest = later;
                }
                initiator.shutdown().await.unwrap();
            };
            let reading = async {
                let mut read = Vec::new();
                for size in reads.iter().cycle() {
                    let mut buffer = vec![0; *size];
                    match responder.read(&mut buffer).await.unwrap() {
                        0 => break,
                        n => read.extend_from_slice(&buffer[..n]),
                    }
                }
                read
            };
            let ((), read) = tokio::join!(writing, reading);
            assert!(read == sent);
        });
    }
}

#[tokio::test]
async fn a_plain_record_is_refused_unless_the_stream_is_direct() {
    let record = [0x80, 1, b'h', b'i'];
    let (read, ended) = between().await.gives(&record).await;
    assert_eq!((read.len(), ended.unwrap_err().kind()), (0, ErrorKind::InvalidData));
    for length in 0..=record.len() {
        let mut direct = between().await;
        direct.responder.accept_plain();
        let (read, ended) = direct.gives(&record[..length]).await;
        assert_eq!(read, record.get(2..length).unwrap_or_default());
        assert_eq!(ended.unwrap_err().kind(), ErrorKind::UnexpectedEof, "a truncated stream must not end regularly");
    }
}

#[tokio::test]
async fn a_lingering_sender_waits_for_a_receiver_that_has_closed_its_own_side() {
    let (sender, receiver) = sealed(PIPE).await;
    let mut sender = sender.into_connection().lingering();
    let mut receiver = receiver.into_connection();
    receiver.shutdown().await.unwrap();
    assert_eq!(sender.read(&mut [0]).await.unwrap(), 0);
    sender.write_all(b"dump").await.unwrap();
    let mut closing = pin!(sender.shutdown());
    assert!(closing.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    assert_eq!(receiver.read_to_end(&mut Vec::new()).await.unwrap(), 4);
    closing.await.unwrap();
}
