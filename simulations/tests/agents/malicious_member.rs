//! Tests with a malicious member: it sends arbitrary requests in any order, or repeats other nodes' responses. No node
//! may panic, no other contract may suffer, and all its capacity must be released when it is silent.

use agent::Command;
use kernel::{ContractId, Digest, Key, NodeId, Quantity, QueryId, Resources, Rng, Span, Time};
use orchestrator::Phase;
use rear_proto::{
    Code, Contract, Endorsement, Epoch, Mode, Money, Order, Purchase, RenewalRequest, Request, Reserved, Signed,
    data::Keep,
    fabric::{FabricRequest, Report, StatusUpdate, Undeploy},
    local::Side,
    membership::Role,
    message::{EndReason, Join, Keepalive, List, PurchaseRequest, Release, Renew, Reserve, Scope},
    price::Rate,
    workload::{Deployment, Program, Restart, Status},
};
use simulations::plan::NodeNo;

use crate::agents::world::{
    Faults, World,
    make::{fast, id, intent, offer, one, resources},
    seeds::{PrintsRepeat, are_all, seeds},
};

const VICTIM: NodeNo = 1;
const MALICIOUS: NodeNo = 2;

/// The state of the malicious node, from which it draws its requests.
struct MaliciousMember {
    rng: Rng,
    flavour: kernel::FlavourId,
    endorsement: Endorsement,
    orders: Vec<Signed<Order>>,
    keys: Vec<Key>,
}

impl MaliciousMember {
    fn new(world: &World, seed: u64) -> Self {
        let mut rng = Rng::from_number(seed ^ 0xbad);
        let credentials = world.managers_of(MALICIOUS).federation.own_domain().credentials().unwrap();
        // It also knows the keys of other nodes' contracts.
        let contracts = world.managers_of(0).contract.contracts().map(|contract| contract.key);
        let keys = contracts.chain((0..6).map(|_| Key(rng.bytes()))).collect();
        let flavour = offer(resources("1500m", "192Mi")).flavour(&world.id(0));
        Self { rng, flavour, endorsement: Endorsement::Member(credentials), orders: Vec::new(), keys }
    }

    fn one_of<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[usize::try_from(self.rng.below(choices.len() as u64)).unwrap()].clone()
    }

    /// Returns the sensible value, or sometimes an odd one.
    fn mostly<T: Clone>(&mut self, sensible: T, odd: &[T]) -> T {
        if self.rng.below(12) == 0 { self.one_of(odd) } else { sensible }
    }

    fn span(&mut self) -> Span {
        let some = Span::millis(500 + self.rng.below(8000));
        self.mostly(some, &[Span::ZERO, Span::millis(1), Span::secs(86_400), Span(u64::MAX)])
    }

    fn time(&mut self, now: Time) -> Time {
        let ago = Time(now.0 - 59_000);
        self.mostly(now, &[ago, now + Span::secs(59), now + Span::secs(61), Time(0), Time::MAX])
    }

    fn resources(&mut self) -> Resources {
        let huge = Resources { cpu: Quantity::units(u64::MAX), ..one() };
        let odd = Resources { memory: "70Mi".parse().unwrap(), ..one() };
        self.mostly(one(), &[resources("1500m", "192Mi"), Resources::default(), huge, odd])
    }

    fn ceiling(&mut self) -> Rate {
        let price = offer(resources("1500m", "192Mi")).price;
        let amount = self.mostly(price.amount, &[Money(u64::MAX), Money(0), Money(1)]);
        Rate { amount, currency: price.currency, period: price.period }
    }

    fn key(&mut self) -> Key {
        let keys = self.keys.clone();
        self.one_of(&keys)
    }

    fn recent_key(&mut self) -> Key {
        let last = self.keys[self.keys.len() - 1];
        let keys = self.keys.clone();
        self.mostly(last, &keys)
    }

    fn order(&mut self, world: &World) -> Signed<Order> {
        if !self.orders.is_empty() && self.rng.below(8) == 0 {
            let orders = self.orders.clone();
            return self.one_of(&orders);
        }
        let ids = [0, VICTIM, MALICIOUS].map(|node| world.id(node));
        let [seller, victim, me] = ids;
        let order = Order {
            key: self.recent_key(),
            buyer: self.mostly(me, &[victim]),
            seller: self.mostly(seller, &[me, victim]),
            placed: self.time(world.now()),
            flavour: self.flavour,
            epoch: Epoch::default(),
            partition: self.resources(),
            mode: self.one_of(&[Mode::Hold, Mode::Direct]),
            term: self.span(),
            activate_within: self.span(),
            ceiling: self.ceiling(),
            tunnel_key: self.rng.bytes(),
            options: Default::default(),
        };
        let signed = Signed::new(order, &world.identity(MALICIOUS).signer);
        // Most orders have a new key.
        self.orders.push(signed.clone());
        let key = Key(self.rng.bytes());
        self.keys.push(key);
        signed
    }

    /// Returns the digests of the holds that it received, and of its own and others' contracts.
    fn digests(&mut self, world: &World) -> Vec<Digest> {
        let contracts = world.managers_of(0).contract.contracts().map(|contract| contract.digest);
        contracts
            .chain(world.outputs.borrow().past_responses.iter().filter_map(digest_of))
            .chain([Digest([7; 32])])
            .collect()
    }

    fn act(&mut self, world: &mut World) {
        let now = self.time(world.now());
        let deadline = self.span();
        let digests = self.digests(world);
        let digest = self.one_of(&digests);
        let signer = world.identity(MALICIOUS).signer.clone();
        let request = match self.rng.below(12) {
            0..3 => Request::Reserve(Reserve {
                now,
                deadline,
                endorsement: self.endorsement.clone(),
                order: self.order(world),
                age: None,
            }),
            3 | 4 => {
                let held: Vec<_> = world
                    .outputs
                    .borrow()
                    .past_responses
                    .iter()
                    .filter_map(held)
                    .chain([(self.key(), digest)])
                    .collect();
                let last = held[held.len().saturating_sub(2)];
                let (key, reserved) = self.mostly(last, &held);
                let purchase = Purchase { key, reserved };
                Request::Purchase(PurchaseRequest {
                    now,
                    deadline,
                    purchase: Signed::new(purchase, &signer),
                    age: None,
                })
            }
            5 => {
                let n = self.one_of(&[0, 1, 1, 1, 2, 3, u32::MAX]);
                let term = self.span();
                let ceiling = self.ceiling();
                let renewal = RenewalRequest { contract: digest, n, term, ceiling };
                Request::Renew(Renew { now, deadline, request: Signed::new(renewal, &signer) })
            }
            6 => {
                let ids = [0, VICTIM, MALICIOUS].map(|node| world.id(node));
                let reason = self.one_of(&[EndReason::Released, EndReason::Lost, EndReason::Removed]);
                Request::Release(Release {
                    key: self.key(),
                    buyer: self.one_of(&ids),
                    reason,
                    vacate: false,
                    withdraw_standby: false,
                })
            }
            7 => {
                let contracts = digests.iter().map(|digest| ContractId::from(*digest)).collect();
                Request::Keepalive(Keepalive { contracts, shares: Vec::new() })
            }
            8 => Request::List(List {
                query: QueryId([u8::try_from(self.rng.below(3)).unwrap(); 16]),
                selector: rear_proto::Selector::default(),
                limit: self.one_of(&[0, 1, 256]),
                scope: Scope::Partners,
                exclude: Vec::new(),
                hops_left: 0,
                trail: Vec::new(),
                deadline,
                only: None,
                with_data: None,
                with_busy: false,
            }),
            9 => {
                let secret = self.rng.bytes();
                let node = world.id(MALICIOUS);
                Request::Join(Join { secret, node, role: Role::Supernode })
            }
            _ => return self.send_in_channel(world, ContractId::from(digest)),
        };
        let to = self.one_of(&[0, 0, 0, VICTIM]);
        world.engine().send_request_as(MALICIOUS, to, request);
    }

    /// Sends a request inside a channel, its own or another's.
    fn send_in_channel(&mut self, world: &mut World, contract: ContractId) {
        let name = self.one_of(&["web", "x", "", "a.b", "UPPER"]).to_owned();
        let workload = Deployment {
            name: name.clone(),
            program: self.one_of(&[
                Program::Component { digest: Digest::of(b"web"), size: 3, mounts: Default::default() },
                Program::Container("x".to_owned()),
            ]),
            resources: self.resources(),
            ports: Vec::new(),
            args: Vec::new(),
            env: Default::default(),
            restart: Restart::Always,
            wall: Some(self.span()),
            reach: Vec::new(),
            purpose: rear_proto::workload::Purpose::Other,
        };
        let request = match self.rng.below(8) {
            0..3 => FabricRequest::open(contract),
            3 | 4 => FabricRequest::deploy(workload, Default::default()),
            5 => FabricRequest::Undeploy(Undeploy { workload: name, keep: Keep::Data, wants_log: false }),
            6 => FabricRequest::Logs { workload: name, from: u64::MAX, wait: self.span() },
            _ => self.one_of(&[
                FabricRequest::Close,
                FabricRequest::Returned,
                FabricRequest::Status(Box::new(StatusUpdate {
                    workload: name,
                    report: Report { status: Status::Running, data: Default::default() },
                    notice: None,
                    eviction: None,
                })),
            ]),
        };
        let to = self.one_of(&[0, 0, 0, VICTIM]);
        world.engine().send_channel_request_as(MALICIOUS, to, contract, request);
    }
}

fn digest_of(response: &rear_proto::Response) -> Option<Digest> {
    match response {
        rear_proto::Response::Reserved(signed) => Some(Signed::<Reserved>::digest(signed)),
        rear_proto::Response::Contract(signed) => Some(Signed::<Contract>::digest(signed)),
        _ => None,
    }
}

fn held(response: &rear_proto::Response) -> Option<(Key, Digest)> {
    let rear_proto::Response::Reserved(signed) = response else { return None };
    Some((signed.claimed()?.order.claimed()?.key, signed.digest()))
}

/// Creates a victim whose intent runs at the provider, and a malicious node.
fn world(seed: u64) -> (World, ContractId) {
    let offers = vec![vec![offer(resources("1500m", "192Mi"))], Vec::new(), Vec::new()];
    let mut world = World::new(seed, Faults::default(), offers, &fast());
    world.make_liar(MALICIOUS);
    world.submit(VICTIM, id(1), intent("web", 1, Span::secs(5)));
    world.run(Span::secs(2));
    let contract = contract(&world).expect("the intent must have a contract");
    (world, contract)
}

fn contract(world: &World) -> Option<ContractId> {
    world.managers_of(VICTIM).orchestrator.intent(&id(1)).unwrap().workloads[0].contract
}

#[test]
fn malicious_requests_harm_no_other_node() {
    let mut codes = std::collections::BTreeMap::new();
    for seed in seeds(0..20) {
        let _tells = PrintsRepeat { seed };
        let (mut world, before) = world(seed);
        let mut malicious = MaliciousMember::new(&world, seed);
        for _ in 0..400 {
            malicious.act(&mut world);
            let span = Span::millis(malicious.rng.below(60));
            world.run(span);
        }
        for (code, count) in world.seen() {
            *codes.entry(code).or_insert(0) += count;
        }
        assert_eq!(contract(&world), Some(before), "seed {seed}: the victim must keep its contract");
        world.run(Span::secs(120));
        let provider = world.managers_of(0);
        let contracts = provider
            .contract
            .contracts()
            .filter(|contract| contract.state.is_live() && contract.role == Side::Provider);
        assert_eq!(contracts.map(|contract| contract.id).collect::<Vec<_>>(), [before], "seed {seed}");
        assert_eq!(provider.rear.living().count(), 1, "seed {seed}: nothing of the malicious node may be left");
        assert_eq!((provider.contract.unsettled(), world.instances(0).count()), (0, 1), "seed {seed}");
        world.command(VICTIM, Command::Delete(id(1)));
        world.run(Span::secs(5));
        assert!(world.managers_of(0).rear.books().all(|book| book.taken.is_zero()), "seed {seed}");
    }
    if are_all() {
        // The requests must get far enough to do harm.
        for seen in [Code::NotAStep, Code::KeyReused, Code::Expired, Code::ClockSkew, Code::Closed, Code::NotFound] {
            assert!(codes.contains_key(seen.name()), "refusal {} must occur: {codes:?}", seen.name());
        }
        assert!(codes["contracts"] > 100, "{codes:?}");
        assert!(codes["holds"] > 100, "{codes:?}");
    }
}

#[test]
fn replayed_responses_harm_no_other_node() {
    for seed in seeds(0..20) {
        let _tells = PrintsRepeat { seed };
        // The malicious node has the better offer, and never keeps its promises.
        let mut cheap = offer(resources("1500m", "192Mi"));
        cheap.price.amount.0 /= 2;
        let offers = vec![vec![offer(resources("1500m", "192Mi"))], Vec::new(), vec![cheap]];
        let mut world = World::new(seed, Faults::default(), offers, &fast());
        world.make_liar(MALICIOUS);
        world.run(Span::secs(1));
        for number in 0..6 {
            world.submit(VICTIM, id(number), intent(&format!("web-{number}"), 1, Span::secs(4)));
            world.run(Span::secs(3));
            world.command(VICTIM, Command::Delete(id(number)));
            world.run(Span::secs(2));
        }
        world.submit(VICTIM, id(9), intent("last", 1, Span::secs(4)));
        world.run(Span::secs(60));
        let view = world.managers_of(VICTIM).orchestrator.intent(&id(9)).unwrap();
        assert!(view.times.running.is_some() || view.phase == Phase::Failed, "seed {seed}: {view:?}");
        world.command(VICTIM, Command::Delete(id(9)));
        world.run(Span::secs(30));
        assert_eq!(world.managers_of(VICTIM).contract.unsettled(), 0, "seed {seed}");
        assert_eq!(world.managers_of(VICTIM).rear.living().count(), 0, "seed {seed}");
        assert!(world.managers_of(0).rear.books().all(|book| book.taken.is_zero()), "seed {seed}");
    }
}

#[test]
fn round_trip_to_a_stranger_creates_no_rating() {
    let offers = vec![vec![offer(resources("1500m", "192Mi"))], Vec::new()];
    let mut world = World::new(1, Faults::default(), offers, &fast());
    world.run(Span::secs(1));
    let member = world.id(0);
    for peer in [NodeId([77; 32]), member] {
        world.engine().send_event(VICTIM, agent::Event::RoundTrip { peer, span: Span::millis(1) });
    }
    let rated: Vec<NodeId> = world.managers_of(VICTIM).rear.ratings().map(|(peer, _)| peer).collect();
    assert_eq!(rated, [member]);
}
