//! A list of hosts in a file, which may change at any time.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::static_list::resolve_all_targets;
use super::{Lookup, LookupResult, StrategyContext, Target, TargetError};
use crate::util::text::{InvalidText, TextFileError, excerpt, read_text_file, split_list};

/// Maximum length of a hosts file, in bytes. A longer one fails the lookup, and the last good list stays.
const MAX_HOSTS_FILE_BYTES: usize = 1 << 20;

/// A discovery strategy that reads a list of hosts from a file every second.
///
/// The file has one [`Target`] per line, and `#` starts a comment. Commas separate several hosts on one line. So do
/// spaces or semicolons, if each host contains a dot or a port. The file must be at most 1 MiB, in UTF-8 or in UTF-16
/// with a byte order mark.
///
/// The file is reopened for each lookup, so it can be replaced, even through a symbolic link, as Kubernetes does for a
/// ConfigMap. A missing file or an invalid line is reported as an error, and the last valid list stays in use.
///
/// # Examples
///
/// ```
/// use unisono::Cluster;
/// use unisono::discovery::File;
///
/// let builder = Cluster::builder().own_port(4_871).discovery(File::new("/etc/app/peers"));
/// ```
#[derive(Clone, Debug)]
pub struct File {
    path: PathBuf,
}

/// The file has no valid list.
#[derive(Debug, thiserror::Error)]
enum HostsFileError {
    #[error("{}: {why}; specify the path of a readable file with one host per line", path.display())]
    Unreadable { path: PathBuf, why: TextFileError },
    #[error("{}, line {line}: {}", path.display(), excerpt(why))]
    Line { path: PathBuf, line: usize, why: TargetError },
    #[error(
        "{}, line {line}: {text:?} could be either hosts or a comment; put commas between hosts, `:` before a port, \
         and `#` before a comment",
        path.display()
    )]
    Ambiguous { path: PathBuf, line: usize, text: String },
}

impl File {
    /// Creates a strategy that reads hosts from the file at `path`.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into() }
    }
}

fn read_hosts_file(path: &Path) -> Result<Vec<Target>, HostsFileError> {
    let text = read_text_file(path, MAX_HOSTS_FILE_BYTES, InvalidText::Replace)
        .map_err(|why| HostsFileError::Unreadable { path: path.to_owned(), why })?;
    let mut targets = Vec::new();
    for (text, line) in text.lines().zip(1..) {
        for field in text.split('#').next().unwrap_or_default().split(',') {
            if may_be_remark(field) {
                return Err(HostsFileError::Ambiguous { path: path.to_owned(), line, text: excerpt(field.trim()) });
            }
            for host in split_list(field) {
                targets.push(host.parse().map_err(|why| HostsFileError::Line { path: path.to_owned(), line, why })?);
            }
        }
    }
    Ok(targets)
}

/// Whether a text without commas may be a title, a remark or a comment of another format. Every word is a valid host
/// name, so several count as hosts only if each has a dot or a port.
fn may_be_remark(text: &str) -> bool {
    match split_list(text).count() {
        0 => false,
        _ if text.trim_start().starts_with(';') => true,
        1 => false,
        _ => split_list(text).any(|word| !word.contains(['.', ':'])),
    }
}

impl Lookup for File {
    fn kind(&self) -> &str {
        "file"
    }

    fn interval(&self) -> Duration {
        Duration::from_secs(1)
    }

    fn look_up<'a>(&'a self, context: &'a StrategyContext) -> LookupResult<'a> {
        let path = self.path.clone();
        Box::pin(async move {
            // Reading may block if the file system hangs.
            let targets = crate::util::blocking::run_detached(move || read_hosts_file(&path)).await??;
            resolve_all_targets(&targets, context).await
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_is_a_host_and_a_wrong_one_is_named() {
        let path = std::env::temp_dir().join(format!("unisono-peers-{}", std::process::id()));
        std::fs::write(&path, "# both\n10.0.0.5:4871 # the first\n\n  app.example\n").unwrap();
        let targets = read_hosts_file(&path).unwrap().iter().map(ToString::to_string).collect::<Vec<_>>();
        assert_eq!(targets, ["10.0.0.5:4871", "app.example"]);
        std::fs::write(&path, "app\n10.0.0.300\n").unwrap();
        let why = read_hosts_file(&path).unwrap_err().to_string();
        assert!(why.contains("line 2") && why.contains("10.0.0.300"), "{why}");
        std::fs::remove_file(&path).unwrap();
        let why = read_hosts_file(&path).unwrap_err().to_string();
        assert!(why.contains("unisono-peers") && why.contains("specify the path"), "{why}");
    }

    #[test]
    fn a_line_holds_several_hosts_unless_it_may_be_a_remark() {
        let path = std::env::temp_dir().join(format!("unisono-peer-lists-{}", std::process::id()));
        let read = |text: &str| {
            std::fs::write(&path, text).unwrap();
            read_hosts_file(&path).map_err(|why| why.to_string())
        };
        assert_eq!(read("larry,gary").unwrap(), read("larry\ngary").unwrap());
        for text in ["a:1, b.c,", "a:1 b.c", "a:1\tb.c", "a:1;b.c;\n;;", "\"a:1\",\"b.c\"", "a:1\n\u{feff}b.c"] {
            assert_eq!(read(text).unwrap(), read("a:1\nb.c").unwrap(), "{text}");
        }
        for text in ["Our hosts", "10.0.0.5 larry", "10.0.0.5 4871", ";10.0.0.5", "10.0.0.5 ; old"] {
            assert!(read(text).unwrap_err().contains("could be either hosts or a comment"), "{text}");
        }
        assert!(read(&"x".repeat(100_000)).unwrap_err().len() < 1_000);
        assert!(read(&"#".repeat(MAX_HOSTS_FILE_BYTES + 1)).unwrap_err().contains("1024 KiB"));
        std::fs::remove_file(&path).unwrap();
    }
}
