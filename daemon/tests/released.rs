//! Tests that the current daemon can open data directories of earlier versions. `released/README.md` describes them.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::{fs, io, net::SocketAddr, os::unix::fs::PermissionsExt as _, path::Path, sync::Arc, time::Duration};

use blob_store::manifest::Manifest;
use daemon::{
    api::{self, schema::Receipt},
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
    LEDGER, LEDGER_COPY,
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
const LIBRARY_STOPPED: u64 = 1_799_157_244_927;
const JOBS_STOPPED: u64 = 1_799_157_158_443;
const POOL_STOPPED: u64 = 1_799_157_299_170;
const LAB_STOPPED: u64 = 1_799_458_468_574;
const POOL: [&str; 2] = ["pool-founder", "pool-member"];
/// Cache size for components, of which the directories have none.
const MODULES: u64 = 1 << 20;
const LIBRARY: blob_store::Limits = blob_store::Limits { bytes: 1 << 30, floor: 0 };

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
async fn a_borrower_of_the_released_version_starts() {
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
async fn a_publisher_and_its_subscriber_start_with_their_library() {
    for name in ["publisher", "subscriber"] {
        opens_whole(name, LIBRARY_STOPPED).await;
    }
}

#[tokio::test]
async fn both_sides_of_the_first_jobs_start() {
    for name in ["jobs-provider", "jobs-borrower"] {
        opens_whole(name, JOBS_STOPPED).await;
    }
}

#[tokio::test]
async fn both_labs_of_a_pool_start() {
    for name in POOL {
        opens_whole(name, POOL_STOPPED).await;
    }
}

#[tokio::test]
async fn a_lab_starts_with_its_members_jobs() {
    for name in ["lab", "lab-server", "lab-member"] {
        opens_whole(name, LAB_STOPPED).await;
    }
    let dir = copy_of("lab-member");
    let (node, _) = start(&DataDir::new(dir.path()), LAB_STOPPED).await;
    let copies = node.agent_handle.read(|managers, _| Vec::from_iter(managers.handover.jobs().cloned())).await.unwrap();
    let jobs = copies.iter().map(|job| serde_json::from_str::<api::schema::Intent>(&job.entry).unwrap());
    let mut names: Vec<_> = jobs.map(|job| job.name).collect();
    names.sort();
    assert_eq!(names, ["report", "sweep", "train"]);
}

#[tokio::test]
async fn a_job_keeps_its_variables_its_record_and_its_checkpoint() {
    let dir = copy_of("lab");
    let (node, _) = start(&DataDir::new(dir.path()), LAB_STOPPED).await;
    let sweep = "84809a913789e5acc313757cfab4c207".parse().unwrap();
    let train = "fffa764f57563b360bbc969dba5c067a".parse().unwrap();

    let definition = node.agent_handle.read(move |managers, _| json!(managers.orchestrator.definition(&train)));
    assert!(definition.await.unwrap().to_string().contains("sample-value-2"));
    let record = json!(node.jobs.record_of(sweep).await.unwrap());
    let origin = json!({ "each": ["n=1,2"], "variables": ["TOKEN"], "mounts": { "/words": { "source": "./words" } } });
    let expected = json!({ "status": { "origin": origin, "inputs": [{ "sources": ["input"] }] } });
    assert!(holds(&record, &expected), "{record:#}");
    let mut checkpoint = Vec::new();
    node.jobs.checkpoints(train, 1).kept().unwrap().write_archive(&mut checkpoint).unwrap();
    assert_eq!(file_in(&checkpoint, "epoch"), "3\n");
    node.end().await.unwrap();
}

#[test]
fn an_upgrade_leaves_no_variable_in_the_ledger_its_copy_or_the_tables() {
    let has_variable = |file: &Path| String::from_utf8_lossy(&fs::read(file).unwrap()).contains("sample-value");
    for name in ["lab", "lab-server"] {
        let dir = copy_of(name);
        let files = [LEDGER, "tables/db", LEDGER_COPY].map(|file| dir.path().join(file));
        assert!(has_variable(&files[0]));
        // The samples have no tables, so fill them as the release did.
        let (ledger, opened) = ledger::Ledger::open(dir.path(), daemon::ledger_options()).unwrap();
        let store = ledger::store::Store::open(dir.path()).unwrap();
        store.clear_and_fill(&opened.rows, opened.last_seq).unwrap();
        store.flush_lazily().unwrap();
        drop((ledger, store));
        assert!(has_variable(&files[1]));

        drop(daemon::open(dir.path()).unwrap());
        for file in &files {
            assert!(!has_variable(file), "{}", file.display());
        }
    }
}

#[tokio::test]
async fn a_node_that_was_killed_during_its_upgrade_starts_whole() {
    for (name, stopped) in [("consumer", STOPPED), ("lending", LOAN_STOPPED)] {
        let finished = copy_of(name);
        drop(daemon::open(finished.path()).unwrap());
        let copy = fs::read(finished.path().join(LEDGER_COPY)).unwrap();
        let upgraded = fs::read(finished.path().join(LEDGER)).unwrap();

        for written in [0, upgraded.len() / 2, upgraded.len()] {
            let dir = copy_of(name);
            fs::write(dir.path().join(LEDGER_COPY), &copy).unwrap();
            fs::write(dir.path().join("ledger.new"), &upgraded[..written]).unwrap();
            is_whole(dir.path(), name, stopped).await;
            assert_eq!(fs::read(dir.path().join(LEDGER_COPY)).unwrap(), copy);
        }
    }
}

#[test]
fn the_key_of_another_node_leaves_an_old_ledger_unchanged() {
    let dir = copy_of("consumer");
    fs::copy(format!("{RELEASED}/provider/node.key"), dir.path().join("node.key")).unwrap();
    let before = fs::read(dir.path().join(LEDGER)).unwrap();
    let error = daemon::open(dir.path()).unwrap_err();
    assert!(error.to_string().contains("belongs to another node"), "{error}");
    assert_eq!(fs::read(dir.path().join(LEDGER)).unwrap(), before);
}

#[tokio::test]
async fn stored_receipts_verify() {
    for (name, stopped) in [("lending", LOAN_STOPPED), ("pool-founder", POOL_STOPPED), ("pool-member", POOL_STOPPED)] {
        let dir = copy_of(name);
        let (node, api) = start(&DataDir::new(dir.path()), stopped).await;

        let receipts: Vec<Receipt> = serde_json::from_value(get(api, "/v1/receipts").await).unwrap();
        let [receipt] = receipts.as_slice() else { panic!("{name} has {receipts:?}") };
        receipt.verify().unwrap();
        node.end().await.unwrap();
    }
}

#[test]
fn archived_contracts_verify_and_match_those_of_the_other_party() {
    let [founder, member] = POOL.map(copy_of);
    for (own, other) in [(&founder, &member), (&member, &founder)] {
        let report = audit(&own.path().join(LEDGER), Some(&other.path().join(LEDGER)), &[]).unwrap();
        assert!(report.ok, "{:?}", report.problems);
        let archived: Vec<_> = report.archives.iter().map(|archive| archive.contracts).collect();
        assert_eq!((report.contracts, archived, report.not_compared), (3, vec![1], 0));
    }
}

#[tokio::test]
async fn the_results_of_a_job_can_be_read() {
    for (name, stopped, job, answer) in [
        ("jobs-borrower", JOBS_STOPPED, "1cc8a55536746674070244a6dc93e33f", "done\n"),
        ("borrowing", LOAN_STOPPED, "bcf40f7684cb73756d84d265d124ee7c", "done\n"),
        ("pool-member", POOL_STOPPED, "730b4ae172a1b6779145e68e1448f785", "two\n"),
        ("lab", LAB_STOPPED, "84809a913789e5acc313757cfab4c207", "two\n"),
    ] {
        let dir = copy_of(name);
        let (node, _) = start(&DataDir::new(dir.path()), stopped).await;

        let page = node.jobs.results(job.parse().unwrap(), 0, None, Duration::ZERO).await.unwrap();
        assert_eq!(page.entries.len(), 2, "{name}");
        for entry in page.entries {
            assert_eq!(file_in(&entry.inline, "answer"), answer);
        }
        node.end().await.unwrap();
    }
}

#[tokio::test]
async fn a_volume_backup_keeps_its_files_and_its_schedule() {
    for (name, stopped, stock) in [("borrowing", LOAN_STOPPED, "apples\n"), ("pool-member", POOL_STOPPED, "pears\n")] {
        let dir = copy_of(name);
        let data = DataDir::new(dir.path());
        let (node, _) = start(&data, stopped).await;
        let providers = Providers { agent: node.agent_handle.clone(), tunnels: node.tunnels.clone() };
        let backups = Backups::open(providers, data.volume_backups(), 0);

        let listed = json!(backups.list());
        let expected = json!([{ "application": "shop", "every": "1d", "keep": 3, "backups": [{ "number": 1 }] }]);
        assert!(holds(&listed, &expected), "{name}: {listed:#}");
        let mut archive = Vec::new();
        let write_archive = backups.archive("shop", 1, "data", daemon_volumes::Holes::Zeros).unwrap();
        write_archive(&mut archive).unwrap();
        assert_eq!(file_in(&archive, "stock"), stock);
        node.end().await.unwrap();
    }
}

#[tokio::test]
async fn a_packed_folder_unpacks() {
    for (name, stopped) in [(POOL[0], POOL_STOPPED), (POOL[1], POOL_STOPPED), ("lab-server", LAB_STOPPED)] {
        let dir = copy_of(name);
        let (node, _) = start(&DataDir::new(dir.path()), stopped).await;
        let library = node.library.as_ref().unwrap();
        let digest = library.folders().await[0].manifest;
        let store = library.store();

        let manifest = Manifest::parse(&fs::read(store.file(digest).unwrap()).unwrap()).unwrap();
        assert!(manifest.is_packed());
        let unpacking = store.begin_unpacking(digest, usize::MAX).unwrap();
        for part in &manifest.parts {
            unpacking.add(part, |_| ()).unwrap();
        }
        let folder = unpacking.finish().unwrap();
        assert_eq!(fs::read_to_string(folder.join("first")).unwrap(), "one\n");
        assert_eq!(fs::read_to_string(folder.join("more/second")).unwrap(), "two\n");
        assert_eq!(fs::read_link(folder.join("link")).unwrap(), Path::new("more/second"));
        node.end().await.unwrap();
    }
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
    let mut account = files[&format!("accounts/{ALLOCATION}")]["account"].clone();
    // No release has stored anything in this map.
    assert_eq!(account.as_object_mut().unwrap().remove("extensions"), Some(json!({})));
    assert_eq!(stored(Prefix::ACCOUNTS)[0][1]["account"], account);
    assert!(files.keys().all(|name| !data.path().join(name).exists()));
    assert!(recreate(&data, true).unwrap().warning(kernel::Time(STOPPED)).is_none());

    let ledger = data.path().join(LEDGER);
    assert!(audit(&ledger, None, &[]).unwrap().ok);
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
    is_whole(dir.path(), name, stopped).await;
}

async fn is_whole(dir: &Path, name: &str, stopped: u64) {
    let expected: Map<String, Value> =
        serde_json::from_slice(&fs::read(format!("{RELEASED}/{name}.json")).unwrap()).unwrap();

    let report = audit(&dir.join(LEDGER), None, &[]).unwrap();
    assert!(report.ok, "{:?}", report.problems);

    let data = DataDir::new(dir);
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
        library: Some(blob_store::Store::open(data.library(), LIBRARY).unwrap()),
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
    let library = body.library.clone();
    let state = api::State::new(api::Parts { id: body.id, domain, starts: number, stop: body.stop(), library, ..bare });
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
