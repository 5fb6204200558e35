//! The reasons why a GPU can't be offered, with their remedies.

use std::{fmt, path::PathBuf};

use rear_proto::gpu::Vendor;

/// A reason why GPUs of this machine can't be given to containers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Problem {
    /// The machine has a card of this vendor, and no CDI file for it.
    NoCdiFile(Vendor),
    /// A CDI file can't be read.
    UnreadableFile {
        /// The file.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// An image could run code on this machine through the hooks in this CDI file.
    UnsafeHooks(PathBuf),
    /// This version of Podman starts containers without the devices that its API was asked for.
    OldPodman(String),
    /// This version of Docker has no CDI, or it is switched off.
    DockerWithoutCdi(String),
    /// The engine doesn't list a device that a CDI file names.
    UnknownToEngine(String),
}

impl Problem {
    /// Returns the way to solve it.
    pub const fn remedy(&self) -> &'static str {
        match self {
            Self::NoCdiFile(Vendor::Nvidia) => {
                "install NVIDIA's driver and Container Toolkit, and run `sudo nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml`"
            }
            Self::NoCdiFile(Vendor::Amd) => {
                "install AMD's Container Toolkit, and run `sudo amd-ctk cdi generate --output=/etc/cdi/amd.json`"
            }
            Self::NoCdiFile(Vendor::Intel) => {
                "install Intel's CDI generator, and run `sudo intel-cdi-specs-generator gpu`"
            }
            Self::UnreadableFile { .. } => {
                "make the file readable by this user, or generate it again with the GPU vendor's tool"
            }
            Self::UnsafeHooks(_) => {
                "update NVIDIA's Container Toolkit to 1.17.8 or later, and replace the file with `sudo nvidia-ctk cdi \
                 generate --output=FILE`; in another vendor's file, give each createContainer hook an `env`"
            }
            Self::OldPodman(_) => "update Podman to 5.4 or later, or use Docker 28.2 or later",
            Self::DockerWithoutCdi(_) => {
                "update Docker to 28.2 or later; with Docker 25.0 or later, you can instead add `{\"features\": \
                 {\"cdi\": true}}` to /etc/docker/daemon.json"
            }
            Self::UnknownToEngine(_) => {
                "`docker info` lists the devices that Docker has found, and any errors in their CDI files"
            }
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoCdiFile(vendor) => {
                write!(
                    f,
                    "this machine has an {} GPU, but no CDI file makes it available to containers",
                    vendor.title()
                )
            }
            Self::UnreadableFile { path, reason } => write!(f, "cannot read the CDI file {}: {reason}", path.display()),
            Self::UnsafeHooks(path) => write!(
                f,
                "other domains don't get the GPUs in {}, whose hooks let an image run code on this machine (CVE-2025-23266)",
                path.display()
            ),
            Self::OldPodman(version) => write!(f, "Podman {version} ignores requests for GPUs, so none is offered"),
            Self::DockerWithoutCdi(version) => {
                write!(f, "Docker {version} doesn't read CDI files, so no GPU is offered")
            }
            Self::UnknownToEngine(name) => write!(f, "the container engine doesn't know the device {name}"),
        }
    }
}
