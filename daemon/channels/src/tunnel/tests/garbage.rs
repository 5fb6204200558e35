//! Arbitrary bytes, from any peer and at any stage, cause no harm; and the wire format stays the same.

use proptest::prelude::*;
use rear_proto::wire::codec;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};
use zeroize::Zeroizing;

use super::*;
use crate::tunnel::{
    messages::{self, Answer, MAX_MESSAGE, Opening, Purpose, Verdict},
    secure::{self, Keys},
    serve,
};

/// The last stage of the protocol that is valid, before the garbage begins.
#[derive(Debug, Clone)]
enum ValidUpTo {
    Nothing,
    Header,
    Handshake,
    Seal,
    Purpose(Opening),
}

fn purpose() -> impl Strategy<Value = Purpose> {
    let small = prop_oneof![Just(0), Just(1), 0..2000_u64, Just(u64::MAX)];
    prop_oneof![
        Just(Purpose::Fabric),
        small.prop_map(|size| Purpose::Module { digest: Digest([0; 32]), size }),
        ("[a-z]{0,80}", any::<u16>()).prop_map(|(workload, port)| Purpose::Port { workload, port }),
        Just(Purpose::Port { workload: "web".into(), port: 80 }),
    ]
}

fn past() -> impl Strategy<Value = ValidUpTo> {
    prop_oneof![
        Just(ValidUpTo::Nothing),
        Just(ValidUpTo::Header),
        Just(ValidUpTo::Handshake),
        Just(ValidUpTo::Seal),
        purpose().prop_map(|purpose| ValidUpTo::Purpose(Opening::new(purpose, RunNumber(1)))),
    ]
}

async fn send(local: &mut DuplexStream, past: ValidUpTo, garbage: &[u8]) -> std::io::Result<()> {
    let keys = Keys { secret: Zeroizing::new(SECRETS[0]), remote: public(&SECRETS[1]) };
    match past {
        ValidUpTo::Nothing => {}
        ValidUpTo::Header => {
            local.write_all(&secure::header(&CONTRACT)).await?;
        }
        ValidUpTo::Handshake => drop(secure::initiate(&mut *local, &keys, &CONTRACT).await.unwrap()),
        ValidUpTo::Seal | ValidUpTo::Purpose(_) => {
            let mut sealed = secure::initiate(&mut *local, &keys, &CONTRACT).await.unwrap();
            if let ValidUpTo::Purpose(opening) = past {
                messages::write(&mut sealed, &opening, MAX_MESSAGE).await.unwrap();
            }
            sealed.write_all(garbage).await?;
            sealed.flush().await?;
            return local.shutdown().await;
        }
    }
    local.write_all(garbage).await?;
    local.shutdown().await
}

async fn throw(past: ValidUpTo, garbage: Vec<u8>) {
    let mut provider = End::new(PROVIDER, Timeouts::default());
    provider.tunnels.install(route(Side::Provider));
    provider.accepted.close();
    let (mut local, remote) = duplex(PIPE);
    let serving = serve::serve(&provider.tunnels.0, BORROWER, Default::default(), Box::new(remote));
    let throwing = async {
        let _ = send(&mut local, past, &garbage).await;
        local.read_to_end(&mut Vec::new()).await
    };
    let (_, read) = soon(Box::pin(async { tokio::join!(serving, throwing) })).await;
    read.unwrap();
    provider.tunnels.close();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn arbitrary_bytes_never_panic_or_hang_the_responder(past in past(), garbage in prop::collection::vec(any::<u8>(), 0..3000)) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(throw(past, garbage));
    }
}

#[test]
fn messages_keep_their_wire_format() {
    let check = |bytes: Vec<u8>, golden: &str| assert_eq!(hex::encode(bytes), golden);
    let opening = |purpose: Purpose| codec::encode(&Opening::new(purpose, RunNumber(1)));
    check(opening(Purpose::Fabric), "03000100");
    let digest = Digest([0xab; 32]);
    check(opening(Purpose::Module { digest, size: 1000 }), &format!("2601{}fbe8030100", "ab".repeat(32)));
    check(opening(Purpose::Port { workload: "web".into(), port: 80 }), "080203776562500100");
    check(opening(Purpose::UdpPort { workload: "web".into(), port: 80 }), "080a03776562500100");
    check(codec::encode(&Answer::new(Verdict::Go, RunNumber(1))), "03000100");
    check(codec::encode(&Answer::new(Verdict::Done, RunNumber(1))), "03010100");
    let refused = Verdict::Refused(Refusal::new(Code::TooLarge, "big"));
    check(codec::encode(&Answer::new(refused, RunNumber(1))), "09020503626967000100");
}

#[tokio::test]
async fn the_header_keeps_its_wire_format() {
    let (local, mut remote) = duplex(PIPE);
    let keys = Keys { secret: Zeroizing::new(SECRETS[0]), remote: public(&SECRETS[1]) };
    let reading = async {
        let mut header = [0; 22];
        remote.read_exact(&mut header).await.unwrap();
        drop(remote);
        header
    };
    let (_, header) = tokio::join!(secure::initiate(local, &keys, &CONTRACT), reading);
    assert_eq!(hex::encode(header), format!("544d424c0001{}", "07".repeat(16)));
    for (header, version) in [(*b"TMBM\0\x01", None), (*b"TMBL\0\x03", Some(3))] {
        let bytes = [&header[..], &[0; 16]].concat();
        match secure::read_header(&mut bytes.as_slice()).await {
            Err(Failure::BadMagic) => assert_eq!(version, None),
            Err(Failure::Version(other)) => assert_eq!(version, Some(other)),
            other => panic!("{other:?}"),
        }
    }
}
