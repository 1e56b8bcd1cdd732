//! Pages that tests make from the code.

use std::path::Path;

const COMMAND: &str = "UNISONO_ACCEPT=1 .ci/run manual";

/// Requires that the file has this text, below a notice. With `UNISONO_ACCEPT=1`, it writes the file.
pub(crate) fn check_page(file: &Path, source: &str, text: &str) {
    let page = format!("<!-- Made from {source} by `{COMMAND}`. -->\n\n{}\n", text.trim_end());
    if std::env::var("UNISONO_ACCEPT").is_ok_and(|accept| accept == "1") {
        std::fs::write(file, &page).unwrap();
    }
    let is_current = std::fs::read_to_string(file).is_ok_and(|committed| committed == page);
    assert!(is_current, "{} differs from its source, {source}; run `{COMMAND}`", file.display());
}
