//! Requests that share a stream.

use kernel::Span;
use transport::{Event, Handle, Protocol, RequestError};

use crate::common::{LONG, Node, QUIC, TCP, config, soon};

/// Sends requests until they share a stream.
async fn warm_up(requester: &Node, to: &Handle) {
    for n in 0..20u8 {
        let answer = requester.handle.request(to.id(), Protocol::Rear, vec![n], LONG).await;
        assert_eq!(answer.unwrap(), [n]);
    }
}

#[tokio::test]
async fn long_and_short_responses_arrive_whole() {
    for address in [TCP, QUIC] {
        let responder = Node::listening(1, address).await;
        let requester = Node::silent(2).await;
        requester.knows(&responder).await;
        let mut events = responder.events;
        tokio::spawn(async move {
            while let Some(event) = events.next().await {
                let Event::Request { body, answer, .. } = event else { continue };
                let length = usize::from(body[0]) * 1000 + 1;
                answer.send(vec![body[0]; length]).unwrap();
            }
        });
        let to = responder.handle.id();
        let request = |n: u8| requester.handle.request(to, Protocol::Federation, vec![n; 50], LONG);
        for n in 0..20 {
            assert_eq!(soon(request(n)).await.unwrap().len(), usize::from(n) * 1000 + 1);
        }
        let answers = soon(futures::future::join_all((0..60).map(|n| request(n * 4)))).await;
        for (n, answer) in (0..60u8).zip(answers) {
            assert_eq!(answer.unwrap(), vec![n * 4; usize::from(n * 4) * 1000 + 1], "{address}");
        }
    }
}

#[tokio::test]
async fn a_request_that_is_given_up_leaves_the_others_alone() {
    let mut responder = Node::listening(1, QUIC).await;
    let requester = Node::silent(2).await;
    requester.knows(&responder).await;
    let to = responder.id();
    let mut held = Vec::new();
    for n in 0..20u8 {
        let asking = requester.handle.request(to, Protocol::Rear, vec![n], Span::secs(30));
        let asked = responder.until(|event| match event {
            Event::Request { body, answer, .. } => Some((body, answer)),
            _ => None,
        });
        if n % 2 == 0 {
            // `select` drops the request, and its response comes too late.
            tokio::select! {
                asked = asked => held.push(asked),
                answer = asking => panic!("{answer:?}"),
            }
            continue;
        }
        let answering = async {
            let (body, answer) = asked.await;
            for (late, answer) in held.drain(..) {
                let _ = answer.send(late);
            }
            answer.send(body).unwrap();
        };
        let (answer, ()) = soon(async { tokio::join!(asking, answering) }).await;
        assert_eq!(answer.unwrap(), [n]);
    }
}

#[tokio::test]
async fn requests_fail_when_their_peer_stops_and_reach_its_successor() {
    let first = Node::listening(1, TCP).await;
    let requester = Node::silent(2).await;
    requester.knows(&first).await;
    let addresses = first.handle.listening().await;
    let first = first.echo();
    warm_up(&requester, &first).await;
    first.stop().await;
    let mut settings = config(1, &[]);
    settings.listen = addresses;
    settings.instance.started = 1;
    let second = Node::start(settings).await.echo();
    let answer = soon(async {
        loop {
            match requester.handle.request(second.id(), Protocol::Rear, vec![7], LONG).await {
                Ok(answer) => return answer,
                Err(RequestError::Closed(_) | RequestError::NotSent(_)) => {}
                Err(other) => panic!("{other:?}"),
            }
        }
    })
    .await;
    assert_eq!(answer, [7]);
    warm_up(&requester, &second).await;
}

#[tokio::test]
async fn a_peer_over_its_limit_is_refused_as_busy() {
    let mut strict = config(1, &[TCP]);
    strict.limits.requests_per_peer = 2;
    let mut responder = Node::start(strict).await;
    let requester = Node::silent(2).await;
    requester.knows(&responder).await;
    let to = responder.id();
    let request = || requester.handle.request(to, Protocol::Rear, vec![1], LONG);
    let asked = |event| match event {
        Event::Request { answer, .. } => Some(answer),
        _ => None,
    };
    for _ in 0..20 {
        let answering = async { responder.until(asked).await.send(vec![2]).unwrap() };
        let (answer, ()) = soon(async { tokio::join!(request(), answering) }).await;
        assert_eq!(answer.unwrap(), [2]);
    }
    let holding = async {
        let held = [responder.until(asked).await, responder.until(asked).await];
        let refused = request().await;
        assert!(matches!(refused, Err(RequestError::Busy { .. })), "{refused:?}");
        held.into_iter().for_each(|answer| answer.send(vec![3]).unwrap());
    };
    let (one, other, ()) = soon(async { tokio::join!(request(), request(), holding) }).await;
    assert_eq!((one.unwrap(), other.unwrap()), (vec![3], vec![3]));
}

#[tokio::test]
async fn stopping_a_node_fails_its_open_requests() {
    let responder = Node::listening(1, TCP).await;
    let requester = Node::silent(2).await;
    requester.knows(&responder).await;
    let to = responder.id();
    let mut events = responder.events;
    let (held, holding) = tokio::sync::oneshot::channel();
    tokio::spawn(async move {
        let mut held = Some(held);
        while let Some(event) = events.next().await {
            let Event::Request { body, answer, .. } = event else { continue };
            match held.take_if(|_| body == [255]) {
                Some(held) => drop(held.send(answer)),
                None => answer.send(body).unwrap(),
            }
        }
    });
    for n in 0..20u8 {
        assert_eq!(requester.handle.request(to, Protocol::Rear, vec![n], LONG).await.unwrap(), [n]);
    }
    let handle = requester.handle.clone();
    let open = tokio::spawn(async move { handle.request(to, Protocol::Rear, vec![255], Span::secs(3600)).await });
    let _answer = soon(holding).await.unwrap();
    requester.handle.stop().await;
    let failed = soon(open).await.unwrap();
    assert!(matches!(failed, Err(RequestError::Closed(_))), "{failed:?}");
}
