//! [`Encodable`]: a value and its format without their types, so that the checks of a value are compiled once.

use std::any::type_name;
use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::bounded_decode::{DecodeState, ValueDecodeError};
use super::bounded_encode::EncodeGuard;
use super::encoded_bytes::EncodedBytes;
use super::extension::AllowedExtTypes;
use super::form::Form;
use super::format::Format;
use super::value_error::ValueError;

pub(super) trait Encodable {
    fn type_name(&self) -> &'static str;

    /// See [`Format::HAS_NAMES`].
    fn has_names(&self) -> bool;

    /// See [`Format::write`].
    fn write(&self, guard: &EncodeGuard, bytes: &mut EncodedBytes) -> Result<(), ValueError>;

    /// See [`Format::write_up_to`].
    fn write_up_to(&self, guard: &EncodeGuard, max_len: usize);

    /// Decodes a value of the same type, and passes it to `inspect`.
    fn read_another(
        &self,
        bytes: &[u8],
        state: &DecodeState<'_>,
        inspect: &mut dyn FnMut(&dyn Encodable),
    ) -> Result<(), ValueDecodeError>;
}

impl dyn Encodable + '_ {
    pub(super) fn guard(&self, form: Form, extensions: AllowedExtTypes) -> EncodeGuard {
        EncodeGuard::new(self.type_name(), self.has_names(), form, extensions)
    }

    pub(super) fn to_bytes(&self, form: Form, extensions: AllowedExtTypes) -> Option<EncodedBytes> {
        let mut bytes = EncodedBytes::new();
        self.write(&self.guard(form, extensions), &mut bytes).ok()?;
        Some(bytes)
    }

    /// The path of the part that has the byte at this offset. Empty if there is no such byte.
    pub(super) fn path_at(&self, form: Form, extensions: AllowedExtTypes, offset: usize) -> String {
        let guard = self.guard(form, extensions);
        if offset != usize::MAX {
            self.write_up_to(&guard, offset);
        }
        guard.error(String::new()).path
    }
}

/// A value that is encoded in the format `F`.
pub(super) struct InFormat<'a, T, F>(&'a T, PhantomData<F>);

impl<'a, T: Serialize + DeserializeOwned, F: Format> InFormat<'a, T, F> {
    pub(super) fn new(value: &'a T) -> Self {
        Self(value, PhantomData)
    }

    pub(super) fn erased(&self) -> &dyn Encodable {
        self
    }
}

impl<T: Serialize + DeserializeOwned, F: Format> Encodable for InFormat<'_, T, F> {
    fn type_name(&self) -> &'static str {
        type_name::<T>()
    }

    fn has_names(&self) -> bool {
        F::HAS_NAMES
    }

    fn write(&self, guard: &EncodeGuard, bytes: &mut EncodedBytes) -> Result<(), ValueError> {
        F::write(self.0, guard, bytes)
    }

    fn write_up_to(&self, guard: &EncodeGuard, max_len: usize) {
        F::write_up_to(self.0, guard, max_len);
    }

    fn read_another(
        &self,
        bytes: &[u8],
        state: &DecodeState<'_>,
        inspect: &mut dyn FnMut(&dyn Encodable),
    ) -> Result<(), ValueDecodeError> {
        inspect(&InFormat::<T, F>::new(&F::read(bytes, state)?));
        Ok(())
    }
}
