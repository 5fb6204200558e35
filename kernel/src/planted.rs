//! Planted bugs: mistakes that a maintainer might make. Simulations must find each of them.
//!
//! A manager calls [`Bug::is_active`] at the place where the mistake would be made. Without the feature `planted`, that is a
//! constant `false`, and the compiler removes the bug from shipped builds. With it, one bug at a time is active on one
//! thread, for as long as the guard that `Bug::plant` returns.

/// Declares each bug once: its description, its variant, its name.
macro_rules! bugs {
    ($(#[doc = $what:literal] $bug:ident = $name:literal,)*) => {
        /// A mistake that can be planted.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Bug {
            $(#[doc = $what] $bug,)*
        }

        impl Bug {
            /// All bugs.
            pub const ALL: &'static [Self] = &[$(Self::$bug,)*];

            /// Returns the bug's name.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$bug => $name,)*
                }
            }

            /// Returns the bug's description, one sentence.
            pub const fn what(self) -> &'static str {
                match self {
                    $(Self::$bug => $what.trim_ascii(),)*
                }
            }
        }
    };
}

bugs! {
    // -- REAR -------------------------------------------------------------------------------------------
    /// A provider grants more capacity than it has left.
    SkipHoldCheck = "skip-hold-check",
    /// A flavour changes without a new epoch.
    StaleEpoch = "stale-epoch",
    /// A provider sells at a price over the order's ceiling.
    IgnoreCeiling = "ignore-ceiling",
    /// Capacity is free again while its workload is still stopping.
    FreeEarly = "free-early",
    /// A node reuses its order keys after a restart.
    RepeatKeys = "repeat-keys",
    /// A virtual node outlives its contract.
    KeepVirtualNode = "keep-virtual-node",
    /// A provider removes the data together with the contract.
    DropAtEnd = "drop-at-end",
    /// Storage with kept data is sold again.
    SellKept = "sell-kept",
    /// A restarted node frees the allocations of kept data.
    ForgetKept = "forget-kept",

    // -- Contract ---------------------------------------------------------------------------------------
    /// A contract goes on for ever without its borrower.
    EndlessAway = "endless-away",
    /// A relay promises to go on without contact for longer than the next hop does.
    OutlastAway = "outlast-away",
    /// A repeated RESERVE is granted a second time.
    ForgetRepeats = "forget-repeats",
    /// A provider keeps a hold that was not purchased in time.
    KeepLapsedHold = "keep-lapsed-hold",
    /// A contract does not lapse when no peering opens.
    NeverLapse = "never-lapse",
    /// A contract lives on though its lease has run out.
    EndlessLease = "endless-lease",
    /// A contract lives on though the other party reports it dead.
    IgnoreDead = "ignore-dead",
    /// Each renewal extends a contract by twice its term.
    RenewTwice = "renew-twice",
    /// A node ignores the end of a contract while a renewal is under way.
    RenewBeatsRelease = "renew-beats-release",
    /// A node waits for the response to a RELEASE without a timeout.
    TellForEver = "tell-for-ever",
    /// A restarted node forgets the holds that it gave.
    ForgetHolds = "forget-holds",
    /// A restarted node forgets how often its contracts were renewed.
    ForgetRenewals = "forget-renewals",
    /// A node makes promises that its full disk can't store.
    PromiseWhenFull = "promise-when-full",
    /// Contracts with a removed node go on.
    TradeWithRemoved = "trade-with-removed",
    /// A relay stores the contract that it sold, but not the one that backs it.
    KeepFrontOnly = "keep-front-only",
    /// A relay keeps the backing contract when the contract in front has ended.
    KeepBack = "keep-back",
    /// A relay promises a term as long as the one that it was promised.
    OutlastBack = "outlast-back",

    // -- Discovery --------------------------------------------------------------------------------------
    /// A node answers a query again that has come back in a loop.
    IgnoreLoop = "ignore-loop",
    /// Partners see flavours that are not exposed to them.
    ShowHidden = "show-hidden",
    /// A capacity digest describes one offer and hides the others.
    HideOffers = "hide-offers",

    // -- Federation -------------------------------------------------------------------------------------
    /// A partner gets more of a zone than its quota.
    ExceedQuota = "exceed-quota",
    /// Capacity that a partner gives back does not return to its quota.
    KeepStake = "keep-stake",
    /// A shared zone is shown to a partner that has not registered it.
    ShowUnregistered = "show-unregistered",
    /// A message to a partner counts as delivered, even after a refusal.
    BelieveHeard = "believe-heard",
    /// Domains send each other new governance messages, but never compare the messages that they have.
    MissMinutes = "miss-minutes",
    /// A failed notification of a partner that uses HTTP is not repeated.
    NotifyOnce = "notify-once",

    // -- other managers ---------------------------------------------------------------------------------
    /// A lost replica is not placed again.
    LeaveLost = "leave-lost",
    /// A replica starts empty elsewhere while the provider with its data is silent.
    MoveData = "move-data",
    /// A job that may run only once begins again while its provider is silent.
    RunAgain = "run-again",
    /// The virtual router outlives its contract.
    KeepRouter = "keep-router",
    /// Workloads are reported gone while they are still stopping.
    SayGoneEarly = "say-gone-early",
    /// A node ignores another issuer's report of removed nodes.
    IgnoreRemovals = "ignore-removals",
    /// A node sends a signed contract before it is on the disk.
    SpeakEarly = "speak-early",
    /// A schedule starts a run beside an earlier one, although it forbids that.
    OverlapRuns = "overlap-runs",
    /// A buyer asks only once for its account at a service.
    FetchOnce = "fetch-once",
    /// A subscription to a partner's library ends with its first failure.
    StopFollowing = "stop-following",
    /// The tasks of a lost slot are not given to another one.
    DropTasks = "drop-tasks",
    /// A restarted node forgets which tasks have ended.
    ForgetTasks = "forget-tasks",
    /// An intent looks for a place although an earlier one with the same need still waits.
    JumpLine = "jump-line",
    /// A job starts when the job that it waits for has ended, even if that job has failed.
    FollowFailure = "follow-failure",

    // -- data, preemption and pools ---------------------------------------------------------------------
    /// A provider deletes kept data when its disk is nearly full.
    DeleteOnFullDisk = "delete-on-full-disk",
    /// The owner's node has the volumes of a workload deleted when it exits with code 0.
    DeleteOnSuccess = "delete-on-success",
    /// A provider deletes a borrower's data when the loan ends.
    DeleteAtLoanEnd = "delete-at-loan-end",
    /// A provider that was restored from a backup deletes the volumes that it doesn't know.
    DeleteUnknown = "delete-unknown",
    /// Room that is kept for a standby order is sold to another buyer.
    SellKeptRoom = "sell-kept-room",
    /// Each repeat of a standby order gives notice to further guests.
    NoticePerRepeat = "notice-per-repeat",
    /// A restarted provider forgets the deadlines of its notices.
    ForgetDeadline = "forget-deadline",
    /// A guest gets a shorter notice than its contract states.
    ShortNotice = "short-notice",
    /// A provider takes new guests while lending is paused.
    SellPaused = "sell-paused",
    /// The owner gets the room of a guest that is still leaving.
    GrantWhileLeaving = "grant-while-leaving",
    /// An interrupted task counts as lost.
    CountInterruption = "count-interruption",
    /// An interrupted task that exits with code 0 counts as done.
    SignalledSucceeds = "signalled-succeeds",
    /// A provider deletes a guest's data at the end of its notice.
    DropAtNotice = "drop-at-notice",
    /// A standby order never lapses.
    KeepStandby = "keep-standby",
    /// A borrower's standby order always replaces that of another borrower.
    NewestStandbyWins = "newest-standby-wins",
    /// A node that restarts after midnight counts the usage before midnight again.
    CountTwice = "count-twice",
    /// A member of a pool approves the partnership request of a former member by itself.
    ApproveFormer = "approve-former",
    /// A provider accepts a link from a workload that its borrower's permit doesn't name.
    LinkAnyPeer = "link-any-peer",

    // -- a lab's members --------------------------------------------------------------------------------
    /// A member applies a response of its lab's node although a newer one has overtaken it.
    TakeLateList = "take-late-list",
    /// A member drops a job that its lab's node has lost in a restore.
    DropLostJob = "drop-lost-job",
    /// A user stores more in the library than the user's share.
    ExceedShare = "exceed-share",
    /// One user fills the whole list of intents.
    FillList = "fill-list",
}

#[cfg(not(feature = "planted"))]
impl Bug {
    /// Returns whether this bug is active: never, in shipped builds.
    pub const fn is_active(self) -> bool {
        false
    }
}

#[cfg(feature = "planted")]
pub use active::Planted;

#[cfg(feature = "planted")]
mod active {
    use std::{cell::Cell, marker::PhantomData};

    use super::Bug;

    thread_local! {
        static HERE: Cell<Option<Bug>> = const { Cell::new(None) };
        static TIMES: Cell<u64> = const { Cell::new(0) };
    }

    impl Bug {
        /// Returns whether this bug is active on this thread.
        pub fn is_active(self) -> bool {
            let is_planted = HERE.get() == Some(self);
            TIMES.set(TIMES.get() + u64::from(is_planted));
            is_planted
        }

        /// Activates this bug on this thread, until the guard is dropped.
        pub fn plant(self) -> Planted {
            TIMES.set(0);
            Planted { before: HERE.replace(Some(self)), not_send: PhantomData }
        }
    }

    /// A guard that keeps a bug active on its thread.
    #[derive(Debug)]
    #[must_use = "the bug is active only until this guard is dropped"]
    pub struct Planted {
        before: Option<Bug>,
        not_send: PhantomData<*const ()>,
    }

    impl Planted {
        /// Returns how often the active bug was reached, and so may have done harm, since the last call of [`Bug::plant`].
        pub fn times(&self) -> u64 {
            TIMES.get()
        }
    }

    impl Drop for Planted {
        fn drop(&mut self) {
            HERE.set(self.before);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::Bug;

    #[test]
    fn each_bug_has_a_name_of_its_own_and_a_sentence() {
        let names: BTreeSet<_> = Bug::ALL.iter().map(|bug| bug.name()).collect();
        assert_eq!(names.len(), Bug::ALL.len());
        for bug in Bug::ALL {
            assert!(bug.name().chars().all(|c| c.is_ascii_lowercase() || c == '-'), "{bug:?}");
            assert!(bug.what().ends_with('.'), "{bug:?}");
            assert!(!bug.what().starts_with(' '), "{bug:?}");
        }
    }

    #[cfg(not(feature = "planted"))]
    #[test]
    fn no_bug_is_active_in_shipped_builds() {
        const { assert!(!Bug::SkipHoldCheck.is_active()) };
        assert!(!Bug::ALL.iter().any(|bug| bug.is_active()));
    }

    #[cfg(feature = "planted")]
    #[test]
    fn one_bug_is_active_on_a_thread_until_its_guard_is_dropped() {
        assert!(!Bug::SkipHoldCheck.is_active());
        {
            let outer = Bug::SkipHoldCheck.plant();
            assert!(Bug::SkipHoldCheck.is_active());
            assert!(!Bug::StaleEpoch.is_active());
            assert_eq!(outer.times(), 1);
            {
                let _inner = Bug::StaleEpoch.plant();
                assert!(!Bug::SkipHoldCheck.is_active());
                assert!(Bug::StaleEpoch.is_active());
            }
            assert!(Bug::SkipHoldCheck.is_active());
            assert!(std::thread::spawn(|| !Bug::SkipHoldCheck.is_active()).join().unwrap_or(false));
        }
        assert!(!Bug::SkipHoldCheck.is_active());
    }
}
