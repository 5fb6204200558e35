//! Congestion control for links that also lose packets by themselves, such as radio links: Cubic, which learns only of the losses that
//! show congestion.
//!
//! A full link makes packets wait in a queue before it drops them, or it drops many. So a loss is excused while packets don't wait, and
//! few are lost.

use std::{
    any::Any,
    sync::Arc,
    time::{Duration, Instant},
};

use quinn::congestion::{Controller, ControllerFactory, ControllerMetrics, CubicConfig};
use quinn_proto::RttEstimator;

/// One byte may be lost for this many delivered ones: 2 %, which is also the limit of BBRv2.
const DELIVERED_PER_LOST: u64 = 50;
/// The bytes that a new connection may lose: a few packets, since its first losses say nothing about their rate.
const FIRST_ALLOWANCE: u64 = 6000;
/// Packets wait in a queue if their round trips exceed the shortest one by this part of it.
const QUEUE_DIVISOR: u32 = 8;

/// Creates the controller of each connection.
pub(super) struct Tolerance;

impl ControllerFactory for Tolerance {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        Box::new(Tolerant { cubic: Arc::new(CubicConfig::default()).build(now, mtu), losses: Losses::new(now) })
    }
}

struct Tolerant {
    cubic: Box<dyn Controller>,
    losses: Losses,
}

/// Tells random losses from those of a full link.
#[derive(Clone)]
struct Losses {
    /// Delivered bytes that have excused no loss yet.
    delivered: u64,
    /// The shortest round trip of the connection.
    shortest: Duration,
    /// The shortest ones of the last period and of the present one, each as long as a round trip. A queue delays all packets of a
    /// period, and a busy processor only some.
    recent: [Duration; 2],
    period_began: Instant,
}

impl Losses {
    const fn new(now: Instant) -> Self {
        let delivered = FIRST_ALLOWANCE * DELIVERED_PER_LOST;
        Self { delivered, shortest: Duration::MAX, recent: [Duration::MAX; 2], period_began: now }
    }

    fn note_delivery(&mut self, now: Instant, sent: Instant, bytes: u64, window: u64) {
        let took = now.saturating_duration_since(sent);
        self.shortest = self.shortest.min(took);
        if now.saturating_duration_since(self.period_began) >= self.shortest {
            (self.recent, self.period_began) = ([self.recent[1], took], now);
        }
        self.recent[1] = self.recent[1].min(took);
        // A long time without losses must not excuse a burst of them.
        self.delivered = (self.delivered + bytes).min(window.saturating_add(FIRST_ALLOWANCE * DELIVERED_PER_LOST));
    }

    /// Returns whether a loss was random.
    fn excuse(&mut self, lost: u64) -> bool {
        let delay = self.recent[0].min(self.recent[1]).saturating_sub(self.shortest);
        let left = self.delivered.checked_sub(lost.saturating_mul(DELIVERED_PER_LOST));
        self.delivered = left.unwrap_or(0);
        // Without lost bytes, a router has reported congestion itself.
        lost > 0 && left.is_some() && delay < self.shortest / QUEUE_DIVISOR
    }
}

impl Controller for Tolerant {
    fn on_sent(&mut self, now: Instant, bytes: u64, last_number: u64) {
        self.cubic.on_sent(now, bytes, last_number);
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, app_limited: bool, rtt: &RttEstimator) {
        self.losses.note_delivery(now, sent, bytes, self.cubic.window());
        self.cubic.on_ack(now, sent, bytes, app_limited, rtt);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, app_limited: bool, largest_number: Option<u64>) {
        self.cubic.on_end_acks(now, in_flight, app_limited, largest_number);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost: u64) {
        if !self.losses.excuse(lost) || is_persistent {
            self.cubic.on_congestion_event(now, sent, is_persistent, lost);
        }
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.cubic.on_mtu_update(mtu);
    }

    fn window(&self) -> u64 {
        self.cubic.window()
    }

    fn metrics(&self) -> ControllerMetrics {
        self.cubic.metrics()
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self { cubic: self.cubic.clone_box(), losses: self.losses.clone() })
    }

    fn initial_window(&self) -> u64 {
        self.cubic.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACKET: u64 = 1400;
    const WINDOW: u64 = 1000 * PACKET;

    /// A connection that delivers a packet in each millisecond, after 80 ms and the time in a queue.
    struct Path {
        losses: Losses,
        now: Instant,
    }

    impl Path {
        #[allow(clippy::disallowed_methods, reason = "nothing else creates an instant, and only differences count")]
        fn new() -> Self {
            let now = Instant::now() + Duration::from_secs(1);
            let mut path = Self { losses: Losses::new(now), now };
            path.deliver(10, 0);
            path
        }

        fn deliver(&mut self, packets: u32, queued_ms: u64) {
            for _ in 0..packets {
                self.now += Duration::from_millis(1);
                self.losses.note_delivery(self.now, self.now - Duration::from_millis(80 + queued_ms), PACKET, WINDOW);
            }
        }

        /// Loses one packet after each of these numbers; returns how many of 100 losses were excused.
        fn excused(&mut self, between: u32, queued_ms: u64) -> usize {
            let mut lose = || {
                self.deliver(between, queued_ms);
                self.losses.excuse(PACKET)
            };
            (0..100).filter(|_| lose()).count()
        }
    }

    #[test]
    fn few_losses_without_a_queue_are_random() {
        assert_eq!(Path::new().excused(200, 0), 100);
        assert_eq!(Path::new().excused(60, 9), 100);
    }

    #[test]
    fn any_loss_behind_a_queue_shows_congestion_until_the_queue_is_gone() {
        let mut path = Path::new();
        assert_eq!(path.excused(200, 11), 0);
        assert_eq!(path.excused(200, 0), 100);
    }

    #[test]
    fn a_short_pause_of_the_processor_is_no_queue() {
        let mut path = Path::new();
        path.deliver(500, 0);
        path.deliver(40, 50);
        assert!(path.losses.excuse(PACKET));
    }

    #[test]
    fn many_losses_show_congestion_also_after_a_long_time_without_any() {
        let mut path = Path::new();
        path.deliver(100_000, 0);
        assert!(!path.losses.clone().excuse(30 * PACKET));
        assert!(path.excused(20, 0) < 50);
        assert_eq!(path.excused(20, 0), 0);
    }

    #[test]
    fn a_mark_of_a_router_shows_congestion() {
        assert!(!Path::new().losses.excuse(0));
    }
}
