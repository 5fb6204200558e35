//! Memberships while a node's clock is wrong for a moment.

use crate::common::*;
use federation::{Effect, Input};
use kernel::{ClockCorrection, Manager as _, Span};

#[test]
fn short_clock_jump_expires_nothing() {
    let mut net = Net::domain(4);
    net.remove(1, 4).unwrap();
    net.advance(Span::secs(1));
    assert_eq!(net.live(2), [1, 3]);
    let right = net.now;
    let moment = Span::secs(1);
    let wrong = right + DAY.times(100);
    let manager = &mut net.nodes.get_mut(&2).unwrap().manager;
    let mut out = Vec::new();
    manager.handle(wrong, Input::ClockJumped, &mut out);
    manager.wake(wrong + moment, &mut out);
    let set = ClockCorrection { since: wrong, before: wrong + moment, after: right + moment };
    manager.clock_set(&set, &mut out);
    manager.handle(set.after, Input::ClockJumped, &mut out);
    manager.wake(set.after, &mut out);
    assert!(!out.iter().any(|effect| matches!(effect, Effect::MemberGone { .. })));
    assert!(manager.own_domain().is_revoked(&id(4)));
    net.now = set.after;
    assert_eq!(net.live(2), [1, 3]);
}

#[test]
fn members_are_verified_again_after_clock_correction() {
    let mut net = Net::domain(2);
    let right = net.now;
    let manager = &mut net.nodes.get_mut(&2).unwrap().manager;
    let mut out = Vec::new();
    let wrong = right + DAY.times(100);
    manager.handle(wrong, Input::ClockJumped, &mut out);
    manager.wake(wrong + DAY, &mut out);
    assert!(
        out.iter().any(|effect| matches!(effect, Effect::MemberGone { .. })),
        "members must expire by the wrong clock"
    );
    let set = ClockCorrection { since: wrong, before: wrong + DAY, after: right + DAY };
    manager.clock_set(&set, &mut out);
    net.now = set.after;
    assert!(net.live(2).is_empty());
    net.input(2, Input::ClockJumped);
    assert_eq!(net.live(2), [1]);
}
