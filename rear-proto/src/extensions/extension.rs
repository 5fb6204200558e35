//! One extension: its number, the message that carries it, and the type of its value.

use std::{fmt, marker::PhantomData, ops::RangeInclusive};

use serde::{Serialize, de::DeserializeOwned};

use super::format::{Format, encoded};
use crate::{limits::MAX_EXTENSION, wire::extensions::Extensions};

/// An extension of the message `M` with a value of type `T`.
///
/// Prefer the methods of [`Extended`](super::Extended), which also check the type of the message. The methods here are for
/// code that has the extensions without their message.
pub struct Extension<M, T> {
    first: u16,
    /// Greater than `first` if the value is split into pieces of [`MAX_EXTENSION`] bytes.
    last: u16,
    format: Format<T>,
    message: PhantomData<fn(M)>,
}

impl<M, T> Extension<M, T> {
    pub(super) const fn new(first: u16, format: Format<T>) -> Self {
        Self { first, last: first, format, message: PhantomData }
    }

    /// Spreads the value over all numbers up to `last`.
    pub(super) const fn through(self, last: u16) -> Self {
        assert!(last > self.first, "a range of extensions must ascend");
        Self { last, ..self }
    }

    /// Returns its number; the first one, if its value is split into pieces.
    pub const fn number(self) -> u16 {
        self.first
    }

    pub(super) const fn numbers(self) -> RangeInclusive<u16> {
        self.first..=self.last
    }

    /// Returns the most bytes of an encoded value.
    pub(crate) fn capacity(self) -> usize {
        self.numbers().len() * MAX_EXTENSION
    }

    /// Returns its value; `None` if it is absent or malformed.
    pub fn read(self, extensions: &Extensions) -> Option<T> {
        if self.first == self.last {
            return (self.format.decode)(extensions.get(&self.first)?);
        }
        let pieces: Vec<_> = extensions.range(self.numbers()).map(|(_, piece)| piece.as_slice()).collect();
        if pieces.is_empty() { None } else { (self.format.decode)(&pieces.concat()) }
    }

    /// Adds or replaces its value. A value that needs more pieces than the extension has numbers is left out.
    pub fn write(self, extensions: &mut Extensions, value: &T) {
        let bytes = (self.format.encode)(value);
        self.remove(extensions);
        if self.first == self.last {
            extensions.insert(self.first, bytes);
        } else if bytes.len() <= self.capacity() {
            extensions.extend(self.numbers().zip(bytes.chunks(MAX_EXTENSION).map(<[u8]>::to_vec)));
        }
    }

    pub(crate) fn is_in(self, extensions: &Extensions) -> bool {
        extensions.range(self.numbers()).next().is_some()
    }

    pub(crate) fn remove(self, extensions: &mut Extensions) {
        extensions.retain(|number, _| !self.numbers().contains(number));
    }
}

impl<M> Extension<M, Vec<u8>> {
    /// Gives plain bytes a type, encoded like a message body. The module that owns the type does this once, in a constant.
    pub const fn typed<T: Serialize + DeserializeOwned>(self) -> Extension<M, T> {
        Extension { first: self.first, last: self.last, format: encoded(), message: PhantomData }
    }
}

// Derives would demand the same traits of `M` and `T`.
impl<M, T> Clone for Extension<M, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<M, T> Copy for Extension<M, T> {}

impl<M, T> fmt::Debug for Extension<M, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Extension").field(&self.numbers()).finish()
    }
}
