//! Connections to a replica's ports, and their traffic counters.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;

impl End {
    pub(super) async fn opens(&self) -> std::io::Result<Box<dyn Stream>> {
        self.opens_within(PATIENCE).await
    }

    /// Tries only once if `max_wait` is zero.
    pub(super) async fn opens_within(&self, max_wait: Duration) -> std::io::Result<Box<dyn Stream>> {
        soon(self.tunnels.open_port(Protocol::Tcp, self.fake.contract, "web", 80, max_wait)).await
    }

    /// Returns the workload's end of the next connection.
    pub(super) async fn accepts(&mut self) -> DuplexStream {
        soon(self.accepted.recv()).await.unwrap()
    }
}

#[tokio::test]
async fn each_direction_of_a_connection_ends_by_itself() {
    let (borrower, mut provider) = pair();
    let mut user = borrower.opens().await.unwrap();
    let mut workload = provider.accepts().await;
    user.write_all(b"request").await.unwrap();
    user.shutdown().await.unwrap();
    let mut request = String::new();
    soon(workload.read_to_string(&mut request)).await.unwrap();
    assert_eq!(request, "request");
    workload.write_all(b"response").await.unwrap();
    workload.shutdown().await.unwrap();
    let mut response = String::new();
    soon(user.read_to_string(&mut response)).await.unwrap();
    assert_eq!(response, "response");
    provider.metered(0).await;
}

#[tokio::test]
async fn a_small_write_arrives_without_another() {
    let (borrower, mut provider) = pair();
    let mut user = borrower.opens().await.unwrap();
    let mut workload = provider.accepts().await;
    for _ in 0..3 {
        user.write_all(b"ping").await.unwrap();
        user.flush().await.unwrap();
        let mut received = [0; 4];
        soon(workload.read_exact(&mut received)).await.unwrap();
        workload.write_all(b"pong").await.unwrap();
        soon(user.read_exact(&mut received)).await.unwrap();
        assert_eq!(&received, b"pong");
    }
}

#[tokio::test]
async fn closing_either_end_of_a_stream_closes_the_other() {
    let (mut borrower, mut provider) = pair();
    let mut user = borrower.opens().await.unwrap();
    let mut workload = provider.accepts().await;
    user.write_all(b"half").await.unwrap();
    user.flush().await.unwrap();
    drop(user);
    let mut received = Vec::new();
    soon(workload.read_to_end(&mut received)).await.unwrap();
    assert_eq!(received, b"half");
    borrower.metered(0).await;

    let mut user = borrower.opens().await.unwrap();
    drop(provider.accepts().await);
    let mut received = Vec::new();
    soon(user.read_to_end(&mut received)).await.unwrap();
    assert_eq!(received, b"");
}

#[tokio::test]
async fn failed_connections_have_a_reason() {
    let (borrower, provider) = pair();
    let opening =
        |contract, port| soon(borrower.tunnels.open_port(Protocol::Tcp, contract, "web", port, Duration::ZERO));
    let error = opening(CONTRACT, 81).await.err().unwrap();
    assert!(error.to_string().contains("allocation/web does not serve port 81"), "{error}");
    let error = opening(ContractId([0; 16]), 80).await.err().unwrap();
    assert!(error.to_string().contains("no tunnel for this contract"), "{error}");
    let error = provider.opens_within(Duration::ZERO).await.err().unwrap();
    assert!(error.to_string().contains("runs no workloads"), "a consumer must offer no ports: {error}");
}

#[tokio::test]
async fn connections_are_limited_and_leave_room_for_requests() {
    let (mut borrower, mut provider) = pair();
    let mut open = Vec::new();
    let target = vfabric::messages::Target::There { contract: CONTRACT, workload: "web".to_owned() };
    for _ in 0..3 {
        assert!(!crate::expose::Opener::is_full(&borrower.tunnels, &target));
        open.push((borrower.opens().await.unwrap(), provider.accepts().await));
    }
    assert!(crate::expose::Opener::is_full(&borrower.tunnels, &target));
    let error = borrower.opens_within(Duration::ZERO).await.err().unwrap();
    assert!(error.to_string().contains("the borrower's limit of 3 open connections"), "{error}");
    borrower.requests(1);
    assert!(matches!(provider.next_event().await, TestEvent::Request(_)));
    assert_eq!(borrower.answer(1).await, Ok(done()));
    // The responder enforces the limit too, even if the initiator does not.
    borrower.tunnels.0.routers.of(&CONTRACT).unwrap().connections.add_permits(1);
    let error = borrower.opens_within(Duration::ZERO).await.err().unwrap();
    assert!(error.to_string().contains("Overloaded"), "{error}");
    // With a longer timeout, a new connection waits for another one to end.
    let (opened, ()) = tokio::join!(borrower.opens(), async { drop(open.pop()) });
    opened.unwrap();
    drop(open);
    provider.metered(0).await;
}

#[tokio::test]
async fn a_removed_router_ends_open_connections_from_either_end() {
    for borrower_removes in [true, false] {
        let (borrower, mut provider) = pair();
        let mut user = borrower.opens().await.unwrap();
        let mut workload = provider.accepts().await;
        if borrower_removes {
            let read = async { soon(user.read(&mut [0])).await };
            let (read, ()) = tokio::join!(read, async { borrower.tunnels.remove(CONTRACT) });
            assert!(read.is_err());
            drop(user);
        } else {
            provider.tunnels.remove(CONTRACT);
            assert!(soon(user.read(&mut [0])).await.is_err(), "the stream must end with an error");
        }
        assert_eq!(soon(workload.read(&mut [0])).await.unwrap(), 0);
    }
}

#[tokio::test]
async fn a_router_installed_again_keeps_its_connections_unless_it_is_another() {
    let (borrower, mut provider) = pair();
    let mut user = borrower.opens().await.unwrap();
    let mut workload = provider.accepts().await;
    let mut moved = route(Side::Provider);
    moved.peer.addresses.push("/ip4/192.0.2.1/tcp/1".into());
    provider.tunnels.install(moved);
    user.write_all(b"on").await.unwrap();
    user.flush().await.unwrap();
    soon(workload.read_exact(&mut [0; 2])).await.unwrap();
    provider.tunnels.install(Route { remote_key: [9; 32], ..route(Side::Provider) });
    assert_eq!(soon(workload.read(&mut [0])).await.unwrap(), 0);
    assert!(soon(user.read(&mut [0])).await.is_err());
}

#[tokio::test]
async fn both_ends_count_the_same_bytes() {
    let (mut borrower, mut provider) = pair();
    let mut user = borrower.opens().await.unwrap();
    let mut workload = provider.accepts().await;
    assert_eq!(borrower.metered(1).await.streams, 1);
    let up = async {
        user.write_all(&[1; 300_000]).await.unwrap();
        user.shutdown().await.unwrap();
        let mut down = Vec::new();
        user.read_to_end(&mut down).await.unwrap();
        assert_eq!(down.len(), 50_000);
    };
    let down = async {
        let mut up = Vec::new();
        workload.read_to_end(&mut up).await.unwrap();
        assert_eq!(up.len(), 300_000);
        workload.write_all(&[2; 50_000]).await.unwrap();
        workload.shutdown().await.unwrap();
    };
    soon(async { tokio::join!(up, down) }).await;
    drop(user);
    let near = borrower.metered(0).await;
    let far = provider.metered(0).await;
    assert_eq!(near, far);
    assert!((300_000..310_000).contains(&near.up), "{near:?}");
    assert!((50_000..55_000).contains(&near.down), "{near:?}");
}

#[tokio::test]
async fn nothing_is_reported_while_nothing_passes() {
    let (mut borrower, mut provider) = pair();
    let user = borrower.opens().await.unwrap();
    let _workload = provider.accepts().await;
    borrower.metered(1).await;
    // Traffic in flight during the last report causes a few more reports.
    let mut reports = 0;
    while timeout(Duration::from_millis(50), borrower.events.recv()).await.is_ok() {
        reports += 1;
        assert!(reports < 8, "reports must stop");
    }
    drop(user);
    borrower.metered(0).await;
}

#[tokio::test]
async fn connections_to_an_earlier_run_are_cut() {
    let (borrower, mut provider) = pair();
    let mut user = borrower.opens().await.unwrap();
    let _workload = provider.accepts().await;
    // The provider crashes: its open streams stay as they are.
    let mut back = End::new(PROVIDER, Timeouts::default());
    back.fake.starts.store(2, Ordering::Relaxed);
    borrower.reaches(&back);
    back.reaches(&borrower);
    back.tunnels.install(route(Side::Provider));
    back.requests(1);
    assert!(soon(user.read(&mut [0])).await.is_err(), "the stream must end with an error");
    let mut user = borrower.opens().await.unwrap();
    let mut workload = back.accepts().await;
    workload.write_all(b"here").await.unwrap();
    soon(user.read_exact(&mut [0; 4])).await.unwrap();
}

#[tokio::test]
async fn a_connection_waits_for_a_provider_that_restarts() {
    let (borrower, _) = pair();
    let gone = borrower.fake.neighbours.lock().unwrap().remove(&PROVIDER).unwrap();
    drop(gone);
    let back = async {
        tokio::task::yield_now().await;
        let back = End::new(PROVIDER, Timeouts::default());
        borrower.reaches(&back);
        // Dialled before it knows the contract, the provider closes the stream without an answer.
        tokio::task::yield_now().await;
        back.tunnels.install(route(Side::Provider));
        back
    };
    let (opened, mut back) = tokio::join!(borrower.opens(), back);
    opened.unwrap();
    back.accepts().await;
}
