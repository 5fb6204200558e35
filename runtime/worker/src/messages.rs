//! The messages between a borrower and its worker. Each is its length (`u32`, big-endian) and JSON; some are followed by bytes.
//!
//! Each connection begins with an [`Opening`]. The borrower opens all of them except [`Call::Hold`].

use std::{
    io::{self, Read, Write},
    time::Duration,
};

use kernel::{Digest, Key, Span, Time};
use rear_proto::tasks::{Brief, IMAGE_VARIABLE, Plan, Progress, REPLACEMENTS_VARIABLE, TaskEnd};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// The version of these messages. A running worker outlives an upgrade of its provider, so they may only gain optional fields.
pub const VERSION: u32 = 2;
/// The most bytes of a message.
pub const MAX_MESSAGE: u32 = 1 << 20;
/// Archives up to this size follow their [`Report::Ended`], so that small tasks need no further request.
pub const MAX_INLINE: u64 = 64 << 10;
/// The most results that a worker reports before the borrower confirms some.
pub const WINDOW: usize = 1024;
/// The most bytes of one stream in an [`OutputPart`].
pub const MAX_OUTPUT: u64 = 1 << 20;
/// A worker asks for the files of further tasks until it has this many bytes in advance, and gets about as many at once.
pub const SUPPLY_BYTES: u64 = 16 << 20;
/// A slot needs room for the scattered files of its running task, their archive, and the archive for its next task.
pub const SUPPLY_COPIES: u64 = 3;
/// The longest wait for new output.
pub const OUTPUT_WAIT: Duration = Duration::from_secs(1);

/// Returns the longest pause between two messages of a connection for plans. Three missing ones end the connection.
pub fn heartbeat(lease: Span) -> Duration {
    lease.divided(12).to_std().clamp(Duration::from_millis(500), Duration::from_secs(5))
}

/// The first message of a connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opening {
    pub key: Key,
    pub call: Call,
}

/// The purpose of a connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Call {
    /// [`Order`]s and [`Report`]s follow; the first report is one of progress. It replaces an earlier such connection.
    Control(Hello),
    /// The bytes of a result or a checkpoint follow, from this offset on; none if the worker no longer has it. A worker of version
    /// 0.6 ignores `until`.
    Fetch { id: u64, from: u64, until: Option<u64> },
    /// An [`OutputPart`] follows with its bytes, or `null` if the task doesn't run. The offsets count only for the same run.
    Output { task: u32, run: Option<u64>, from: [u64; 2] },
    /// The worker offers the outputs of this task as they are now, if they have changed. Nothing follows.
    Preview { task: u32 },
    /// The borrower sends so many bytes of a checkpoint as tar, and the worker `true` once it has them.
    Restore { task: u32, size: u64 },
    /// The worker repeatedly sends a list of the tasks whose scattered files it needs, which may be empty. The borrower responds
    /// with a list of [`Supply`] for the first few, followed by their archives.
    Supply,
    /// The provider keeps the worker from starting tasks until this connection closes. The worker sends `true` once it is idle.
    /// If the provider then stops the worker, a running task gets `grace` to exit.
    Hold { grace: Span },
}

/// The settings of a job, and what its borrower understands.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    #[serde(flatten)]
    pub brief: Brief,
    pub version: u32,
    /// Whether each task must wait for its [`Supply`].
    #[serde(default)]
    pub scatters: bool,
}

/// The scattered files of a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Supply {
    pub task: u32,
    /// The size of their archive, or why the task must fail without them.
    pub size: Result<u64, String>,
}

/// A plan, and the fate of a running task that it lacks.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Assignment {
    #[serde(flatten)]
    pub plan: Plan,
    /// Whether that task is interrupted and reported, instead of being killed and forgotten.
    #[serde(default)]
    pub interrupts: bool,
}

/// A message of the borrower.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Order {
    Plan(Assignment),
    /// The worker may remove the results and checkpoints with these ids.
    Remove(Vec<u64>),
    /// The borrower hasn't stored the checkpoint with this id, so the next one must not depend on earlier ones.
    Reject(u64),
    Alive,
}

/// A message of the worker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(clippy::large_enum_variant, reason = "most reports are outcomes, and none is stored")]
pub enum Report {
    Progress(Progress),
    Ended(Outcome),
    /// The running task has saved files, of which the archive is a [delta](crate::delta).
    Checkpoint {
        task: u32,
        id: u64,
        archive: Packed,
    },
    /// The provider is stopping the worker, which will never start the rest of its plan.
    Leaving,
    Alive,
}

/// The result of one run of a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// The id of the run: random, and exact in any reader of JSON.
    pub run: u64,
    pub end: TaskEnd,
    /// Its start, by the provider's clock.
    pub started: Time,
    /// The values of the task, with spaces between them.
    pub value: String,
    /// Its output and its files; `None` if it has neither.
    pub archive: Option<Packed>,
    #[serde(flatten)]
    pub details: Details,
}

/// The optional parts of a result.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Details {
    /// Whether it was stopped by its borrower or its provider. Its failure is then `Lost`, and the attempt may run again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_interrupted: bool,
    /// Whether it was killed because the provider's machine ran out of memory.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_shortage: bool,
    /// Whether its output is known to go back to the start of the task, even if it has resumed from a checkpoint.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_whole_output: bool,
    /// Whether it lacks files that the task has written, because they couldn't be read or packed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_incomplete: bool,
    /// Whether it has continued in the folder of an earlier run.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_resumed: bool,
    /// Whether the task's next run continues from a checkpoint. The borrower sets this.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_resumable: bool,
    /// The parts of its archive that its checkpoint has too.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub overlaps: Vec<Overlap>,
    /// The checkpoint that the task has left, with its id. The worker removes it along with the result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checkpoint: Option<(u64, Packed)>,
    /// The most bytes of memory that its container has used, without the page cache.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peak_memory: Option<u64>,
    #[serde(skip_serializing_if = "crate::meter::Use::is_unknown")]
    pub used: crate::meter::Use,
    /// The kind of its GPUs, if it has had any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub card: Option<rear_proto::tasks::Card>,
    /// What has differed from a local run, as sentences for the user. Many tasks may have the same ones.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// How often retries had replaced the input when its slot started.
    #[serde(skip_serializing_if = "is_zero")]
    pub replacements: u32,
    /// The digest of its image, if the provider has told the worker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(number: &u32) -> bool {
    *number == 0
}

impl Details {
    /// Returns those that all results of this worker have. A result may wait at its provider until a slot with another input or
    /// image collects it, so the borrower can't add them.
    pub(crate) fn of_slot() -> Self {
        let replacements = std::env::var(REPLACEMENTS_VARIABLE).ok().and_then(|number| number.parse().ok());
        let digests = std::env::var(IMAGE_VARIABLE).unwrap_or_default();
        let image = digests.split_whitespace().next().map(str::to_owned);
        Self { replacements: replacements.unwrap_or(0), image, card: crate::meter::card(), ..Self::default() }
    }
}

impl Outcome {
    /// Returns its archive and its checkpoint, each with its id.
    pub(crate) fn archives(&self) -> impl Iterator<Item = (u64, Packed)> + use<> {
        self.archive.map(|archive| (self.run, archive)).into_iter().chain(self.details.checkpoint)
    }

    /// Returns the number of bytes that follow its report.
    pub fn inline(&self) -> Option<u64> {
        self.archive.map(|archive| archive.size).filter(|size| *size <= MAX_INLINE)
    }
}

/// Some bytes of a result, and where they are in the content of a checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overlap {
    pub result: u64,
    pub checkpoint: u64,
    pub length: u64,
}

/// An archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Packed {
    pub size: u64,
    pub digest: Digest,
}

/// New output of a running task: so many bytes of its standard output follow, and then those of its standard error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputPart {
    pub run: u64,
    pub sizes: [u64; 2],
}

/// Returns a message with its length.
pub fn encode(message: &impl Serialize) -> Vec<u8> {
    let body = serde_json::to_vec(message).unwrap_or_default();
    [&u32::try_from(body.len()).unwrap_or(u32::MAX).to_be_bytes()[..], &body].concat()
}

pub(crate) fn write(to: &mut impl Write, message: &impl Serialize) -> io::Result<()> {
    to.write_all(&encode(message))
}

pub(crate) fn read<T: DeserializeOwned>(from: &mut impl Read) -> io::Result<T> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let mut body = Vec::new();
    from.take(u32::from_be_bytes(length).min(MAX_MESSAGE).into()).read_to_end(&mut body)?;
    Ok(serde_json::from_slice(&body)?)
}

/// Returns a new id for a run or a checkpoint.
pub fn new_id() -> u64 {
    rand::random::<u64>() >> 11
}
