//! Finds the first of many numbers that fails, on several threads; the result does not depend on their timing.

use std::{
    ops::ControlFlow,
    sync::{
        atomic::{AtomicBool, AtomicU64, Ordering},
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::Duration,
};

use parking_lot::Mutex;

/// The interval at which the caller decides whether to continue.
const TICK: Duration = Duration::from_millis(100);

/// Returns the lowest number below `count` for which `test` returns a value, with that value.
///
/// Numbers are tested in order. After the first result, no higher number is started, higher ones that run are told to
/// stop, and lower ones run to their end. The second argument of `test` returns `true` when the result is no longer
/// needed; a result after that counts only if its number is the lowest. `tick` is called regularly on the caller's
/// thread; when it returns `Break`, all tests are told to stop.
pub(super) fn first_failure<A: Send>(
    count: u64,
    threads: usize,
    test: &(impl Fn(u64, &dyn Fn() -> bool) -> Option<A> + Sync),
    tick: &mut dyn FnMut() -> ControlFlow<()>,
) -> Option<(u64, A)> {
    let next = AtomicU64::new(0);
    let lowest = AtomicU64::new(u64::MAX);
    let stopped = AtomicBool::new(false);
    let best: Mutex<Option<(u64, A)>> = Mutex::new(None);
    let threads = threads.max(1).min(usize::try_from(count).unwrap_or(usize::MAX));
    // Nothing is ever sent: the channel closes when all threads have ended.
    let (alive, ended) = mpsc::sync_channel::<()>(0);
    thread::scope(|scope| {
        for _ in 0..threads {
            let alive = alive.clone();
            let next = &next;
            let lowest = &lowest;
            let stopped = &stopped;
            let best = &best;
            scope.spawn(move || {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    let is_unneeded = || stopped.load(Ordering::Relaxed) || lowest.load(Ordering::Relaxed) < number;
                    if number >= count || is_unneeded() {
                        break;
                    }
                    if let Some(result) = test(number, &is_unneeded) {
                        lowest.fetch_min(number, Ordering::Relaxed);
                        let mut best = best.lock();
                        if best.as_ref().is_none_or(|(at, _)| number < *at) {
                            *best = Some((number, result));
                        }
                    }
                }
                drop(alive);
            });
        }
        drop(alive);
        while ended.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
            if tick().is_break() {
                stopped.store(true, Ordering::Relaxed);
            }
        }
    });
    best.into_inner()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ever(_: u64, _: &dyn Fn() -> bool) -> Option<u64> {
        None
    }

    #[test]
    fn lowest_failure_is_found_on_any_number_of_threads() {
        for threads in [1, 2, 7, 64] {
            let test = |number: u64, _: &dyn Fn() -> bool| (number % 37 == 36 || number > 50).then_some(number * 2);
            assert_eq!(first_failure(1000, threads, &test, &mut || ControlFlow::Continue(())), Some((36, 72)));
            assert_eq!(first_failure(36, threads, &test, &mut || ControlFlow::Continue(())), None);
        }
        assert_eq!(first_failure(0, 4, &ever, &mut || ControlFlow::Continue(())), None);
    }

    #[test]
    fn lower_tests_finish_and_higher_ones_stop() {
        // Test 0 fails only after test 1 has failed; test 2 runs until it is told to stop.
        let failed = AtomicBool::new(false);
        let test = |number: u64, is_unneeded: &dyn Fn() -> bool| match number {
            0 => {
                while !failed.load(Ordering::Relaxed) {
                    thread::yield_now();
                }
                Some(0)
            }
            1 => {
                failed.store(true, Ordering::Relaxed);
                Some(1)
            }
            _ => {
                while !is_unneeded() {
                    thread::yield_now();
                }
                None
            }
        };
        assert_eq!(first_failure(3, 3, &test, &mut || ControlFlow::Continue(())), Some((0, 0)));
    }

    #[test]
    fn later_result_of_a_higher_test_is_ignored() {
        for _ in 0..50 {
            // Test 0 fails once test 1 has begun; test 1 returns only after it is told to stop.
            let has_begun = AtomicBool::new(false);
            let test = |number: u64, is_unneeded: &dyn Fn() -> bool| {
                has_begun.fetch_or(number == 1, Ordering::Relaxed);
                while !(if number == 0 { has_begun.load(Ordering::Relaxed) } else { is_unneeded() }) {
                    thread::yield_now();
                }
                Some(number)
            };
            assert_eq!(first_failure(2, 2, &test, &mut || ControlFlow::Continue(())), Some((0, 0)));
        }
    }

    #[test]
    fn caller_can_stop_all_tests() {
        let test = |_: u64, is_unneeded: &dyn Fn() -> bool| {
            while !is_unneeded() {
                thread::yield_now();
            }
            None::<()>
        };
        assert_eq!(first_failure(u64::MAX, 2, &test, &mut || ControlFlow::Break(())), None);
    }
}
