//! Tunnels over pipes, in virtual time: a wait ends only when nothing else can go on.
#![allow(clippy::unwrap_used, clippy::disallowed_methods)]

use std::time::Duration;

use futures::future::join_all;
use proptest::prelude::*;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex, sink, split},
    sync::{Semaphore, mpsc},
    time::{Instant, sleep, sleep_until, timeout},
};

use super::{
    budget::{GROUP_BUDGET, NODE_BUDGET, Need},
    frames::{Frame, LEAST_WINDOW},
    outbound::IDLE_INTERVAL,
    turns::SENDERS,
    *,
};

const PEER: NodeId = NodeId([1; 32]);
const MOMENT: Duration = Duration::from_millis(500);
const ROUND_TRIP: Duration = Duration::from_millis(80);

fn tunnel(stream: DuplexStream, unread: &Unread, group: u8) -> Tunnel {
    tunnel_over(stream, Arc::default(), unread, group)
}

fn tunnel_over(stream: DuplexStream, turns: Arc<SendQueues>, unread: &Unread, group: u8) -> Tunnel {
    let tunnel =
        Tunnel::new(stream, Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap(), PEER, Some(turns), unread);
    tunnel.grouping().join([group; 16]);
    tunnel
}

/// Returns a tunnel of another node, and its end at the node with these limits.
fn pair((far, near): (DuplexStream, DuplexStream), unread: &Unread, group: u8) -> (Tunnel, Tunnel) {
    (tunnel(far, &Unread::default(), 0), tunnel(near, unread, group))
}

/// Returns a pipe with a round trip of `ROUND_TRIP`, and no limit of speed.
fn distant() -> (DuplexStream, DuplexStream) {
    let (one, first) = duplex(1 << 20);
    let (other, second) = duplex(1 << 20);
    let first = split(first);
    let second = split(second);
    for (mut from, mut to) in [(first.0, second.1), (second.0, first.1)] {
        let (sent, mut on_the_way) = mpsc::channel(1 << 16);
        tokio::spawn(async move {
            let mut bytes = vec![0; 1 << 20];
            while let Ok(read @ 1..) = from.read(&mut bytes).await {
                let _ = sent.send((Instant::now() + ROUND_TRIP / 2, bytes[..read].to_vec())).await;
            }
        });
        tokio::spawn(async move {
            while let Some((due, bytes)) = on_the_way.recv().await {
                sleep_until(due).await;
                let _ = to.write_all(&bytes).await;
            }
        });
    }
    (one, other)
}

/// Writes until the writer has to wait or fails, and returns the number of bytes.
async fn fill(stream: &mut (impl AsyncWrite + Unpin)) -> usize {
    let mut all = 0;
    let piece = vec![0; 16 << 10];
    while let Ok(Ok(written)) = timeout(MOMENT, stream.write(&piece)).await {
        all += written;
    }
    all
}

/// Sends bytes, and returns how long that took.
async fn transfer((from, to): &mut (Tunnel, Tunnel), bytes: usize) -> Duration {
    let start = Instant::now();
    let data = vec![0; bytes];
    let mut wanted = to.take(bytes as u64);
    let mut sink = sink();
    let (sent, received) = tokio::join!(from.write_all(&data), tokio::io::copy(&mut wanted, &mut sink));
    assert_eq!((sent.unwrap(), received.unwrap()), ((), bytes as u64));
    start.elapsed()
}

#[tokio::test(start_paused = true)]
async fn tunnels_without_readers_hold_only_the_budget_of_their_group() {
    let unread = Unread::default();
    let mut pairs: Vec<_> = (0..300).map(|_| pair(duplex(64 << 10), &unread, 1)).collect();
    // The windows grow first, as with a workload that hangs after a while.
    let hanging = pairs.iter_mut().map(|pair| async {
        transfer(pair, 256 << 10).await;
        fill(&mut pair.0).await
    });
    let held: usize = join_all(hanging).await.into_iter().sum();
    assert!((GROUP_BUDGET / 2..=GROUP_BUDGET + 300 * LEAST_WINDOW).contains(&held), "{held}");

    let mut other = pair(distant(), &unread, 2);
    transfer(&mut other, 8 << 20).await;
    assert!(transfer(&mut other, 16 << 20).await <= 6 * ROUND_TRIP, "another group must have its full speed");
    // A tunnel of the same group is slow, but doesn't wait for the others.
    transfer(&mut pair(duplex(64 << 10), &unread, 1), 1 << 20).await;
    drop((pairs, other));
    sleep(MOMENT).await;
    assert_eq!(unread.budget.taken(), 0);
}

#[tokio::test(start_paused = true)]
async fn only_a_few_tunnels_of_a_group_wait_at_a_busy_connection() {
    let unread = Unread::default();
    let turns = Arc::<SendQueues>::default();
    // Nothing empties the pipes, so a tunnel that has begun to send a large piece keeps its turn.
    let send = async |group, bytes| {
        let (near, far) = duplex(1024);
        let mut near = tunnel_over(near, Arc::clone(&turns), &unread, group);
        near.write_all(&vec![0; bytes]).await.unwrap();
        (near, far)
    };
    let has_begun = async |far: &mut DuplexStream| timeout(MOMENT, far.read_u8()).await.is_ok();
    let mut busy = Vec::new();
    let mut begun = Vec::new();
    for number in 0..SENDERS + 3 {
        busy.push(send(1, LEAST_WINDOW).await);
        begun.push(has_begun(&mut busy[number].1).await);
    }
    assert_eq!(begun, [[true; SENDERS].as_slice(), &[false; 3]].concat());
    assert!(has_begun(&mut send(2, LEAST_WINDOW).await.1).await, "another group must not wait");
    assert!(has_begun(&mut send(1, 100).await.1).await, "a request must not wait");

    // A waiting tunnel fails, and another one completes its piece: the turn goes to the next in the queue.
    let (_failed, far) = busy.remove(SENDERS);
    drop(far);
    sleep(MOMENT).await;
    busy[0].1.read_exact(&mut [0; LEAST_WINDOW]).await.unwrap();
    assert!(has_begun(&mut busy[SENDERS].1).await);
    assert!(!has_begun(&mut busy[SENDERS + 1].1).await);
}

#[test]
fn all_groups_together_hold_only_the_budget_of_the_node() {
    let budget = Arc::<Budget>::default();
    let mut accounts = Vec::new();
    for number in 0..10_000 {
        let mut account = budget.account(NodeId([(number / 100) as u8; 32]));
        let window = account.resize(Need::Transfer, usize::MAX, 0);
        assert!(number != 1000 || window > 256 << 10, "ten full groups must leave room for another");
        accounts.push(account);
    }
    assert!((NODE_BUDGET / 2..=NODE_BUDGET).contains(&budget.taken()));
}

#[tokio::test(start_paused = true)]
async fn a_window_grows_while_its_reader_keeps_up_and_returns_when_idle() {
    let unread = Unread::default();
    let mut pair = pair(distant(), &unread, 1);
    assert!(transfer(&mut pair, 4 << 20).await <= 5 * ROUND_TRIP);
    let speed = f64::from(32 << 20) / transfer(&mut pair, 32 << 20).await.as_secs_f64();
    assert!(speed > 40e6, "{speed}");
    assert!(unread.budget.taken() > 3 << 20);
    sleep(3 * IDLE_INTERVAL).await;
    assert!(unread.budget.taken() <= 256 << 10);
    assert_eq!(transfer(&mut pair, 200 << 10).await, ROUND_TRIP / 2);
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_exceeds_its_credit_loses_the_tunnel() {
    let (mut far, near) = duplex(64 << 10);
    let mut near = tunnel(near, &Unread::default(), 1);
    for bytes in [LEAST_WINDOW, 1] {
        far.write_all(&[&Frame::Data(bytes).encode()[..], &vec![0; bytes]].concat()).await.unwrap();
    }
    assert_eq!(far.read(&mut [0]).await.unwrap(), 0);
    let mut read = Vec::new();
    assert_eq!(near.read_to_end(&mut read).await.unwrap_err().kind(), io::ErrorKind::InvalidData);
    assert_eq!(read.len(), LEAST_WINDOW);
}

fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async { timeout(Duration::from_secs(3600), test).await.unwrap() });
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn both_directions_arrive_whole_with_any_pauses(
        pipe in 3..5000_usize,
        writes in [prop::collection::vec((0..40_000_usize, 0..6_u64), 0..8), prop::collection::vec((0..40_000_usize, 0..6_u64), 0..8)],
        delays in [0..20_u64, 0..20_u64],
    ) {
        run(async {
            let data = |side: usize| (0..writes[side].iter().map(|write| write.0).sum()).map(|at: usize| (at % 251) as u8);
            let (one, other) = pair(duplex(pipe), &Unread::default(), 1);
            let writes = &writes;
            let data = &data;
            let ends = [one, other].into_iter().enumerate().map(|(side, tunnel)| async move {
                let (mut reader, mut writer) = split(tunnel);
                let mut rest = data(side);
                let mut read = Vec::new();
                let writing = async {
                    for (bytes, pause) in &writes[side] {
                        writer.write_all(&rest.by_ref().take(*bytes).collect::<Vec<_>>()).await.unwrap();
                        sleep(Duration::from_secs(*pause)).await;
                    }
                    writer.shutdown().await.unwrap();
                };
                let reading = async {
                    sleep(Duration::from_secs(delays[side])).await;
                    reader.read_to_end(&mut read).await.unwrap();
                };
                tokio::join!(writing, reading);
                assert!(read.into_iter().eq(data(1 - side)));
            });
            join_all(ends).await;
        });
    }

    #[test]
    fn any_frames_end_in_data_or_an_error(frames in prop::collection::vec((0..5_u8, 0..2_u8, any::<[u8; 2]>()), 0..40)) {
        run(async {
            let unread = Unread::default();
            let (mut far, near) = duplex(1 << 20);
            let mut near = tunnel(near, &unread, 1);
            near.write_u8(0).await.unwrap();
            for (kind, high, [middle, low]) in frames {
                far.write_all(&[kind, 0, high * middle, low]).await.unwrap();
            }
            far.shutdown().await.unwrap();
            let _ = near.read_to_end(&mut Vec::new()).await;
            drop(near);
            sleep(MOMENT).await;
            assert_eq!(unread.budget.taken(), 0);
        });
    }
}
