//! The protocol of Valkey and Redis, version 2. It allocates nothing.

use super::connection::take_line;

#[derive(PartialEq, Debug)]
pub enum Item<'a> {
    /// A simple or a bulk string.
    Text(&'a [u8]),
    Error(&'a [u8]),
    Integer(i64),
    /// This many items follow.
    Array(i64),
    Null,
}

fn put_length(output: &mut Vec<u8>, kind: u8, length: usize) {
    output.push(kind);
    let digits = (0..=length.max(1).ilog10()).rev().map(|place| b"0123456789"[length / 10_usize.pow(place) % 10]);
    output.extend(digits);
    output.extend(b"\r\n");
}

pub fn put_command(output: &mut Vec<u8>, words: &[&[u8]]) {
    put_length(output, b'*', words.len());
    for word in words {
        put_length(output, b'$', word.len());
        output.extend_from_slice(word);
        output.extend(b"\r\n");
    }
}

/// `None` if the item is not complete.
pub fn take_item<'a>(rest: &mut &'a [u8]) -> Option<Item<'a>> {
    let line = take_line(rest)?;
    let text = line.get(1..).unwrap_or_default();
    let number = str::from_utf8(text).ok().and_then(|text| text.parse::<i64>().ok());
    Some(match (line.first(), number) {
        (Some(b'+'), _) => Item::Text(text),
        (Some(b':'), Some(number)) => Item::Integer(number),
        (Some(b'*'), Some(number)) => Item::Array(number),
        (Some(b'$'), Some(length)) => match usize::try_from(length) {
            Ok(length) => Item::Text(&rest.split_off(..length + 2)?[..length]),
            Err(_) => Item::Null,
        },
        _ => Item::Error(line),
    })
}

impl Item<'_> {
    /// The bytes of a string with this length.
    pub fn to_array<const N: usize>(&self) -> Option<[u8; N]> {
        if let Self::Text(text) = self { (*text).try_into().ok() } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_is_taken_only_when_it_is_complete() {
        let mut bytes = Vec::new();
        put_command(&mut bytes, &[b"two\r\nlines"]);
        assert_eq!(bytes, b"*1\r\n$10\r\ntwo\r\nlines\r\n");
        assert!((4..bytes.len()).all(|end| take_item(&mut &bytes[4..end]).is_none()));
        assert_eq!(take_item(&mut &bytes[4..]), Some(Item::Text(b"two\r\nlines")));
    }
}
