//! The usual programs of a server, which a shell gets as packages, because small images lack them.

use std::fs;

use anyhow::Context as _;
use orchestrator::intent::Intent;
use rear_proto::pod::{Value, Variable};

use crate::{Client, packages::Packages, packing};

/// Their path in the container. `ssh-server.sh` has it too.
const FOLDER: &str = "/opt/shell";
const PACKAGES: &str =
    "channels: [conda-forge, nodefaults]\ndependencies: [git, less, nano, openssh, procps-ng, rsync]\n";
const NAMES: &str = "Git, less, top, nano, OpenSSH and rsync";
/// Git would start `vi`, which small images lack.
const EDITOR: (&str, &str) = ("EDITOR", "nano");
/// The default images have no locale, without which an editor garbles text.
const LOCALE: (&str, &str) = ("LANG", "C.UTF-8");

/// Adds the tools to a shell that has its own packages already, or says that it has to do without them.
pub(crate) async fn bring(client: &Client, shell: &mut Intent, is_image_default: bool) {
    if let Err(error) = mount(client, shell).await {
        return client
            .job_note(&shell.name, &format!("starting without {NAMES}, unless the image has them: {error:#}"));
    }
    let pods = shell.workloads.iter_mut().filter_map(|component| component.workload.make_pod());
    for container in pods.flat_map(|pod| &mut pod.containers) {
        for (name, text) in [EDITOR, ("PATH", "$(PATH)")].into_iter().chain(is_image_default.then_some(LOCALE)) {
            if container.env.iter().all(|own| own.name != name) {
                container.env.push(Variable { name: name.to_owned(), value: Value::Text(text.to_owned()) });
            }
        }
        // They come last, so that they hide no program of the image or the project.
        for variable in container.env.iter_mut().filter(|variable| variable.name == "PATH") {
            if let Value::Text(folders) = &mut variable.value {
                *folders = format!("{folders}:{FOLDER}/bin");
            }
        }
    }
}

async fn mount(client: &Client, shell: &mut Intent) -> anyhow::Result<()> {
    let folder = packing::cache_folder().context("cannot find your cache folder: set HOME")?;
    let file = folder.join("shell-tools.yml");
    if !fs::read_to_string(&file).is_ok_and(|text| text == PACKAGES) {
        let written = fs::create_dir_all(&folder).and_then(|()| fs::write(&file, PACKAGES));
        written.with_context(|| format!("cannot write {}", file.display()))?;
    }
    let installing =
        |_: &str| client.job_note(&shell.name, &format!("installing {NAMES}; pass --no-tools to do without them"));
    Packages::built_in(&file, FOLDER)?.prepare(client, shell, installing).await?.add_to(shell)
}
