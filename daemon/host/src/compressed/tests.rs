//! Compressed streams over pipes and buffers.
#![allow(clippy::unwrap_used)]

use kernel::Digest;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

use super::*;

fn text(length: usize) -> Vec<u8> {
    (0..).flat_map(|line: u32| format!("line {} of the results\n", line % 1000).into_bytes()).take(length).collect()
}

fn noise(length: usize) -> Vec<u8> {
    (0..).flat_map(|number: u32| Digest::of(&number.to_be_bytes()).0).take(length).collect()
}

async fn encode(data: &[u8], effort: Effort) -> Vec<u8> {
    let mut stream = Compressed::new(Vec::new(), effort);
    stream.write_all(data).await.unwrap();
    stream.stream
}

async fn decode(blocks: &[u8]) -> io::Result<Vec<u8>> {
    let mut data = Vec::new();
    Compressed::new(blocks, Effort::QUICK).read_to_end(&mut data).await?;
    Ok(data)
}

#[tokio::test]
async fn each_flushed_write_arrives_whole_through_any_pipe() {
    let writes = [text(1), text(300_000), noise(70_000), text(MIN_COMPRESSED), noise(3), text(40_000)];
    for (pipe, effort) in [(3, Effort::QUICK), (1000, Effort::THOROUGH), (1 << 20, Effort::QUICK)] {
        let (near, far) = duplex(pipe);
        let mut near = Compressed::new(near, effort);
        let mut far = Compressed::new(far, effort);
        for data in &writes {
            let mut read = vec![0; data.len()];
            let sending = async {
                near.write_all(data).await?;
                near.flush().await
            };
            tokio::try_join!(sending, far.read_exact(&mut read)).unwrap();
            assert!(read == *data);
        }
        near.shutdown().await.unwrap();
        assert_eq!(far.read(&mut [0]).await.unwrap(), 0);
    }
}

#[tokio::test]
async fn text_shrinks_even_after_data_that_does_not() {
    let noise = noise(1 << 20);
    assert!(encode(&noise, Effort::QUICK).await.len() < noise.len() + 200);

    let mixed = [noise, text(4 << 20)].concat();
    let blocks = encode(&mixed, Effort::QUICK).await;
    assert!(blocks.len() < 2 << 20, "{}", blocks.len());
    assert!(decode(&blocks).await.unwrap() == mixed);
}

#[tokio::test]
async fn a_stream_that_ends_within_a_block_fails() {
    for data in [text(2000), noise(20)] {
        let blocks = encode(&data, Effort::QUICK).await;
        for end in 1..blocks.len() {
            assert_eq!(decode(&blocks[..end]).await.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        }
    }
}

#[tokio::test]
async fn invalid_and_oversized_blocks_are_refused() {
    let zeros = |length| zstd::bulk::compress(&vec![0; length], 1).unwrap();
    assert_eq!(decode(&block(ZSTD, &zeros(MAX_BLOCK))).await.unwrap().len(), MAX_BLOCK);
    let invalid = [
        block(ZSTD, &zeros(MAX_BLOCK + 1)),
        block(ZSTD, b"no frame"),
        block(PLAIN, &vec![0; MAX_BLOCK + 1]),
        block(PLAIN, b""),
        block(2, b"data"),
    ];
    for blocks in invalid {
        assert!(decode(&blocks).await.is_err());
    }
}
