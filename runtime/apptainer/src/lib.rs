//! The driver for machines without a container engine, such as the nodes of a cluster: it runs the slots of jobs with Apptainer.
//!
//! It needs no root, only user namespaces. A slot's container sees its image, its own folders and its mounts, but nothing else
//! of the machine's files. Its worker is its first process, and ends when this node does.
//!
//! | file | contents |
//! |---|---|
//! | `backend.rs` | the calls of the daemon |
//! | `slot.rs`, `slot_folder.rs` | the life of a slot; its files |
//! | `launch.rs`, `mounts.rs` | the command that starts its container; its volumes |
//! | `entering.rs`, `terminal.rs` | commands and connections in that container; the terminal of a command |
//! | `images.rs` | images, as folders |
//! | `program.rs` | finds Apptainer, and tries it |
//! | `tree.rs` | measures and removes folders that tasks have written |

mod backend;
mod entering;
mod images;
mod launch;
mod mounts;
mod program;
mod slot;
mod slot_folder;
mod terminal;
mod tree;

use std::{
    fs,
    io::{self, Seek as _},
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    sync::Arc,
};

use driver::{
    Event,
    library::Library,
    lifecycle::{Registry, Reports},
    logs::Clock,
};
use rear_proto::gpu::Device;
use tokio::sync::mpsc;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use self::{images::Images, slot::Slot};
pub use self::{
    program::{Program, Unusable},
    tree::remove as remove_tree,
};

/// The driver.
pub struct Apptainer {
    machine: Arc<Machine>,
    slots: Arc<Registry<Slot>>,
    reports: Reports,
    tasks: TaskTracker,
}

/// What all slots share.
struct Machine {
    program: Program,
    /// The folder with a folder for each slot.
    slots: PathBuf,
    own_files: OwnFiles,
    images: Images,
    library: Arc<dyn Library>,
    clock: Clock,
}

/// A copy of this program and its libraries, which runs in any image.
struct OwnFiles {
    folder: PathBuf,
    /// The file name of the dynamic loader.
    loader: Option<String>,
}

impl Apptainer {
    /// Creates the driver, which keeps all its files in `folder`.
    ///
    /// # Errors
    /// If it can't write there.
    pub fn new(
        program: Program,
        folder: &Path,
        library: Arc<dyn Library>,
        clock: Clock,
        events: mpsc::Sender<Event>,
    ) -> io::Result<Self> {
        let slots = folder.join("slots");
        // Other users of the machine must not reach the workers' sockets.
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&slots)?;
        let own_files = OwnFiles::copy_to(folder.join("program"))?;
        let images = Images::open(folder.join("images"))?;
        Ok(Self {
            machine: Arc::new(Machine { program, slots, own_files, images, library, clock }),
            slots: Arc::default(),
            reports: Reports { events, closing: CancellationToken::new() },
            tasks: TaskTracker::new(),
        })
    }
}

impl OwnFiles {
    fn copy_to(folder: PathBuf) -> io::Result<Self> {
        tree::remove(&folder)?;
        fs::create_dir_all(&folder)?;
        let mut loader = None;
        for (name, mut file) in driver::program::files()? {
            let mut copy = fs::File::options().write(true).create_new(true).mode(0o755).open(folder.join(&name))?;
            file.rewind()?;
            io::copy(&mut file, &mut copy)?;
            if driver::program::is_loader(&name) {
                loader = Some(name);
            }
        }
        Ok(Self { folder, loader })
    }

    /// Returns the command that runs this program in a container.
    fn command(&self, arguments: [&str; 2]) -> Vec<String> {
        driver::program::command(self.loader.as_deref(), &arguments.map(str::to_owned))
    }
}

/// Returns the GPUs that this process may use. In a Slurm job, those are only the ones that Slurm has granted.
pub async fn find_gpus() -> Vec<Device> {
    let visible = std::env::var("CUDA_VISIBLE_DEVICES").ok();
    if visible.is_none() && std::env::var_os("SLURM_JOB_ID").is_some() {
        return Vec::new();
    }
    gpus::Sources::with_cdi(Vec::new()).cards(visible.as_deref()).await
}
