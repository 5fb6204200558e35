//! Offered services: each buyer gets an account, and its workloads log in by name.

use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::Command,
};

use rear::offer::Offer;
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpSocket, TcpStream},
};
use tombolo::sandbox::{Node, Sandbox};

use crate::containers::{IMAGE, SETTINGS, container_offer, create_image};
use crate::support::{
    self, FAST, Pair, borders::TwoDomains, fetch, has_result, intent, offer, page, rows, running, submit, text,
};

pub(crate) const LOGIN: &str = include_str!("services/login.wat");
const MANUAL: &str = include_str!("../../docs/guides/services.md");
/// A part of every password.
const SECRET: &str = "s3cret";

/// Creates an account: a file with the name of its password. Fails while the file `closed` exists.
const ADD: &str = "#!/bin/sh
set -eu
test ! -e closed
touch \"accounts/s3cret-$1\"
echo \"TOKEN=/s3cret-$1\"
";
/// Removes it. Fails while the file `stuck` exists.
const DROP: &str = "#!/bin/sh
set -eu
test ! -e stuck
rm -f \"accounts/s3cret-$1\"
";

/// A web service that answers requests with the path `/PASSWORD`. Its port refuses connections until it starts.
struct Service {
    folder: PathBuf,
    socket: TcpSocket,
}

impl Service {
    fn new(sandbox: &Sandbox) -> Self {
        let folder = sandbox.path().join("service");
        fs::create_dir_all(folder.join("accounts")).unwrap();
        for (name, script) in [("add.sh", ADD), ("drop.sh", DROP)] {
            fs::write(folder.join(name), script).unwrap();
            fs::set_permissions(folder.join(name), fs::Permissions::from_mode(0o700)).unwrap();
        }
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        Self { folder, socket }
    }

    /// Offers two seats at a node.
    async fn offer(&self, seller: &Node) {
        let offer = format!(
            "name: login\nkind: Service\ncharacteristics: {{ name: login, category: web, seats: 2 }}\n\
             price: {{ amount: 0.02, currency: EUR }}\n\
             endpoints: [{{ name: http, port: 5432, to: '{}' }}]\n\
             account: {{ create: ./add.sh, remove: ./drop.sh }}\n",
            self.socket.local_addr().unwrap()
        );
        fs::write(self.folder.join("offer.yaml"), offer).unwrap();
        seller.expect(&["flavours", "offer", self.folder.join("offer.yaml").to_str().unwrap()]).await.unwrap();
    }

    /// Accepts connections from now on.
    fn start(self) -> PathBuf {
        let listener = self.socket.listen(64).unwrap();
        tokio::spawn(serve(listener, self.folder.join("accounts")));
        self.folder
    }
}

async fn serve(listener: TcpListener, accounts: PathBuf) {
    while let Ok((stream, _)) = listener.accept().await {
        let accounts = accounts.clone();
        tokio::spawn(async move { answer(stream, &accounts).await });
    }
}

async fn answer(stream: TcpStream, accounts: &Path) -> Option<()> {
    let mut stream = BufReader::new(stream);
    let mut request = String::new();
    while !request.ends_with("\r\n\r\n") {
        stream.read_line(&mut request).await.ok().filter(|length| *length > 0)?;
    }
    let password = request.split(' ').nth(1)?.trim_start_matches('/');
    let is_known = password.starts_with(SECRET) && accounts.join(password).exists();
    let status = if is_known { "200 OK" } else { "403 Forbidden" };
    let response = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
    stream.write_all(response.as_bytes()).await.ok()
}

/// Returns the existing accounts.
fn accounts(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder.join("accounts")).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

/// Writes an intent for a command that logs in, and returns its path.
fn login(sandbox: &Sandbox, name: &str) -> PathBuf {
    fs::write(sandbox.path().join("login.wasm"), wat::parse_str(LOGIN).unwrap()).unwrap();
    let spec = "  workloads: [{ name: job, wasm: ./login.wasm, resources: { cpu: 100m, memory: 64Mi } }]
  uses: [{ name: db, service: login }]
";
    intent(sandbox, name, spec)
}

/// Writes an intent for a page that only has an account, and returns its path.
fn page_with_account(sandbox: &Sandbox) -> PathBuf {
    let file = page(sandbox, "page");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, format!("{text}  uses: [{{ name: db, service: login }}]\n")).unwrap();
    file
}

async fn succeeds(node: &Node, file: &Path) {
    let id = submit(node, file).await;
    let intent = node.follow(&id, has_result).await.unwrap();
    let ended = if intent["phase"] == "Running" {
        node.follow(&id, |intent| intent["phase"] != "Running").await.unwrap()
    } else {
        intent
    };
    assert_eq!(ended["phase"], "Succeeded", "{ended:#}\n{}", node.log());
}

/// Waits until all seats are free again.
async fn seats_are_free(seller: &Node) {
    let is_free = |flavour: &Value| {
        text(flavour, "kind") != "Service" || flavour.pointer("/available/pods").is_some_and(|pods| pods == "2")
    };
    seller.until("/v1/flavours", |table| rows(table).iter().all(is_free)).await.unwrap();
}

/// Checks that the account of an intent that has succeeded is still there, and has it removed.
async fn delete_account(buyer: &Node, intent: &str, seller: &Node, folder: &Path) {
    assert_eq!(accounts(folder).len(), 1);
    buyer.expect(&["delete", intent, "--delete-data"]).await.unwrap();
    seller.until("/v1/status", |_| accounts(folder).is_empty()).await.unwrap();
    seats_are_free(seller).await;
}

/// Checks that no file in a folder contains a password.
fn has_no_secret(folder: &Path) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            has_no_secret(&path);
        } else if path.is_file() {
            let bytes = fs::read(&path).unwrap();
            let found = bytes.windows(SECRET.len()).any(|part| part == SECRET.as_bytes());
            assert!(!found, "{} contains a password", path.display());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_workload_logs_in_at_a_service_and_its_account_stays_until_it_is_deleted() {
    let mut pair = Pair::new("", &format!("{FAST}\n{}", offer("4", "4Gi", 8))).await;
    let service = Service::new(&pair.sandbox);
    service.offer(&pair.provider).await;
    // The service is down at first: the command fails, and runs again.
    let id = submit(&pair.borrower, &login(&pair.sandbox, "login")).await;
    let is_refused = |intent: &Value| text(intent, "reason").contains("workload 'job'");
    pair.borrower.follow(&id, is_refused).await.unwrap();
    let folder = service.start();
    let intent = pair.borrower.follow(&id, |intent| intent["phase"] == "Succeeded").await.unwrap();
    let names: Vec<_> = rows(&intent["workloads"]).iter().map(|workload| text(workload, "name")).collect();
    assert_eq!(names, ["job", "db"]);

    seats_are_free(&pair.provider).await;
    delete_account(&pair.borrower, "login", &pair.provider, &folder).await;
    support::released(&pair.provider).await;
    pair.stop().await;
    for node in [&pair.provider, &pair.borrower] {
        has_no_secret(node.dir());
        assert!(!node.log().contains(SECRET), "{}", node.log());
    }
    support::audit(&pair.provider, &pair.borrower).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn workloads_of_another_domain_log_in_through_both_supernodes() {
    let domains = TwoDomains::new(&offer("4", "4Gi", 8), FAST).await;
    let service = Service::new(&domains.sandbox);
    // The service and the workload are on different nodes behind the border.
    service.offer(&domains.sp).await;
    let folder = service.start();
    succeeds(&domains.c, &login(&domains.sandbox, "login")).await;
    seats_are_free(&domains.sp).await;
    delete_account(&domains.c, "login", &domains.sp, &folder).await;
    domains.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn accounts_survive_restarts_and_failures_of_their_commands_are_repeated() {
    // The contract must outlive slow restarts.
    let settings = FAST.replace("lease = \"3s\"", "lease = \"60s\"");
    let mut pair = Pair::new("", &format!("{settings}\n{}", offer("4", "4Gi", 8))).await;
    let service = Service::new(&pair.sandbox);
    service.offer(&pair.provider).await;
    let folder = service.start();
    fs::write(folder.join("closed"), "").unwrap();
    let id = submit(&pair.borrower, &page_with_account(&pair.sandbox)).await;
    let has_reason = |intent: &Value| {
        ["service 'db'", "the provider cannot create an account"]
            .iter()
            .all(|part| text(intent, "reason").contains(part))
    };
    pair.borrower.follow(&id, has_reason).await.unwrap();
    fs::remove_file(folder.join("closed")).unwrap();
    let intent = running(&pair.borrower, &id).await;
    fetch(&intent).await.unwrap();
    assert!(pair.provider.log().contains("add.sh"), "the log names the failed command:\n{}", pair.provider.log());
    let account = accounts(&folder);
    assert_eq!(account.len(), 1, "{account:?}");
    pair.provider.kill().await.unwrap();
    has_no_secret(pair.provider.dir());
    pair.provider.start().await.unwrap();

    for _ in 0..2 {
        for node in [&mut pair.provider, &mut pair.borrower] {
            node.kill().await.unwrap();
            node.start().await.unwrap();
        }
        running(&pair.borrower, &id).await;
        succeeds(&pair.borrower, &login(&pair.sandbox, "again")).await;
        pair.borrower.expect(&["delete", "again", "--delete-data", "--wait"]).await.unwrap();
        pair.provider.until("/v1/status", |_| accounts(&folder).len() == 1).await.unwrap();
        assert!(accounts(&folder).contains(&account[0]), "{:?}", accounts(&folder));
    }

    // Its data may still be of use.
    pair.borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    pair.provider.until("/v1/allocations", |all| rows(all).iter().any(|row| row["status"] == "Kept")).await.unwrap();
    assert!(accounts(&folder).contains(&account[0]));
    pair.borrower.expect(&["intents", "restore", &id]).await.unwrap();
    fetch(&running(&pair.borrower, &id).await).await.unwrap();
    assert!(accounts(&folder).contains(&account[0]));

    // The account is removed even if that fails at first, and the node stops meanwhile.
    fs::write(folder.join("stuck"), "").unwrap();
    pair.borrower.expect(&["delete", &id, "--delete-data"]).await.unwrap();
    pair.provider.kill().await.unwrap();
    pair.provider.start().await.unwrap();
    assert!(accounts(&folder).contains(&account[0]));
    fs::remove_file(folder.join("stuck")).unwrap();
    pair.provider.until("/v1/status", |_| accounts(&folder).is_empty()).await.unwrap();
    seats_are_free(&pair.provider).await;
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn containers_get_their_account_as_variables_and_files() {
    if !create_image() {
        return;
    }
    let pair = Pair::new(&container_offer("2", 8), SETTINGS).await;
    let service = Service::new(&pair.sandbox);
    service.offer(&pair.provider).await;
    let folder = service.start();
    // Only the exit code tells whether all of this is true.
    let script = "set -e; cd $SERVICE_BINDING_ROOT/db; busybox test $(cat token) = $DB_TOKEN; busybox test $(cat type) = login; \
                  busybox wget -q -O - $URL$DB_TOKEN";
    let spec = format!(
        "  workloads:
    - name: job
      image: {IMAGE}
      args: [/bin/sh, -c, '{script}']
      env: {{ URL: 'http://$(DB_HOST):$(DB_PORT)' }}
      resources: {{ cpu: 100m, memory: 32Mi }}
      restart: never
  uses: [{{ name: db, service: login }}]
"
    );
    succeeds(&pair.borrower, &intent(&pair.sandbox, "job", &spec)).await;
    seats_are_free(&pair.provider).await;
    delete_account(&pair.borrower, "job", &pair.provider, &folder).await;
    pair.audited().await;
}

/// Returns the blocks of the manual in a language.
fn examples(language: &str) -> Vec<&'static str> {
    let blocks = MANUAL.split("```").skip(1).step_by(2);
    blocks.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

#[test]
fn examples_of_the_manual_are_valid() {
    let [service, shop] = examples("yaml")[..] else { panic!("the manual has another number of YAML files") };
    let service: Offer = serde_saphyr::from_str(service).unwrap();
    service.check().unwrap();
    assert_eq!(service.access.unwrap().endpoints[0].port, 5432);
    let shop = orchestrator::parse::parse(shop).unwrap().resolve(|_| Err::<(kernel::Digest, u64), _>(())).unwrap();
    assert_eq!((&*shop.uses[0].name, &*shop.uses[0].service), ("db", "postgres"));
}

#[test]
fn commands_of_the_manual_create_and_remove_users() {
    let folder = tempfile::tempdir().unwrap();
    let program = |name: &str, text: &str| {
        let path = folder.path().join(name);
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o700)).unwrap();
        path
    };
    // In place of a database, it prints its input to the file `sql`.
    program("psql", "#!/bin/sh\ncat >\"$(dirname \"$0\")/sql\"\n");
    let run = |script: &str| {
        let path = format!("{}:/usr/bin:/bin", folder.path().display());
        let output = Command::new("sh").arg(program("command", script)).arg("07").env("PATH", path).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        (String::from_utf8(output.stdout).unwrap(), fs::read_to_string(folder.path().join("sql")).unwrap())
    };
    let [add, remove, _] = examples("sh")[..] else { panic!("the manual has another number of commands") };
    let (account, sql) = run(add);
    let lines: Vec<_> = account.lines().collect();
    let [username, password, database] = lines[..] else { panic!("{account}") };
    assert_eq!((username, database), ("USERNAME=c07", "DATABASE=c07"));
    let password = password.strip_prefix("PASSWORD=").unwrap();
    assert!(password.len() == 32, "{sql}");
    assert!(sql.contains(&format!("CREATE ROLE \"c07\" LOGIN PASSWORD '{password}'")), "{sql}");
    let (output, sql) = run(remove);
    assert!(output.is_empty(), "{output}{sql}");
    assert!(sql.contains("DROP ROLE IF EXISTS \"c07\""), "{output}{sql}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_administrators_make_offers_for_which_the_daemon_runs_programs() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "test", "").await.unwrap();
    let token = node.expect(&["token", "create", "colleague", "--scope", "operate"]).await.unwrap();
    let offer = |name: &str, rest: &str| {
        let file = sandbox.path().join(format!("{name}.yaml"));
        let text = format!("name: {name}\nkind: Service\nprice: {{ amount: 0.02, currency: EUR }}\n{rest}");
        fs::write(&file, text).unwrap();
        let mut command = node.program();
        command.args(["flavours", "offer"]).arg(file).env("TOMBOLO_TOKEN", token.trim());
        async move { command.output().await.unwrap() }
    };
    let characteristics = "characteristics: { name: web, category: web, seats: 1 }\n";
    let endpoints = format!("{characteristics}endpoints: [{{ name: http, port: 80, to: '127.0.0.1:80' }}]\n");
    let refused = offer("reached", &endpoints).await;
    assert!(!refused.status.success());
    let text = String::from_utf8(refused.stderr).unwrap();
    assert!(text.contains("an offer with `endpoints` or `account` needs admin"), "{text}");
    assert!(offer("described", characteristics).await.status.success());
    let offered = node.get("/v1/flavours").await.unwrap();
    assert_eq!(rows(&offered).len(), 1, "only the offer without endpoints exists: {offered}");
}
