//! Properties of the plan, for random offers and guests.

use kernel::Quantity;
use proptest::{collection::vec, option, prelude::*, sample::select};

use super::*;

fn amount() -> impl Strategy<Value = Resources> {
    [0..4u64, 0..4, 0..2].prop_map(|units| {
        let [cpu, memory, gpu] = units.map(Quantity::units);
        Resources { cpu, memory, gpu, ..Resources::default() }
    })
}

prop_compose! {
    fn scene()(
        guests in vec((0..3u8, amount(), 0..2 * TURN.0, select(&[Activity::Continuous, Activity::Task, Activity::BetweenTasks])), 0..10),
        free in amount(),
        owners in vec(amount(), 0..3),
        borrower in option::weighted(0.9, (0..4u8, amount())),
        outside in option::weighted(0.2, amount()),
    ) -> Scene {
        let occupant = |(id, (domain, part, since, activity))| Occupant {
            id: AllocationId([id; 16]),
            party: Party::Domain(DomainKey([domain; 32])),
            part,
            since: Time(since),
            activity,
            must_leave: None,
        };
        let guests: Vec<_> = (0..).zip(guests).map(occupant).collect();
        let room = total(&guests).saturating_add(&free);
        Scene {
            now: Time(2 * TURN.0),
            base: room,
            room,
            guests,
            owners: (0..).map(|id| Key([id; 16])).zip(owners).collect(),
            borrower: borrower.map(|(domain, part)| Borrower { id: Key([9; 16]), party: Party::Domain(DomainKey([domain; 32])), part }),
            withheld: outside.unwrap_or_default(),
            reclaimed: outside.unwrap_or_default(),
        }
    }
}

/// Splits the guests into those who leave for a cause, and all others.
fn split(scene: &Scene, plan: &Plan, cause: NoticeCause) -> (Vec<Occupant>, Vec<Occupant>) {
    scene.guests.iter().partition(|guest| plan.notices.contains(&(guest.id, cause)))
}

proptest! {
    #[test]
    fn owners_get_enough_room_and_no_victim_could_stay(scene in scene()) {
        let plan = scene.clone().plan();
        let (victims, others) = split(&scene, &plan, NoticeCause::Owner);
        let wanted = sum(scene.owners.iter().filter(|(id, _)| !plan.refused.contains(id)).map(|(_, part)| *part));
        let left = scene.room.checked_sub(&total(&others).saturating_add(&wanted))?;
        prop_assert!(victims.iter().all(|victim| left.holds(&victim.part).is_err()));
        for (_, part) in scene.owners.iter().filter(|(id, _)| plan.refused.contains(id)) {
            prop_assert!(scene.room.holds(&wanted.saturating_add(part)).is_err());
        }
    }

    #[test]
    fn a_repeated_plan_changes_nothing(mut scene in scene()) {
        let plan = scene.clone().plan();
        scene.guests.retain(|guest| plan.notices.iter().all(|(id, _)| *id != guest.id));
        prop_assert_eq!(scene.plan(), Plan { notices: Vec::new(), ..plan });
    }

    #[test]
    fn a_turn_only_ends_idle_slots_of_domains_that_hold_more(scene in scene()) {
        let scene = Scene { owners: Vec::new(), reclaimed: Resources::default(), ..scene };
        let plan = scene.clone().plan();
        let (donors, others) = split(&scene, &plan, NoticeCause::Turn);
        prop_assert_eq!(donors.len(), plan.notices.len());
        for (donor, borrower) in donors.iter().zip(scene.borrower.iter().cycle()) {
            let left = scene.room.saturating_sub(&scene.withheld).saturating_sub(&total(&others));
            prop_assert_eq!(donor.activity, Activity::BetweenTasks);
            prop_assert!(scene.share_of(donor.party) > scene.share_of(borrower.party));
            prop_assert!(left.holds(&borrower.part).is_ok());
            prop_assert!(left.saturating_sub(&donor.part).holds(&borrower.part).is_err());
        }
    }

    #[test]
    fn slots_never_yield_in_vain(mut scene in scene()) {
        let yielding = scene.clone().plan().yielding;
        for slot in scene.guests.iter_mut().filter(|guest| yielding.contains(&guest.id)) {
            slot.activity = Activity::BetweenTasks;
        }
        prop_assert!(yielding.is_empty() || scene.plan().is_turn_settled);
    }
}
