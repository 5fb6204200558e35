//! The routes of the daemon's API that clients use, with the types that they return and take.

mod path;

use std::{collections::BTreeMap, fmt::Display};

use daemon_schema::*;

pub use self::path::{ApiPath, Route};

/// Defines a function for each route, whose arguments fill the braces in its path.
macro_rules! routes {
    ($($name:ident($($argument:ident),*) -> $route:ty = $pattern:literal;)*) => { $(
        #[doc = concat!("Returns the route `", $pattern, "`.")]
        pub fn $name($($argument: impl Display),*) -> $route {
            Route::new($pattern, vec![$($argument.to_string()),*])
        }
    )* };
}

routes! {
    // This node.
    health() -> Route = "/healthz";
    metrics() -> Route = "/metrics";
    status() -> Route<Vec<Status>> = "/v1/status";
    peers() -> Route<Vec<Peer>> = "/v1/peers";
    lab() -> Route<Lab> = "/v1/lab";
    ps() -> Route<Vec<RunningWorkload>> = "/v1/ps";
    hosted_data() -> Route<Vec<StoredWorkload>> = "/v1/hosted/data";
    usage() -> Route = "/v1/usage";
    receipts() -> Route = "/v1/receipts";
    virtual_nodes() -> Route<Vec<VirtualNode>> = "/v1/virtual-nodes";
    reachability() -> Route<Vec<Reachability>> = "/v1/reachability";
    log() -> Route = "/v1/log";
    daemon() -> Route<DaemonProcess> = "/v1/daemon";
    stop_daemon() -> Route = "/v1/daemon/stop";
    restart_daemon() -> Route = "/v1/daemon/restart";
    drain() -> Route<(), DrainBody> = "/v1/drain";
    archives() -> Route<(), ArchiveBody> = "/v1/archives";
    tokens() -> Route<Vec<Token>, TokenBody> = "/v1/tokens";
    token(name) -> Route = "/v1/tokens/{NAME}";
    users() -> Route<Vec<User>> = "/v1/users";
    user_limit(name) -> Route<(), AmountsBody> = "/v1/users/{NAME}/limit";
    sessions() -> Route<(), SessionBody> = "/v1/sessions";

    // Workloads.
    applications() -> Route<(), ApplicationBody> = "/v1/applications";
    intents() -> Route<Vec<Intent>, SubmitBody> = "/v1/intents";
    intent(id) -> Route<Intent, SubmitBody> = "/v1/intents/{ID}";
    intent_data(id) -> Route = "/v1/intents/{ID}/data";
    restore(id) -> Route = "/v1/intents/{ID}/restore";
    explain(id) -> Route = "/v1/intents/{ID}/explain";
    intent_events(id) -> Route<Vec<IntentEvent>> = "/v1/intents/{ID}/events";
    intent_usage(id) -> Route<Usage> = "/v1/intents/{ID}/usage";
    intent_gpus(id) -> Route<Vec<ReplicaGpu>> = "/v1/intents/{ID}/gpus";
    logs(id) -> Route<Logs> = "/v1/intents/{ID}/logs";
    exec(id) -> Route = "/v1/intents/{ID}/exec";
    files(id) -> Route = "/v1/intents/{ID}/files";
    restart(id) -> Route = "/v1/intents/{ID}/restart";
    services(id) -> Route<IntentServices> = "/v1/intents/{ID}/services";
    stop_services(id) -> Route<(), ServiceNames> = "/v1/intents/{ID}/services/stop";
    start_services(id) -> Route<(), ServiceNames> = "/v1/intents/{ID}/services/start";
    open_port(id) -> Route<(), PortBody> = "/v1/intents/{ID}/ports/open";
    close_port(id) -> Route<(), PortBody> = "/v1/intents/{ID}/ports/close";
    move_intent(id) -> Route<(), MoveBody> = "/v1/intents/{ID}/move";
    scale(id) -> Route<ScaleBody, ScaleBody> = "/v1/intents/{ID}/scale";
    modules() -> Route = "/v1/modules";
    bundles() -> Route = "/v1/bundles";
    local_images() -> Route<(), LocalImagesBody> = "/v1/local-images";
    architectures() -> Route<(), SubmitBody> = "/v1/architectures";

    // Jobs.
    inputs() -> Route<(), InputBody> = "/v1/inputs";
    results(id) -> Route<Results> = "/v1/intents/{ID}/results";
    result_archive(id, digest) -> Route = "/v1/intents/{ID}/results/{DIGEST}";
    task_output(id) -> Route<TaskOutput> = "/v1/intents/{ID}/output";
    scattered(id) -> Route<ScatteredInput> = "/v1/intents/{ID}/scattered";
    stored_results(id) -> Route<StoredResults> = "/v1/intents/{ID}/stored";
    checkpoint(id, task) -> Route = "/v1/intents/{ID}/checkpoints/{TASK}";
    results_fetched(id) -> Route<(), FetchedBody> = "/v1/intents/{ID}/fetched";
    record(id) -> Route<JobRecord, RecordBody> = "/v1/intents/{ID}/record";
    stored_record(name) -> Route<JobRecord> = "/v1/records/{NAME}";
    shell_options(id) -> Route<ShellOptions> = "/v1/intents/{ID}/shell";
    stop_job(id) -> Route = "/v1/intents/{ID}/stop";
    retry_job(id) -> Route<(), RetryBody> = "/v1/intents/{ID}/retry";

    // Volumes.
    volumes() -> Route<Vec<Volume>> = "/v1/volumes";
    hosted_volumes() -> Route<Vec<HostedVolume>> = "/v1/hosted/volumes";
    volume(volume) -> Route = "/v1/volumes/{VOLUME}";
    volume_size(volume) -> Route<(), ResizeBody> = "/v1/volumes/{VOLUME}/size";
    volume_fetched(volume) -> Route = "/v1/volumes/{VOLUME}/fetched";
    volume_stream(volume) -> Route = "/v1/volumes/{VOLUME}/stream";
    backups() -> Route<Vec<ApplicationBackups>> = "/v1/backups";
    backups_of(app) -> Route<ApplicationBackups, BackupBody> = "/v1/backups/{APP}";
    backup_schedule(app) -> Route = "/v1/backups/{APP}/schedule";
    backup(app, backup) -> Route<(), SubmitBody> = "/v1/backups/{APP}/{BACKUP}";

    // The market.
    machines() -> Route<Vec<Machine>> = "/v1/machines";
    flavours() -> Route<Vec<Flavour>, OfferBody> = "/v1/flavours";
    flavour(id) -> Route = "/v1/flavours/{ID}";
    candidates() -> Route<Vec<Candidate>> = "/v1/candidates";
    discover() -> Route<(), DiscoverBody> = "/v1/discover";
    reservations() -> Route<Vec<Reservation>, ReserveBody> = "/v1/reservations";
    purchase(reservation) -> Route = "/v1/reservations/{RESERVATION}/purchase";
    contracts() -> Route<Vec<Contract>> = "/v1/contracts";
    renew(contract) -> Route = "/v1/contracts/{CONTRACT}/renew";
    release() -> Route<(), ReleaseBody> = "/v1/release";
    allocations() -> Route<Vec<Allocation>> = "/v1/allocations";
    routers() -> Route<Vec<Router>> = "/v1/routers";
    ratings() -> Route<Vec<Rating>> = "/v1/ratings";

    // The domain and its partners.
    members() -> Route<Vec<Member>> = "/v1/domain/members";
    member(node) -> Route = "/v1/domain/members/{NODE}";
    names() -> Route<BTreeMap<String, String>> = "/v1/domain/names";
    invite_node() -> Route<(), InviteBody> = "/v1/domain/invite";
    revoke() -> Route<(), RevokeBody> = "/v1/domain/revoke";
    rejoin() -> Route<(), RejoinBody> = "/v1/domain/rejoin";
    partners() -> Route<Vec<Partner>, PlanBody> = "/v1/partners";
    partner(name) -> Route = "/v1/partners/{NAME}";
    invite_partner() -> Route<(), PartnerInviteBody> = "/v1/partners/invite";
    accept_partner() -> Route<(), AcceptBody> = "/v1/partners/accept";
    request_partner() -> Route<(), RequestBody> = "/v1/partners/request";
    partner_requests() -> Route<Vec<PartnershipRequest>> = "/v1/partners/requests";
    approve_partner(domain) -> Route<(), ApproveBody> = "/v1/partners/requests/{DOMAIN}/approve";
    reject_partner(domain) -> Route = "/v1/partners/requests/{DOMAIN}/reject";
    known_domains() -> Route<Vec<IntroducedDomain>> = "/v1/partners/known";
    ping_partner(name) -> Route = "/v1/partners/{NAME}/ping";
    register_partner(name) -> Route = "/v1/partners/{NAME}/register";
    deregister_partner(name) -> Route = "/v1/partners/{NAME}/deregister";
    suspend_partner(name) -> Route = "/v1/partners/{NAME}/suspend";
    resume_partner(name) -> Route = "/v1/partners/{NAME}/resume";
    partner_secret(name) -> Route<(), SecretBody> = "/v1/partners/{NAME}/secret";
    partner_certificate(name) -> Route<(), CertificateBody> = "/v1/partners/{NAME}/certificate";
    leave_plan(name) -> Route = "/v1/partners/{NAME}/leave-plan";
    consequences() -> Route<Consequences> = "/v1/labs/consequences";
    federator() -> Route<(), FederatorBody> = "/v1/federator";
    federator_secret() -> Route = "/v1/federator/secret";
    zones() -> Route<Vec<Zone>, ZoneBody> = "/v1/zones";
    zone(zone) -> Route = "/v1/zones/{ZONE}";
    take_over(node) -> Route = "/v1/zones/take-over/{NODE}";
    share_zones() -> Route<(), ShareBody> = "/v1/zones/share";
    unshare_zones() -> Route<(), PartnerBody> = "/v1/zones/unshare";
    share_zone(zone) -> Route<(), ShareBody> = "/v1/zones/{ZONE}/share";
    unshare_zone(zone) -> Route<(), PartnerBody> = "/v1/zones/{ZONE}/unshare";
    zone_federation(zone, name) -> Route<(), FederationShareBody> = "/v1/zones/{ZONE}/federations/{NAME}";
    register_zone(zone) -> Route<(), PartnerBody> = "/v1/zones/{ZONE}/register";
    deregister_zone(zone) -> Route<(), PartnerBody> = "/v1/zones/{ZONE}/deregister";
    subscriptions() -> Route<Vec<Subscription>, SubscribeBody> = "/v1/subscriptions";
    subscription(id) -> Route = "/v1/subscriptions/{ID}";
    run_subscription(id) -> Route = "/v1/subscriptions/{ID}/run";
    federations() -> Route<Vec<Federation>, CreateFederationBody> = "/v1/federations";
    federation(name) -> Route = "/v1/federations/{NAME}";
    proposals(name) -> Route<(), ProposeBody> = "/v1/federations/{NAME}/proposals";
    vote(proposal) -> Route<(), VoteBody> = "/v1/proposals/{PROPOSAL}/vote";

    // Lending.
    loans() -> Route<Vec<LoanStatus>, LoanBody> = "/v1/loans";
    loan_limit() -> Route<LoanLimit> = "/v1/loans/limit";
    loan_terms() -> Route<(), LendingTermsBody> = "/v1/loans/terms";
    pause_loans() -> Route<(), PauseBody> = "/v1/loans/pause";
    resume_loans() -> Route = "/v1/loans/resume";
    end_loan() -> Route<(), EndLoanBody> = "/v1/loans/end";
    accept_loan() -> Route<(), BorrowBody> = "/v1/loans/accept";
    reply_to_loan() -> Route<(), BorrowBody> = "/v1/loans/reply";
    evictions() -> Route<Vec<Eviction>, EvictBody> = "/v1/evictions";
    eviction(name) -> Route = "/v1/evictions/{NAME}";
    pools() -> Route<Vec<Pool>, PoolBody> = "/v1/pools";
    pool_invitations(pool) -> Route<(), PoolInvitationBody> = "/v1/pools/{--pool}/invitations";
    pool_invitation(pool, to) -> Route = "/v1/pools/{--pool}/invitations/{--to}";

    // The library.
    library() -> Route<Vec<Revision>> = "/v1/library";
    library_login() -> Route = "/v1/library/login";
    blobs() -> Route = "/v1/library/blobs";
    blob(digest) -> Route = "/v1/library/blobs/{DIGEST}";
    uploads() -> Route<(), UploadBody> = "/v1/library/uploads";
    upload(digest) -> Route = "/v1/library/uploads/{DIGEST}";
    library_room() -> Route<(), RoomBody> = "/v1/library/room";
    check_revision() -> Route<(), CheckRevisionBody> = "/v1/library/check";
    publish_revision() -> Route<(), PublishBody> = "/v1/library/revisions";
    import_image() -> Route<(), ImportBody> = "/v1/library/images";
    revision_parts() -> Route<(), RevisionBody> = "/v1/library/parts";
    fetch_revision() -> Route<(), RevisionBody> = "/v1/library/fetch";
    release_revision() -> Route<(), RevisionBody> = "/v1/library/release";
    withdraw_revision() -> Route<(), RevisionBody> = "/v1/library/withdraw";
    remove_revision() -> Route<(), RevisionBody> = "/v1/library/remove";
    share_item() -> Route<(), ShareItemBody> = "/v1/library/share";
    unshare_item() -> Route<(), ShareItemBody> = "/v1/library/unshare";
    folders() -> Route<Vec<KeptFolder>, FolderBody> = "/v1/library/folders";
    delete_folders() -> Route<(), DeleteFoldersBody> = "/v1/library/folders/delete";
    library_subscriptions() -> Route<Vec<LibrarySubscription>, FollowLibraryBody> = "/v1/library/subscriptions";
    library_subscription(id) -> Route = "/v1/library/subscriptions/{ID}";
    run_library_subscription(id) -> Route = "/v1/library/subscriptions/{ID}/run";
}
