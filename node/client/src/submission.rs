//! The one way from a request to a submitted workload.
//!
//! ```text
//! Job ───────┐
//! Rerun ─────┼─► Draft ── Submission::plan ──► Plan ── upload ──► Uploaded ── submit ──► Submitted
//! Document ──┘            only reads             └─ preview
//! ```
//!
//! | file | purpose |
//! |---|---|
//! | `job.rs`, `rerun.rs`, `document.rs` | the three kinds of request, and the draft of each |
//! | `draft.rs`, `options.rs` | an intent with the local files that it names; what all requests may choose |
//! | `plan.rs` | lists those files, checks the intent, and previews it |
//! | `execution.rs` | chooses the node, installs packages, uploads the files and submits the intent |
//! | `comparison.rs` | compares a repeated job with its record |

mod comparison;
mod document;
mod draft;
mod execution;
mod job;
mod options;
mod plan;
mod rerun;

pub use self::{
    document::Document,
    execution::{Submitted, Uploaded},
    job::{Gpus, Job, PackageChoice, Shell},
    options::SubmitOptions,
    plan::{Plan, Preview},
    rerun::Rerun,
};
use crate::{Client, Reporter};

/// A workload to submit.
pub struct Submission {
    pub request: Request,
    pub options: SubmitOptions,
}

/// The description of a workload.
pub enum Request {
    Job(Box<Job>),
    Rerun(Box<Rerun>),
    Document(Box<Document>),
}

impl Submission {
    /// Resolves the request. This installs, builds and uploads nothing.
    ///
    /// Without a `node`, a job's default name has the number 1, and the jobs that it waits for aren't looked up. Such a plan is
    /// only good for a [preview](Plan::preview).
    pub async fn plan(self, node: Option<&Client>, user: &dyn Reporter) -> anyhow::Result<Plan> {
        let draft = match self.request {
            Request::Job(job) => Box::pin(job.draft(node)).await?,
            Request::Rerun(rerun) => Box::pin(rerun.draft(node, user)).await?,
            Request::Document(document) => document.draft()?,
        };
        Box::pin(Plan::new(draft, self.options, user)).await
    }
}
