//! Typed access to the extensions of a message.

use super::extension::Extension;
use crate::wire::extensions::Extensions;

/// A message that carries the extensions listed for `M`: for its own type or, in another crate, for a type that stands for it.
pub trait Extended<M = Self> {
    /// Returns all extensions, including unknown ones.
    fn extensions(&self) -> &Extensions;

    /// Returns all extensions for changing.
    fn extensions_mut(&mut self) -> &mut Extensions;

    /// Returns the value of an extension; `None` if it is absent or malformed.
    fn get<T>(&self, extension: Extension<M, T>) -> Option<T> {
        extension.read(self.extensions())
    }

    /// Returns whether an extension is present, even if it is malformed.
    fn has<T>(&self, extension: Extension<M, T>) -> bool {
        extension.is_in(self.extensions())
    }

    /// Adds or replaces an extension, as [`Extension::write`] does.
    fn set<T>(&mut self, extension: Extension<M, T>, value: &T) {
        extension.write(self.extensions_mut(), value);
    }

    /// Adds an extension without content.
    fn mark(&mut self, flag: Extension<M, ()>) {
        self.set(flag, &());
    }

    /// Removes an extension.
    fn unset<T>(&mut self, extension: Extension<M, T>) {
        extension.remove(self.extensions_mut());
    }
}
