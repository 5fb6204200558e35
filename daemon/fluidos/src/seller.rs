//! Carries out one call after the other with the agent. So no two calls count on the same capacity, and a purchase is completed
//! even if its caller hangs up. Its node then stays until the reservation expires, so that the caller can repeat the purchase.

use std::time::Duration;

use agent::{Command, CommandResponse, Managers};
use daemon_host::{host::NodeStopping, stored::StoredMap};
use daemon_virtual_nodes::{Buyer, claims};
use kernel::{IntentId, NodeId, Time};
use rear_proto::{
    Selector,
    flavour::Flavour,
    limits::MAX_LIST,
    selector::{self, Field, WordTest},
};
use tokio::{
    sync::{mpsc, oneshot},
    time::{MissedTickBehavior, interval, timeout},
};
use virtual_node::{ClaimPhase, NodeClaim};

use crate::{
    book::{Book, Bought, Observed, Purchase},
    failure::Failure,
    filter::Filter,
    messages::{self, Cluster, Contract, Identity, Order, Transaction},
};

/// How long a purchase waits for its contract: enough for several providers that don't respond, and well below the two minutes
/// after which FLUIDOS gives up.
const PURCHASE_TIMEOUT: Duration = Duration::from_secs(45);
/// The least time from one call to the next. Each may cause a search or an order, and other nodes limit those for this whole node:
/// by default to 6000 orders an hour.
const PACE: Duration = Duration::from_millis(400);
/// The longest time between two searches for abandoned purchases.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

/// A call that waits for its turn.
pub(crate) struct Call {
    /// The address at which the caller has reached this node.
    pub(crate) address: String,
    /// An invalid request waits, too, so that the log gets its reason at the same pace.
    pub(crate) request: Result<Request, Failure>,
    pub(crate) response: oneshot::Sender<Result<Response, Failure>>,
}

pub(crate) enum Request {
    List(Filter),
    Reserve(Box<Order>),
    Purchase(IntentId),
}

#[derive(serde::Serialize)]
#[serde(untagged)]
pub(crate) enum Response {
    Flavours(Vec<messages::Flavour>),
    Reserved(Box<Transaction>),
    Purchased(Box<Contract>),
}

pub(crate) struct Seller {
    book: Book,
    stored: StoredMap<NodeId, Book>,
    node: NodeId,
    identity: Identity,
    buyer: Buyer,
}

impl Seller {
    /// Continues with the book of the last run.
    pub(crate) fn open(stored: StoredMap<NodeId, Book>, node: NodeId, domain: &str, buyer: Buyer) -> Self {
        let book = stored.get(&node).unwrap_or_default();
        // FLUIDOS may use it in the names of objects, which have no capital letters.
        let id = format!("tombolo-{}", node.short().to_lowercase());
        let cluster = Cluster { id: id.clone() };
        let identity = Identity { id, address: String::new(), domain: domain.to_owned(), cluster };
        Self { book, stored, node, identity, buyer }
    }

    pub(crate) async fn run(mut self, mut calls: mpsc::Receiver<Call>) {
        let mut pace = interval(PACE);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            self.release_abandoned().await;
            let Ok(()) = self.store().await else { return };
            match timeout(SWEEP_INTERVAL, calls.recv()).await {
                Ok(Some(call)) if !call.response.is_closed() => {
                    pace.tick().await;
                    self.answer(call).await;
                }
                Ok(Some(_)) | Err(_) => {}
                Ok(None) => return,
            }
        }
    }

    async fn answer(&mut self, Call { address, request, response }: Call) {
        let first_purchase = match request {
            Ok(Request::Purchase(id)) if !self.book.is_signed(&id) => Some(id),
            Ok(_) | Err(_) => None,
        };
        let result = async { self.handle(address, request?).await }.await;
        let result = self.store().await.map_err(Failure::from).and(result);
        if let Err(failure) = &result {
            // FLUIDOS shows only the status.
            tracing::info!(reason = ?failure.to_string(), "refused a request from FLUIDOS");
        }
        if let (Err(_), Some(id)) = (response.send(result), first_purchase) {
            self.book.take_back(&id);
        }
    }

    /// Releases the capacity of purchases that have lost their caller, by a broken connection or by a restart.
    async fn release_abandoned(&self) {
        let read = self.buyer.agent.read(|managers, now| (now, claims(managers, now))).await;
        for id in read.map(|(now, claims)| self.book.abandoned(now, &claims)).unwrap_or_default() {
            tracing::info!(claim = %id, "releasing a virtual node that FLUIDOS purchased, because the contract \
                    never reached FLUIDOS");
            self.buyer.agent.report(Command::Delete(id)).await;
        }
    }

    async fn handle(&mut self, address: String, request: Request) -> Result<Response, Failure> {
        let offers = match request {
            Request::List(_) | Request::Reserve(_) => self.offers().await?,
            Request::Purchase(_) => Vec::new(),
        };
        let (now, claims) = self.buyer.agent.read(|managers, now| (now, claims(managers, now))).await?;
        let seller = Identity { address, ..self.identity.clone() };
        let limits = self.buyer.limits.clone();
        let seen = Observed { now, offers: &offers, claims: &claims, limits: &limits, seller: &seller };
        Ok(match request {
            Request::List(filter) => Response::Flavours(self.book.list(&seen, &filter, rand::random())),
            Request::Reserve(order) => {
                Response::Reserved(Box::new(self.book.reserve(&seen, IntentId(rand::random()), *order)?))
            }
            Request::Purchase(id) => Response::Purchased(match self.book.purchase(&seen, &id)? {
                Purchase::Signed(contract) => contract,
                Purchase::Buy(intent) => {
                    // After a restart, the intent may exist.
                    if !claims.iter().any(|claim| claim.id == id) {
                        self.buyer.buy(id, *intent).await?;
                    }
                    Box::new(self.complete(id).await?)
                }
            }),
        })
    }

    /// Asks other nodes for their offers that run containers. If that fails, it returns the known ones: FLUIDOS gives up its whole
    /// discovery after one error.
    async fn offers(&self) -> Result<Vec<Flavour>, Failure> {
        let is = |field, word: &str| selector::Filter::Word(field, WordTest::Is(word.to_owned()));
        let selector = Selector { filters: vec![is(Field::Kind, "K8Slice"), is(Field::Runtime, "oci")] };
        let discover = Command::Discover { selector: selector.clone(), k: MAX_LIST as usize, explain: false };
        let mut offers: Vec<_> = match self.buyer.agent.command(discover).await {
            Ok(CommandResponse::Discovered(found)) => {
                found.candidates.into_iter().map(|candidate| candidate.flavour).collect()
            }
            Ok(_) | Err(_) => {
                let known = move |managers: &Managers, now| {
                    let offers = managers.discovery.candidates(now).map(|view| view.flavour);
                    offers
                        .filter(|offer| selector.fit(offer, None).is_some())
                        .take(MAX_LIST as usize)
                        .cloned()
                        .collect()
                };
                self.buyer.agent.read(known).await?
            }
        };
        offers.retain(|offer| offer.owner != self.node);
        // An offer that arrives on several paths counts once, on the direct one.
        offers.sort_by_key(|offer| (offer.id, offer.provider.node != offer.owner));
        offers.dedup_by_key(|offer| offer.id);
        Ok(offers)
    }

    /// Waits for the contract of an intent. After a failure it releases the intent, since FLUIDOS then expects no node.
    async fn complete(&mut self, id: IntentId) -> Result<Contract, Failure> {
        let bought = match timeout(PURCHASE_TIMEOUT, self.contract_of(id)).await {
            // If the node stops, its next run completes a repeated purchase.
            Ok(result) => result?,
            Err(_) => Err(Failure::NoCapacity(format!("no provider signed a contract within {PURCHASE_TIMEOUT:?}"))),
        };
        let signed = bought.and_then(|bought| self.book.sign(&id, &bought));
        match &signed {
            Ok(contract) => tracing::info!(claim = %id, buyer = ?contract.buyer.id, "sold a virtual node to FLUIDOS"),
            Err(_) => {
                self.book.end(&id);
                self.buyer.agent.report(Command::Delete(id)).await;
            }
        }
        signed
    }

    /// Returns the result of an intent's purchase; the outer error if the node stops.
    async fn contract_of(&self, id: IntentId) -> Result<Result<Bought, Failure>, NodeStopping> {
        let mut changes = self.buyer.agent.watch();
        loop {
            if let Some(result) = self.buyer.agent.read(move |managers, now| result_of(managers, now, id)).await? {
                return Ok(result);
            }
            // After missed changes, and at the end, the next read tells.
            let _ = changes.recv().await;
        }
    }

    /// Writes the book if it has changed, so that a repeated purchase gets the same contract after a restart.
    async fn store(&self) -> Result<(), NodeStopping> {
        if self.stored.get(&self.node).unwrap_or_default() != self.book {
            self.stored.update(|all| all.insert(self.node, self.book.clone())).await.map_err(|_| NodeStopping)?;
        }
        Ok(())
    }
}

/// Returns the contract of an intent, or the reason why it gets none; `None` while it searches.
fn result_of(managers: &Managers, now: Time, id: IntentId) -> Option<Result<Bought, Failure>> {
    let refused = |reason: &str| Some(Err(Failure::NoCapacity(format!("found no capacity: {reason}"))));
    match claims(managers, now).into_iter().find(|claim| claim.id == id) {
        Some(NodeClaim { phase: ClaimPhase::Pending, .. }) => None,
        Some(NodeClaim { phase: ClaimPhase::Open, contract, .. }) => {
            let contract = managers.contract.contracts().find(|known| Some(known.id) == contract)?;
            let mut offers = managers.discovery.candidates(now).map(|view| view.flavour);
            Some(Ok(Bought {
                id: contract.id,
                offer: contract.flavour,
                known: offers.find(|offer| offer.id == contract.flavour).cloned(),
                partition: contract.partition,
                price: contract.price,
                start: contract.start,
            }))
        }
        Some(NodeClaim { phase: ClaimPhase::Failed(reason), .. }) => refused(&reason),
        // Virtual nodes release a failed intent at once.
        Some(NodeClaim { phase: ClaimPhase::Ending, .. }) | None => {
            refused(managers.orchestrator.times(&id).and_then(|(_, reason)| reason).unwrap_or("its intent was deleted"))
        }
    }
}
