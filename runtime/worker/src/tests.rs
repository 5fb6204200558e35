//! The worker as its borrower sees it, with real programs.
#![allow(clippy::unwrap_used, clippy::panic)]

mod endings;
mod holds;
mod independence;
mod results;
mod resuming;
mod saving;
mod shells;

use std::{
    collections::BTreeMap,
    fs,
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    thread::JoinHandle,
};

use kernel::Span;
use rear_proto::{
    tasks::{Attempt, Brief, Plan, Progress, Share},
    workload::Cause,
};
use tempfile::TempDir;

use super::*;
use crate::messages::{Assignment, Call, Hello, Opening, Order, Outcome, Report, VERSION, read, write};

const KEY: Key = Key([7; 16]);
const RESUMING: &str = "tombolo: resuming from a checkpoint\n";

struct Worker {
    folder: TempDir,
    script: String,
    address: SocketAddr,
    shared: Arc<Shared>,
    /// The checkpoints that a borrower would have stored.
    stored: parking_lot::Mutex<Vec<tree::Stored>>,
    thread: JoinHandle<io::Result<()>>,
}

impl Worker {
    fn start(script: &str) -> Self {
        Self::start_in(tempfile::tempdir().unwrap(), script.to_owned())
    }

    fn start_in(folder: TempDir, script: String) -> Self {
        Self::start_as(folder, script, false)
    }

    fn start_as(folder: TempDir, script: String, is_shell: bool) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let command = vec!["sh".to_owned(), "-c".to_owned(), script.clone()];
        let settings = Settings {
            folder: folder.path().join("job"),
            input: folder.path().join("input"),
            key: KEY,
            command,
            is_shell,
            shares_folder: false,
            temporary: Vec::new(),
            image_folder: None,
        };
        let address = listener.local_addr().unwrap();
        let shared = Arc::new(runner::take_over(settings).unwrap());
        Self {
            folder,
            script,
            address,
            shared: Arc::clone(&shared),
            stored: vec![tree::Stored::default()].into(),
            thread: thread::spawn(move || work(&shared, listener.into())),
        }
    }

    fn call(&self, key: Key, call: Call) -> TcpStream {
        let mut stream = TcpStream::connect(self.address).unwrap();
        write(&mut stream, &Opening { key, call }).unwrap();
        stream
    }

    fn fetch(&self, id: u64, from: u64) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.call(KEY, Call::Fetch { id, from, until: None }).read_to_end(&mut bytes).unwrap();
        bytes
    }

    /// Fetches a checkpoint, and returns it as a borrower would send it back.
    fn checkpoint(&self, id: u64) -> Vec<u8> {
        self.summarised_checkpoint(id).1
    }

    fn summarised_checkpoint(&self, id: u64) -> (delta::Summary, Vec<u8>) {
        let pack = self.folder.path().join(format!("{id}.pack"));
        fs::write(&pack, self.fetch(id, 0)).unwrap();
        let (header, changes) = delta::read(&fs::File::open(&pack).unwrap()).unwrap().unwrap();
        let mut stored = self.stored.lock();
        let base = stored.iter().find(|version| version.index.digest() == header.base).unwrap();
        let version = base.changed(changes, &pack).unwrap();
        let mut archive = Vec::new();
        version.write_tar(&mut archive).unwrap();
        ::archive::write_end(&mut archive).unwrap();
        stored.push(version);
        (header.summary, archive)
    }

    /// Waits until a task has printed something.
    fn wait_for_output(&self, task: u32) {
        let part = || read(&mut self.call(KEY, Call::Output { task, run: None, from: [0; 2] })).unwrap();
        while !matches!(part(), Some(messages::OutputPart { sizes: [(1..), _], .. })) {}
    }

    /// Returns a connection for plans, and the first report.
    fn connect(&self, brief: Brief) -> (Borrower, Progress) {
        let mut stream = self.call(KEY, Call::Control(Hello { brief, version: VERSION, scatters: false }));
        let Report::Progress(progress) = read(&mut stream).unwrap() else {
            panic!("the first report must be of progress")
        };
        (Borrower(stream), progress)
    }
}

fn brief(out: &[&str]) -> Brief {
    let out = out.iter().map(|path| (*path).to_owned()).collect();
    Brief {
        key: KEY,
        count: 9,
        out,
        setup: None,
        time: None,
        resumes: false,
        storage: 1 << 30,
        lease: Span::secs(60),
        return_address: None,
    }
}

struct Borrower(TcpStream);

impl Borrower {
    fn plan(&mut self, tasks: &[u32], share: Share) {
        let plan = Plan { tasks: tasks.iter().copied().map(Attempt::first).collect(), share };
        write(&mut self.0, &Order::Plan(Assignment { plan, interrupts: false })).unwrap();
    }

    /// Returns the first report that `pick` takes.
    fn report<T>(&mut self, pick: impl Fn(Report) -> Option<T>) -> T {
        loop {
            if let Some(picked) = pick(read(&mut self.0).unwrap()) {
                return picked;
            }
            write(&mut self.0, &Order::Alive).unwrap();
        }
    }

    fn wait_for_start(&mut self, task: u32) {
        self.report(|report| {
            matches!(report, Report::Progress(progress) if progress.running == Some(Attempt::first(task))).then_some(())
        });
    }

    /// Returns the next result, with its files if they follow the report.
    fn result(&mut self) -> (Outcome, BTreeMap<String, String>) {
        let outcome = self.report(|report| if let Report::Ended(outcome) = report { Some(outcome) } else { None });
        let mut bytes = vec![0; usize::try_from(outcome.inline().unwrap_or(0)).unwrap()];
        self.0.read_exact(&mut bytes).unwrap();
        (outcome, files_in(&bytes))
    }
}

fn files_in(archive: &[u8]) -> BTreeMap<String, String> {
    let file = |mut entry: tar::Entry<'_, _>| {
        (entry.path().unwrap().display().to_string(), io::read_to_string(&mut entry).unwrap())
    };
    let mut archive = tar::Archive::new(archive);
    archive
        .entries()
        .unwrap()
        .map(Result::unwrap)
        .filter(|entry| !entry.header().entry_type().is_dir())
        .map(file)
        .collect()
}

fn files(entries: &[(&str, &str)]) -> BTreeMap<String, String> {
    entries.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect()
}

#[test]
fn each_result_has_only_the_output_and_the_wanted_files_of_its_task() {
    let worker = Worker::start(
        "cat made; ls out >/dev/stderr; echo {#} >out/{#}; echo {#} > app; touch other; exit $(({#} - 1))",
    );
    let (mut borrower, _) =
        worker.connect(Brief { setup: Some("echo once >>made".to_owned()), ..brief(&["out", "app"]) });
    borrower.plan(&[1, 2], Share::default());
    for (task, failure) in [("1", None), ("2", Some(Cause::Exited(1)))] {
        let (outcome, found) = borrower.result();
        let line = format!("{task}\n");
        assert_eq!(outcome.end.failure, failure);
        assert_eq!(found, files(&[("stdout", "once\n"), ("files/app", &line), (&format!("files/out/{task}"), &line)]));
    }
}

#[test]
fn plan_without_the_running_task_kills_it_and_no_task_runs_twice() {
    let worker = Worker::start("[ {#} != 1 ] || sleep 600");
    let (mut borrower, _) = worker.connect(brief(&[]));
    borrower.plan(&[1], Share::default());
    borrower.wait_for_start(1);
    borrower.plan(&[2], Share::default());
    assert_eq!(borrower.result().0.end.attempt.task, 2);
    borrower.plan(&[2, 3], Share::default());
    assert_eq!(borrower.result().0.end.attempt.task, 3);
}

#[test]
fn task_ends_at_its_time_limit_with_all_its_children() {
    let worker = Worker::start("sleep 600 & sleep 600");
    let (mut borrower, _) = worker.connect(Brief { time: Some(Span::millis(50)), ..brief(&[]) });
    borrower.plan(&[1], Share::default());
    assert_eq!(borrower.result().0.end.failure, Some(Cause::TimeLimit));
}

#[test]
fn worker_runs_its_share_alone_ends_and_hands_over_the_results_after_a_restart() {
    let worker = Worker::start("echo {#}");
    let (mut borrower, _) = worker.connect(Brief { lease: Span::secs(1), ..brief(&[]) });
    borrower.plan(&[1], Share { step: 3, ranges: vec![(2, 9)] });
    borrower.result();
    drop(borrower);
    let Worker { folder, script, thread, .. } = worker;
    thread.join().unwrap().unwrap();

    let worker = Worker::start_in(folder, script);
    let (mut borrower, progress) = worker.connect(brief(&[]));
    assert_eq!(progress.finished, [1, 2, 5, 8].map(Attempt::first));
    let printed: Vec<_> = (0..4).map(|_| borrower.result().1["stdout"].clone()).collect();
    assert_eq!(printed, ["1\n", "2\n", "5\n", "8\n"]);
}

#[test]
fn large_result_is_fetched_from_any_offset_and_only_with_the_key() {
    let worker = Worker::start("head -c 300000 /dev/zero");
    let (mut borrower, _) = worker.connect(brief(&[]));
    borrower.plan(&[1], Share::default());
    let Outcome { run: id, archive, .. } = borrower.result().0;
    let fetch = |key, from| {
        let mut bytes = Vec::new();
        let _ = worker.call(key, Call::Fetch { id, from, until: None }).read_to_end(&mut bytes);
        bytes
    };
    let whole = [&fetch(KEY, 0)[..1000], &fetch(KEY, 1000)].concat();
    assert_eq!(kernel::Digest::of(&whole), archive.unwrap().digest);
    assert!(fetch(Key([8; 16]), 0).is_empty());
}

#[test]
fn task_starts_elsewhere_from_its_checkpoint_and_its_earlier_outputs() {
    let script = "cat $TOMBOLO_CHECKPOINT/state 2>/dev/null || { mkdir out/a; echo 1 >out/a/best; echo half >$TOMBOLO_CHECKPOINT/state; sleep 600; }";
    let first = Worker::start(script);
    let second = Worker::start(script);
    let (mut borrower, _) = first.connect(brief(&["out"]));
    borrower.plan(&[4], Share::default());
    let id =
        borrower.report(|report| if let Report::Checkpoint { task: 4, id, .. } = report { Some(id) } else { None });
    let bytes = first.checkpoint(id);
    borrower.plan(&[], Share::default());
    borrower.report(|report| (report == Report::Progress(Progress::default())).then_some(()));

    let (mut borrower, _) = second.connect(brief(&["out"]));
    let mut stream = second.call(KEY, Call::Restore { task: 4, size: bytes.len() as u64 });
    stream.write_all(&bytes).unwrap();
    assert!(read::<bool>(&mut stream).unwrap());
    borrower.plan(&[4], Share::default());
    assert_eq!(borrower.result().1, files(&[("stdout", "half\n"), ("stderr", RESUMING), ("files/out/a/best", "1\n")]));
}

#[test]
fn results_of_a_worker_that_is_gone_are_handed_over_from_its_folder() {
    let address = rear_proto::tasks::ReturnAddress { node: kernel::NodeId([1; 32]), job: Key([2; 16]) };
    let brief = Brief { return_address: Some(address), lease: Span::secs(1), ..brief(&[]) };
    let worker = Worker::start("echo {#}");
    let (mut borrower, _) = worker.connect(brief.clone());
    borrower.plan(&[1], Share::default());
    let (finished, _) = borrower.result();
    drop(borrower);
    worker.thread.join().unwrap().unwrap();

    let folder = worker.folder.path().join("job");
    assert_eq!(Undelivered::address(&folder), Some(address));
    let results = Undelivered::open(&folder, address.job).unwrap();
    let mut stream = results.connect().unwrap();
    let call = Call::Control(Hello { brief, version: VERSION, scatters: false });
    write(&mut stream, &Opening { key: address.job, call }).unwrap();
    assert!(matches!(read(&mut stream).unwrap(), Report::Progress(_)));
    assert_eq!(read::<Report>(&mut stream).unwrap(), Report::Ended(finished.clone()));
    assert!(!results.is_empty());
    write(&mut stream, &Order::Remove(vec![finished.run])).unwrap();
    // The connection ends after the order has been carried out, because the borrower says no more.
    stream.read_to_end(&mut Vec::new()).unwrap();
    assert!(results.is_empty());
}
