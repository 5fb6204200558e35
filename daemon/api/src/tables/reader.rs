//! Reads the agent's tables for all callers of the API.
//!
//! One task reads the intents for everybody, and another one the other tables. So at most two reads wait in the agent's queue,
//! however many clients poll, and a client that follows an intent waits for no large table. A read only copies data; JSON is built
//! elsewhere. Results are reused until the agent changes, and only changed intents are copied again. The listings come from sled.

use std::{
    collections::BTreeMap,
    panic::{AssertUnwindSafe, resume_unwind},
    sync::{Arc, OnceLock},
    time::Duration,
};

use agent::Managers;
use axum::body::Bytes;
use daemon_host::host::{AgentHandle, NodeStopping};
use daemon_views::{
    listings::{Listing, RenderJson},
    page::{Page, Render},
    providers::{Names, Providers},
    stored_listings::StoredListings,
    tables as view,
};
use futures::FutureExt as _;
use kernel::{IntentId, Time};
use orchestrator::{Changes, IntentView};
use system::clock::{self, Stopwatch};
use tokio::sync::{mpsc, oneshot};

use crate::schema;

/// Requests that may wait: as many as there can be connections.
const QUEUE: usize = 256;
/// How long a table is reused while nothing changes: the ages in it are relative to the time of the read.
const FRESH: Duration = Duration::from_millis(100);
/// After a table that takes long to serialise, the next ones wait so many times as long, but no longer than a table is fresh. Each event
/// of a busy agent outdates all tables, and clients that poll them would take a whole processor.
const PAUSE_FACTOR: u32 = 4;
const SLOW_TABLE: Duration = Duration::from_millis(1);

/// Copies the data of a table, and returns a function that serialises it.
type Gather = Box<dyn FnOnce(&Managers, Time) -> RenderJson + Send>;

/// Where a table comes from.
enum Source {
    Agent(Gather),
    Stored(Listing),
}

/// A handle to the reading tasks.
#[derive(Clone)]
pub(crate) struct Reader {
    tables: mpsc::Sender<ReadRequest>,
    intents: mpsc::Sender<ReadRequest>,
}

/// A read request.
enum ReadRequest {
    Table { name: &'static str, source: Source, answer: oneshot::Sender<Bytes> },
    Intents(oneshot::Sender<Arc<Intents>>),
}

impl Reader {
    /// Starts the tasks; they end with the last handle, or with the agent.
    pub(crate) fn start(agent: &AgentHandle, listings: Option<StoredListings>) -> Self {
        let start = |listings| {
            let (requests, inbox) = mpsc::channel(QUEUE);
            tokio::spawn(ReadCache::new(agent.clone(), listings).serve(inbox));
            requests
        };
        Self { tables: start(listings), intents: start(None) }
    }

    /// Reads a table. The result includes all changes whose response was sent before this call. Calls with the same
    /// `name` must read the same table.
    ///
    /// # Errors
    /// When the node is shutting down.
    pub(crate) async fn table<T: 'static>(
        &self,
        name: &'static str,
        gather: impl FnOnce(&Managers, Time) -> Render<T> + Send + 'static,
    ) -> Result<Page<T>, NodeStopping> {
        let gather: Gather = Box::new(move |managers, now| {
            let render = gather(managers, now);
            Box::new(move || render().into_bytes())
        });
        self.page(name, Source::Agent(gather)).await
    }

    /// Reads a listing, whose rows have the type `R`, with the same guarantee and errors as [`table`](Self::table).
    pub(crate) async fn listing<R>(&self, listing: Listing) -> Result<Page<Vec<R>>, NodeStopping> {
        self.page(listing.name(), Source::Stored(listing)).await
    }

    async fn page<T>(&self, name: &'static str, source: Source) -> Result<Page<T>, NodeStopping> {
        let (answer, page) = oneshot::channel();
        self.tables.send(ReadRequest::Table { name, source, answer }).await.map_err(|_| NodeStopping)?;
        page.await.map(Page::from_bytes).map_err(|_| NodeStopping)
    }

    /// Reads the intents. The result includes all changes whose response was sent before this call.
    ///
    /// # Errors
    /// When the node is shutting down.
    pub(crate) async fn intents(&self) -> Result<Arc<Intents>, NodeStopping> {
        let (answer, intents) = oneshot::channel();
        self.intents.send(ReadRequest::Intents(answer)).await.map_err(|_| NodeStopping)?;
        intents.await.map_err(|_| NodeStopping)
    }
}

/// A snapshot of the intents.
#[derive(Debug, Clone, Default)]
pub(crate) struct Intents {
    rows: BTreeMap<IntentId, Arc<Row>>,
    order: Vec<IntentId>,
    latest: u64,
    page: OnceLock<Page<Vec<schema::Intent>>>,
}

#[derive(Debug)]
struct Row {
    view: IntentView,
    providers: Providers,
    /// Its entry in the list.
    listed: Page<schema::Intent>,
}

impl Intents {
    /// Returns the intents in the order of the list.
    pub(crate) fn views(&self) -> impl Iterator<Item = &IntentView> {
        self.order.iter().filter_map(|id| self.get(id))
    }

    /// Returns one intent.
    pub(crate) fn get(&self, id: &IntentId) -> Option<&IntentView> {
        self.rows.get(id).map(|row| &row.view)
    }

    /// Returns one intent with its steps, and with the number of its latest change.
    pub(crate) fn shown(&self, id: &IntentId, version: u64) -> Option<schema::Intent> {
        self.rows.get(id).map(|row| row.providers.add_to(view::intent(&row.view, version, clock::wall())))
    }

    /// Returns the entry of one intent in the list.
    pub(crate) fn listed(&self, id: &IntentId) -> Option<schema::Intent> {
        self.rows.get(id).map(|row| row.providers.add_to(view::listed(&row.view)))
    }

    /// Returns the list as JSON.
    pub(crate) fn page(&self) -> Page<Vec<schema::Intent>> {
        self.page.get_or_init(|| self.list(|_| true)).clone()
    }

    /// Returns a part of the list.
    pub(crate) fn list(&self, is_wanted: impl Fn(&IntentView) -> bool) -> Page<Vec<schema::Intent>> {
        let rows = self.order.iter().filter_map(|id| self.rows.get(id));
        Page::list(rows.filter(|row| is_wanted(&row.view)).map(|row| &row.listed))
    }

    /// Returns the snapshot after these changes; `providers` are those of the changed intents.
    fn after(&self, changes: Changes, providers: Vec<Providers>) -> Self {
        let Changes { all: order, changed, positions, latest } = changes;
        let mut rows: BTreeMap<_, _> =
            order.iter().filter_map(|id| Some((*id, Arc::clone(self.rows.get(id)?)))).collect();
        let moved = rows.values().filter(|row| row.view.position != positions.get(&row.view.id).copied());
        let moved: Vec<_> = moved.map(|row| (row.view.clone(), row.providers.clone())).collect();
        for (view, providers) in moved.into_iter().chain(changed.into_iter().zip(providers)) {
            let view = IntentView { position: positions.get(&view.id).copied(), ..view };
            let listed = Page::of(&providers.add_to(view::listed(&view)));
            rows.insert(view.id, Arc::new(Row { view, providers, listed }));
        }
        Self { rows, order, latest, page: OnceLock::new() }
    }
}

/// The results of the latest reads.
struct ReadCache {
    agent: AgentHandle,
    listings: Option<StoredListings>,
    tables: BTreeMap<&'static str, Table>,
    intents: Arc<Intents>,
    /// The agent's change counter when the intents were read; `None` before the first read.
    intents_at: Option<u64>,
    /// The time that slow tables have taken since the last pause.
    busy: Duration,
}

struct Table {
    page: Bytes,
    at: u64,
    age: Stopwatch,
}

impl ReadCache {
    fn new(agent: AgentHandle, listings: Option<StoredListings>) -> Self {
        Self {
            agent,
            listings,
            tables: BTreeMap::new(),
            intents: Arc::default(),
            intents_at: None,
            busy: Duration::ZERO,
        }
    }

    async fn serve(mut self, mut inbox: mpsc::Receiver<ReadRequest>) {
        let mut waiting = Vec::new();
        while inbox.recv_many(&mut waiting, QUEUE).await > 0 {
            // All these requests arrived before the following reads, so one read of a table serves them all.
            let arrived = self.agent.changes();
            for request in waiting.drain(..) {
                match AssertUnwindSafe(self.answer(arrived, request)).catch_unwind().await {
                    Ok(Ok(())) => {}
                    Ok(Err(NodeStopping)) => return,
                    // This request gets no response; the others still do.
                    Err(_) => tracing::error!("bug: panic while reading a table"),
                }
            }
            if !self.busy.is_zero() {
                tokio::time::sleep((std::mem::take(&mut self.busy) * PAUSE_FACTOR).min(FRESH)).await;
            }
        }
    }

    async fn answer(&mut self, arrived: u64, request: ReadRequest) -> Result<(), NodeStopping> {
        // Skips requests whose caller has disconnected.
        match request {
            ReadRequest::Table { answer, .. } if answer.is_closed() => {}
            ReadRequest::Table { name, source, answer } => drop(answer.send(self.table(arrived, name, source).await?)),
            ReadRequest::Intents(answer) => drop(answer.send(self.intents(arrived).await?)),
        }
        Ok(())
    }

    async fn table(&mut self, arrived: u64, name: &'static str, source: Source) -> Result<Bytes, NodeStopping> {
        if let Some(table) = self.tables.get(name)
            && table.at >= arrived
            && table.age.elapsed() < FRESH
        {
            return Ok(table.page.clone());
        }
        let at = self.agent.changes();
        let page = match source {
            Source::Agent(gather) => self.render(gather).await?,
            Source::Stored(listing) => self.listing(listing).await?,
        };
        self.tables.insert(name, Table { page: page.clone(), at, age: Stopwatch::start() });
        Ok(page)
    }

    async fn listing(&mut self, listing: Listing) -> Result<Bytes, NodeStopping> {
        let reading = Stopwatch::start();
        if let Some(listings) = &self.listings
            && let Some(page) = listings.read(listing).await
        {
            self.note_work(reading.elapsed());
            return Ok(page);
        }
        // A node also runs without sled, such as on a full disk.
        self.render(Box::new(move |managers, now| listing.gather(managers, now))).await
    }

    /// Copies a table from the agent, and serialises it on another thread: the agent wakes this task on its own thread, where its
    /// next events and the messages for them would have to wait.
    async fn render(&mut self, gather: Gather) -> Result<Bytes, NodeStopping> {
        let render = self.agent.read(gather).await?;
        let rendering = tokio::task::spawn_blocking(move || {
            let rendering = Stopwatch::start();
            (render(), rendering.elapsed())
        });
        let (page, took) = match rendering.await {
            Ok(rendered) => rendered,
            Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
            Err(_) => return Err(NodeStopping),
        };
        self.note_work(took);
        Ok(page)
    }

    fn note_work(&mut self, took: Duration) {
        if took >= SLOW_TABLE {
            self.busy += took;
        }
    }

    async fn intents(&mut self, arrived: u64) -> Result<Arc<Intents>, NodeStopping> {
        if self.intents_at.is_none_or(|at| at < arrived) {
            let since = self.intents.latest;
            let read = move |managers: &Managers, now| {
                let changes = managers.orchestrator.changes(since);
                let names = Names::new(managers, now);
                (changes.changed.iter().map(|view| names.providers(view)).collect(), changes)
            };
            let ((providers, changes), at) = self.read_tables(read).await?;
            self.intents = Arc::new(self.intents.after(changes, providers));
            self.intents_at = Some(at);
        }
        Ok(Arc::clone(&self.intents))
    }

    /// Reads from the agent, and returns its change counter at that time.
    async fn read_tables<T: Send + 'static>(
        &self,
        gather: impl FnOnce(&Managers, Time) -> T + Send + 'static,
    ) -> Result<(T, u64), NodeStopping> {
        let agent = self.agent.clone();
        self.agent.read(move |managers, now| (gather(managers, now), agent.changes())).await
    }
}
