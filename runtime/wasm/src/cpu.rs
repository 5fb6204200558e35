//! Limits a workload to its share of the processor.
//!
//! [`Account`] is a token bucket in nanoseconds of processor time, shared by all instances of a workload. [`Metered`]
//! wraps the future that runs an instance: it measures each poll with the thread's processor clock, charges the
//! account, and doesn't poll again while the account is in debt. The engine's epochs make busy guests yield (see
//! `ticker`), so that a poll never exceeds a time slice and the worker threads stay available.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use driver::clock::now;
use parking_lot::Mutex;

/// How much unused share a workload can save for running at full speed: short enough that bursts don't disturb others,
/// long enough to serve a page without a pause.
const WINDOW: Duration = Duration::from_millis(100);

/// Processor time that a workload has left, and has used.
pub(crate) struct Account {
    millis: u64,
    balance: Mutex<Balance>,
}

struct Balance {
    /// Negative while the workload must wait.
    nanos: i128,
    at: Instant,
    used: Duration,
}

impl Account {
    /// Creates an account that gains `millis` thousandths of real time.
    pub(crate) fn new(millis: u64, now: Instant) -> Self {
        let millis = millis.max(1);
        Self { millis, balance: Mutex::new(Balance { nanos: earned(millis, WINDOW), at: now, used: Duration::ZERO }) }
    }

    /// Charges `cost` to the account, even into debt.
    pub(crate) fn charge(&self, now: Instant, cost: Duration) {
        let mut balance = self.balance.lock();
        self.fill(&mut balance, now);
        balance.nanos -= nanos(cost);
        balance.used += cost;
    }

    /// Returns the time until the account is out of debt; `None` if it already is.
    pub(crate) fn wait(&self, now: Instant) -> Option<Duration> {
        let mut balance = self.balance.lock();
        self.fill(&mut balance, now);
        if balance.nanos >= 0 {
            return None;
        }
        let rate = i128::from(self.millis);
        let wait = (-balance.nanos * 1000 + rate - 1) / rate;
        Some(Duration::from_nanos(u64::try_from(wait).unwrap_or(u64::MAX)))
    }

    /// Returns the processor time used since the start.
    pub(crate) fn used(&self) -> Duration {
        self.balance.lock().used
    }

    fn fill(&self, balance: &mut Balance, now: Instant) {
        let passed = now.saturating_duration_since(balance.at);
        balance.nanos = (balance.nanos + earned(self.millis, passed)).min(earned(self.millis, WINDOW));
        balance.at = balance.at.max(now);
    }
}

fn nanos(duration: Duration) -> i128 {
    i128::try_from(duration.as_nanos()).unwrap_or(i128::MAX)
}

fn earned(millis: u64, passed: Duration) -> i128 {
    nanos(passed).saturating_mul(i128::from(millis)) / 1000
}

type Pause = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Source of time, which tests replace.
#[derive(Clone, Copy)]
struct Clock {
    /// Returns the processor time of the polling thread.
    worked: fn() -> Duration,
    now: fn() -> Instant,
    pause: fn(Duration) -> Pause,
}

const CLOCK: Clock = Clock { worked: thread_time, now, pause: |wait| Box::pin(tokio::time::sleep(wait)) };

/// A future that only runs while its account is out of debt.
pub(crate) struct Metered<'a, F> {
    inner: Pin<Box<F>>,
    account: &'a Account,
    clock: Clock,
    pause: Option<Pause>,
}

impl<'a, F: Future> Metered<'a, F> {
    /// Charges `account` for the processor time of polling `inner`.
    pub(crate) fn new(account: &'a Account, inner: F) -> Self {
        Self { inner: Box::pin(inner), account, clock: CLOCK, pause: None }
    }
}

impl<F: Future> Future for Metered<'_, F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let clock = self.clock;
        loop {
            if let Some(pause) = &mut self.pause {
                ready!(pause.as_mut().poll(cx));
                self.pause = None;
            }
            // Check again after each pause: another instance of the workload may have spent the gain.
            match self.account.wait((clock.now)()) {
                Some(wait) => self.pause = Some((clock.pause)(wait)),
                None => break,
            }
        }
        let before = (clock.worked)();
        let output = self.inner.as_mut().poll(cx);
        let cost = (clock.worked)().saturating_sub(before);
        self.account.charge((clock.now)(), cost);
        output
    }
}

/// Returns the processor time that this thread has used.
#[cfg(unix)]
fn thread_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::new(u64::try_from(time.tv_sec).unwrap_or(0), u32::try_from(time.tv_nsec).unwrap_or(0))
}

/// Returns real time, on systems without processor time of threads. On a busy machine, workloads then get less than
/// their share.
#[cfg(not(unix))]
fn thread_time() -> Duration {
    use std::sync::LazyLock;
    static START: LazyLock<Instant> = LazyLock::new(now);
    now() - *START
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    const SLICE: Duration = Duration::from_millis(5);

    #[test]
    fn debt_delays_workload_by_its_share() {
        let start = now();
        let account = Account::new(500, start);
        assert_eq!(account.wait(start), None);
        account.charge(start, Duration::from_millis(60));
        // It had 50 ms of credit, so it owes 10 ms, which it gains within 20 ms.
        assert_eq!(account.wait(start), Some(Duration::from_millis(20)));
        assert_eq!(account.wait(start + Duration::from_millis(20)), None);
        assert_eq!(account.used(), Duration::from_millis(60));
    }

    #[test]
    fn idle_time_is_not_saved_up_beyond_the_window() {
        let start = now();
        let account = Account::new(100, start);
        let later = start + Duration::from_secs(3600);
        account.charge(later, Duration::from_millis(10));
        assert_eq!(account.wait(later), None);
        account.charge(later, Duration::from_millis(1));
        assert_eq!(account.wait(later), Some(Duration::from_millis(10)));
    }

    thread_local! {
        static START: Instant = now();
        static PASSED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
        static WORKED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    }

    fn virtual_now() -> Instant {
        START.with(|start| *start + PASSED.get())
    }

    /// Time only passes when a spinner works or pauses.
    const VIRTUAL: Clock = Clock {
        worked: || WORKED.get(),
        now: virtual_now,
        pause: |wait| {
            Box::pin(async move {
                PASSED.set(PASSED.get() + wait);
            })
        },
    };

    /// Uses one time slice at each poll, until ten seconds have passed.
    struct Spinner;

    impl Future for Spinner {
        type Output = ();

        fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
            if PASSED.get() >= Duration::from_secs(10) {
                return Poll::Ready(());
            }
            WORKED.set(WORKED.get() + SLICE);
            PASSED.set(PASSED.get() + SLICE);
            cx.waker().wake_by_ref();
            Poll::Pending
        }
    }

    /// Returns the processor time that `count` spinners of one workload get together in ten seconds.
    fn worked_in_ten_seconds(millis: u64, count: usize) -> Duration {
        PASSED.set(Duration::ZERO);
        WORKED.set(Duration::ZERO);
        let account = Account::new(millis, virtual_now());
        let spinners = (0..count).map(|_| Metered { clock: VIRTUAL, ..Metered::new(&account, Spinner) });
        futures::executor::block_on(futures::future::join_all(spinners));
        assert_eq!(account.used(), WORKED.get());
        WORKED.get()
    }

    #[test]
    fn a_spinner_gets_its_share_and_no_more() {
        for (millis, count) in [(20, 1), (100, 1), (500, 1), (500, 8)] {
            let worked = worked_in_ten_seconds(millis, count);
            let share = Duration::from_millis(10 * millis);
            let allowed = share..=share + WINDOW + SLICE * u32::try_from(count).unwrap_or(0);
            assert!(allowed.contains(&worked), "{count} futures at {millis} millis: used {worked:?}, share {share:?}");
        }
    }

    #[test]
    fn a_share_of_a_whole_core_is_never_paused() {
        assert_eq!(worked_in_ten_seconds(1000, 1), Duration::from_secs(10));
    }
}
