//! Folders that workloads mount: how they travel, how long providers keep them, and who can delete them. The workloads are
//! components; `.ci/conformance` has the same with containers.

use std::{
    fs,
    os::unix::fs::{FileExt as _, MetadataExt as _, symlink},
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

use serde_json::Value;
use tombolo::sandbox::{Node, Output, Sandbox};

use crate::{
    metrics::traffic,
    support::{BATCH, FAST, Pair, borders::TwoDomains, noise, offer, refused, released, rows, text},
};

/// Creates a folder with too many files for a plain revision. Each has its own name as its content, padded to a size.
fn pictures(sandbox: &Sandbox, name: &str, bytes: usize) -> PathBuf {
    let folder = sandbox.path().join(name);
    fs::create_dir_all(folder.join("cats")).unwrap();
    for number in 0..300 {
        fs::write(folder.join(format!("cats/{number}")), format!("{:bytes$}\n", format!("{name} {number}"))).unwrap();
    }
    folder
}

/// Runs a job that prints a file of a mount.
async fn try_reading(sandbox: &Sandbox, node: &Node, source: &str, file: &str) -> Output {
    let program = sandbox.path().join("batch.wasm");
    fs::write(&program, BATCH).unwrap();
    let mount = format!("--mount=/data={source}");
    let input = format!("--env=INPUT=/data/{file}");
    let options = ["job", "run", "--rm", "--cpu=100m", "--memory=64Mi", "--wait=20s"];
    node.command(&[&options[..], &[&mount, &input, "--", program.to_str().unwrap()]].concat()).await.unwrap()
}

async fn read(sandbox: &Sandbox, node: &Node, source: impl AsRef<Path>, file: &str) -> String {
    let output = try_reading(sandbox, node, source.as_ref().to_str().unwrap(), file).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    // The component greets first, and a long line may be split.
    output.stdout.split_once("step 3 of 3").unwrap().1.trim().to_owned()
}

/// Returns the names of a node's folders, without the hashes of their paths.
async fn kept(node: &Node) -> Vec<String> {
    let folders = node.get("/v1/library/folders").await.unwrap();
    rows(&folders).iter().map(|folder| text(folder, "name").split('-').next().unwrap().to_owned()).collect()
}

fn library_bytes(node: &Node) -> u64 {
    let blobs = fs::read_dir(node.dir().join("library/blobs")).unwrap();
    blobs.filter_map(|blob| Some(blob.ok()?.metadata().ok()?.len())).sum()
}

async fn until_idle(provider: &Node) {
    released(provider).await;
    let is_idle = |folders: &Value| rows(folders).iter().all(|folder| folder["inUse"] == false);
    provider.until("/v1/library/folders", is_idle).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_provider_in_another_domain_keeps_a_folder_until_its_owner_deletes_it() {
    let mut domains = TwoDomains::new(&offer("4", "4Gi", 8), FAST).await;
    let folder = pictures(&domains.sandbox, "pictures", 1000);
    fs::write(folder.join(".zarray"), "hidden\n").unwrap();
    symlink("cats/7", folder.join("latest")).unwrap();
    assert_eq!(read(&domains.sandbox, &domains.c, &folder, "latest").await, "pictures 7");
    assert_eq!(read(&domains.sandbox, &domains.c, &folder, ".zarray").await, "hidden");

    // A new version replaces the old one.
    fs::write(folder.join("cats/7"), "changed\n").unwrap();
    assert_eq!(read(&domains.sandbox, &domains.c, &folder, "latest").await, "changed");
    assert_eq!(kept(&domains.p).await, ["pictures"]);

    // The deletion waits for a provider that is offline.
    until_idle(&domains.p).await;
    domains.p.stop().await.unwrap();
    let deleted = domains.c.json(&["library", "forget", folder.to_str().unwrap()]).await.unwrap();
    assert_eq!([&deleted["deletedCopies"], &deleted["pendingCopies"]], [0, 1]);
    domains.p.start().await.unwrap();
    domains.c.until("/v1/library/folders", |folders| rows(folders).is_empty()).await.unwrap();
    assert!(kept(&domains.p).await.is_empty());
    assert_eq!(library_bytes(&domains.p), 0);
    assert_eq!(fs::read_dir(domains.p.dir().join("library/files")).unwrap().count(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_published_folder_of_many_files_is_mounted_fetched_and_removed() {
    let pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let folder = pictures(&pair.sandbox, "pictures", 10);
    pair.borrower.expect(&["library", "publish", "pictures:1", folder.to_str().unwrap()]).await.unwrap();
    assert_eq!(read(&pair.sandbox, &pair.borrower, "library.internal/pictures:1", "cats/299").await, "pictures 299");

    let copy = pair.sandbox.path().join("copy");
    pair.borrower.expect(&["library", "fetch", "pictures:1", "--to", copy.to_str().unwrap()]).await.unwrap();
    assert_eq!(fs::read_dir(copy.join("cats")).unwrap().count(), 300);
    assert_eq!(fs::read(copy.join("cats/12")).unwrap(), fs::read(folder.join("cats/12")).unwrap());

    until_idle(&pair.provider).await;
    assert_eq!(kept(&pair.provider).await, ["pictures"]);
    pair.borrower.expect(&["library", "remove", "pictures:1"]).await.unwrap();
    assert!(kept(&pair.provider).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn freeing_the_caches_spares_what_a_command_or_a_job_needs() {
    let pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    read(&pair.sandbox, &pair.borrower, pictures(&pair.sandbox, "unused", 10), "cats/1").await;
    let mount = format!("--mount=/data={}", pictures(&pair.sandbox, "needed", 10).display());
    let program = pair.sandbox.path().join("batch.wasm");
    let job = ["job", "run", "--cpu=100m", "--memory=64Mi", &mount, "--", program.to_str().unwrap()];
    pair.borrower.expect(&job).await.unwrap();

    let installations = pair.sandbox.path().join("tombolo/packages");
    let locks = ["busy", "idle"].map(|name| {
        fs::create_dir_all(installations.join(name)).unwrap();
        fs::File::create(installations.join(name).with_extension("lock")).unwrap()
    });
    locks[0].lock().unwrap();

    let mut free = std::process::Command::new(env!("CARGO_BIN_EXE_tombolo"));
    free.args(["cache", "--free"]).env("TOMBOLO_DATA_DIR", pair.borrower.dir());
    assert!(free.env("XDG_CACHE_HOME", pair.sandbox.path()).output().unwrap().status.success());
    assert_eq!(["busy", "idle"].map(|name| installations.join(name).exists()), [true, false]);
    let folders = kept(&pair.borrower).await;
    assert!(folders.contains(&"needed".to_owned()), "{folders:?}");
    assert!(!folders.contains(&"unused".to_owned()), "{folders:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_folder_that_was_used_longest_ago_gives_way() {
    let pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let mut provider = pair.provider;
    provider.stop().await.unwrap();
    // Each folder takes 12 MB.
    provider.configure("[library]\nsize = \"32Mi\"\n").unwrap();
    provider.start().await.unwrap();
    pair.borrower.wait_for_peer(&provider).await.unwrap();

    let [first, second, third] = ["first", "second", "third"].map(|name| pictures(&pair.sandbox, name, 40_000));
    for folder in [&first, &second, &first, &third] {
        read(&pair.sandbox, &pair.borrower, folder, "cats/1").await;
        until_idle(&provider).await;
    }
    assert_eq!(kept(&provider).await, ["first", "third"]);
    let deleted = pair.borrower.json(&["library", "forget", second.to_str().unwrap()]).await.unwrap();
    assert_eq!([&deleted["deletedCopies"], &deleted["pendingCopies"]], [1, 0]);

    provider.expect(&["library", "forget", "--all"]).await.unwrap();
    assert_eq!(library_bytes(&provider), 0);
    assert_eq!(read(&pair.sandbox, &pair.borrower, &third, "cats/2").await, "third 2");
}

#[tokio::test(flavor = "multi_thread")]
async fn knowing_the_digest_of_a_kept_folder_gives_another_borrower_nothing() {
    let pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let folder = pictures(&pair.sandbox, "pictures", 1000);
    read(&pair.sandbox, &pair.borrower, &folder, "cats/1").await;

    // The other borrower has the manifest, but not the archive.
    let other = pair.sandbox.join("other", &pair.provider, FAST).await.unwrap();
    other.expect(&["library", "publish", "stolen:1", folder.to_str().unwrap()]).await.unwrap();
    pair.borrower.expect(&["library", "publish", "stolen:1", folder.to_str().unwrap()]).await.unwrap();
    read(&pair.sandbox, &pair.borrower, "library.internal/stolen:1", "cats/1").await;
    for blob in fs::read_dir(other.dir().join("library/blobs")).unwrap().flatten() {
        if blob.metadata().unwrap().len() > 100_000 {
            fs::remove_file(blob.path()).unwrap();
        }
    }
    let spec = "  workloads:
    - name: reader
      wasm: ./batch.wasm
      mounts: { /data: 'library.internal/stolen:1' }
      resources: { cpu: 100m, memory: 64Mi }
";
    let id = crate::support::submit(&other, &crate::support::intent(&pair.sandbox, "thief", spec)).await;
    other.follow(&id, |intent| intent.to_string().contains("cannot get library.internal/stolen")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_runs_where_its_data_set_is_and_links_in_it_lead_nowhere_else() {
    let pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let folder = pictures(&pair.sandbox, "pictures", 10);
    let secret = pair.sandbox.path().join("secret");
    fs::write(&secret, "private\n").unwrap();
    symlink(&secret, folder.join("absolute")).unwrap();
    symlink("../secret", folder.join("relative")).unwrap();
    let settings = format!("{FAST}[runtime]\ndata-sets = [\"cats={}\"]\n{}", folder.display(), offer("4", "4Gi", 8));
    let provider = pair.sandbox.join("lender", &pair.provider, &settings).await.unwrap();

    assert_eq!(read(&pair.sandbox, &pair.borrower, "data:cats", "cats/3").await, "pictures 3");
    assert_eq!(library_bytes(&provider), 0);
    for symlink_path in ["absolute", "relative"] {
        let output = try_reading(&pair.sandbox, &pair.borrower, "data:cats", symlink_path).await;
        assert_ne!(output.code, Some(0), "{output:?}");
        assert!(!output.stdout.contains("private"));
    }
    let output = try_reading(&pair.sandbox, &pair.borrower, "./missing", "a").await;
    refused(&output, 125, &["there is no './missing'", "data:NAME"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn mounts_that_no_engine_could_create_are_refused_at_once() {
    let pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let folder = pictures(&pair.sandbox, "pictures", 10);
    for (targets, text) in [
        (["/data", "/job/work/data"], "ln -s /data data"),
        (["/data", "/data/"], "names /data twice"),
        (["/data", "/data/dogs"], "has no dogs"),
    ] {
        let [first, second] = targets.map(|target| format!("--mount={target}={}:ro", folder.display()));
        let output = pair.borrower.command(&["job", "run", &first, &second, "--", "true"]).await.unwrap();
        assert!(output.stderr.contains(text), "{output:?}");
    }
}

/// Creates a folder with a file of this size, and a small one with the folder's name.
fn large(sandbox: &Sandbox, name: &str, mebibytes: usize) -> String {
    let folder = sandbox.path().join(name);
    fs::create_dir(&folder).unwrap();
    fs::write(folder.join("large"), noise(name, mebibytes << 20)).unwrap();
    fs::write(folder.join("small"), format!("{name}\n")).unwrap();
    folder.display().to_string()
}

/// Returns the files of the only folder that a provider keeps.
async fn kept_files(provider: &Node) -> PathBuf {
    let kept = provider.get("/v1/library/folders").await.unwrap();
    provider.dir().join("library/files").join(text(&rows(&kept)[0], "digest"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_small_change_moves_few_bytes_and_leaves_the_other_files_alone_even_after_a_restart() {
    let mut pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let folder = PathBuf::from(large(&pair.sandbox, "genome", 8));
    fs::hard_link(folder.join("small"), folder.join("twin")).unwrap();
    fs::create_dir(folder.join("empty")).unwrap();
    fs::File::open(folder.join("empty")).unwrap().set_modified(UNIX_EPOCH + Duration::from_secs(1000)).unwrap();
    read(&pair.sandbox, &pair.borrower, &folder, "twin").await;
    let first = kept_files(&pair.provider).await;
    let inode = fs::metadata(first.join("small")).unwrap().ino();

    for restarts in [false, true] {
        until_idle(&pair.provider).await;
        if restarts {
            pair.provider.stop().await.unwrap();
            pair.provider.start().await.unwrap();
            pair.borrower.wait_for_peer(&pair.provider).await.unwrap();
        }
        let file = fs::File::options().write(true).open(folder.join("large")).unwrap();
        file.write_all_at(format!("{restarts}").as_bytes(), 5 << 20).unwrap();
        let stored = library_bytes(&pair.borrower);
        let sent = traffic(&pair.borrower).await;
        read(&pair.sandbox, &pair.borrower, &folder, "twin").await;
        assert!(library_bytes(&pair.borrower) - stored < 200_000);
        assert!(traffic(&pair.borrower).await - sent < 1e6);

        let files = kept_files(&pair.provider).await;
        assert!(fs::read(files.join("large")).unwrap() == fs::read(folder.join("large")).unwrap());
        assert_eq!(["small", "twin"].map(|name| fs::metadata(files.join(name)).unwrap().ino()), [inode; 2]);
        assert_eq!(fs::metadata(files.join("empty")).unwrap().mtime(), 1000);
        assert!(!first.exists());
    }

    let before = kept_files(&pair.provider).await;
    read(&pair.sandbox, &pair.borrower, &folder, "twin").await;
    assert_eq!(kept_files(&pair.provider).await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_lost_a_pack_gets_the_whole_folder_again() {
    let pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let folder = large(&pair.sandbox, "genome", 2);
    read(&pair.sandbox, &pair.borrower, &folder, "small").await;
    pair.provider.expect(&["library", "forget", "--all"]).await.unwrap();
    for blob in fs::read_dir(pair.borrower.dir().join("library/blobs")).unwrap().flatten() {
        if blob.metadata().unwrap().len() > 2 << 20 {
            fs::remove_file(blob.path()).unwrap();
        }
    }
    fs::write(Path::new(&folder).join("new"), "new\n").unwrap();
    assert_eq!(read(&pair.sandbox, &pair.borrower, &folder, "small").await, "genome");
}

#[tokio::test(flavor = "multi_thread")]
async fn files_keep_their_times_and_a_large_one_is_stored_once() {
    let pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let folder = large(&pair.sandbox, "genome", 2);
    let mut inodes = Vec::new();
    for seconds in [1000, 2000] {
        let time = UNIX_EPOCH + Duration::from_secs(seconds);
        for name in ["large", "small"] {
            fs::File::open(Path::new(&folder).join(name)).unwrap().set_modified(time).unwrap();
        }
        read(&pair.sandbox, &pair.borrower, &folder, "small").await;
        until_idle(&pair.provider).await;
        let tree = kept_files(&pair.provider).await;
        let [large, small] = ["large", "small"].map(|name| fs::metadata(tree.join(name)).unwrap());
        assert_eq!([large.modified().unwrap(), small.modified().unwrap()], [time; 2]);
        assert!(library_bytes(&pair.provider) < 1 << 20);
        inodes.push(large.ino());
    }
    assert_eq!(inodes[0], inodes[1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_that_cannot_fit_is_refused_before_it_is_sent_and_the_remedy_works() {
    let pair = Pair::new(&offer("4", "4Gi", 8), &format!("{FAST}[library]\nsize = \"16Mi\"\n")).await;
    let node = &pair.borrower;
    let output = try_reading(&pair.sandbox, node, &large(&pair.sandbox, "huge", 17), "small").await;
    refused(&output, 125, &["17.0 MiB", "16.0 MiB"]);
    assert_eq!(library_bytes(node), 0);

    let [first, second] = ["first", "second"].map(|name| large(&pair.sandbox, name, 10));
    let program = pair.sandbox.path().join("batch.wasm");
    let mount = format!("--mount=/data={first}");
    let job = ["job", "run", "--name=held", "--cpu=100m", "--memory=64Mi", &mount, "--", program.to_str().unwrap()];
    node.expect(&job).await.unwrap();
    assert_eq!(read(&pair.sandbox, node, &first, "small").await, "first");
    refused(&try_reading(&pair.sandbox, node, &second, "small").await, 125, &["10.0 MiB", "library folders"]);
    let folders = node.get("/v1/library/folders").await.unwrap();
    assert_eq!(rows(&folders)[0]["usedBy"][0], "held");
    assert_eq!(rows(&folders)[0]["bytes"].as_u64().unwrap() >> 20, 10);

    node.expect(&["delete", "held", "--wait"]).await.unwrap();
    assert_eq!(read(&pair.sandbox, node, &second, "small").await, "second");
}
