//! A library for `LD_PRELOAD` that makes each sync 2 ms longer, as on a cloud disk. `versus` builds it with `rustc`.

#![allow(clippy::disallowed_methods, reason = "the bans are for the library's core")]

use std::ffi::{CStr, c_char, c_int, c_void};
use std::time::Duration;

const DELAY: Duration = Duration::from_millis(2);

/// `RTLD_NEXT` of glibc.
const NEXT_LIBRARY: *mut c_void = std::ptr::without_provenance_mut(usize::MAX);

unsafe extern "C" {
    fn dlsym(library: *mut c_void, name: *const c_char) -> Option<extern "C" fn(c_int) -> c_int>;
}

fn sync_slowly(name: &CStr, file: c_int) -> c_int {
    std::thread::sleep(DELAY);
    // SAFETY: both names are functions of the C library with this signature.
    unsafe { dlsym(NEXT_LIBRARY, name.as_ptr()) }.map_or(-1, |sync| sync(file))
}

#[unsafe(no_mangle)]
extern "C" fn fsync(file: c_int) -> c_int {
    sync_slowly(c"fsync", file)
}

#[unsafe(no_mangle)]
extern "C" fn fdatasync(file: c_int) -> c_int {
    sync_slowly(c"fdatasync", file)
}
