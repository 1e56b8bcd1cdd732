//! Text that people write: files as editors save them, lists with any separator, and excerpts for messages.
//! [`Escaped`] keeps such text from controlling a log, a terminal or a page.

use std::fmt::{self, Write as _};
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs::DecoderResult;
use zeroize::Zeroizing;

/// The byte order mark, which Windows puts at the start of a file.
pub(crate) const BOM: char = '\u{feff}';

/// Maximum length of a value that a message quotes, in bytes.
pub(crate) const MAX_EXCERPT_BYTES: usize = 400;

/// Larger than any key file. Its buffer must not reallocate: that would leave a copy of the keys in freed memory.
const INITIAL_BUFFER_BYTES: usize = 32 << 10;

/// Why a file gives no text.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TextFileError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the file exceeds the size limit of {} KiB", max_bytes >> 10)]
    TooLong { max_bytes: usize },
    #[error("line {line} is not valid UTF-8, or contains a NUL byte")]
    Encoding { line: usize },
}

const MAX_SECRET_FILE_BYTES: usize = 4 << 10;

/// What to do with bytes that are no text in the encoding of the file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum InvalidText {
    #[cfg_attr(not(feature = "config"), allow(dead_code, reason = "for TOML"))]
    Refuse,
    /// Puts U+FFFD in their place. For formats in which only comments may be other than ASCII.
    Replace,
}

/// Reads a file in UTF-8, or in UTF-16 with a byte order mark, as PowerShell writes it. The text has no such mark, and
/// its lines end with `\n`. This blocks.
pub(crate) fn read_text_file(
    path: &Path,
    max_bytes: usize,
    invalid: InvalidText,
) -> Result<Zeroizing<String>, TextFileError> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(INITIAL_BUFFER_BYTES));
    File::open(path)?.take(max_bytes as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > max_bytes {
        return Err(TextFileError::TooLong { max_bytes });
    }
    decode_text(&bytes, invalid)
}

/// Reads a file with one short secret, without the white space around it. This blocks.
///
/// # Errors
///
/// Returns why the file cannot be read.
pub fn read_secret_file(path: &Path) -> Result<String, String> {
    let text = read_text_file(path, MAX_SECRET_FILE_BYTES, InvalidText::Replace).map_err(|why| why.to_string())?;
    Ok(text.trim().to_owned())
}

fn decode_text(bytes: &[u8], invalid: InvalidText) -> Result<Zeroizing<String>, TextFileError> {
    // The decoder follows a byte order mark. It never grows the string, which would leave a copy of the keys.
    let mut decoder = encoding_rs::UTF_8.new_decoder();
    let capacity = decoder.max_utf8_buffer_length(bytes.len()).expect("the size of the file is limited");
    let mut decoded = Zeroizing::new(String::with_capacity(capacity));
    if invalid == InvalidText::Replace {
        let _ = decoder.decode_to_string(bytes, &mut decoded, true);
    } else if decoder.decode_to_string_without_replacement(bytes, &mut decoded, true).0 != DecoderResult::InputEmpty {
        // It marks the place for the error below.
        decoded.push('\0');
    }

    let mut text = Zeroizing::new(String::with_capacity(decoded.len()));
    let mut letters = decoded.chars().peekable();
    while let Some(letter) = letters.next() {
        text.push(if letter == '\r' { letters.next_if_eq(&'\n').unwrap_or('\n') } else { letter });
    }
    match text.find('\0') {
        Some(offset) => Err(TextFileError::Encoding { line: text[..offset].split('\n').count() }),
        None => Ok(text),
    }
}

/// The items of a list of hosts or subnets. Commas, semicolons or white space separate them; each may be in quotes.
pub(crate) fn split_list(text: &str) -> impl Iterator<Item = &str> {
    let is_separator = |letter: char| letter.is_whitespace() || [',', ';', BOM].contains(&letter);
    text.split(is_separator).map(strip_quotes).filter(|item| !item.is_empty())
}

/// The text within one pair of quotes, or the same text if it is not quoted as a whole.
pub(crate) fn strip_quotes(text: &str) -> &str {
    let within = |quote: char| text.strip_prefix(quote)?.strip_suffix(quote).filter(|inner| !inner.contains(quote));
    within('"').or_else(|| within('\'')).unwrap_or(text)
}

/// A line of the log, or an application's error within one, shortened to 4 KiB. Its end, often a remedy, stays.
pub(crate) fn log_excerpt(text: &str) -> String {
    elide_middle(text, 4 << 10)
}

/// A value for a message, with at most [`MAX_EXCERPT_BYTES`].
pub(crate) fn excerpt(value: &(impl ToString + ?Sized)) -> String {
    elide_middle(&value.to_string(), MAX_EXCERPT_BYTES)
}

/// Leaves out the middle of a text that is too long. The end stays, because a message says there what to do.
pub(crate) fn elide_middle(text: &str, max_bytes: usize) -> String {
    const ELLIPSIS: &str = "[…]";
    if text.len() <= max_bytes {
        return text.to_owned();
    }
    let half = max_bytes.saturating_sub(ELLIPSIS.len()) / 2;
    let start = (0..=half).rev().find_map(|end| text.get(..end)).unwrap_or_default();
    let end = (text.len() - half..=text.len()).find_map(|start| text.get(start..)).unwrap_or_default();
    [start, ELLIPSIS, end].concat()
}

/// Displays a value on one line, with control and direction characters as Rust writes them: `\n`, `\u{202e}`.
///
/// All other characters stay, also right-to-left letters and the joiners of emoji. So does the backslash: a text may
/// pass several times, and is escaped once.
#[derive(Clone, Copy, Debug)]
pub struct Escaped<T>(pub T);

impl<T: fmt::Display> fmt::Display for Escaped<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let escape = |letter: char| {
            if is_control_or_direction(letter) {
                write!(f, "{}", letter.escape_default())
            } else {
                f.write_char(letter)
            }
        };
        self.0.to_string().chars().try_for_each(escape)
    }
}

/// Writes what `write` writes, [`Escaped`].
pub(crate) fn fmt_escaped(
    f: &mut fmt::Formatter<'_>,
    write: impl Fn(&mut fmt::Formatter<'_>) -> fmt::Result,
) -> fmt::Result {
    struct WrittenText<F>(F);
    impl<F: Fn(&mut fmt::Formatter<'_>) -> fmt::Result> fmt::Display for WrittenText<F> {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            self.0(f)
        }
    }
    write!(f, "{}", Escaped(WrittenText(write)))
}

/// Whether a character ends a line, controls a terminal, or reorders text (`Bidi_Control` in Unicode). `page/dom.js` of
/// the inspector has the same list.
pub fn is_control_or_direction(letter: char) -> bool {
    letter.is_control()
        || matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// The character of an escape at the start of the text, as JSON or as Rust writes it, and the length of the escape.
fn escaped_control(text: &str) -> Option<(char, usize)> {
    let rest = text.strip_prefix("\\u")?;
    let (digits, length) = match rest.strip_prefix('{') {
        Some(rest) => {
            let end = rest.bytes().take(5).position(|byte| byte == b'}')?;
            (&rest[..end], end + 4)
        }
        None => (rest.get(..4)?, 6),
    };
    let letter = char::from_u32(u32::from_str_radix(digits, 16).ok()?)?;
    is_control_or_direction(letter).then_some((letter, length))
}

pub(crate) fn has_escaped_control(text: &str) -> bool {
    text.match_indices('\\').any(|(offset, _)| escaped_control(&text[offset..]).is_some())
}

/// Pages, logs and commands show a control character as `\u{202e}`, also within JSON, which needs `\u202e`.
pub(crate) fn with_json_escapes(text: &str) -> String {
    let mut json = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(offset) = rest.find('\\') {
        json += &rest[..offset];
        rest = &rest[offset..];
        let mut length = if rest.starts_with("\\\\") { 2 } else { 1 };
        if let Some((letter, escape_length)) = escaped_control(rest) {
            json += &format!("\\u{:04x}", u32::from(letter));
            length = escape_length;
        } else {
            json += &rest[..length];
        }
        rest = &rest[length..];
    }
    json + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_are_no_text_are_refused_with_their_line() {
        for bytes in [&b"a\r\n\xe4"[..], b"a\n\0", b"\xef\xbf\xbd\n\xff", b"\xff\xfea\0\n\0\0\xd8", b"\xfe\xff\0a\0\nb"]
        {
            let error = decode_text(bytes, InvalidText::Refuse).unwrap_err();
            assert!(matches!(error, TextFileError::Encoding { line: 2 }), "{bytes:?}: {error}");
        }
        assert_eq!(*decode_text(b"a\xe4\r\r\nb", InvalidText::Replace).unwrap(), "a\u{fffd}\n\nb");
    }

    #[test]
    fn a_long_text_keeps_its_start_and_its_end() {
        assert_eq!(elide_middle("abcdefghijk", 11), "abcdefghijk");
        assert_eq!(elide_middle("abcdefghijkl", 11), "abc[…]jkl");
        assert_eq!(elide_middle("äääääää", 11), "ä[…]ä");
    }
}
