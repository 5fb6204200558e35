//! Tests that the current daemon can open data directories of earlier versions. `released/README.md` describes them.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::{fs, io, net::SocketAddr, os::unix::fs::PermissionsExt as _, path::Path, sync::Arc, time::Duration};

use daemon::{
    api,
    audit::audit,
    bundles::Bundles,
    clock::{ClockSource, SystemClocks},
    config::Config,
    data_dir::DataDir,
    decode::DecodePool,
    expose::HostPorts,
    failpoint::Failpoint,
    node::{NodeRun, Platform, RunningNode, transport_config},
    recreate::recreate,
    services::WorkloadNetwork,
};
use futures::{StreamExt as _, future, future::BoxFuture, stream};
use ledger::{
    LEDGER,
    commit::{Committer, Settings},
};
use runtime::{Cache, CacheLimits, Wasm};
use serde_json::{Map, Value};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    sync::{mpsc, watch},
};
use transport::{ByteStream, Carrier, Incoming};

/// When the daemons that wrote the directories were stopped, in milliseconds since 1970.
const STOPPED: u64 = 1_797_705_701_222;
const PODS_STOPPED: u64 = 1_797_874_087_553;
/// Cache size for components, of which the directories have none.
const MODULES: u64 = 1 << 20;

/// A clock that continues from that time, since the stored certificates expire after 30 days.
struct ReleaseClock(SystemClocks, u64);

impl ClockSource for ReleaseClock {
    fn wall(&self) -> u64 {
        self.1 + self.steady().as_millis() as u64
    }

    fn steady(&self) -> Duration {
        self.0.steady()
    }
}

/// A network without connections: the stored addresses may belong to others today.
struct NoNetwork;

impl Carrier for NoNetwork {
    fn listen(&self, at: SocketAddr) -> BoxFuture<'static, io::Result<(SocketAddr, Incoming)>> {
        Box::pin(future::ready(Ok((at, stream::pending().boxed()))))
    }

    fn dial(&self, _: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn ByteStream>>> {
        Box::pin(future::ready(Err(io::ErrorKind::NetworkUnreachable.into())))
    }
}

#[tokio::test]
async fn a_provider_of_the_released_version_starts() {
    opens_whole("provider", STOPPED).await;
}

#[tokio::test]
async fn a_consumer_of_the_released_version_starts() {
    opens_whole("consumer", STOPPED).await;
}

#[tokio::test]
async fn a_node_with_pods_and_bought_capacity_starts() {
    opens_whole("pods", PODS_STOPPED).await;
}

/// Starts a node on a copy of its directory, and compares the responses of its API with those of the released version.
async fn opens_whole(name: &str, stopped: u64) {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    let dir = tempfile::tempdir().unwrap();
    for file in fs::read_dir(released.join(name)).unwrap() {
        let file = file.unwrap();
        let copy = dir.path().join(file.file_name());
        fs::copy(file.path(), &copy).unwrap();
        fs::set_permissions(&copy, fs::Permissions::from_mode(0o600)).unwrap();
    }
    let expected: Map<String, Value> =
        serde_json::from_slice(&fs::read(released.join(format!("{name}.json"))).unwrap()).unwrap();

    let report = audit(&dir.path().join(LEDGER), None).unwrap();
    assert!(report.ok, "{:?}", report.problems);

    let data = DataDir::new(dir.path());
    let (mut body, api) = start(&data, stopped).await;
    for (path, expected) in expected {
        let found = get(api, &path).await;
        assert!(holds(&found, &expected), "{name}: {path} must contain {expected:#}, but returned {found:#}");
    }
    body.until(future::ready(())).await;
    body.end().await.unwrap();
}

/// Starts the node of a directory, and returns it with the address of its API.
async fn start(data: &DataDir, stopped: u64) -> (RunningNode, SocketAddr) {
    recreate(data, true).unwrap();
    let mut config = Config::read(&data.config()).unwrap();
    config.listen = vec!["/ip4/127.0.0.1/tcp/1".to_owned()];

    let (ledger, store, opened) = daemon::open(data.path()).unwrap();
    let run = NodeRun::next(&opened.rows, Arc::new(ReleaseClock(SystemClocks::new(), stopped))).unwrap();
    let number = run.number;
    let (committer, durable) = Committer::start(ledger, store, Settings::default(), data.path()).unwrap();
    let limits = CacheLimits { module_bytes: MODULES, total_bytes: MODULES };
    let cache = Arc::new(Cache::open(data.modules(), limits).unwrap());
    let (events, reports) = mpsc::channel(64);
    let transport = transport_config(&config, *data.node_secret().unwrap());
    let bundles = Arc::new(Bundles::new(data.bundles()));
    let platform = Platform {
        signer: data.signer().unwrap(),
        run,
        rows: opened.rows,
        commit_log: Box::new(committer),
        durable,
        external: watch::channel(Vec::new()).1,
        transport: transport::start_over(transport, NoNetwork).await.unwrap(),
        driver: Arc::new(Wasm::new(runtime::Config::default(), Arc::clone(&cache), events).unwrap()),
        cluster: None,
        reports,
        library: None,
        modules: Arc::new(Arc::clone(&cache)),
        bundles: Arc::clone(&bundles),
        accounts: data.accounts(),
        results: std::path::PathBuf::new(),
        network: WorkloadNetwork::default(),
        port_binder: Arc::new(HostPorts(config.expose)),
        decode_pool: DecodePool::default(),
        seed: [7; 32],
        observer: Box::new(()),
        failpoint: Failpoint::default(),
    };
    let body = RunningNode::start(platform, &config).await.unwrap();

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let api = listener.local_addr().unwrap();
    let (agent, domain) = (body.agent_handle.clone(), body.domain.key);
    let tokens = api::Tokens::open(TOKEN.to_owned(), data.api_tokens(), Arc::new(kernel::Time::default)).unwrap();
    let bare = api::Parts::bare(agent, cache, bundles, tokens);
    let state = api::State::new(api::Parts { id: body.id, domain, starts: number, stop: body.stop(), ..bare });
    body.tasks.spawn(api::serve(listener, state, body.stop()));
    (body, api)
}

const TOKEN: &str = "let me in";

/// Sends a GET request to the API.
async fn get(api: SocketAddr, path: &str) -> Value {
    let mut connection = TcpStream::connect(api).await.unwrap();
    let request = format!("GET {path} HTTP/1.0\r\nauthorization: Bearer {TOKEN}\r\n\r\n");
    connection.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    connection.read_to_string(&mut answer).await.unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    assert!(head.contains(" 200 "), "{path}: {answer}");
    serde_json::from_str(body).unwrap()
}

/// Returns whether `whole` contains everything in `part`: all fields of objects, and all entries of lists in any order.
fn holds(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        (Value::Array(whole), Value::Array(part)) => part.iter().all(|part| whole.iter().any(|it| holds(it, part))),
        (Value::Object(whole), Value::Object(part)) => {
            part.iter().all(|(name, part)| whole.get(name).is_some_and(|it| holds(it, part)))
        }
        (whole, part) => whole == part,
    }
}
