//! Compares random jobs, from packing through real workers to unpacking, with local runs in fresh copies of their folders.
//!
//! Set `PROPTEST_RNG_SEED` to try other jobs.
#![allow(clippy::unwrap_used)]

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::File,
    io::{Read as _, Write as _},
    net::{Ipv4Addr, TcpListener, TcpStream},
    os::unix::{
        ffi::OsStrExt as _,
        fs::{MetadataExt as _, PermissionsExt as _, symlink},
    },
    path::PathBuf,
    process::Command,
    time::{Duration, UNIX_EPOCH},
};

use kernel::{Digest, Key, Span};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::IndexedRandom as _};
use rear_proto::tasks::{Attempt, Brief, Plan};
use worker::{
    messages::{Assignment, Call, Hello, Opening, Order, Report, VERSION, encode},
    values::{List, VALUES_FILE, Values},
};

use super::{tests::Fetch, *};
use crate::{events::Silent, jobs::input::Sources};

const CASES: u64 = 16;
/// Times before this one were set on purpose. Later ones are those of the run itself.
const RECENT: i64 = 1_500_000_000;
const NAMES: [&[u8]; 11] = [
    b"a",
    b"two words",
    b".hidden",
    b"-rf",
    b"new\nline",
    b"'\"$(x)",
    b"*[",
    b"\xff\xfe",
    b"\xc3\xa9",
    b"a:\\",
    &[b'n'; 150],
];
const VALUES: [&str; 12] = ["0.1", " ", "a b", "'", "\"", "$HOME", "`id`", "\\", "*", "{#}", "-n", "é;"];
/// Lines of scripts. `<v>` is the value outside of quotes, and `<q>` where a variable needs no further quotes.
const STEPS: [&str; 14] = [
    "printf %s <v> >out/plain",
    "printf %s \"x<q>y\" >out/.quoted",
    "cat >out/document <<END\nvalue: <q>\nEND",
    "printf '%s\\n' \"$(printf %s <v>)\"",
    "touch out/name<v>",
    "printf %s <v> >>data/log",
    "touch data/new<v>",
    "find data -mindepth 1 -maxdepth 1 -name '*1' -exec rm -rf -- '{'} +",
    "chmod -R go-rwx data",
    "printf changed >data/settings; touch -d @1000 data/settings",
    "[ -d data/moved ] || { mv data moved; mkdir data; mv moved data; }",
    "mkdir -p out/empty/deep; chmod 750 out/empty; touch -d @86400 out/empty/deep out/empty",
    "mkdir -p out/links; ln -sfn ../before out/links/up; touch -h -d @5000 out/links/up",
    "head -c 70000 /dev/zero >out/large; ln -f out/large out/twin",
];

fn fill(folder: &Path, depth: usize, random: &mut StdRng) {
    fs::create_dir_all(folder).unwrap();
    for number in 0..random.random_range(0..6) {
        let mut name =
            || PathBuf::from(OsStr::from_bytes(&[*NAMES.choose(random).unwrap(), &[b'0' + number]].concat()));
        let path = folder.join(name());
        let target = name();
        let modes: &[u32] = match random.random_range(0..5) {
            0 => {
                symlink(Path::new(&"../".repeat(random.random_range(0..=depth))).join(target), path).unwrap();
                continue;
            }
            1 | 2 if depth < 2 => {
                fill(&path, depth + 1, random);
                &[0o755, 0o700, 0o775]
            }
            _ => {
                fs::write(&path, vec![random.random::<u8>(); random.random_range(0..1500)]).unwrap();
                let time = Duration::new(
                    random.random_range(1..RECENT).cast_unsigned(),
                    random.random_range(0..1_000_000_000),
                );
                File::open(&path).unwrap().set_modified(UNIX_EPOCH + time).unwrap();
                &[0o644, 0o600, 0o755, 0o444, 0o664, 0o710]
            }
        };
        fs::set_permissions(path, fs::Permissions::from_mode(*modes.choose(random).unwrap())).unwrap();
    }
}

fn script(random: &mut StdRng) -> String {
    let steps: Vec<_> = (0..random.random_range(2..8)).map(|_| *STEPS.choose(random).unwrap()).collect();
    // The input has no times for folders and links, so that its digest only changes with its files.
    let times = "find out/before out/after ! -type f -exec touch -h -d @7000 '{'} +";
    format!("set -e; : <v>; echo {{#}}; cp -a data out/before\n{}\ncp -a data out/after; {times}", steps.join("\n"))
}

/// Describes everything in a folder that `cp -a` preserves, except for owners and hard links.
fn describe(folder: &Path) -> BTreeMap<PathBuf, String> {
    let entries = ignore::WalkBuilder::new(folder).standard_filters(false).build().map(Result::unwrap);
    let describe = |path: &Path| {
        let file = path.symlink_metadata().unwrap();
        let content = file.is_file().then(|| Digest::of(&fs::read(path).unwrap()));
        let time = (file.mtime(), file.mtime_nsec()).min((RECENT, 0));
        format!("{:o} {time:?} {:?} {content:?}", file.mode(), path.read_link().ok())
    };
    entries.map(|entry| (entry.path().strip_prefix(folder).unwrap().to_owned(), describe(entry.path()))).collect()
}

/// Runs tasks in a new worker, and returns the archive of each.
pub(super) fn run_slot(
    folder: PathBuf,
    input: &Path,
    script: &str,
    out: &str,
    count: u32,
    tasks: &[u32],
) -> Vec<(u32, Vec<u8>)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let key = Key([7; 16]);
    let address = listener.local_addr().unwrap();
    let command = ["sh", "-c", script].map(str::to_owned).into();
    let settings = worker::Settings {
        folder,
        input: input.to_owned(),
        key,
        command,
        is_shell: false,
        shares_folder: false,
        temporary: Vec::new(),
        image_folder: None,
    };
    std::thread::spawn(move || worker::serve(settings, listener));
    let call = |call| {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(&encode(&Opening { key, call })).map(|()| stream).unwrap()
    };
    let take = |stream: &TcpStream, size: u64| {
        let mut bytes = Vec::new();
        stream.take(size).read_to_end(&mut bytes).map(|_| bytes).unwrap()
    };
    let brief = Brief {
        key,
        count,
        out: vec![out.to_owned()],
        setup: None,
        time: None,
        resumes: false,
        storage: 1 << 30,
        lease: Span::secs(60),
        return_address: None,
    };
    let mut control = call(Call::Control(Hello { brief, version: VERSION, scatters: false }));
    let plan = Plan { tasks: tasks.iter().copied().map(Attempt::first).collect(), ..Plan::default() };
    control.write_all(&encode(&Order::Plan(Assignment { plan, interrupts: false }))).unwrap();
    let mut results = Vec::new();
    while results.len() < tasks.len() {
        let length = u32::from_be_bytes(take(&control, 4).try_into().unwrap());
        if let Report::Ended(outcome) = serde_json::from_slice(&take(&control, length.into())).unwrap() {
            let fetch =
                || take(&call(Call::Fetch { id: outcome.run, from: 0, until: None }), outcome.archive.unwrap().size);
            let archive = outcome.inline().map_or_else(fetch, |size| take(&control, size));
            assert_eq!(outcome.end.failure, None, "{script}\n{:.2000}", String::from_utf8_lossy(&archive));
            results.push((outcome.end.attempt.task, archive));
        }
        control.write_all(&encode(&Order::Alive)).unwrap();
    }
    results
}

fn compare(seed: u64) {
    let directory = tempfile::tempdir().unwrap();
    let random = &mut StdRng::seed_from_u64(seed);
    let at = |name: &str| directory.path().join(name);
    fill(&at("project/data"), 0, random);
    fs::write(at("project/data/settings"), "initial").unwrap();
    fs::write(at("project/.tomboloignore"), "!.*").unwrap();
    let script = script(random);
    let count = random.random_range(1..=4);
    let values: Vec<String> = (0..count).map(|_| (0..3).map(|_| *VALUES.choose(random).unwrap()).collect()).collect();

    let listing =
        Sources { paths: vec![at("project")], ..Sources::default() }.list(&at(""), &[], &Silent).unwrap().unwrap();
    fs::create_dir(at("input")).unwrap();
    for (number, files) in listing.files.chunks(random.random_range(3..30)).enumerate() {
        let archive = File::create(at(&format!("input/{number:03}.tar"))).unwrap();
        worker::archive::write(files.iter().map(|file| (&file.path, &file.name)), true, archive).unwrap();
    }
    let lists = vec![List { values: values.clone(), ..List::default() }];
    fs::write(at("input").join(VALUES_FILE), serde_json::to_vec(&Values { lists, only: None }).unwrap()).unwrap();
    let mut fetch = Fetch::new(&at("fetched"), "out", 1, count);
    let tasks = Vec::from_iter(1..=count);
    let remote = script.replace("<v>", "{}").replace("<q>", "{}");
    for tasks in tasks.chunks(random.random_range(1..=4)) {
        for (task, archive) in run_slot(at(&format!("slot{}", tasks[0])), &at("input"), &remote, "out/", count, tasks) {
            fetch.deliver(&TaskResult { task, ..TaskResult::default() }, &archive).unwrap();
        }
    }
    assert_eq!(fetch.writer().notes(true), [""; 0], "seed {seed}");

    for (task, value) in tasks.iter().zip(&values) {
        let local = script.replace("<v>", "\"$V\"").replace("<q>", "${V}").replace("{#}", &task.to_string());
        let (stdout, fetched) = if count > 1 {
            ("out/stdout", format!("fetched/out/{task}"))
        } else {
            ("/dev/null", "fetched/out".to_owned())
        };
        let local = format!("cp -a project copy{task} && cd copy{task} && mkdir out || exit; exec >{stdout}; {local}");
        assert!(
            Command::new("sh").args(["-c", &local]).env("V", value).current_dir(at("")).status().unwrap().success()
        );
        let [expected, found] = [format!("copy{task}/out"), fetched].map(|folder| describe(&at(&folder)));
        for path in expected.keys().chain(found.keys()) {
            assert_eq!(found.get(path), expected.get(path), "seed {seed}, task {task}, {value:?}, {path:?}:\n{remote}");
        }
    }
}

#[test]
fn each_task_gives_the_same_files_as_a_local_run_in_a_fresh_copy() {
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(0, |seed| seed.parse::<u64>().unwrap());
    (0..CASES).for_each(|case| compare(seed.wrapping_mul(CASES) + case));
}
