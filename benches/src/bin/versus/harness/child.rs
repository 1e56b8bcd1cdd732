//! Child processes and directories that end with this program.
//!
//! A signal only sets a flag. Each wait checks it and fails, so that the values here are dropped as after any error.

use std::io::Error;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Catches the signals that end a program, and allows as many sockets as the system does.
pub fn prepare() -> Result<()> {
    extern "C" fn on_signal(_: libc::c_int) {
        IS_INTERRUPTED.store(true, Ordering::Relaxed);
    }
    for signal in [libc::SIGINT, libc::SIGTERM, libc::SIGHUP] {
        // SAFETY: the handler only stores to an atomic.
        let earlier = unsafe { libc::signal(signal, on_signal as *const () as libc::sighandler_t) };
        ensure!(earlier != libc::SIG_ERR, Error::last_os_error());
    }
    let mut files = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: both calls get a valid pointer.
    let is_raised = unsafe {
        libc::getrlimit(libc::RLIMIT_NOFILE, &mut files) == 0
            && libc::setrlimit(libc::RLIMIT_NOFILE, &libc::rlimit { rlim_cur: files.rlim_max, ..files }) == 0
    };
    ensure!(is_raised, Error::last_os_error());
    Ok(())
}

pub fn check_interruption() -> Result<()> {
    ensure!(!IS_INTERRUPTED.load(Ordering::Relaxed), "interrupted");
    Ok(())
}

pub fn sleep(span: Duration) -> Result<()> {
    let end = Instant::now() + span;
    while let Some(left) = end.checked_duration_since(Instant::now()) {
        check_interruption()?;
        std::thread::sleep(left.min(Duration::from_millis(200)));
    }
    Ok(())
}

/// A process that is killed when this is dropped, and by the kernel when this program is killed.
pub struct KillOnDrop(pub Child);

impl KillOnDrop {
    pub fn spawn(command: &mut Command) -> Result<Self> {
        // SAFETY: `prctl` is a plain system call, which may run between `fork` and `exec`.
        unsafe {
            command.pre_exec(|| match libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) {
                0 => Ok(()),
                _ => Err(Error::last_os_error()),
            });
        }
        Ok(Self(command.spawn().with_context(|| format!("cannot start {:?}", command.get_program()))?))
    }
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// A new directory that is removed when this is dropped.
pub struct Scratch(pub PathBuf);

impl Scratch {
    pub fn create() -> Result<Self> {
        static CREATED: AtomicU32 = AtomicU32::new(0);
        let name = format!("unisono-versus-{}-{}", std::process::id(), CREATED.fetch_add(1, Ordering::Relaxed));
        let path = std::env::temp_dir().join(name);
        std::fs::create_dir(&path).with_context(|| format!("cannot create {}", path.display()))?;
        Ok(Self(path))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
