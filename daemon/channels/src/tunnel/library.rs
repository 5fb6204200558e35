//! Requests of providers to the library of their borrower, for the images and files of its workloads.

use daemon_host::compressed::{Compressed, Effort};
use daemon_library::{Borrowers, Reader};
use driver::Stream;
use kernel::ContractId;
use rear_proto::{Code, Refusal};

use super::{
    TunnelState, Tunnels, dial, direct,
    failure::Failure,
    messages::{self, Purpose, Verdict},
    metered::MeteredStream,
    router::Router,
    secure::Secure,
};

#[async_trait::async_trait]
impl Borrowers for Tunnels {
    async fn open_library(&self, contract: ContractId, workload: &str) -> Result<Box<dyn Stream>, Refusal> {
        let router = self.0.routers.of(&contract).ok_or(Failure::NoRouter)?;
        let purpose = Purpose::Library { workload: workload.to_owned() };
        let stream = dial::accepted(&self.0, &router, purpose, None).await?;
        Ok(Box::new(Compressed::new(stream, Effort::QUICK)))
    }
}

/// Serves the requests of a provider until it closes the stream.
pub(super) async fn serve(
    state: &TunnelState,
    router: &Router,
    mut stream: Secure<MeteredStream>,
    workload: String,
) -> Result<(), Failure> {
    let Some(library) = state.library.get() else {
        let refusal = Refusal::new(Code::NotFound, "the borrower has no library");
        return messages::close(&mut stream, Verdict::Refused(refusal), state.environment.run_number()).await;
    };
    direct::accept(state, &mut stream).await?;
    library.serve(Reader::Provider { contract: router.contract, workload }, stream).await;
    Ok(())
}
