//! Chooses the amounts that a user has left to the providers: all GPUs of a machine, and the cores and memory of tasks.

use kernel::{Quantity, Resource, Resources};
use rear_proto::{Rate, Selector};

use crate::{
    intent::{Component, Intent, selector::selector},
    local_images::suitable_offers,
    survey::{Offer, Provider, eligible, local_build, slot_selector},
};

/// The most that a task gets for each of its GPUs without asking. More data loaders rarely make a training faster, and
/// the memory can still grow.
const MOST_CORES: u64 = 8;
const MOST_MEMORY: u64 = 32 << 30;
/// Shares are rounded down to these steps. No task gets less than one step.
const MILLICORES_STEP: u64 = 250;
const MEMORY_STEP: u64 = 256 << 20;

/// Returns whether [`fit_to_gpus`] has anything to choose.
pub fn depends_on_gpus(intent: &Intent) -> bool {
    let is_open = |component: &Component| !component.all_gpus.is_empty() || component.seats() > 1;
    intent.workloads.iter().any(is_open) || has_open_share(intent)
}

fn has_open_share(intent: &Intent) -> bool {
    intent.job().is_some_and(|(job, tasks)| {
        !job.workload.resources.gpu.is_zero() && (tasks.default_cpu || tasks.default_memory)
    })
}

/// Gives the workloads that ask for all GPUs those of the largest suitable machine, and gives tasks the cores and the
/// memory that come with their GPUs. Fewer tasks share a card if all of them fit nowhere. Without a suitable provider,
/// the amounts stay as they are.
pub fn fit_to_gpus(intent: &mut Intent, providers: &[Provider]) {
    for at in 0..intent.workloads.len() {
        let component = &intent.workloads[at];
        if !component.all_gpus.is_empty() {
            let offers = gpu_offers(intent, component, providers);
            let most = offers.iter().map(|offer| offer.capacity_when_idle().gpu.to_units()).max();
            intent.workloads[at].give_all_gpus(most.unwrap_or_default());
        }
    }
    let fitted = with_ever_fewer_seats(intent).find_map(|job| with_smallest_share(&job, providers));
    if let Some(fitted) = fitted {
        *intent = fitted;
    }
}

/// Lets fewer tasks share a card, if no provider has the cores and the memory for all of them.
pub(crate) fn fit_seats(intent: &mut Intent, providers: &[Provider]) {
    let fitted = with_ever_fewer_seats(intent).find(|job| can_run(job, providers, None));
    if let Some(fitted) = fitted {
        *intent = fitted;
    }
}

/// Returns a waiting job with a smaller share, if a card is free but other workloads have taken a part of its share.
pub(crate) fn with_free_share(intent: &Intent, providers: &[Provider]) -> Option<Intent> {
    let (job, _) = intent.job().filter(|_| has_open_share(intent))?;
    let offers = gpu_offers(intent, job, providers);
    let has_room = |job: &Intent| offers.iter().any(|offer| offer.capacity_now().holds(&job.need_of_slot()).is_ok());
    let mut smaller = intent.clone();
    smaller.reset_default_amounts();
    with_smallest_share(&smaller, providers).filter(|smaller| has_room(smaller) && !has_room(intent))
}

/// Returns the job, and then the same with one task less on each card, until a task has a whole one.
fn with_ever_fewer_seats(intent: &Intent) -> impl Iterator<Item = Intent> {
    let seats = intent.job().map_or(1, |(job, _)| job.seats());
    let fewer = (1..seats).rev().filter_map(|seats| {
        let mut fewer = intent.clone();
        let job = fewer.workloads.iter_mut().find(|component| component.tasks.is_some())?;
        job.workload.resources.gpu = Quantity::from_nanos(Quantity::units(1).nanos() / u128::from(seats))?;
        Some(fewer)
    });
    std::iter::once(intent.clone()).chain(fewer)
}

/// Returns a job with GPUs with the smallest share that a provider gives it, which keeps all of their cards in use.
fn with_smallest_share(intent: &Intent, providers: &[Provider]) -> Option<Intent> {
    let (job, _) = intent.job().filter(|(job, _)| !job.workload.resources.gpu.is_zero())?;
    let shares = gpu_offers(intent, job, providers).into_iter().filter_map(|offer| share_at(intent, offer));
    Some(with_share(intent, shares.reduce(|smallest, share| smallest.min(&share))?))
}

/// Returns the offers that suit a workload and have enough GPUs, whatever their other amounts.
fn gpu_offers<'a>(intent: &Intent, component: &Component, providers: &'a [Provider]) -> Vec<&'a Offer> {
    let selector = match component.tasks {
        Some(_) => slot_selector(intent).unwrap_or_default(),
        None => selector(&component.workload.clone().into(), &intent.place, &[]),
    };
    let gpus = selector.need().gpu;
    let mut offers = suitable_offers(providers, &[selector]);
    offers.retain(|offer| offer.capacity_when_idle().gpu >= gpus);
    offers
}

/// Returns the largest share of an offer that a task can have within the price limit.
fn share_at(intent: &Intent, offer: &Offer) -> Option<Resources> {
    let (job, _) = intent.job()?;
    let gpus = intent.need_of_slot().gpu.to_units();
    let seats = u64::from(job.seats());
    let of_task = |all: &Resources, amount: u64| amount / all.gpu.to_units().max(1) * gpus / seats;

    // A card that is free now shouldn't wait for cores that other workloads are using, unless they leave very few.
    let idle = offer.capacity_when_idle();
    let free = offer.capacity_now();
    let is_enough = |resource| {
        free.of(resource) >= intent.need_of_slot().of(resource)
            || free.of(resource).nanos() * 2 >= idle.of(resource).nanos()
    };
    let is_free = free.gpu.to_units() >= gpus && [Resource::Cpu, Resource::Memory].into_iter().all(is_enough);
    let mut millicores = MOST_CORES * 1000 * gpus;
    let mut memory = MOST_MEMORY * gpus;
    for all in std::iter::once(idle).chain(is_free.then_some(free)) {
        millicores = millicores.min(of_task(&all, all.cpu.to_millis()));
        memory = memory.min(of_task(&all, all.memory.to_units()));
    }

    let usual = job.workload.resources;
    loop {
        let share = Resources {
            cpu: Quantity::millis(rounded(millicores, MILLICORES_STEP)),
            memory: Quantity::bytes(rounded(memory, MEMORY_STEP)),
            ..usual
        };
        let sized = with_share(intent, share);
        if can_take(offer, &slot_selector(&sized)?, sized.ceiling_with(usual.gpu)) {
            return Some(share);
        }
        if usual.holds(&share).is_ok() {
            return None;
        }
        millicores = millicores.min((millicores / 2).max(usual.cpu.to_millis()));
        memory = memory.min((memory / 2).max(usual.memory.to_units()));
    }
}

fn rounded(amount: u64, step: u64) -> u64 {
    (amount - amount % step).max(step)
}

/// Returns the job with those amounts of a share that its user hasn't chosen.
fn with_share(intent: &Intent, share: Resources) -> Intent {
    let mut sized = intent.clone();
    for Component { workload, tasks, .. } in &mut sized.workloads {
        let Some(tasks) = tasks else { continue };
        if tasks.default_cpu {
            workload.resources.cpu = share.cpu;
        }
        if tasks.default_memory {
            workload.resources.memory = share.memory;
        }
    }
    sized
}

/// Returns the job with twice its memory, if a provider could run that at no more than the `ceiling`.
pub(crate) fn with_more_memory(intent: &Intent, providers: &[Provider], ceiling: Option<Rate>) -> Option<Intent> {
    let resources = intent.job()?.0.workload.resources;
    let larger = with_share(intent, Resources { memory: resources.memory.checked_mul(2)?, ..resources });
    with_ever_fewer_seats(&larger).find(|job| can_run(job, providers, ceiling))
}

fn can_run(intent: &Intent, providers: &[Provider], ceiling: Option<Rate>) -> bool {
    let Some(selector) = slot_selector(intent) else { return false };
    let mut offers = eligible(local_build(intent).is_some(), providers).flat_map(|provider| {
        // This node charges itself nothing.
        provider.offers.iter().map(|offer| (offer, ceiling.filter(|_| !provider.is_this_node)))
    });
    offers.any(|(offer, ceiling)| can_take(offer, &selector, ceiling))
}

fn can_take(offer: &Offer, selector: &Selector, ceiling: Option<Rate>) -> bool {
    let is_affordable =
        |price: Rate| price.amount.0 == 0 || ceiling.is_none_or(|most| price.within(&most) == Some(true));
    offer.price_when_idle(selector).is_some_and(is_affordable)
}
