//! Tests of a machine with four cores that is lent with a notice. The number of an order is also its standby id.

mod closing;
mod displacement;
mod evictions;
mod outside;
mod standby;

use manager_messages::LeftData;
use rear_proto::{lending::LendingTerms, price::Money};

use super::*;
use crate::{Lending, LendingChange};

const NOTICE: Span = Span::secs(60);
const OWNER: u8 = 3;
const MIRA: u8 = 4;
const CARLA: u8 = 5;
const DAN: u8 = 6;
const GRANTED: &str = "Granted(0EUR/h)";
const DENIED: &str = "Denied(Unavailable)";

fn config() -> Config {
    let mut offer = offer("edge");
    offer.price.amount = Money(0);
    Config { offers: vec![offer], lending: Lending { notice: Some(NOTICE), ..Lending::default() }, ..Config::default() }
}

/// Returns a machine with Mira's slots of these sizes, numbered from 1, oldest first.
fn lent(slots: &[&str]) -> Node {
    let mut n = Node::new(config());
    for (number, cpu) in (1..).zip(slots) {
        n.start_slot(number, MIRA, cores(cpu));
    }
    n
}

fn cores(cpu: &str) -> Resources {
    resources(cpu, "512Mi")
}

impl Node {
    fn tell(&mut self, message: ToRear) -> String {
        describe(&self.handle(Input::Manager(message)))
    }

    fn order_as(&mut self, number: u8, domain: u8, partition: Resources) -> String {
        self.order_for(number, domain, partition, None)
    }

    fn order_for(&mut self, number: u8, domain: u8, partition: Resources, workload: Option<Key>) -> String {
        self.tell(ToRear::Reserve {
            holder: (domain == OWNER).then(|| manager_messages::Holder::new(node(OWNER), None)),
            excess: None,
            allocation: allocation(number),
            buyer: node(domain),
            flavour: self.edge(),
            partition,
            ceiling: rate("9EUR/h"),
            is_probe: false,
            workload,
            name: allocation(number),
            borrower: Box::new(if domain == OWNER { Borrower::Domain } else { Borrower::Foreign }),
            domain: DomainKey([domain; 32]),
            standby: Some(Key([number; 16])),
            trace: Trace::None,
        })
    }

    #[track_caller]
    fn start_server(&mut self, number: u8, domain: u8, part: Resources) {
        assert!(self.order_as(number, domain, part).starts_with("Granted"));
        self.tell(ToRear::Bind { allocation: allocation(number), contract: contract(number) });
        self.tell(ToRear::Peered { allocation: allocation(number), data: None, trace: Trace::None });
        self.pass(1);
    }

    #[track_caller]
    fn start_slot(&mut self, number: u8, domain: u8, part: Resources) {
        self.start_server(number, domain, part);
        self.tell(ToRear::Slot { allocation: allocation(number) });
    }

    fn leave(&mut self, number: u8, left: Option<LeftData>) {
        self.tell(ToRear::Close { allocation: allocation(number), reason: EndReason::Released });
        self.tell(ToRear::Cleared { allocation: allocation(number), left });
    }

    fn lend(&mut self, change: LendingChange) -> String {
        describe(&self.handle(Input::Lending { ticket: Ticket(1), change }))
    }

    /// Lets time pass, and wakes the manager only when it asks for that.
    fn pass(&mut self, seconds: u64) -> String {
        let end = self.now + Span::secs(seconds);
        let mut out = Vec::new();
        while let Some((at, _)) = self.manager.next_wake().filter(|(at, _)| *at <= end) {
            out.extend(self.advance(self.now.until(at)));
        }
        self.now = end;
        describe(&out)
    }

    fn shown_terms(&self) -> LendingTerms {
        self.manager.flavours().next().unwrap().lending
    }
}
