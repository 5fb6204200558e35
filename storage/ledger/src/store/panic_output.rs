//! Suppresses the messages of panics that are reported as errors.

use std::cell::Cell;
use std::panic;
use std::sync::Once;

thread_local! {
    /// Whether panics on this thread are expected, and reported in another way.
    static IS_QUIET: Cell<bool> = const { Cell::new(false) };
}

/// Runs a function without printing its panics: sled's backtrace would hide the message that matters. The panic hook is
/// global, but only skips panics inside of this function.
pub(super) fn without_panic_output<T>(run: impl FnOnce() -> T) -> T {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !IS_QUIET.get() {
                print(info);
            }
        }));
    });
    let before = IS_QUIET.replace(true);
    let result = run();
    IS_QUIET.set(before);
    result
}
