//! A borrower's view into its pods: the state of their containers, and calls to them.
//!
//! For the states, one stream is open for each contract ([`Purpose::Pods`](super::messages::Purpose)): the borrower sends the
//! names of its pods, and the provider the state of each one with all later changes. Each call has a stream of its own.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use driver::Stream;
use futures::future::BoxFuture;
use kernel::{Backoff, ContractId, Span};
use rear_proto::{
    Code, Refusal,
    pod::{Bundle, PodAnswer, PodReport, PodRequest, Volume},
};
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader, copy_buf, split},
    sync::{OwnedSemaphorePermit, mpsc, watch},
    task::JoinSet,
    time::timeout,
};

use super::{
    TunnelState, Tunnels,
    carry::carry,
    dial, direct,
    failure::Failure,
    limits::TRANSFER_TIMEOUT,
    messages::{self, MAX_MESSAGE, Purpose, Verdict},
    metered::MeteredStream,
    router::Router,
    secure::{MAX_PLAIN, Secure},
};

/// Maximum length of a report: 16 containers with their last messages.
const MAX_REPORT: u32 = 256 << 10;
/// Maximum length of changed files: the largest bundle, and the names of the files.
const MAX_FILES: u32 = 9 << 20;
/// Time limit for changed files: their duration at 1 Mbit/s, and the call to the cluster.
const FILES_TIMEOUT: Duration = Duration::from_secs(90);
/// The most pods of one contract whose state a borrower can follow, as many as a machine usually runs.
const MAX_PODS: usize = 256;
/// First and longest pause before the provider looks again for a pod that doesn't run yet.
const BACKOFF: Backoff = Backoff { first: Span::millis(50), longest: Span::secs(2) };

/// The changed files of a pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct ChangedFiles {
    /// All volumes of the pod, as JSON.
    volumes: String,
    /// The encoded bundle with the contents.
    bundle: Option<serde_bytes::ByteBuf>,
}

/// The state of a pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct PodNews {
    workload: String,
    /// A [`PodReport`] as JSON.
    report: String,
}

impl Tunnels {
    /// Follows the containers of a contract's pods, until nobody receives the reports.
    ///
    /// # Errors
    /// When the stream has ended; the caller may try again.
    pub fn follow_pods(
        &self,
        contract: ContractId,
        mut names: watch::Receiver<BTreeSet<String>>,
        reports: mpsc::Sender<(String, PodReport)>,
    ) -> BoxFuture<'_, Result<(), Refusal>> {
        Box::pin(async move {
            let router = self.0.routers.of(&contract).ok_or(Failure::NoRouter)?;
            let following = async {
                let stream = dial::accepted(&self.0, &router, Purpose::Pods, None).await?;
                let (mut reader, mut writer) = split(stream);
                let asking = async {
                    let mut known = BTreeSet::new();
                    loop {
                        let new: Vec<_> = names.borrow_and_update().difference(&known).cloned().collect();
                        for name in new {
                            messages::write(&mut writer, &name, MAX_MESSAGE).await?;
                            known.insert(name);
                        }
                        writer.flush().await?;
                        if names.changed().await.is_err() {
                            return Ok::<(), Failure>(());
                        }
                    }
                };
                let reading = async {
                    loop {
                        let PodNews { workload, report } = messages::read(&mut reader, MAX_REPORT).await?;
                        match serde_json::from_str(&report) {
                            Ok(report) => {
                                if reports.send((workload, report)).await.is_err() {
                                    return Ok(());
                                }
                            }
                            Err(error) => {
                                tracing::debug!(%contract, workload, %error, "cannot read the state of a pod")
                            }
                        }
                    }
                };
                tokio::select! {
                    ended = asking => ended,
                    ended = reading => ended,
                }
            };
            tokio::select! {
                biased;
                () = router.stop.cancelled() => Err(Failure::NoRouter.into()),
                ended = following => Ok(ended?),
            }
        })
    }

    /// Replaces the contents of files in the volumes of a contract's pod.
    ///
    /// # Errors
    /// `Malformed` if only a new pod can have these files; otherwise, the caller may try again.
    pub async fn refresh_pod(
        &self,
        contract: ContractId,
        workload: &str,
        volumes: &[Volume],
        bundle: Option<Vec<u8>>,
    ) -> Result<(), Refusal> {
        let router = self.0.routers.of(&contract).ok_or(Failure::NoRouter)?;
        let purpose = Purpose::Refresh { workload: workload.to_owned() };
        let mut stream = dial::accepted(&self.0, &router, purpose, None).await?;
        let volumes = serde_json::to_string(volumes).unwrap_or_default();
        let files = ChangedFiles { volumes, bundle: bundle.map(serde_bytes::ByteBuf::from) };
        let sending = async {
            messages::write(&mut stream, &files, MAX_FILES).await?;
            stream.flush().await?;
            messages::verdict(&mut stream).await
        };
        timeout(FILES_TIMEOUT, sending).await.map_err(Failure::from)??;
        Ok(())
    }

    /// Carries out a call to a pod of a contract, and returns the answer and the stream of its data.
    ///
    /// # Errors
    /// When the provider refuses, or can't be reached.
    pub async fn call_pod(
        &self,
        contract: ContractId,
        workload: &str,
        call: &PodRequest,
    ) -> Result<(PodAnswer, Box<dyn Stream>), Refusal> {
        let router = self.0.routers.of(&contract).ok_or(Failure::NoRouter)?;
        let slot = Arc::clone(&router.connections).try_acquire_owned().map_err(|_| router.full())?;
        let call = serde_json::to_string(call).unwrap_or_default();
        let purpose = Purpose::Call { workload: workload.to_owned(), call };
        let mut stream = dial::accepted(&self.0, &router, purpose, Some(Arc::new(slot))).await?;
        let answer: String =
            timeout(TRANSFER_TIMEOUT, messages::read(&mut stream, MAX_MESSAGE)).await.map_err(Failure::from)??;
        let malformed = |error: serde_json::Error| {
            Refusal::new(Code::Malformed, format!("invalid response from the provider: {error}"))
        };
        Ok((serde_json::from_str(&answer).map_err(malformed)?, Box::new(stream)))
    }
}

/// Replaces the files of a borrower's pod.
pub(super) async fn refresh(
    state: &TunnelState,
    router: &Router,
    mut stream: Secure<MeteredStream>,
    workload: String,
) -> Result<(), Failure> {
    let refreshed = async {
        router.check_is_provider()?;
        let instance = state.environment.instance(router.contract, workload).await.map_err(Failure::Refused)?;
        // Each may take several MiB of memory.
        let _slot = router.module.for_size(MAX_FILES as u64).acquire().await;
        timeout(TRANSFER_TIMEOUT, messages::answer(&mut stream, Verdict::Go, state.environment.run_number())).await??;
        let ChangedFiles { volumes, bundle } = timeout(FILES_TIMEOUT, messages::read(&mut stream, MAX_FILES)).await??;
        let malformed = |error: serde_json::Error| Refusal::new(Code::Malformed, format!("the volumes: {error}"));
        let volumes = serde_json::from_str(&volumes).map_err(|error| Failure::Refused(malformed(error)))?;
        let bundle = bundle.map(|bytes| Bundle::decode(&bytes)).transpose().map_err(Failure::Refused)?;
        state.environment.refresh(&instance, volumes, bundle).await.map_err(Failure::Refused)
    };
    let verdict = refreshed.await.map_or_else(|failure: Failure| Verdict::Refused(failure.into()), |()| Verdict::Done);
    messages::close(&mut stream, verdict, state.environment.run_number()).await
}

/// Sends a borrower the states of the pods that it names.
pub(super) async fn report(
    state: &Arc<TunnelState>,
    router: &Router,
    mut stream: Secure<MeteredStream>,
) -> Result<(), Failure> {
    if let Err(failure) = router.check_is_provider() {
        return messages::close(&mut stream, Verdict::Refused(failure.into()), state.environment.run_number()).await;
    }
    timeout(TRANSFER_TIMEOUT, messages::answer(&mut stream, Verdict::Go, state.environment.run_number())).await??;
    let (mut reader, mut writer) = split(stream);
    let (news, mut queue) = mpsc::channel(MAX_PODS);
    let reading = async {
        let mut followers = JoinSet::new();
        loop {
            let workload: String = messages::read(&mut reader, MAX_MESSAGE).await?;
            while followers.try_join_next().is_some() {}
            if followers.len() >= MAX_PODS {
                return Err::<(), _>(Failure::Busy);
            }
            followers.spawn(follow(Arc::clone(state), router.contract, workload, news.clone()));
        }
    };
    let writing = async {
        while let Some(news) = queue.recv().await {
            let sending = async {
                messages::write(&mut writer, &news, MAX_REPORT).await?;
                Ok::<_, Failure>(writer.flush().await?)
            };
            timeout(TRANSFER_TIMEOUT, sending).await??;
        }
        Ok(())
    };
    tokio::select! {
        ended = reading => ended,
        ended = writing => ended,
    }
}

/// Reports the state of one pod for ever, also across its restarts.
async fn follow(state: Arc<TunnelState>, contract: ContractId, workload: String, news: mpsc::Sender<PodNews>) {
    let mut pauses = BACKOFF.pauses();
    loop {
        if let Ok(instance) = state.environment.instance(contract, workload.clone()).await
            && let Some(mut reports) = state.environment.containers(&instance)
        {
            pauses.reset();
            loop {
                let report = reports.borrow_and_update().clone();
                if !report.containers.is_empty() {
                    let report = serde_json::to_string(&report).unwrap_or_default();
                    if news.send(PodNews { workload: workload.clone(), report }).await.is_err() {
                        return;
                    }
                }
                if reports.changed().await.is_err() {
                    break;
                }
            }
        }
        tokio::time::sleep(pauses.after_failure()).await;
    }
}

/// Carries out a borrower's call to one of its pods.
pub(super) async fn call(
    state: &TunnelState,
    router: &Router,
    permit: OwnedSemaphorePermit,
    mut stream: Secure<MeteredStream>,
    workload: String,
    call: String,
) -> Result<(), Failure> {
    let called = async {
        router.check_is_provider()?;
        let slot = router.connections.try_acquire().map_err(|_| router.full())?;
        let unknown = |error| Refusal::new(Code::Malformed, format!("this provider doesn't support the call: {error}"));
        let call = serde_json::from_str::<PodRequest>(&call).map_err(|error| Failure::Refused(unknown(error)))?;
        let instance = if call.reads_files() {
            state.environment.instance_with_files(router.contract, workload).await
        } else {
            state.environment.instance(router.contract, workload).await
        };
        let called = state.environment.call(&instance.map_err(Failure::Refused)?, call).await;
        Ok::<_, Failure>((slot, called.map_err(Failure::Refused)?))
    };
    let (_slot, (answer, mut pod)) = match called.await {
        Ok(called) => called,
        Err(failure) => {
            return messages::close(&mut stream, Verdict::Refused(failure.into()), state.environment.run_number())
                .await;
        }
    };
    drop(permit);
    let is_upgraded = answer.status == 101;
    let answering = async {
        direct::accept(state, &mut stream).await?;
        messages::write(&mut stream, &serde_json::to_string(&answer).unwrap_or_default(), MAX_MESSAGE).await?;
        Ok::<_, Failure>(stream.flush().await?)
    };
    timeout(TRANSFER_TIMEOUT, answering).await??;
    if is_upgraded {
        carry(stream, &mut pod).await?;
        return Ok(());
    }
    let (mut reader, mut writer) = split(stream);
    let mut pod = BufReader::with_capacity(MAX_PLAIN, pod);
    tokio::select! {
        copied = copy_buf(&mut pod, &mut writer) => {
            copied?;
            Ok(timeout(TRANSFER_TIMEOUT, writer.shutdown()).await??)
        }
        // The borrower sends nothing, so this means that it has closed the stream.
        _ = reader.read_u8() => Ok(()),
    }
}
