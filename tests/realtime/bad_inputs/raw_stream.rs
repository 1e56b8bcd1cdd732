//! A raw TCP stream with a node, plain or sealed.

use std::net::SocketAddr;

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use unisono::internal::encryption::{
    self, HandshakeAcceptOutcome, HandshakeInitiator, KeySet, SealedStream, StreamRecordDecryptor,
    StreamRecordEncryptor,
};

use super::TIMEOUT;

pub(super) struct RawStream {
    stream: TcpStream,
    sealed: Option<(StreamRecordEncryptor, StreamRecordDecryptor, KeySet)>,
    /// Received bytes, before and after they are opened.
    records: BytesMut,
    data: BytesMut,
}

impl RawStream {
    fn new(stream: TcpStream) -> Self {
        stream.set_nodelay(true).unwrap();
        Self { stream, sealed: None, records: BytesMut::new(), data: BytesMut::new() }
    }

    pub(super) async fn plain(to: SocketAddr) -> Self {
        Self::new(TcpStream::connect(to).await.unwrap())
    }

    /// Connects, with a handshake if there are keys. `None` if the node refuses that.
    pub(super) async fn connect(to: SocketAddr, keys: &KeySet) -> Option<Self> {
        let mut line = Self::plain(to).await;
        let Some((offered, offer)) = HandshakeInitiator::new(keys) else { return Some(line) };
        line.send(&offer).await;
        let (sealed, answer) = offered.finish(&line.receive().await?).ok()??;
        line.send(&answer).await;
        Some(line.seal(sealed, keys))
    }

    /// The same for a stream that a node has opened.
    pub(super) async fn accept(stream: TcpStream, keys: &KeySet) -> Option<Self> {
        let mut line = Self::new(stream);
        if keys.is_empty() {
            return Some(line);
        }
        let offer = line.receive().await?;
        let Ok(HandshakeAcceptOutcome::Chosen(answered, choice)) = encryption::accept_handshake(keys, &offer, || true)
        else {
            return None;
        };
        line.send(&choice).await;
        let sealed = answered.finish(&line.receive().await?).ok()?;
        Some(line.seal(sealed, keys))
    }

    fn seal(mut self, sealed: SealedStream, keys: &KeySet) -> Self {
        let (sealer, opener, _) = sealed.split();
        Self { sealed: Some((sealer, opener, keys.clone())), records: self.data.split(), ..self }
    }

    /// Writes bytes without a length. Returns false if the node has closed the stream.
    pub(super) async fn write(&mut self, bytes: &[u8]) -> bool {
        let mut out = Vec::new();
        match &mut self.sealed {
            Some((sealer, ..)) => sealer.seal(bytes, &mut out),
            None => out.extend_from_slice(bytes),
        }
        timeout(TIMEOUT, self.stream.write_all(&out)).await.expect("the node reads or closes").is_ok()
    }

    pub(super) async fn send(&mut self, frame: &[u8]) {
        self.write(&[&u32::try_from(frame.len()).unwrap().to_be_bytes(), frame].concat()).await;
    }

    /// The next frame, or `None` at the end of the stream.
    pub(super) async fn receive(&mut self) -> Option<Bytes> {
        loop {
            match &mut self.sealed {
                Some((_, opener, keys)) => opener.open(&mut self.records, &mut self.data, || keys.clone()).unwrap(),
                None => self.data.unsplit(self.records.split()),
            }
            let length = self.data.first_chunk().map(|length| u32::from_be_bytes(*length) as usize);
            if let Some(length) = length.filter(|length| self.data.len() >= 4 + length) {
                self.data.advance(4);
                return Some(self.data.split_to(length).freeze());
            }
            let read = timeout(TIMEOUT, self.stream.read_buf(&mut self.records)).await;
            read.expect("the node answers or closes").ok().filter(|bytes| *bytes > 0)?;
        }
    }

    /// Requires that the node closes the stream without another frame.
    pub(super) async fn assert_closed(&mut self) {
        assert_eq!(self.receive().await, None);
    }
}
