//! The few functions and macros that the generated checks use. The checks only need to compile: nothing calls them.

use std::marker::PhantomData;

/// The type of a variable. It is invariant and has no coercions, so it equals no similar type.
pub(crate) type Exact<T> = PhantomData<fn(T) -> T>;

pub(crate) fn type_of<T>(_: &T) -> Exact<T> {
    PhantomData
}

pub(crate) const fn any_value<T>() -> T {
    unreachable!()
}

pub(crate) fn is_send(_: impl Send) {}

/// Requires each variable to have exactly the given type.
macro_rules! exactly {
    ($($variable:ident: $type:ty),+) => {$(
        // In a single statement, the expected type would coerce the reference.
        let found = type_of(&$variable);
        let _: Exact<$type> = found;
    )+};
}

/// Requires a type to implement the given traits.
macro_rules! implements {
    ($type:ty: $($traits:tt)+) => {{
        fn has<It: ?Sized + $($traits)+>() {}
        has::<$type>();
    }};
}

pub(crate) use {exactly, implements};
