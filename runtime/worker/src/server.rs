//! The worker's end of the connections from its borrower and its provider.

use std::{
    fs::{self, File},
    io::{self, BufReader, BufWriter, Read as _, Seek as _, SeekFrom, Write},
    net::Shutdown,
    os::unix::fs::FileExt as _,
    path::Path,
    sync::Arc,
    thread,
    time::Duration,
};

use kernel::Span;
use rear_proto::tasks::{RETURN_ADDRESS_FILE, STOP_GRACE};
use socket2::Socket;

use crate::{
    archive::STREAMS,
    clock,
    messages::{
        self, Call, Hello, MAX_OUTPUT, OUTPUT_WAIT, Opening, Order, OutputPart, Report, Supply, WINDOW, heartbeat,
    },
    state::Shared,
    supplies::Archive,
};

/// The longest pause within a request or a transfer.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The pause between two looks at the output of a task.
const OUTPUT_INTERVAL: Duration = Duration::from_millis(20);
/// How long output gathers before it is sent. Each request costs the borrower a new encrypted stream.
const OUTPUT_DELAY: Duration = Duration::from_millis(100);
/// The pause between two checks of whether a held worker is idle. The owner of the machine may be waiting for it.
const HOLD_INTERVAL: Duration = Duration::from_millis(50);
/// The pause after a batch of reports, for each report in it and at most. The results of very short tasks gather meanwhile, so that
/// the borrower stores them with one sync.
const REPORT_INTERVAL: Duration = Duration::from_millis(5);
const MAX_REPORT_INTERVAL: Duration = Duration::from_millis(40);

/// Serves each connection in a thread of its own.
pub(crate) fn accept(shared: &Arc<Shared>, listener: &Socket) {
    loop {
        let stream = listener.accept().map(|(stream, _)| stream);
        let shared = Arc::clone(shared);
        // The borrower connects again after any failure.
        if stream.and_then(|stream| thread::Builder::new().spawn(move || serve(&shared, stream))).is_err() {
            thread::sleep(OUTPUT_INTERVAL);
        }
    }
}

pub(crate) fn serve(shared: &Shared, mut stream: Socket) -> io::Result<()> {
    crate::session::count_call(&stream);
    // A Unix socket has no such option, and no delay.
    let _ = stream.set_tcp_nodelay(true);
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    let Opening { key, call } = messages::read(&mut stream)?;
    if key != shared.settings.key {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    match call {
        Call::Control(hello) => control(shared, &stream, hello),
        Call::Fetch { id, from, until } => {
            shared.change(|state| state.transfers += 1);
            let mut limited =
                Limited { stream: &stream, left: until.map_or(u64::MAX, |until| until.saturating_sub(from)) };
            let sent = send(shared, &mut limited, id, from);
            shared.change(|state| state.transfers -= 1);
            sent
        }
        Call::Preview { task } => {
            let mut state = shared.state.lock();
            state.running.iter_mut().for_each(|running| running.wants_preview |= running.attempt.task == task);
            Ok(())
        }
        Call::Supply => ask_for_supplies(shared, &mut stream),
        Call::Hold { grace } => hold(shared, &mut stream, grace),
        Call::Output { task, run, from } => output(shared, &mut stream, task, run, from),
        Call::Restore { task, size } => {
            let part = shared.path("restored").join(format!("{}.part", messages::new_id()));
            let is_whole = io::copy(&mut (&stream).take(size), &mut File::create(&part)?).is_ok_and(|got| got == size);
            if is_whole {
                fs::rename(part, shared.restored(task))?
            } else {
                fs::remove_file(part)?
            }
            messages::write(&mut stream, &is_whole)
        }
    }
}

/// Fetches scattered files as the tasks need them, until the connection breaks.
fn ask_for_supplies(shared: &Shared, stream: &mut Socket) -> io::Result<()> {
    loop {
        let mut state = shared.state.lock();
        let since = clock::now();
        let wanted = loop {
            let wanted = state.wanted_supplies();
            match heartbeat(state.lease()).checked_sub(clock::now() - since) {
                Some(left) if wanted.is_empty() => shared.wait(&mut state, left),
                _ => break wanted,
            }
        };
        drop(state);
        messages::write(stream, &wanted)?;
        for supply in messages::read::<Vec<Supply>>(stream)? {
            let task = supply.task;
            let archive = Archive::receive(supply, stream, &shared.path("supplies"))?;
            shared.change(|state| state.supplies.get_or_insert_default().insert(task, archive));
        }
    }
}

/// Holds back new tasks until the provider closes the connection.
fn hold(shared: &Shared, stream: &mut Socket, grace: Span) -> io::Result<()> {
    stream.set_read_timeout(Some(HOLD_INTERVAL))?;
    shared.change(|state| {
        state.holds += 1;
        state.grace = grace;
    });
    let is_open = |error: io::Error| matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted);
    let mut is_reported = false;
    while stream.read(&mut [0]).is_err_and(is_open) {
        if !is_reported && shared.state.lock().is_idle {
            is_reported = messages::write(stream, &true).is_ok();
        }
    }
    shared.change(|state| {
        state.holds -= 1;
        if state.holds == 0 {
            state.grace = STOP_GRACE;
        }
    });
    Ok(())
}

/// Takes a limited number of bytes. Further writes fail.
struct Limited<'a> {
    stream: &'a Socket,
    left: u64,
}

impl Write for Limited<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.stream.write(&bytes[..usize::try_from(self.left).unwrap_or(usize::MAX).min(bytes.len())])?;
        self.left -= count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Sends a result or a checkpoint, from an offset on.
fn send(shared: &Shared, stream: &mut impl Write, id: u64, mut from: u64) -> io::Result<()> {
    let checkpoint = {
        let state = shared.state.lock();
        state
            .running
            .and_then(|running| running.checkpoint)
            .filter(|checkpoint| checkpoint.0 == id)
            .and(state.checkpoint.clone())
    };
    let Some(file) = checkpoint else { return shared.parcel(id).send(from, stream) };
    let mut piece = vec![0; 256 << 10];
    while let count @ 1.. = file.read_at(&mut piece, from)? {
        stream.write_all(&piece[..count])?;
        from += count as u64;
    }
    Ok(())
}

/// Receives plans and sends reports, until the connection breaks or another one replaces it.
fn control(shared: &Shared, stream: &Socket, hello: Hello) -> io::Result<()> {
    let interval = heartbeat(hello.brief.lease);
    stream.set_read_timeout(Some(interval * 3))?;
    if let Some(address) = hello.brief.return_address {
        // An earlier connection may have written it. With a full disk, the borrower must still get its results now.
        let file = File::create_new(shared.path(RETURN_ADDRESS_FILE));
        let _ = file.and_then(|mut file| file.write_all(&serde_json::to_vec(&address)?));
    }
    let connection = shared.change(|state| state.begin_connection(hello));
    let end = || {
        shared.change(|state| {
            if state.connection == connection {
                state.alone_since.get_or_insert_with(clock::now);
            }
        });
        stream.shutdown(Shutdown::Both)
    };
    thread::scope(|scope| {
        let reporting =
            thread::Builder::new().spawn_scoped(scope, || report(shared, stream, connection, interval).and(end()));
        let received = reporting.and_then(|_| receive(shared, stream, connection));
        received.and(end())
    })
}

fn receive(shared: &Shared, stream: &Socket, connection: u64) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let order = messages::read(&mut stream)?;
        if shared.state.lock().connection != connection {
            return Ok(());
        }
        match order {
            Order::Plan(plan) => shared.change(|state| state.follow(plan)),
            Order::Remove(ids) => shared.remove(&ids)?,
            Order::Reject(id) => shared.change(|state| state.reject(id)),
            Order::Alive => {}
        }
    }
}

fn report(shared: &Shared, stream: &Socket, connection: u64, interval: Duration) -> io::Result<()> {
    let mut stream = BufWriter::new(stream);
    let mut progress = shared.state.lock().progress();
    let mut checkpoint = None;
    let mut reports = vec![Report::Progress(progress.clone())];
    let mut reports_leaving = false;
    loop {
        let pause = (REPORT_INTERVAL * reports.len() as u32).min(MAX_REPORT_INTERVAL);
        for report in reports.drain(..) {
            messages::write(&mut stream, &report)?;
            if let Report::Ended(outcome) = &report
                && let Some(size) = outcome.inline()
            {
                // If a task has removed the archive, the borrower finds it damaged, and has the task run again.
                let mut bytes = Vec::with_capacity(usize::try_from(size).unwrap_or_default());
                let _ = shared.parcel(outcome.run).send(0, &mut bytes);
                io::copy(&mut bytes.chain(io::repeat(0)).take(size), &mut stream)?;
            }
        }
        stream.flush()?;
        let sent = clock::now();
        thread::sleep(pause);
        if reports_leaving {
            shared.change(|state| state.must_report_leaving = false);
        }
        let mut state = shared.state.lock();
        while reports.is_empty() {
            if state.connection != connection || state.alone_since.is_some() {
                return Ok(());
            }
            reports.extend(state.results.iter().take(WINDOW).skip(state.reported).cloned().map(Report::Ended));
            state.reported += reports.len();
            let now = state.progress();
            if now != progress {
                reports.push(Report::Progress(now.clone()));
                progress = now;
            }
            let saved = state.running.and_then(|running| Some((running.attempt.task, running.checkpoint?)));
            if let Some((task, (id, archive))) = saved.filter(|(_, (id, _))| checkpoint.replace(*id) != Some(*id)) {
                reports.push(Report::Checkpoint { task, id, archive });
            }
            reports_leaving = state.must_report_leaving;
            reports.extend(reports_leaving.then_some(Report::Leaving));
            match interval.checked_sub(clock::now() - sent).filter(|_| reports.is_empty()) {
                Some(left) => shared.wait(&mut state, left),
                None if reports.is_empty() => reports.push(Report::Alive),
                None => {}
            }
        }
    }
}

/// Sends the output of the running task from these offsets on; waits a moment if there is none.
fn output(shared: &Shared, stream: &mut Socket, task: u32, run: Option<u64>, from: [u64; 2]) -> io::Result<()> {
    let running =
        || shared.state.lock().running.filter(|running| running.attempt.task == task).map(|running| running.run);
    let began = clock::now();
    loop {
        let Some(present) = running() else { return messages::write(stream, &None::<OutputPart>) };
        let from = if run == Some(present) { from } else { [0; 2] };
        let paths = STREAMS.map(|name| shared.path("output").join(name));
        let unsent =
            |stream: usize| fs::metadata(&paths[stream]).map_or(0, |file| file.len().saturating_sub(from[stream]));
        let wait = match unsent(0).max(unsent(1)) {
            0 => OUTPUT_WAIT,
            1..MAX_OUTPUT => OUTPUT_DELAY,
            MAX_OUTPUT.. => Duration::ZERO,
        };
        if clock::now() - began >= wait {
            let parts = [0, 1].map(|stream| read_output(&paths[stream], from[stream]).unwrap_or_default());
            // Otherwise the files may be those of the next task.
            if running() == Some(present) {
                let part = OutputPart { run: present, sizes: parts.each_ref().map(|part| part.len() as u64) };
                return stream.write_all(&[&messages::encode(&Some(part))[..], &parts[0], &parts[1]].concat());
            }
        }
        thread::sleep(OUTPUT_INTERVAL);
    }
}

fn read_output(path: &Path, from: u64) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(from))?;
    let mut bytes = Vec::new();
    file.take(MAX_OUTPUT).read_to_end(&mut bytes).map(|_| bytes)
}
