//! Storms: random actions of operators and random faults, drawn from a seed.

use agent::Command;
use kernel::{Key, NodeId, Rng, Span};
use rear_proto::{Mode, workload::Restart};

use simulations::plan::NodeNo;

use crate::agents::world::{
    CrashKind, Faults, World,
    make::{fast, hasty, id, intent, offer, one, resources, with_restart},
    seeds::{PrintsRepeat, seeds},
};

/// The parameters of a storm: the network's faults, and the weight of each action.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Storm {
    faults: Faults,
    /// The number of actions in a run.
    acts: usize,
    submit: u64,
    delete: u64,
    /// Manual reservations, purchases, renewals and releases, and intents on such contracts.
    by_hand: u64,
    /// Offers that are withdrawn, repriced and offered again.
    offers: u64,
    crash: u64,
    cut: u64,
    jump: u64,
    disk: u64,
    /// The removal of a member, at most once.
    remove: u64,
}

impl Storm {
    /// Only submits and deletes intents.
    pub(crate) fn mild(faults: Faults) -> Self {
        Self {
            faults,
            acts: 10,
            submit: 10,
            delete: 7,
            by_hand: 0,
            offers: 0,
            crash: 0,
            cut: 0,
            jump: 0,
            disk: 0,
            remove: 0,
        }
    }

    /// Adds all other actions of operators.
    pub(crate) fn wild(faults: Faults) -> Self {
        Self { acts: 16, by_hand: 14, offers: 4, remove: 1, ..Self::mild(faults) }
    }

    /// Adds failures of machines and links.
    pub(crate) fn rough(faults: Faults) -> Self {
        Self { acts: 16, crash: 2, cut: 4, jump: 2, disk: 3, ..Self::mild(faults) }
    }

    /// Has all actions and all failures.
    pub(crate) fn worst(faults: Faults) -> Self {
        Self { acts: 24, crash: 2, cut: 3, jump: 2, disk: 2, ..Self::wild(faults) }
    }

    fn draw(&self, rng: &mut Rng) -> Act {
        let acts = [
            (self.submit, Act::Submit),
            (self.delete, Act::Delete),
            (self.by_hand, Act::ByHand),
            (self.offers, Act::Offers),
            (self.crash, Act::Crash),
            (self.cut, Act::Cut),
            (self.jump, Act::Jump),
            (self.disk, Act::Disk),
            (self.remove, Act::Remove),
        ];
        let mut draw = rng.below(acts.iter().map(|(weight, _)| weight).sum());
        for (weight, action) in acts {
            if draw < weight {
                return action;
            }
            draw -= weight;
        }
        Act::Submit
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Act {
    Submit,
    Delete,
    ByHand,
    Offers,
    Crash,
    Cut,
    Jump,
    Disk,
    Remove,
}

/// The state of a run.
struct Run {
    world: World,
    rng: Rng,
    /// The node with the offer; sometimes it is the first one, which is the issuer.
    provider: NodeNo,
    intents: Vec<(NodeNo, u64)>,
    submitted: u64,
    orders: Vec<(NodeNo, Key)>,
    removed: bool,
}

/// Runs a storm with many seeds; a failure prints the command that repeats it.
pub(crate) fn storm(given: std::ops::Range<u64>, storm: &Storm) {
    let seeds = seeds(given);
    let many = seeds.end - seeds.start > 1;
    let mut crashes = 0;
    let mut seen = std::collections::BTreeMap::new();
    for seed in seeds {
        let tells = PrintsRepeat { seed };
        let mut run = Run::new(seed, storm);
        run.live_through(storm);
        run.world.check_quiet();
        crashes += run.world.crashes;
        for (what, count) in run.world.seen() {
            *seen.entry(what).or_insert(0) += count;
        }
        drop(tells);
    }
    eprintln!("{crashes} crashes; {seen:?}");
    // A storm without crashes and contracts would prove little.
    assert!(!many || storm.faults.crash == 0 || crashes > 0);
    assert!(!many || seen.get("contracts").is_some_and(|count| *count > 0));
}

impl Run {
    fn new(seed: u64, storm: &Storm) -> Self {
        let mut rng = Rng::from_number(seed ^ 0xfeed);
        // The issuer can't be removed, so with removals the provider is sometimes another node.
        let provider = if storm.remove > 0 && rng.below(2) == 0 { 1 } else { 0 };
        let mut offers = vec![Vec::new(); 3];
        offers[provider as usize] = vec![Self::offer(1)];
        // Sometimes all nodes sell and buy.
        if storm.by_hand > 0 && rng.below(3) == 0 {
            offers.iter_mut().for_each(|offers| *offers = vec![Self::offer(1)]);
        }
        let world = World::new(seed, storm.faults, offers, &fast());
        Self { world, rng, provider, intents: Vec::new(), submitted: 0, orders: Vec::new(), removed: false }
    }

    /// Returns the provider's offer at a multiple of its price.
    fn offer(price: u64) -> rear::offer::Offer {
        let mut offer = offer(resources("1500m", "192Mi"));
        offer.price.amount.0 *= price;
        offer
    }

    fn live_through(&mut self, storm: &Storm) {
        self.world.run(Span::secs(1));
        for _ in 0..storm.acts {
            let action = storm.draw(&mut self.rng);
            self.act(action);
            let most = if self.rng.below(4) == 0 { 8000 } else { 1500 };
            self.world.run(Span::millis(self.rng.below(most)));
        }
        self.world.heal();
        // Gives crashed nodes time to restart.
        self.world.run(Span::secs(5));
        let offer = Box::new(Self::offer(1));
        self.world.command(self.provider, Command::Offer(offer));
        self.world.run(crate::agents::world::quiet::QUIET);
    }

    fn borrower(&mut self) -> NodeNo {
        (self.provider + 1 + self.below(2) as NodeNo) % 3
    }

    fn below(&mut self, end: usize) -> usize {
        usize::try_from(self.rng.below(end as u64)).unwrap()
    }

    fn act(&mut self, action: Act) {
        match action {
            Act::Submit => self.submit(),
            Act::Delete => {
                if !self.intents.is_empty() {
                    let at = self.below(self.intents.len());
                    // Usually an intent is deleted only once.
                    let (node, number) =
                        if self.rng.below(4) == 0 { self.intents[at] } else { self.intents.swap_remove(at) };
                    self.world.command(node, Command::Delete(id(number)));
                }
            }
            Act::ByHand => self.by_hand(),
            Act::Offers => {
                let flavour = Self::offer(1).flavour(&self.world.id(self.provider));
                let command = match self.rng.below(3) {
                    0 => Command::Withdraw(flavour),
                    price => Command::Offer(Box::new(Self::offer(price))),
                };
                self.world.command(self.provider, command);
            }
            Act::Crash => {
                let node = self.below(3) as NodeNo;
                let kind = if self.rng.below(2) == 0 { CrashKind::Unseen } else { CrashKind::Seen };
                self.world.crash(node, kind);
            }
            Act::Cut => {
                let (a, b) = [(0, 1), (0, 2), (1, 2)][self.below(3)];
                let span = Span::millis(100 + self.rng.below(14_000));
                self.world.cut(a, b, span);
            }
            Act::Jump => {
                let node = self.below(3) as NodeNo;
                let is_backwards = self.rng.below(3) == 0;
                let most = if self.rng.below(2) == 0 { 4000 } else { 45_000 };
                let by = Span::millis(self.rng.below(most));
                self.world.jump(node, by, is_backwards);
            }
            Act::Disk => {
                let node = self.below(3) as NodeNo;
                match self.rng.below(3) {
                    0 => self.world.slow_disks(1 + self.rng.below(1500)),
                    1 => self.world.fill_disk(node, true),
                    _ => self.world.fill_disk(node, false),
                }
            }
            Act::Remove => {
                if !std::mem::replace(&mut self.removed, true) {
                    let node = 1 + self.below(2) as NodeNo;
                    let node = self.world.id(node);
                    self.world.command(0, Command::Remove(node));
                }
            }
        }
    }

    fn submit(&mut self) {
        let node = if self.rng.below(8) == 0 { self.provider } else { self.borrower() };
        self.submitted += 1;
        let number = self.submitted;
        let replicas = 1 + self.rng.below(3);
        let term = 3 + self.rng.below(20);
        let mut intent = hasty(&format!("web-{number}"), u32::try_from(replicas).unwrap(), Span::secs(term));
        if number.is_multiple_of(4) {
            // Every second job may run only once.
            let restart = if number.is_multiple_of(8) { Restart::Never } else { Restart::OnFailure };
            intent = with_restart(intent, restart);
        }
        self.world.submit(node, id(number), intent);
        self.intents.push((node, number));
    }

    /// Performs a step of an intent manually, as a borrower's operator.
    fn by_hand(&mut self) {
        if self.orders.is_empty() || self.rng.below(3) == 0 {
            return self.reserve();
        }
        let at = self.below(self.orders.len());
        let (node, key) = self.orders[at];
        let contract = self.contract(node, key);
        let command = match self.rng.below(6) {
            0 | 1 => Command::Purchase(key),
            2 => Command::Release(key.0),
            3 => match contract {
                Some(contract) => Command::Release(contract.0),
                None => Command::Purchase(key),
            },
            4 => match contract {
                Some(contract) => Command::Renew(contract),
                None => Command::Purchase(key),
            },
            _ => {
                let Some(contract) = contract else { return };
                self.submitted += 1;
                let number = self.submitted;
                self.intents.push((node, number));
                let intent = intent(&format!("hand-{number}"), 1, Span::secs(5));
                Command::Submit { id: id(number), intent, contract: Some(contract) }
            }
        };
        self.world.command(node, command);
    }

    fn reserve(&mut self) {
        let node = self.borrower();
        let provider = self.world.id(self.provider);
        // An offer must be known before it can be reserved.
        let selector = rear_proto::Selector::default();
        self.world.command(node, Command::Discover { selector, k: 8, explain: false });
        self.world.run(Span::millis(60));
        let key = Key(self.rng.bytes());
        let mode = if self.rng.below(3) == 0 { Mode::Direct } else { Mode::Hold };
        self.world.command(
            node,
            Command::Reserve {
                flavour: Self::offer(1).flavour(&provider),
                provider: (self.rng.below(2) == 0).then_some(provider),
                need: one(),
                exactly: false,
                mode,
                term: Span::secs(2 + self.rng.below(10)),
                activate_within: Span::secs(1 + self.rng.below(8)),
                key,
            },
        );
        self.orders.push((node, key));
    }

    fn contract(&self, node: NodeNo, key: Key) -> Option<kernel::ContractId> {
        let managers = self.world.managers(node)?;
        let me: NodeId = self.world.id(node);
        managers
            .contract
            .contracts()
            .find(|contract| contract.key == key && contract.buyer == me)
            .map(|contract| contract.id)
    }
}
