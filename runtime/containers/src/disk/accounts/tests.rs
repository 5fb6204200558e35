//! Tests of the decision which pod must stop. Amounts are in MiB.

use driver::pod::sample;
use kernel::Quantity;
use rear_proto::pod::{Container, Pod};

use super::*;

const START: Duration = Duration::ZERO;

fn pod(id: &str, request: u64, storage: u64) -> PodSpec {
    let mut spec = PodSpec { id: id.to_owned(), ..sample(Pod::single(Container::default())) };
    (spec.limits.storage_bytes, spec.within.storage) = (request << 20, Quantity::bytes(storage << 20));
    spec
}

impl Accounts {
    /// Starts a pod that has written this much long ago.
    fn holding(&mut self, id: &str, request: u64, storage: u64, mib: u64) {
        assert!(self.start(&pod(id, request, storage), 0, None, START));
        self.writes(id, mib);
    }

    fn writes(&mut self, id: &str, mib: u64) {
        self.measured(id, mib << 20, START);
    }

    fn stopping(&self, is_pressing: bool) -> Vec<(&str, Excess)> {
        self.0.keys().filter_map(|id| Some((id.as_str(), self.verdict(id, is_pressing)?))).collect()
    }
}

#[test]
fn pod_that_takes_the_sum_beyond_the_contract_stops() {
    let mut all = Accounts::default();
    all.holding("shop/first", 0, 600, 577);
    all.holding("blog/other", 0, 600, 577);
    all.holding("shop/second", 0, 600, 256);
    assert_eq!((all.stopping(false), all.headroom("shop/second")), (vec![], Some(0)));
    all.writes("shop/second", 257);
    assert_eq!(all.stopping(false), [("shop/second", Excess::Contract(600 << 20))]);
    all.stopped("shop/second", 0);
    assert_eq!(all.stopping(false), []);
}

#[test]
fn many_small_pods_without_requests_run_on_any_contract() {
    for storage in [0, 600] {
        let mut all = Accounts::default();
        (0..64).for_each(|number| all.holding(&format!("shop/{number}"), 0, storage, 256));
        assert_eq!(all.stopping(true), []);
    }
}

#[test]
fn pod_gets_its_request_back_from_those_without_one() {
    let mut all = Accounts::default();
    all.holding("shop/database", 1000, 1000, 100);
    all.holding("shop/cache", 0, 1000, 900);
    assert_eq!(all.stopping(false), []);
    all.writes("shop/database", 1000);
    assert_eq!(all.stopping(false), [("shop/cache", Excess::Contract(1000 << 20))]);
    all.stopped("shop/cache", 0);
    all.writes("shop/database", 1001);
    assert_eq!(all.stopping(false), [("shop/database", Excess::Own(1000 << 20))]);
}

#[test]
fn below_the_floor_pods_beyond_their_request_stop_first_then_those_that_fill_the_disk() {
    let mut all = Accounts::default();
    for (id, request, mib) in [("a/large", 0, 900), ("b/small", 0, 300), ("c/writer", 9000, 0), ("d/quiet", 9000, 5000)]
    {
        all.holding(id, request, 9000, mib);
    }
    all.writes("d/quiet", 5001);
    all.writes("c/writer", 2000);
    // The full disk has ended its growth.
    all.writes("c/writer", 2000);
    assert_eq!(all.stopping(false), []);
    for id in ["a/large", "b/small", "c/writer"] {
        assert_eq!(all.stopping(true), [(id, Excess::Floor)]);
        all.stopped(id, 0);
    }
    assert_eq!(all.stopping(true), []);
}

#[test]
fn growth_of_long_ago_stops_no_pod() {
    let mut all = Accounts::default();
    all.holding("shop/database", 9000, 9000, 0);
    all.writes("shop/database", 2000);
    all.measured("shop/database", 2000 << 20, RECENT);
    assert_eq!(all.stopping(true).len(), 1);
    all.measured("shop/database", 2000 << 20, 2 * RECENT);
    assert_eq!(all.stopping(true), []);
}

#[test]
fn restarts_let_a_pod_delete_kept_files_but_not_add_to_them() {
    let mut all = Accounts::default();
    let spec = pod("shop/database", 300, 300);
    let starts = |all: &mut Accounts, spec: &PodSpec, mib: u64| all.start(spec, 0, Some(mib << 20), START);
    assert_eq!(
        [0, 400, 400, 410, 420, 420].map(|mib| starts(&mut all, &spec, mib)),
        [true, true, true, true, false, false]
    );

    all.writes(&spec.id, 500);
    assert_eq!(all.stopping(false), []);

    let mut all = Accounts::default();
    assert!(starts(&mut all, &spec, 400));
    all.writes(&spec.id, 410);
    assert_eq!(all.stopping(false), []);
    all.writes(&spec.id, 420);
    assert_eq!(all.stopping(false), [("shop/database", Excess::Own(300 << 20))]);
    all.writes(&spec.id, 10);
    assert!(starts(&mut all, &spec, 900));
    assert!(!starts(&mut Accounts::default(), &spec, 301 + (MAX_EXCESS >> 20)));

    let mut worker = spec;
    worker.pod.containers[0].worker = true;
    assert!([400, 900].into_iter().all(|mib| starts(&mut all, &worker, mib)));
}

#[test]
fn allowance_comes_on_top_of_the_request_and_changes_while_the_pod_runs() {
    for (request, allowance, limit) in [(0, 0, 256), (0, 100, 256), (0, 4000, 4000), (1000, 4000, 5000)] {
        let mut all = Accounts::default();
        all.holding("shop/web", request, request, limit);
        all.allow("shop/web", allowance << 20);
        assert_eq!(all.stopping(true), []);
        all.writes("shop/web", limit + 1);
        assert_eq!(all.stopping(false), [("shop/web", Excess::Own(limit << 20))]);
    }
}
