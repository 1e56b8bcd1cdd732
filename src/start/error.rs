//! Why a node did not start.

use std::io::ErrorKind;

use super::entropy::EntropyError;
use crate::configuration::ConfigError;
use crate::driver::BindError;

/// Why a node did not start. Nothing is left running or bound.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// A setting is wrong.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The network cannot be used as configured: no interface in the subnet, no free port, and the like. The message
    /// begins with the field of the [`Config`](crate::Config) to change.
    #[error("{field}: {0}", field = config_field_for_bind_error(.0))]
    Bind(BindError),
    /// The operating system gave no random bytes.
    #[error(transparent)]
    Entropy(#[from] EntropyError),
    /// The operating system could not start a thread for the node.
    #[error("own_thread: failed to spawn the node's thread: {0}; raise the thread limit, or set own_thread to false")]
    Thread(std::io::Error),
    /// There is no tokio runtime, or it has no IO or no timers.
    #[error("no usable tokio runtime was found; start the node inside a runtime that has IO and time enabled")]
    NoRuntime,
    /// The file of the recording cannot be created.
    #[error("recorder.file: {} cannot be created: {why}; choose a path in a writable directory", path.display())]
    Recorder {
        /// The file.
        path: std::path::PathBuf,
        /// What the operating system said.
        why: std::io::Error,
    },
    /// The data directory cannot be used.
    #[error("storage.data_dir: {0}")]
    Storage(#[from] crate::persistence::StorageError),
}

impl StartError {
    /// The field of the [`Config`](crate::Config) to change; empty where no field is at fault.
    pub fn field(&self) -> &str {
        match self {
            Self::Config(error) => error.field(),
            Self::Bind(error) => config_field_for_bind_error(error),
            Self::Thread(_) => "own_thread",
            Self::Recorder { .. } => "recorder.file",
            Self::Storage(_) => "storage.data_dir",
            Self::Entropy(_) | Self::NoRuntime => "",
        }
    }
}

impl From<BindError> for StartError {
    fn from(error: BindError) -> Self {
        Self::Bind(error)
    }
}

/// The field that caused an error of the driver, which does not know the names of the fields.
fn config_field_for_bind_error(error: &BindError) -> &'static str {
    match error {
        BindError::NoInterface(why) => why.field(),
        BindError::NoFreePort { .. } => "port",
        BindError::Occupied { .. } | BindError::ClusterPort { .. } => "own_port",
        BindError::AdvertiseOutside { .. }
        | BindError::AdvertiseFamily { .. }
        | BindError::AdvertiseUnresolved { .. } => "advertise",
        BindError::BindOutside { .. } => "bind",
        BindError::Io { source, .. } if source.kind() == ErrorKind::PermissionDenied => "own_port",
        BindError::Io { .. } => "bind",
    }
}
