//! Serves the streams that other nodes open in networks.

use driver::Stream;
use futures::{FutureExt as _, future::BoxFuture};
use kernel::NodeId;
use network::networks::{
    Call, Hop, Replica, Reply,
    wire::{MAX_RESPONSE, Response},
};
use orchestrator::{intent::Protocol, services::Backend};
use rear_proto::Refusal;
use tokio::{io::AsyncWriteExt as _, time::timeout};

use super::{Networks, failure_of, slots::ForwardingPermit};
use crate::tunnel::{
    carry::carry,
    failure::Failure,
    joint_end,
    limits::TRANSFER_TIMEOUT,
    messages::write,
    secure::{self, Keys},
};

impl Networks {
    /// Serves a stream after its header; the transport has authenticated `peer`. Closes that of a stranger unread.
    pub(in crate::tunnel) fn serve(
        self,
        peer: NodeId,
        mut stream: Box<dyn Stream>,
    ) -> BoxFuture<'static, Result<(), Failure>> {
        Box::pin(async move {
            let asking = self.state.agent.read(move |managers, now| managers.federation.network_caller(now, &peer));
            let asking = asking.map(|caller| caller.ok().flatten());
            let reading = self.state.gate.read_request(peer, self.state.agent.changes(), asking, &mut stream);
            let request = timeout(self.tunnels.0.timeouts.opening, reading).await??;
            let mut replies = self.call(Call::Peer(peer, request));
            let carrying = loop {
                match replies.next().await {
                    Reply::Response(response) => return finish(&mut stream, response).await,
                    Reply::Dial(hop) => match self.open_next_hop(peer, &hop).await {
                        Ok((outbound, permit)) => break forward(stream, outbound, permit).boxed(),
                        Err(refusal) => self.report(hop, Response::Refused(refusal)).await,
                    },
                    Reply::Deliver { replica: Replica { on, workload }, port, secret, client } => {
                        let keys = Keys { secret: secret.into(), remote: client };
                        break self.deliver(stream, keys, Backend { on, workload, port }).boxed();
                    }
                    Reply::Accept { guest, link } => break self.accept_link(peer, stream, guest, link).boxed(),
                    Reply::Paths(_) => return Err(Failure::Unexpected),
                }
            };
            tokio::select! {
                biased;
                revocation = replies.next() => Err(failure_of(revocation)),
                carried = carrying => carried,
            }
        })
    }

    async fn open_next_hop(&self, peer: NodeId, hop: &Hop) -> Result<(Box<dyn Stream>, ForwardingPermit), Refusal> {
        let permit = self.state.forwarded.acquire(peer, hop.to).ok_or(Failure::Busy)?;
        Ok((self.send(hop).await?.1, permit))
    }

    /// Connects a stream to a replica, until both directions have ended.
    async fn deliver(&self, mut stream: Box<dyn Stream>, keys: Keys, backend: Backend) -> Result<(), Failure> {
        let mut replica = match self.tunnels.open_backend(Protocol::Tcp, &backend).await {
            Ok(replica) => replica,
            Err(refusal) => return finish(&mut stream, Response::Refused(refusal)).await,
        };
        respond(&mut stream, Response::Done).await?;
        let proving = async {
            secure::read_header(&mut stream).await?;
            secure::respond(stream, &keys).await
        };
        let stream = timeout(self.tunnels.0.timeouts.proof, proving).await??;
        Ok(carry(stream, &mut replica).await?)
    }
}

/// Forwards a connection unread, until both directions have ended.
async fn forward(
    mut inbound: Box<dyn Stream>,
    outbound: Box<dyn Stream>,
    _permit: ForwardingPermit,
) -> Result<(), Failure> {
    respond(&mut inbound, Response::Done).await?;
    let (mut inbound, mut outbound) = joint_end::join(inbound, outbound);
    Ok(proxying::forward(&mut inbound, &mut outbound).await?)
}

/// Sends a response at once.
pub(super) async fn respond(stream: &mut Box<dyn Stream>, response: Response) -> Result<(), Failure> {
    let sending = async {
        write(stream, &response, MAX_RESPONSE).await?;
        Ok::<_, Failure>(stream.flush().await?)
    };
    timeout(TRANSFER_TIMEOUT, sending).await?
}

/// Sends a response, and ends the stream.
async fn finish(stream: &mut Box<dyn Stream>, response: Response) -> Result<(), Failure> {
    respond(stream, response).await?;
    Ok(timeout(TRANSFER_TIMEOUT, stream.shutdown()).await??)
}
