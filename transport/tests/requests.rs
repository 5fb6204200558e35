//! Requests and responses between nodes on loopback.

use crate::common::{LONG, Node, QUIC, TCP, config, soon};
use kernel::{NodeId, Span};
use transport::{Event, OpenError, Protocol, RequestError};

#[tokio::test]
async fn an_ask_is_answered_over_tcp_and_over_quic() {
    for address in [TCP, QUIC] {
        let mut responder = Node::listening(1, address).await;
        let requester = Node::silent(2).await;
        requester.knows(&responder).await;
        for (protocol, request) in [(Protocol::Rear, vec![7; 100_000]), (Protocol::Federation, Vec::new())] {
            let answering = responder.until(|event| match event {
                Event::Request { peer, protocol, body, answer } => Some((peer, protocol, body, answer)),
                _ => None,
            });
            let asking = requester.handle.request(id_of(1), protocol, request.clone(), LONG);
            let answering = async {
                let (peer, received_protocol, body, answer) = answering.await;
                assert_eq!(
                    (peer, received_protocol),
                    (requester.id(), protocol),
                    "the event must name the peer and its protocol"
                );
                assert_eq!(body, request);
                answer.send(vec![9; 900_000]).unwrap();
            };
            let (answered, ()) = soon(async { tokio::join!(asking, answering) }).await;
            assert_eq!(answered.unwrap(), vec![9; 900_000], "{address}");
        }
    }
}

/// Returns the id of the node with this seed.
fn id_of(seed: u8) -> NodeId {
    let key = libp2p::identity::Keypair::ed25519_from_bytes([seed; 32]).unwrap();
    NodeId(key.public().try_into_ed25519().unwrap().to_bytes())
}

#[tokio::test]
async fn many_asks_at_once_are_each_answered_with_their_own() {
    for address in [TCP, QUIC] {
        let responder = Node::listening(1, address).await;
        let requester = Node::silent(2).await;
        requester.knows(&responder).await;
        let echo = responder.echo();
        let to = echo.id();
        let requests = (0..60u8).map(|n| requester.handle.request(to, Protocol::Rear, vec![n; 1000], LONG));
        let answers = soon(futures::future::join_all(requests)).await;
        for (n, answer) in (0..60u8).zip(answers) {
            assert_eq!(answer.unwrap(), vec![n; 1000]);
        }
    }
}

#[tokio::test]
async fn a_dropped_request_fails_at_the_requester() {
    for address in [TCP, QUIC] {
        let mut responder = Node::listening(1, address).await;
        let requester = Node::silent(2).await;
        requester.knows(&responder).await;
        let to = responder.id();
        let asking = requester.handle.request(to, Protocol::Rear, vec![1], Span::secs(3600));
        let dropping = responder.until(|event| matches!(event, Event::Request { .. }).then_some(()));
        let (answer, ()) = soon(async { tokio::join!(asking, dropping) }).await;
        assert!(matches!(answer, Err(RequestError::NoAnswer(peer)) if peer == to), "{answer:?}");
    }
}

#[tokio::test]
async fn a_silent_peer_is_given_up_at_our_deadline() {
    let mut responder = Node::listening(1, TCP).await;
    let requester = Node::silent(2).await;
    requester.knows(&responder).await;
    let deadline = Span::millis(500);
    let to = responder.id();
    let (held, answer) = soon(async {
        tokio::join!(
            responder.until(|event| match event {
                Event::Request { answer, .. } => Some(answer),
                _ => None,
            }),
            requester.handle.request(to, Protocol::Rear, vec![1], deadline)
        )
    })
    .await;
    assert!(matches!(answer, Err(RequestError::Timeout { peer, .. }) if peer == to), "{answer:?}");
    drop(held);
}

#[tokio::test]
async fn dropped_request_releases_its_permit() {
    let mut responder = Node::listening(1, TCP).await;
    let mut lone = config(2, &[]);
    lone.limits.outgoing_per_peer = 1;
    let requester = Node::start(lone).await;
    requester.knows(&responder).await;
    let to = responder.id();
    for _ in 0..3 {
        let held = tokio::select! {
            held = responder.until(|event| match event {
                Event::Request { answer, .. } => Some(answer),
                _ => None,
            }) => held,
            answer = requester.handle.request(to, Protocol::Rear, vec![1], LONG) => panic!("{answer:?}"),
        };
        // `select` has dropped the request, so its response comes too late.
        drop(held);
    }
}

#[tokio::test]
async fn a_request_over_the_limit_is_refused_on_both_sides() {
    let mut generous = config(2, &[]);
    generous.limits.request_bytes = 2 * 1024 * 1024;
    let generous = Node::start(generous).await;
    let strict = Node::silent(3).await;
    for address in [TCP, QUIC] {
        let responder = Node::listening(1, address).await;
        generous.knows(&responder).await;
        strict.knows(&responder).await;
        let limit = 256 * 1024;
        let over = vec![0; limit + 1];
        let answer = strict.request(&responder, &over).await;
        assert!(
            matches!(answer, Err(RequestError::RequestTooLarge { size, limit: reported }) if size == limit + 1 && reported == limit),
            "{answer:?}"
        );
        // One byte over the limit, and far more than any window holds.
        for size in [limit + 1, 2 * 1024 * 1024] {
            let answer = soon(generous.request(&responder, &vec![0; size])).await;
            assert!(
                matches!(answer, Err(RequestError::RequestTooLarge { .. } | RequestError::Closed(_))),
                "{answer:?}"
            );
        }
        let echo = Node { handle: responder.handle.clone(), events: responder.events }.echo();
        let answer = strict.handle.request(echo.id(), Protocol::Rear, vec![5; limit], LONG).await;
        assert_eq!(answer.unwrap().len(), limit, "the connection must survive");
        echo.stop().await;
    }
}

#[tokio::test]
async fn an_answer_over_the_limit_is_refused_on_both_sides() {
    for address in [TCP, QUIC] {
        let mut generous = config(1, &[address]);
        generous.limits.answer_bytes = 8 * 1024 * 1024;
        let mut responder = Node::start(generous).await;
        let requester = Node::silent(2).await;
        requester.knows(&responder).await;
        let to = responder.id();
        let (answer, ()) = soon(async {
            tokio::join!(requester.handle.request(to, Protocol::Rear, vec![1], LONG), async {
                let answer = responder
                    .until(|event| match event {
                        Event::Request { answer, .. } => Some(answer),
                        _ => None,
                    })
                    .await;
                answer.send(vec![0; 7 * 1024 * 1024]).unwrap();
            })
        })
        .await;
        let Err(RequestError::Unreadable { source, .. }) = answer else { panic!("{answer:?}") };
        assert_eq!(source.to_string(), "a body of 7340032 bytes is over the limit of 1048576");
    }
}

#[tokio::test]
async fn asks_over_the_limit_are_refused_as_busy_and_the_others_are_answered() {
    for address in [TCP, QUIC] {
        let mut narrow = config(1, &[address]);
        narrow.limits.requests_per_peer = 2;
        let mut responder = Node::start(narrow).await;
        let requester = Node::silent(2).await;
        requester.knows(&responder).await;
        let to = responder.id();
        let held = async {
            let mut held = Vec::new();
            for _ in 0..2 {
                held.push(
                    responder
                        .until(|event| match event {
                            Event::Request { answer, .. } => Some(answer),
                            _ => None,
                        })
                        .await,
                );
            }
            let refused = requester.handle.request(to, Protocol::Rear, vec![3; 100_000], LONG).await;
            assert!(matches!(refused, Err(RequestError::Busy { peer, .. }) if peer == to), "{refused:?}");
            for answer in held {
                answer.send(vec![4]).unwrap();
            }
        };
        let (one, two, ()) = soon(async {
            tokio::join!(
                requester.handle.request(to, Protocol::Rear, vec![1], LONG),
                requester.handle.request(to, Protocol::Federation, vec![2], LONG),
                held
            )
        })
        .await;
        assert_eq!((one.unwrap(), two.unwrap()), (vec![4], vec![4]));
    }
}

#[tokio::test]
async fn full_event_queue_refuses_requests_as_busy() {
    let mut small = config(1, &[TCP]);
    small.limits.events = 2;
    let responder = Node::start(small).await;
    let requester = Node::silent(2).await;
    requester.knows(&responder).await;
    let requests = (0..20).map(|_| requester.handle.request(responder.id(), Protocol::Rear, vec![0], Span::secs(10)));
    // Two requests fill the queue and wait for their responses; the others are refused immediately.
    let mut busy = 0;
    soon(async {
        let mut requests: futures::stream::FuturesUnordered<_> = requests.collect();
        while busy < 18 {
            let answer = futures::StreamExt::next(&mut requests).await.unwrap();
            assert!(matches!(answer, Err(RequestError::Busy { .. })), "{answer:?}");
            busy += 1;
        }
    })
    .await;
}

#[tokio::test]
async fn unreachable_peer_fails_immediately_with_reason() {
    let requester = Node::silent(2).await;
    let nobody = id_of(9);
    let unknown = requester.handle.request(nobody, Protocol::Rear, vec![], LONG).await.unwrap_err();
    assert_eq!(unknown.to_string(), format!("cannot reach {nobody}: no known address"));

    let gone = Node::listening(1, TCP).await;
    let address = gone.handle.listening().await.remove(0);
    requester.knows(&gone).await;
    let id = gone.id();
    gone.handle.stop().await;
    let refused = soon(requester.handle.request(id, Protocol::Rear, vec![], LONG)).await.unwrap_err();
    assert!(matches!(refused, RequestError::NotSent(OpenError::Unreachable { .. })), "{refused:?}");
    assert!(refused.to_string().contains(&address), "{refused}");

    let itself = requester.handle.request(requester.id(), Protocol::Rear, vec![], LONG).await.unwrap_err();
    assert!(itself.to_string().contains("this node itself"), "{itself}");

    let handle = requester.handle.clone();
    requester.handle.stop().await;
    let stopped = handle.request(id, Protocol::Rear, vec![], LONG).await;
    assert!(matches!(stopped, Err(RequestError::NotSent(OpenError::Stopped))), "{stopped:?}");
}

#[tokio::test]
async fn stopping_peer_fails_open_requests() {
    for address in [TCP, QUIC] {
        let mut responder = Node::listening(1, address).await;
        let requester = Node::silent(2).await;
        requester.knows(&responder).await;
        let to = responder.id();
        let (answer, held) = soon(async {
            tokio::join!(requester.handle.request(to, Protocol::Rear, vec![1], LONG), async {
                let held = responder
                    .until(|event| match event {
                        Event::Request { answer, .. } => Some(answer),
                        _ => None,
                    })
                    .await;
                responder.handle.stop().await;
                held
            })
        })
        .await;
        assert!(matches!(answer, Err(RequestError::Closed(peer)) if peer == to), "{answer:?}");
        assert!(held.send(vec![1]).is_err(), "the caller must no longer wait");
    }
}

#[tokio::test]
async fn untrusted_requests_leave_room_for_trusted() {
    let mut narrow = config(1, &[TCP]);
    narrow.limits.requests = 8;
    let mut responder = Node::start(narrow).await;
    let to = responder.id();
    let strangers = [Node::silent(2).await, Node::silent(3).await];
    let member = Node::silent(4).await;
    responder.handle.trust(member.id(), true);
    for requester in strangers.iter().chain([&member]) {
        requester.knows(&responder).await;
    }
    // Two of eight requests are for untrusted peers, and both are in use.
    let held = async {
        let mut held = Vec::new();
        for _ in 0..2 {
            let take = |event| match event {
                Event::Request { answer, .. } => Some(answer),
                _ => None,
            };
            held.push(responder.until(take).await);
        }
        let refused = strangers[1].handle.request(to, Protocol::Rear, vec![3], LONG).await;
        assert!(matches!(refused, Err(RequestError::Busy { .. })), "{refused:?}");
        let answering = async {
            let take = |event| match event {
                Event::Request { answer, body, .. } => Some((answer, body)),
                _ => None,
            };
            let (answer, body) = responder.until(take).await;
            answer.send(body).unwrap();
        };
        let (answer, ()) = tokio::join!(member.handle.request(to, Protocol::Rear, vec![5], LONG), answering);
        assert_eq!(answer.unwrap(), [5], "a trusted peer must get a response");
        for answer in held {
            answer.send(vec![4]).unwrap();
        }
    };
    let request = || strangers[0].handle.request(to, Protocol::Rear, vec![1], LONG);
    let (one, two, ()) = soon(async { tokio::join!(request(), request(), held) }).await;
    assert_eq!((one.unwrap(), two.unwrap()), (vec![4], vec![4]));
}
