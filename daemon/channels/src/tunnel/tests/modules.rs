//! Transfers of components to a provider.

use tokio::io::AsyncWriteExt as _;

use super::*;
use crate::tunnel::{
    messages::{self, MAX_MESSAGE, Opening, Purpose, Verdict},
    secure::{self, Keys, Secure},
};

impl End {
    fn has_module(&self, bytes: &[u8]) -> Digest {
        let digest = digest_of(bytes);
        self.fake.modules.lock().unwrap().insert(digest, bytes.to_vec());
        digest
    }
}

#[tokio::test]
async fn a_component_arrives_and_is_kept() {
    let (mut borrower, mut provider) = pair();
    let bytes: Vec<u8> = (0..1_000_000_u32).map(|n| n as u8).collect();
    let digest = borrower.has_module(&bytes);
    borrower.tunnels.send_module(1, CONTRACT, digest);
    assert_eq!(borrower.answer(1).await, Ok(done()));
    assert_eq!(provider.fake.modules.lock().unwrap().get(&digest), Some(&bytes));
    assert!(provider.metered(0).await.up > 1_000_000);
}

#[tokio::test]
async fn a_module_that_the_provider_has_is_not_sent_again() {
    let (mut borrower, mut provider) = pair();
    let digest = borrower.has_module(&[1; 100_000]);
    provider.has_module(&[1; 100_000]);
    borrower.tunnels.send_module(1, CONTRACT, digest);
    assert_eq!(borrower.answer(1).await, Ok(done()));
    assert!(provider.metered(0).await.up < 1000);
}

#[tokio::test]
async fn replicas_that_want_the_same_component_at_once_send_it_once() {
    let (mut borrower, mut provider) = pair();
    let digest = borrower.has_module(&[1; 500_000]);
    for id in 0..5 {
        borrower.tunnels.send_module(id, CONTRACT, digest);
    }
    for _ in 0..5 {
        assert!(matches!(borrower.next_event().await, TestEvent::Response(_, Ok(_))));
    }
    assert!(provider.metered(0).await.up < 600_000);
}

#[tokio::test]
async fn a_component_with_the_wrong_digest_is_refused() {
    let (mut borrower, provider) = pair();
    let digest = digest_of(b"the announced module");
    borrower.fake.modules.lock().unwrap().insert(digest, b"another".to_vec());
    borrower.tunnels.send_module(1, CONTRACT, digest);
    let refusal = borrower.refusal(1).await;
    assert_eq!((refusal.code(), refusal.text().as_str()), (Code::Malformed, "wrong digest"));
    assert!(provider.fake.modules.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_component_over_the_limit_is_refused_before_it_is_read() {
    let (mut borrower, mut provider) = pair();
    let digest = borrower.has_module(&vec![1; (4 << 20) + 1]);
    borrower.tunnels.send_module(1, CONTRACT, digest);
    let refusal = borrower.refusal(1).await;
    assert_eq!(refusal.code(), Code::TooLarge);
    assert!(refusal.text().contains("4194304"), "{refusal}");
    assert!(provider.metered(0).await.up < 1000);
}

#[tokio::test]
async fn a_component_that_is_not_here_can_not_be_sent() {
    let (mut borrower, _provider) = pair();
    borrower.tunnels.send_module(1, CONTRACT, digest_of(b"unknown"));
    assert_eq!(borrower.refusal(1).await.code(), Code::NotFound);
}

#[tokio::test]
async fn a_borrower_takes_in_no_components() {
    let (borrower, mut provider) = pair();
    let digest = provider.has_module(b"unasked");
    provider.tunnels.send_module(1, CONTRACT, digest);
    assert_eq!(provider.refusal(1).await.code(), Code::NotFound);
    assert!(borrower.fake.modules.lock().unwrap().is_empty());
}

/// Opens a stream to a provider for a contract with `peer`, and announces a component.
async fn offers(provider: &End, peer: NodeId, contract: ContractId, bytes: &[u8]) -> Secure<DuplexStream> {
    let (local, remote) = duplex(PIPE);
    provider.tunnels.accept(peer, Box::new(remote));
    let keys = Keys { secret: SECRETS[0].into(), remote: public(&SECRETS[1]) };
    let mut stream = soon(secure::initiate(local, &keys, &contract)).await.unwrap();
    let purpose = Purpose::Module { digest: digest_of(bytes), size: bytes.len() as u64 };
    messages::write(&mut stream, &Opening::new(purpose, RunNumber(1)), MAX_MESSAGE).await.unwrap();
    stream.flush().await.unwrap();
    stream
}

/// One borrower may be slow on purpose, under any number of contracts.
#[tokio::test]
async fn one_borrowers_components_do_not_block_others() {
    let (_borrower, provider) = strangers(Timeouts::default());
    let contract = |n: u8| ContractId([n; 16]);
    let install = |n: u8, peer: NodeId| {
        let peer = Party { node: peer, addresses: Vec::new() };
        provider.tunnels.install(Route { contract: contract(n), peer, ..route(Side::Provider) });
    };
    (1..=3).for_each(|n| install(n, BORROWER));
    install(4, STRANGER);
    let mut first = offers(&provider, BORROWER, contract(1), b"never sent").await;
    assert_eq!(soon(messages::verdict(&mut first)).await.unwrap(), Verdict::Go);
    let mut others = Vec::new();
    for n in [1, 1, 2, 2, 2, 3, 3, 3] {
        others.push(offers(&provider, BORROWER, contract(n), b"never sent either").await);
    }
    let mut stream = offers(&provider, STRANGER, contract(4), b"sent").await;
    assert_eq!(soon(messages::verdict(&mut stream)).await.unwrap(), Verdict::Go);
    stream.write_all(b"sent").await.unwrap();
    stream.flush().await.unwrap();
    assert_eq!(soon(messages::verdict(&mut stream)).await.unwrap(), Verdict::Done);
    assert!(provider.fake.modules.lock().unwrap().contains_key(&digest_of(b"sent")));
    // The borrower's other components were still waiting then.
    for other in &mut others {
        assert!(futures::FutureExt::now_or_never(messages::verdict(other)).is_none());
    }
}

#[tokio::test]
async fn slow_large_components_do_not_block_small_ones() {
    let (_borrower, provider) = strangers(Timeouts::default());
    let large = vec![0; crate::tunnel::module_slots::SMALL as usize + 1];
    let mut streams = Vec::new();
    for n in 1..=5 {
        let contract = ContractId([n; 16]);
        let peer = Party { node: NodeId([n; 32]), addresses: Vec::new() };
        provider.tunnels.install(Route { contract, peer, ..route(Side::Provider) });
        let mut stream = offers(&provider, NodeId([n; 32]), contract, &large).await;
        if n < 5 {
            assert_eq!(soon(messages::verdict(&mut stream)).await.unwrap(), Verdict::Go);
        }
        streams.push(stream);
    }
    // A supernode is the peer of many borrowers.
    let mut small = offers(&provider, NodeId([1; 32]), ContractId([1; 16]), b"small").await;
    assert_eq!(soon(messages::verdict(&mut small)).await.unwrap(), Verdict::Go);
    assert!(futures::FutureExt::now_or_never(messages::verdict(&mut streams[4])).is_none());
}
