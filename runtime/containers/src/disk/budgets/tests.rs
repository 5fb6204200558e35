//! Tests of the storage limit across contracts. Amounts are in MiB.

use super::*;

const MIRA: Key = Key([1; 16]);

fn budget(limit: u64, stopped: u64) -> StorageBudget {
    StorageBudget::new(MIRA, limit << 20, stopped << 20)
}

fn image(id: &str, mib: u64) -> Inputs {
    Inputs { images: [(id.to_owned(), mib << 20)].into(), ..Inputs::default() }
}

impl Budgets {
    /// Returns whether a new pod may start.
    fn runs(&mut self, id: &str, budget: StorageBudget, inputs: Inputs) -> bool {
        self.enter(id, 0, Some(budget));
        self.admit(id, inputs, false).and_then(|()| self.start(id)).is_ok()
    }

    /// Returns the sum, if the pod must stop.
    fn writes(&mut self, id: &str, mib: u64) -> Option<u64> {
        self.holds(id, mib << 20);
        self.judge(id).map(|overuse| overuse.used >> 20)
    }
}

#[test]
fn only_the_pod_that_grows_beyond_the_sum_stops() {
    let mut all = Budgets::default();
    assert!(all.runs("a", budget(100, 10), image("web", 20)));
    assert!(all.runs("b", budget(100, 10), image("web", 20)));
    assert!(all.runs("other", StorageBudget::new(Key([2; 16]), 100 << 20, 0), image("db", 90)));
    assert_eq!(all.writes("a", 60), None);
    assert_eq!(all.headroom("b"), Some(10 << 20));
    assert_eq!(all.writes("b", 11), Some(101));
    assert_eq!([all.writes("a", 61), all.writes("other", 10)], [None, None]);
    assert_eq!(all.writes("a", 62), Some(103), "slow growth adds up");
}

#[test]
fn stopped_pod_waits_for_room_unless_its_owner_starts_it_again() {
    let mut all = Budgets::default();
    assert!(all.runs("a", budget(100, 0), image("web", 20)));
    assert!(all.writes("a", 150).is_some());
    all.block("a");
    assert!(all.start("a").is_err());
    assert!(!all.runs("new", budget(100, 0), image("web", 20)));
    all.adjust("a", Some(budget(170, 0)));
    assert_eq!(all.start("a"), Ok(()));

    all.enter("a", 0, Some(budget(100, 0)));
    all.holds("a", 150 << 20);
    assert_eq!(all.admit("a", image("web", 20), true).and_then(|()| all.start("a")), Ok(()));
    assert_eq!([all.writes("a", 166), all.writes("a", 167)], [None, Some(187)]);
    assert!(all.admit("a", image("huge", 101), true).is_err());
}

#[test]
fn images_count_until_they_leave_the_engine() {
    let mut all = Budgets::default();
    all.charges.insert((MIRA, "old".to_owned()), 60 << 20);
    let inputs = Inputs { folders: [("model".into(), 30 << 20)].into(), ..image("new", 20) };
    assert!(!all.runs("a", budget(100, 0), inputs.clone()));
    assert_eq!(all.idle_images(MIRA, &inputs), ["old"]);
    assert!(all.idle_images(MIRA, &image("old", 60)).is_empty());
    all.charges.clear();
    assert!(all.runs("a", budget(100, 0), inputs));
}

#[test]
fn new_limit_spares_a_pod_until_it_grows() {
    let mut all = Budgets::default();
    all.enter("a", 0, None);
    assert_eq!(all.writes("a", 500), None);
    all.adjust("a", Some(budget(100, 0)));
    assert_eq!([all.writes("a", 500), all.writes("a", 502)], [None, Some(502)]);
}
