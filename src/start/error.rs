//! Why a node did not start.

use std::io::ErrorKind;

use super::entropy::EntropyError;
use super::problems::StartupProblems;
use crate::configuration::ConfigError;
use crate::driver::BindError;

/// The error returned when [`Builder::start`](crate::Builder::start) fails. Nothing is left running or bound.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_builder(async |builder| {
/// use unisono::error::StartError;
///
/// let error = builder.node("two words").start().await.unwrap_err();
/// assert!(matches!(error, StartError::Config(_)));
/// assert_eq!(error.field(), "node");
/// # Ok(()) }).unwrap();
/// ```
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// A setting is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The settings are valid, but incomplete or unsafe. The error lists everything that is missing.
    #[error(transparent)]
    Refused(#[from] StartupProblems),
    /// The node cannot listen as configured, for example because no interface is in the subnet or no port is free. The
    /// message begins with the [`Config`](crate::Config) field to change.
    #[error("{field}: {0}", field = config_field_for_bind_error(.0))]
    Bind(BindError),
    /// The operating system's random number generator failed.
    #[error(transparent)]
    Entropy(#[from] EntropyError),
    /// The operating system could not start a thread for the node.
    #[error("own_thread: failed to spawn the node's thread: {0}; raise the thread limit, or set own_thread to false")]
    Thread(std::io::Error),
    /// The caller is not inside a tokio runtime, or the runtime has I/O or timers disabled.
    #[error("no usable tokio runtime was found; start the node inside a runtime that has IO and time enabled")]
    NoRuntime,
    /// The flight recorder's file cannot be created.
    #[error("recorder.file: {} cannot be created: {why}; choose a path in a writable directory", path.display())]
    Recorder {
        /// The path of the recording file.
        path: std::path::PathBuf,
        /// The operating system's error.
        why: std::io::Error,
    },
    /// The data directory cannot be used.
    #[error("storage.data_dir: {0}")]
    Storage(#[from] crate::persistence::StorageError),
}

impl StartError {
    /// Returns the name of the setting to change, such as `net`, or an empty string if no setting caused the error.
    pub fn field(&self) -> &str {
        match self {
            Self::Config(error) => error.field(),
            Self::Refused(error) => error.problems()[0].field(),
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
        BindError::BindOutside { .. } | BindError::Tentative { .. } => "bind",
        BindError::Io { source, .. } if source.kind() == ErrorKind::PermissionDenied => "own_port",
        BindError::Io { .. } => "bind",
    }
}
