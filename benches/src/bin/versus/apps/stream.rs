//! Numbered writes or messages, and when each was sent and received.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use unisono_benches::{Bytes, Value, key};

use super::answer;
use crate::now;
use crate::sides::{Reader, Writer};

/// The value of write `number`. It is text, for chitchat, and repeats the number in 16 letters.
pub fn numbered(number: u64) -> Value {
    let letters: [u8; 16] = std::array::from_fn(|digit| b'a' + (number >> (4 * digit) & 15) as u8);
    let mut value = [0; 64];
    value.chunks_exact_mut(16).for_each(|part| part.copy_from_slice(&letters));
    Bytes(value)
}

fn number_of(value: Value) -> Option<u64> {
    let number =
        value.0[..16].iter().rev().fold(0, |number, letter| number << 4 | u64::from(letter.wrapping_sub(b'a')));
    (value == numbered(number)).then_some(number)
}

/// Writes with a pause before each write, so that it finds the nodes at rest. Returns the time of each.
pub async fn send_paced(writer: &mut impl Writer, count: u64, pause_micros: u64) -> Result<Vec<u64>> {
    let mut times = Vec::with_capacity(count.try_into()?);
    for number in 0..count {
        tokio::time::sleep(Duration::from_micros(pause_micros)).await;
        times.push(now());
        writer.write(key(number), numbered(number)).await?;
    }
    Ok(times)
}

/// Makes these writes as fast as it can, over `keys` keys in a circle. Returns when it began and ended.
pub async fn flood(writer: &mut impl Writer, writes: std::ops::Range<u64>, keys: u64) -> Result<Vec<u64>> {
    let began = now();
    for number in writes {
        writer.write_buffered(key(number % keys), numbered(number)).await?;
    }
    writer.flush().await?;
    Ok(vec![began, now()])
}

/// Makes ten of these writes a second.
pub async fn trickle(writer: &mut impl Writer, writes: std::ops::Range<u64>) -> Result<()> {
    for number in writes {
        tokio::time::sleep(Duration::from_millis(100)).await;
        writer.write_buffered(key(number), numbered(number)).await?;
        writer.flush().await?;
    }
    Ok(())
}

/// Says that it is ready, and returns the time of arrival of each write. Each must arrive once, and unchanged.
pub async fn receive(mut reader: impl Reader, count: u64) -> Result<Vec<u64>> {
    let mut times = vec![0; count.try_into()?];
    answer(&[])?;
    for _ in 0..count {
        let (value, at) = (reader.next().await?, now());
        let time = number_of(value).and_then(|number| times.get_mut(usize::try_from(number).ok()?));
        ensure!(std::mem::replace(time.context("a value was never written")?, at) == 0, "a value has arrived twice");
    }
    Ok(times)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accepts(values: [Value; 2]) -> bool {
        let (sender, reader) = tokio::sync::mpsc::unbounded_channel();
        values.into_iter().for_each(|value| sender.send(value).unwrap());
        tokio::runtime::Runtime::new().unwrap().block_on(receive(reader, 2)).is_ok()
    }

    #[test]
    fn a_repeated_foreign_or_changed_value_fails_the_row() {
        let mut changed = numbered(1);
        changed.0[63] += 1;
        assert!(accepts([numbered(1), numbered(0)]));
        assert!([numbered(0), numbered(2), changed].into_iter().all(|second| !accepts([numbered(0), second])));
    }
}
