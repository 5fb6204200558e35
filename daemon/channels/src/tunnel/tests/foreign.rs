//! A relay of another domain in the middle can't read the data, and both ends notice manipulation.

use rear_proto::wire::codec;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{
    chain::{Chain, FAR, LAST, MIDDLE, NEAR, QUICK, party},
    tap::At,
    *,
};
use crate::tunnel::messages::{Opening, Purpose};

fn contains(tape: &[u8], what: &[u8]) -> bool {
    tape.windows(what.len()).any(|window| window == what)
}

#[tokio::test]
async fn a_relay_can_not_read_relayed_data() {
    let mut chain = Chain::new();
    let tap = Tap::listening();
    chain.near.is_tapped(FAR, &tap);
    let secret = b"nobody but the two ends reads this";
    let text = String::from_utf8(secret.to_vec()).unwrap();

    let request = undeploy("told-to-the-provider".into());
    chain.borrower.tunnels.request(1, CONTRACT, message(request.clone()), Span::secs(600));
    assert!(matches!(chain.provider.next_event().await, TestEvent::Request(received) if received == message(request)));
    let FabricResponse::Refused(refusal) = chain.borrower.answer(1).await.unwrap().answer else { panic!() };
    assert_eq!(refusal.text(), "told-to-the-provider");

    let module = secret.repeat(1000);
    let digest = digest_of(&module);
    chain.borrower.fake.modules.lock().unwrap().insert(digest, module.clone());
    chain.borrower.tunnels.send_module(2, CONTRACT, digest);
    assert_eq!(chain.borrower.answer(2).await, Ok(done()));

    let (mut user, mut workload) = chain.connection().await;
    user.write_all(secret).await.unwrap();
    user.shutdown().await.unwrap();
    workload.write_all(secret).await.unwrap();
    workload.shutdown().await.unwrap();
    let mut received = String::new();
    soon(user.read_to_string(&mut received)).await.unwrap();
    assert_eq!(received, text);

    for out in [true, false] {
        let tape = tap.passed(out);
        assert_eq!(contains(&tape, MIDDLE.as_bytes()), out, "only the initiator must send the contract's id in clear");
        let openings =
            [Purpose::Module { digest, size: module.len() as u64 }, Purpose::Port { workload: "web".into(), port: 80 }];
        let openings = openings.map(|purpose| codec::encode(&Opening::new(purpose, RunNumber(1))));
        let [mine, theirs] = SECRETS;
        let mine_public = public(&mine);
        let theirs_public = public(&theirs);
        let hidden: [&[u8]; 11] = [
            secret,
            b"nobody",
            b"told-to-the-provider",
            digest.as_bytes(),
            &openings[0],
            &openings[1],
            &mine,
            &theirs,
            &mine_public,
            &theirs_public,
            CONTRACT.as_bytes(),
        ];
        for (which, hidden) in hidden.into_iter().enumerate() {
            assert!(!contains(&tape, hidden), "secret {which} must not be readable");
        }
    }
}

const REQUEST: &[u8] = b"to the workload";
const RESPONSE: &[u8] = b"to the user";

/// The bytes of the `Opening` for the port, and of its `Answer`.
const OPENING: usize = 9;
const ANSWER: usize = 4;

/// The data that arrived at the two ends of a connection through a tap.
struct Seen {
    /// Bytes that the workload received.
    request: Vec<u8>,
    /// Bytes that the user received.
    response: Vec<u8>,
    /// Whether the user's stream ended without an error.
    clean: bool,
}

async fn with(tap: &Arc<Tap>, timeouts: Timeouts) -> Seen {
    let chain = Chain::at(timeouts);
    chain.near.is_tapped(FAR, tap);
    let Chain { borrower, near: _near, far: _far, mut provider } = chain;
    let user = async {
        let mut response = Vec::new();
        let Ok(mut user) = borrower.opens_within(Duration::ZERO).await else { return (response, false) };
        let _ = user.write_all(REQUEST).await;
        let _ = user.shutdown().await;
        let clean = user.read_to_end(&mut response).await.is_ok();
        (response, clean)
    };
    let workload = async {
        let mut request = Vec::new();
        let Some(mut workload) = provider.accepted.recv().await else { return request };
        workload.read_to_end(&mut request).await.unwrap();
        let _ = workload.write_all(RESPONSE).await;
        let _ = workload.shutdown().await;
        request
    };
    let mut user = std::pin::pin!(user);
    let mut workload = std::pin::pin!(workload);
    soon(async {
        let mut request = None;
        let (response, clean) = loop {
            tokio::select! {
                seen = &mut user => break seen,
                received = &mut workload, if request.is_none() => request = Some(received),
            }
        };
        Seen { request: request.unwrap_or_default(), response, clean }
    })
    .await
}

async fn is_noticed(what: &str, edit: impl Fn(At, Vec<u8>) -> Vec<Vec<u8>> + Send + Sync + 'static) {
    // Some edits make an end wait for bytes that never come.
    let wait = Duration::from_millis(50);
    let Seen { request, response, clean } =
        with(&Tap::new(edit), Timeouts { opening: wait, proof: wait, ..QUICK }).await;
    assert!(!clean, "{what} must be noticed");
    assert!(REQUEST.starts_with(&request), "{what} must not change the workload's data");
    assert!(RESPONSE.starts_with(&response), "{what} must not change the user's data");
}

/// The parts of the connection above: header and handshake first, then two records and the final one in each direction.
fn parts() -> impl Iterator<Item = At> {
    let out = (0..5).map(|part| At { out: true, part });
    out.chain((1..5).map(|part| At { out: false, part }))
}

#[tokio::test]
async fn any_byte_that_a_relay_changes_is_noticed() {
    let tap = Tap::listening();
    let Seen { request, response, clean } = with(&tap, QUICK).await;
    assert!(clean);
    assert!(request == REQUEST);
    assert!(response == RESPONSE);
    for at in parts() {
        let length = match at.part {
            0 => 22,
            1 => 48,
            2 if at.out => 2 + 4 + OPENING + 16,
            2 => 2 + 4 + ANSWER + 16,
            3 if at.out => 2 + REQUEST.len() + 16,
            3 => 2 + RESPONSE.len() + 16,
            _ => 2 + 16,
        };
        for byte in 0..length {
            is_noticed(&format!("byte {byte} of {at:?}"), move |here, mut part| {
                if here != at {
                    return vec![part];
                }
                assert_eq!(part.len(), length, "{at:?}");
                part[byte] ^= 1;
                // After a changed length, the reader may wait for missing bytes, so end the stream.
                if at.part > 1 && byte < 2 { vec![part, Vec::new()] } else { vec![part] }
            })
            .await;
        }
    }
}

#[tokio::test]
async fn a_part_that_a_relay_leaves_out_repeats_or_cuts_is_noticed() {
    for at in parts() {
        let edit =
            |change: fn(Vec<u8>) -> Vec<Vec<u8>>| move |here, part| if here == at { change(part) } else { vec![part] };
        is_noticed(&format!("a cut before {at:?}"), edit(|_| vec![Vec::new()])).await;
        is_noticed(&format!("a cut in {at:?}"), edit(|part| vec![part[..part.len() - 1].to_vec(), Vec::new()])).await;
        // Don't drop the responder's verdict or the end of the request: nothing follows them, so the other end would only keep
        // waiting.
        if at != (At { out: false, part: 2 }) && at != (At { out: true, part: 4 }) {
            is_noticed(&format!("leaving out {at:?}"), edit(|_| Vec::new())).await;
        }
        // After the last part nothing more is read.
        if at.part < 4 {
            is_noticed(&format!("repeating {at:?}"), edit(|part| vec![part.clone(), part, Vec::new()])).await;
        }
    }
}

/// The relay has both contracts and both public keys, but its own key is in neither contract.
#[tokio::test]
async fn a_relay_with_a_key_of_its_own_gets_no_stream_from_either_end() {
    let mut chain = Chain::new();
    let evil = [66; 32];
    let [borrower, provider] = SECRETS;
    let stands_in = |contract, side, peer, remote_key| Route {
        contract,
        side,
        peer: party(peer),
        secret: evil,
        remote_key,
        streams: 3,
    };
    chain.far.tunnels.install(stands_in(MIDDLE, Side::Provider, NEAR, public(&borrower)));
    chain.far.tunnels.install(stands_in(LAST, Side::Consumer, PROVIDER, public(&provider)));
    chain.borrower.requests(1);
    assert_eq!(chain.borrower.refusal(1).await.code(), Code::Unavailable);
    chain.far.tunnels.request(2, LAST, message(FabricRequest::Close), Span::secs(600));
    assert_eq!(chain.far.refusal(2).await.code(), Code::Unavailable);
    assert!(chain.borrower.opens_within(Duration::ZERO).await.is_err());
    assert!(soon(chain.far.tunnels.open_port(Protocol::Tcp, LAST, "web", 80, Duration::ZERO)).await.is_err());
    for end in [&mut chain.borrower, &mut chain.far, &mut chain.provider] {
        assert!(end.has_heard_nothing());
    }
}

#[tokio::test]
async fn a_replayed_stream_is_rejected() {
    let mut chain = Chain::new();
    let tap = Tap::listening();
    chain.near.is_tapped(FAR, &tap);
    chain.borrower.requests(1);
    assert!(matches!(chain.provider.next_event().await, TestEvent::Request(_)));
    assert_eq!(chain.borrower.answer(1).await, Ok(done()));
    let tape = tap.passed(true);
    assert!(tape.len() > 22 + 48 + 2 * 18);
    // Replayed to the provider, and reflected to the borrower as if the provider had sent it.
    for (end, from) in [(&chain.far, NEAR), (&chain.near, FAR)] {
        let (mut replay, other) = duplex(PIPE);
        end.tunnels.accept(from, Box::new(other));
        replay.write_all(&tape).await.unwrap();
        let mut answer = Vec::new();
        soon(replay.read_to_end(&mut answer)).await.unwrap();
        assert!(answer.len() <= 48, "the response must be a handshake at most");
    }
    assert!(chain.provider.has_heard_nothing());
    assert!(chain.borrower.has_heard_nothing());
}

/// A relay that has sold the same provider's flavour to two borrowers can swap their streams, but gains nothing by it.
#[tokio::test]
async fn a_stream_fails_at_the_end_of_another_contract() {
    let mut chain = Chain::new();
    let other = ContractId([19; 16]);
    let keys = ([31; 32], [32; 32]);
    let peer = party(FAR);
    chain.provider.tunnels.install(Route {
        contract: other,
        side: Side::Provider,
        peer,
        secret: keys.1,
        remote_key: public(&keys.0),
        streams: 3,
    });
    chain.far.tunnels.join(super::chain::junction(MIDDLE, NEAR, other, PROVIDER));
    chain.borrower.requests(1);
    assert_eq!(chain.borrower.refusal(1).await.code(), Code::Unavailable);
    assert!(chain.provider.has_heard_nothing());
}
