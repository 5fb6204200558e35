//! `--quiet`: withholds the lines about what a command is doing. They are printed after all if it fails, since they may say why.

use std::{
    collections::VecDeque,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use super::eprint_line;

/// Enough for the output of a failed installation. Older lines are dropped.
const MAX_LINES: usize = 500;

static IS_QUIET: AtomicBool = AtomicBool::new(false);
static WITHHELD: Mutex<VecDeque<String>> = Mutex::new(VecDeque::new());

pub(crate) fn set_quiet(is_quiet: bool) {
    IS_QUIET.store(is_quiet, Ordering::Relaxed);
}

pub(crate) fn is_quiet() -> bool {
    IS_QUIET.load(Ordering::Relaxed)
}

/// Prints a line on standard error, or withholds it.
pub(super) fn inform(line: String) {
    if !is_quiet() {
        return eprint_line(&line);
    }
    let mut withheld = WITHHELD.lock().unwrap_or_else(PoisonError::into_inner);
    if withheld.len() == MAX_LINES {
        withheld.pop_front();
    }
    withheld.push_back(line);
}

pub(crate) fn print_withheld() {
    WITHHELD.lock().unwrap_or_else(PoisonError::into_inner).drain(..).for_each(|line| eprint_line(&line));
}
