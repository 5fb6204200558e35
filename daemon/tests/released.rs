//! Tests that the current daemon can open data directories of earlier versions. `released/README.md` describes them.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::{fs, io, net::SocketAddr, os::unix::fs::PermissionsExt as _, path::Path, sync::Arc, time::Duration};

use daemon::{
    api,
    audit::audit,
    backup::{Extras, backup, restore},
    bundles::Bundles,
    clock::{ClockSource, SystemClocks},
    config::Config,
    data_dir::DataDir,
    decode::DecodePool,
    expose::HostPorts,
    failpoint::Failpoint,
    node::{NodeRun, Platform, RunningNode, transport_config},
    old_files::OldFiles,
    recreate::recreate,
    services::WorkloadNetwork,
    stored::Prefix,
};
use daemon_volumes::{Backups, Providers};
use futures::{StreamExt as _, future, future::BoxFuture, stream};
use ledger::{
    LEDGER,
    commit::{Committer, Settings},
};
use rear_proto::{Row, Signer, Table};
use serde_json::{Map, Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    sync::{mpsc, watch},
};
use transport::{ByteStream, Carrier, Incoming};
use wasm_driver::{Cache, CacheLimits, Wasm};

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released");
/// When the daemons that wrote the directories were stopped, in milliseconds since 1970.
const STOPPED: u64 = 1_797_705_701_222;
const PODS_STOPPED: u64 = 1_797_874_087_553;
const LOAN_STOPPED: u64 = 1_799_061_507_630;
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

#[tokio::test]
async fn both_sides_of_a_loan_start_with_their_usage_and_receipts() {
    opens_whole("lending", LOAN_STOPPED).await;
    opens_whole("borrowing", LOAN_STOPPED).await;
}

#[tokio::test]
async fn the_results_of_a_job_can_be_read() {
    let dir = copy_of("borrowing");
    let (node, _) = start(&DataDir::new(dir.path()), LOAN_STOPPED).await;

    let job = "bcf40f7684cb73756d84d265d124ee7c".parse().unwrap();
    let page = node.jobs.results(job, 0, None, Duration::ZERO).await.unwrap();
    assert_eq!(page.entries.len(), 2);
    for entry in page.entries {
        assert_eq!(file_in(&entry.inline, "answer"), "done\n");
    }
    node.end().await.unwrap();
}

#[tokio::test]
async fn a_volume_backup_keeps_its_files_and_its_schedule() {
    let dir = copy_of("borrowing");
    let data = DataDir::new(dir.path());
    let (node, _) = start(&data, LOAN_STOPPED).await;
    let providers = Providers { agent: node.agent_handle.clone(), tunnels: node.tunnels.clone() };
    let backups = Backups::open(providers, data.volume_backups(), 0);

    let listed = json!(backups.list());
    let expected = json!([{ "application": "shop", "every": "1d", "keep": 3, "backups": [{ "number": 1 }] }]);
    assert!(holds(&listed, &expected), "{listed:#}");
    let mut archive = Vec::new();
    let write_archive = backups.archive("shop", 1, "data", daemon_volumes::Holes::Zeros).unwrap();
    write_archive(&mut archive).unwrap();
    assert_eq!(file_in(&archive, "stock"), "apples\n");
    node.end().await.unwrap();
}

/// Returns the text of the file with this name in a tar archive.
fn file_in(archive: &[u8], name: &str) -> String {
    for entry in tar::Archive::new(archive).entries().unwrap() {
        let entry = entry.unwrap();
        if entry.path().unwrap().ends_with(name) {
            return io::read_to_string(entry).unwrap();
        }
    }
    panic!("the archive has no file {name}");
}

#[tokio::test]
async fn old_files_of_a_backup_move_into_the_ledger() {
    let dir = copy_of("provider");
    let files = plant_old_files(dir.path());
    let data = DataDir::new(dir.path().join("restored"));
    backup(&DataDir::new(dir.path()), &dir.path().join("backup"), Extras::default()).unwrap();
    restore(&dir.path().join("backup"), &data).unwrap();
    let rows = run_once(&data).await;

    let signer = data.signer().unwrap();
    let stored = |prefix: Prefix| json!(Vec::from_iter(prefix.read::<String, Value>(&signer, &rows).unwrap()));
    assert_eq!(stored(Prefix::SOURCES), files["cluster-flavours.json"]);
    assert_eq!(stored(Prefix::LIQO), files["liqo-contracts.json"]);
    assert_eq!(stored(Prefix::FLUIDOS), json!([[signer.id(), files["fluidos.json"]]]));
    let account = &files[&format!("accounts/{ALLOCATION}")]["account"];
    assert_eq!(stored(Prefix::ACCOUNTS)[0][1]["account"], *account);
    assert!(files.keys().all(|name| !data.path().join(name).exists()));
    assert!(recreate(&data, true).unwrap().warning(kernel::Time(STOPPED)).is_none());

    let ledger = data.path().join(LEDGER);
    assert!(audit(&ledger, None).unwrap().ok);
    let password = account["values"]["PASSWORD"].as_str().unwrap();
    assert!(!String::from_utf8_lossy(&fs::read(ledger).unwrap()).contains(password));
    assert!(Prefix::ACCOUNTS.read::<String, Value>(&Signer::from_secret(&[1; 32]), &rows).is_err());
}

#[tokio::test]
async fn old_file_that_survives_a_crash_does_not_undo_later_changes() {
    let dir = copy_of("provider");
    let data = DataDir::new(dir.path());
    let key = format!("executor/accounts/{ALLOCATION}");
    plant_old_files(dir.path());
    assert!(run_once(&data).await.value(Table::Starts.into(), key.as_bytes()).is_some());
    let (mut ledger, ..) = daemon::open(dir.path()).unwrap();
    ledger.append([&[Row::drop(Table::Starts, key.clone()).into()][..]]).unwrap();
    ledger.sync().unwrap();
    drop(ledger);
    plant_old_files(dir.path());
    assert!(run_once(&data).await.value(Table::Starts.into(), key.as_bytes()).is_none());
    assert!(!dir.path().join("accounts").exists());
}

#[tokio::test]
async fn damaged_old_files_are_moved_aside() {
    let dir = copy_of("provider");
    let data = DataDir::new(dir.path());
    let accounts = dir.path().join("accounts");
    plant_old_files(dir.path());
    fs::rename(accounts.join(ALLOCATION), accounts.join("0".repeat(32))).unwrap();
    fs::copy(dir.path().join("liqo-contracts.json"), dir.path().join("cluster-flavours.json")).unwrap();
    let rows = run_once(&data).await;
    for (prefix, name) in [(Prefix::ACCOUNTS, "accounts"), (Prefix::SOURCES, "cluster-flavours.json")] {
        assert!(prefix.read::<String, Value>(&data.signer().unwrap(), &rows).unwrap().is_empty());
        assert!(dir.path().join(format!("{name}.damaged")).exists());
    }
}

/// The allocation of the account in `old-files.json`.
const ALLOCATION: &str = "11111111111111111111111111111111";

/// Writes the files in which 0.3 kept the state of contracts, and returns them by name.
fn plant_old_files(dir: &Path) -> Map<String, Value> {
    let files: Map<_, _> = serde_json::from_slice(&fs::read(format!("{RELEASED}/old-files.json")).unwrap()).unwrap();
    for (name, content) in &files {
        durable::SmallFile::new(dir.join(name)).write_json(content).unwrap();
    }
    files
}

/// Starts a node, stops it once it has removed its old files, and returns its rows.
async fn run_once(data: &DataDir) -> ledger::row::Tables {
    let (node, _) = start(data, STOPPED).await;
    // After the first round, the import's own request is ahead in the queue.
    for _ in 0..2 {
        node.agent_handle.flush().await.unwrap();
    }
    node.end().await.unwrap();
    daemon::open(data.path()).unwrap().2.rows
}

fn copy_of(name: &str) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    copy_folder(&Path::new(RELEASED).join(name), dir.path());
    dir
}

fn copy_folder(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let copy = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_folder(&entry.path(), &copy);
        } else {
            fs::copy(entry.path(), &copy).unwrap();
            fs::set_permissions(&copy, fs::Permissions::from_mode(0o600)).unwrap();
        }
    }
}

/// Starts a node on a copy of its directory, and compares the responses of its API with those of the released version.
async fn opens_whole(name: &str, stopped: u64) {
    let dir = copy_of(name);
    let expected: Map<String, Value> =
        serde_json::from_slice(&fs::read(format!("{RELEASED}/{name}.json")).unwrap()).unwrap();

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
        old_files: OldFiles::read(data.path(), &data.signer().unwrap(), &opened.rows).unwrap(),
        rows: opened.rows,
        commit_log: Box::new(committer),
        durable,
        external: watch::channel(Vec::new()).1,
        transport: transport::start_over(transport, NoNetwork).await.unwrap(),
        components: Arc::new(Wasm::new(wasm_driver::Config::default(), Arc::clone(&cache), events).unwrap()),
        pods: None,
        cluster: None,
        reports,
        library: None,
        modules: Arc::new(Arc::clone(&cache)),
        bundles: Arc::clone(&bundles),
        folder: data.path().to_owned(),
        results: data.results(),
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
    let agent = body.agent_handle.clone();
    let domain = body.domain.key;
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
        (Value::Array(whole), Value::Array(part)) => {
            part.iter().all(|part| whole.iter().any(|element| holds(element, part)))
        }
        (Value::Object(whole), Value::Object(part)) => {
            part.iter().all(|(name, part)| whole.get(name).is_some_and(|value| holds(value, part)))
        }
        (whole, part) => whole == part,
    }
}
