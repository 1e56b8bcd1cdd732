//! [`NoSigpipe`]: a stream whose writes raise no signal. Every stream of the library is wrapped in it.
//!
//! A vectored write to a closed connection raises SIGPIPE, which ends a process that has the default action for it. A
//! plain write does not, because the standard library passes `MSG_NOSIGNAL` there.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The most bytes that one write copies together. A longer part is written as it is.
const MAX_GATHERED_BYTES: usize = 64 << 10;

/// Turns each vectored write into one plain write.
#[derive(Debug)]
pub(crate) struct NoSigpipe<S>(pub(crate) S);

impl<S: AsyncRead + Unpin> AsyncRead for NoSigpipe<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, to)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for NoSigpipe<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if let [first, rest @ ..] = parts
            && (rest.is_empty() || first.len() >= MAX_GATHERED_BYTES)
        {
            return self.poll_write(context, first);
        }
        let length: usize = parts.iter().map(|part| part.len()).sum();
        let mut gathered = Vec::with_capacity(length.min(MAX_GATHERED_BYTES));
        for part in parts {
            let room = MAX_GATHERED_BYTES - gathered.len();
            gathered.extend_from_slice(&part[..part.len().min(room)]);
        }
        self.poll_write(context, &gathered)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Buf;
    use tokio::io::AsyncWriteExt;

    #[tokio::test]
    async fn parts_of_any_length_arrive_in_order() {
        let lengths = [0, 4, MAX_GATHERED_BYTES - 1, MAX_GATHERED_BYTES, 3 * MAX_GATHERED_BYTES];
        for first in lengths.map(|length| vec![1; length]) {
            for second in lengths.map(|length| vec![2; length]) {
                let mut stream = NoSigpipe(Vec::new());
                stream.write_all_buf(&mut first[..].chain(&second[..])).await.unwrap();
                assert_eq!(stream.0, [&first[..], &second[..]].concat());
            }
        }
    }

    #[tokio::test]
    async fn a_prefix_leaves_in_one_write_with_its_frame() {
        let parts = [IoSlice::new(&[0, 2]), IoSlice::new(b"ok")];
        assert_eq!(NoSigpipe(Vec::new()).write_vectored(&parts).await.unwrap(), 4);
    }
}
