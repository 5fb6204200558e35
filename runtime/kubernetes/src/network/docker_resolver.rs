//! Docker's name server address, which the configuration files of compose applications often name. A sidecar answers there.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use driver::dns::MAX_QUERY;
use driver::pod::{PodSpec, content};
use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::{
    Capabilities, Container, PodSpec as PodObjectSpec, ResourceRequirements, SecurityContext,
};
use kernel::Quantity;
use rear_proto::pod::{SeedSource, VolumeSource};
use tokio::net::UdpSocket;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Semaphore;

use crate::cluster::amount::quantity;
use crate::volumes::quota::amount;

const ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);
const PORT: u16 = 53;
/// The command with which this program calls [`forward_names`].
const COMMAND: &str = "forward-names";
/// What the sidecar takes from a container, since the contract has nothing more.
const LIMITS: [(&str, Quantity); 2] = [("cpu", Quantity::millis(20)), ("memory", Quantity::bytes(32 << 20))];
/// Longer than the name server waits for a pod that is starting.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// Questions that wait for their answers. Further ones are dropped.
const MAX_WAITING: usize = 64;

/// Adds the sidecar if a file of the pod names the address, and a container can spare the resources.
pub(crate) fn add(pod: &mut PodObjectSpec, spec: &PodSpec, image: &str, name_server: &str) {
    let limit =
        |container: &Container, name: &str| Some(quantity(container.resources.as_ref()?.limits.as_ref()?.get(name)?));
    let can_spare =
        |container: &&mut Container| LIMITS.iter().all(|(name, part)| limit(container, name) >= part.checked_mul(4));
    let Some(donor) = pod.containers.iter_mut().find(can_spare).filter(|_| is_named(spec)) else { return };
    let own = donor.resources.get_or_insert_default();
    for amounts in own.limits.iter_mut().chain(&mut own.requests) {
        for (name, part) in LIMITS {
            amounts.entry(name.to_owned()).and_modify(|all| *all = amount(quantity(all).saturating_sub(part)));
        }
    }
    let limits = Some(LIMITS.map(|(name, part)| (name.to_owned(), amount(part))).into());
    let add = Some(vec!["NET_BIND_SERVICE".to_owned()]);
    let drop = Some(vec!["ALL".to_owned()]);
    // It comes last, because the other init containers may use all resources of the pod.
    pod.init_containers.get_or_insert_default().push(Container {
        name: "tombolo-names".to_owned(),
        image: Some(image.to_owned()),
        args: Some(vec![COMMAND.to_owned(), name_server.to_owned()]),
        restart_policy: Some("Always".to_owned()),
        resources: Some(ResourceRequirements { requests: Option::clone(&limits), limits, claims: None }),
        security_context: Some(SecurityContext {
            allow_privilege_escalation: Some(false),
            capabilities: Some(Capabilities { add, drop }),
            // Other users lose the capability.
            run_as_user: Some(0),
            ..SecurityContext::default()
        }),
        ..Container::default()
    });
}

fn is_named(spec: &PodSpec) -> bool {
    let mounted = spec
        .pod
        .volumes
        .iter()
        .filter_map(|volume| if let VolumeSource::Files { files } = &volume.source { Some(files) } else { None });
    let seeded = spec
        .pod
        .seeds
        .iter()
        .filter_map(|seed| if let SeedSource::Files(files) = &seed.from { Some(files) } else { None });
    let address = ADDRESS.to_string();
    let names_it = |bytes: Vec<u8>| bytes.windows(address.len()).any(|part| part == address.as_bytes());
    // The translation of a compose file sets this for such a pod.
    spec.pod.open_unready
        && mounted.chain(seeded).flatten().any(|file| content(spec, &file.content).is_ok_and(names_it))
}

/// The program in the sidecar: passes questions on to the pod's name server, until it is asked to stop.
///
/// # Errors
/// If the port is in use.
pub fn forward_names(server: IpAddr) -> BoxFuture<'static, io::Result<()>> {
    Box::pin(async move {
        let socket = UdpSocket::bind((ADDRESS, PORT)).await?;
        let mut stop = signal(SignalKind::terminate())?;
        tokio::select! {
            () = forward(Arc::new(socket), SocketAddr::new(server, PORT)) => {}
            _ = stop.recv() => {}
        }
        Ok(())
    })
}

async fn forward(socket: Arc<UdpSocket>, server: SocketAddr) {
    let waiting = Arc::new(Semaphore::new(MAX_WAITING));
    loop {
        let mut message = vec![0; MAX_QUERY];
        // An error is that of an earlier answer.
        let Ok((length, client)) = socket.recv_from(&mut message).await else { continue };
        let Ok(place) = Arc::clone(&waiting).try_acquire_owned() else { continue };
        let socket = Arc::clone(&socket);
        driver::tasks::spawn(tokio::time::timeout(ANSWER_TIMEOUT, async move {
            let _place = place;
            let asking = UdpSocket::bind(if server.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).await?;
            asking.connect(server).await?;
            asking.send(&message[..length]).await?;
            let length = asking.recv(&mut message).await?;
            socket.send_to(&message[..length], client).await
        }));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[tokio::test]
    async fn each_client_gets_the_answer_to_its_own_question() {
        let bind = async || UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let server = bind().await;
        let sidecar = bind().await;
        let clients = [bind().await, bind().await];
        let address = sidecar.local_addr().unwrap();
        let mut byte = [0];
        let mut questions = Vec::new();
        tokio::spawn(forward(Arc::new(sidecar), server.local_addr().unwrap()));
        for (number, client) in (0..).zip(&clients) {
            client.send_to(&[number], address).await.unwrap();
            questions.push((server.recv_from(&mut byte).await.unwrap().1, byte));
        }
        for (from, question) in questions.into_iter().rev() {
            server.send_to(&question, from).await.unwrap();
        }
        for (number, client) in (0..).zip(&clients) {
            client.recv(&mut byte).await.unwrap();
            assert_eq!(byte, [number]);
        }
    }
}
