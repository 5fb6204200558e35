//! The hidden commands that the daemon starts in the pods of a cluster.

use std::{
    net::{IpAddr, SocketAddr},
    path::PathBuf,
};

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum PodCommand {
    /// Connect a cluster's pods with a daemon elsewhere
    #[command(name = "serve-relay", hide = true)]
    ServeRelay,
    /// Copy this program to a volume
    #[command(name = "install-program", hide = true)]
    InstallProgram,
    /// Report the ids of a user of this container's image
    #[command(name = "find-user", hide = true)]
    FindUser {
        /// USER or USER:GROUP
        name: String,
    },
    /// Answer at the address of Docker's name server
    #[command(name = "forward-names", hide = true)]
    ForwardNames {
        /// The pod's own name server
        server: IpAddr,
    },
    /// Receive the files of a library
    #[command(name = "receive-files", hide = true)]
    ReceiveFiles {
        /// The folder for them
        folder: PathBuf,
    },
    /// Connect the machines of a cluster with the images of libraries
    #[command(name = "serve-images", hide = true)]
    ServeImages {
        /// The address of the daemon
        target: SocketAddr,
    },
    /// Tell each client whether this program can connect to an address
    #[command(name = "serve-network-test", hide = true)]
    ServeNetworkTest {
        /// The address
        target: SocketAddr,
    },
}

pub(crate) async fn run(command: PodCommand) -> anyhow::Result<()> {
    match command {
        PodCommand::ServeRelay => kubernetes::serve_relay().await?,
        PodCommand::InstallProgram => kubernetes::install_program()?,
        PodCommand::FindUser { name } => kubernetes::find_user(&name)?,
        PodCommand::ForwardNames { server } => kubernetes::forward_names(server).await?,
        PodCommand::ReceiveFiles { folder } => kubernetes::receive_files(std::io::stdin().lock(), &folder)?,
        PodCommand::ServeImages { target } => kubernetes::serve_images(target).await?,
        PodCommand::ServeNetworkTest { target } => kubernetes::serve_network_test(target).await?,
    }
    Ok(())
}
