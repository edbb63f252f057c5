//! An encrypted connection from a client: the socket around a [`Session`]. A record is decrypted into the reader's memory. One that does not
//! fit there, or is of TLS 1.2, is decrypted in the buffer that the kernel filled, and copied.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use dohle_tls::tokio_rustls::rustls::Error;
use dohle_tls::{Opened, ServerTls, Session};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::task::coop;
use tokio_util::io::poll_read_buf;

use super::read_ahead::SPARE;
use crate::limits::{HANDSHAKE_READ_BYTES, READ_AHEAD_BYTES, RECORDS_PER_OPERATION, SEALED_BYTES_MAX};

#[cfg(test)]
mod tests;

/// The server's end of a connection with TLS.
#[derive(Debug)]
pub struct Accepted<S> {
    pub(super) socket: S,
    pub(super) session: Session,
    /// From the socket. While the connection waits this is a part of one record at most, in memory of that size.
    received: BytesMut,
    /// Whether `received` is the thread's large buffer.
    has_spare: bool,
    /// The length of the record that `received` begins with, if that has been decrypted; otherwise 0.
    opened: usize,
    /// Where in it the bytes lie that nobody has read.
    unread: Range<usize>,
    /// Records that have been opened since tokio last counted an operation for them.
    uncounted: u8,
    /// How much of the first unsent record the socket has taken.
    sent: usize,
}

/// As tokio-rustls does, and as [`dohle_tls::explain`] expects.
fn of_tls(error: Error) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

impl<S: AsyncRead + AsyncWrite + Unpin> Accepted<S> {
    /// Does the handshake. The caller limits its time.
    pub(super) async fn new(mut socket: S, tls: &ServerTls) -> io::Result<Accepted<S>> {
        let mut handshake = tls.handshake().map_err(of_tls)?;
        let mut bytes = vec![0; HANDSHAKE_READ_BYTES];
        loop {
            let count = socket.read(&mut bytes).await?;
            if count == 0 {
                let reason = "the connection ended during the handshake of TLS";
                return Err(io::Error::new(io::ErrorKind::UnexpectedEof, reason));
            }
            let mut answer = Vec::new();
            let is_done = handshake.advance(&bytes[..count], &mut answer);
            let sent = socket.write_all(&answer).await;
            if is_done.map_err(of_tls).and_then(|is_done| sent.map(|()| is_done))? {
                break;
            }
        }
        let (session, behind) = handshake.finish().map_err(of_tls)?;
        Ok(Accepted {
            socket,
            session,
            received: BytesMut::from(&behind[..]),
            has_spare: false,
            opened: 0,
            unread: 0..0,
            uncounted: 0,
            sent: 0,
        })
    }

    /// Returns when a record is whole, or the connection has ended.
    pub(super) fn poll_read_ready(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.opened == 0 && self.session.needs_more(&self.received) {
            ready!(self.poll_receive(cx))?;
        }
        Poll::Ready(Ok(()))
    }

    /// Fills `buffer` from the records that are whole. True: the client has announced the end.
    fn deliver(&mut self, buffer: &mut ReadBuf<'_>) -> Result<bool, Error> {
        while buffer.remaining() > 0 {
            if self.opened == 0 {
                if self.uncounted == RECORDS_PER_OPERATION {
                    break;
                }
                let room = &mut *buffer;
                let room = |count| (count <= room.remaining()).then(move || room.initialize_unfilled_to(count));
                match self.session.open(&mut self.received, room)? {
                    Opened::Record { length, data } => (self.opened, self.unread) = (length, data),
                    Opened::Delivered { length, count } => {
                        buffer.advance(count);
                        (self.opened, self.unread) = (length, 0..0);
                    }
                    Opened::End => return Ok(true),
                    Opened::Incomplete => break,
                }
                self.uncounted += 1;
            }
            let count = self.unread.len().min(buffer.remaining());
            buffer.put_slice(&self.received[self.unread.start..][..count]);
            self.unread.start += count;
            if self.unread.is_empty() {
                self.received.advance(std::mem::take(&mut self.opened));
            }
        }
        if self.received.is_empty() {
            self.return_spare();
        }
        Ok(false)
    }

    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !std::mem::replace(&mut self.has_spare, true) {
            let mut spare = SPARE.take();
            spare.reserve(READ_AHEAD_BYTES);
            spare.extend_from_slice(&self.received);
            self.received = spare;
        }
        if self.received.capacity() < READ_AHEAD_BYTES / 2 {
            // What is there moves to the front of the buffer.
            self.received.reserve(READ_AHEAD_BYTES - self.received.len());
        }
        let read = poll_read_buf(Pin::new(&mut self.socket), cx, &mut self.received);
        if read.is_pending() {
            self.return_spare();
        }
        Poll::Ready(match ready!(read)? {
            // Somebody in between may have cut it short.
            0 => Err(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "the connection ended without close_notify",
            )),
            _ => Ok(()),
        })
    }

    fn return_spare(&mut self) {
        if std::mem::take(&mut self.has_spare) {
            let part = BytesMut::from(&self.received[..]);
            self.received.clear();
            SPARE.set(std::mem::replace(&mut self.received, part));
        }
    }

    /// Gives the socket all that has been encrypted.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let unsent = self.session.unsent();
        while !unsent.is_empty() {
            let mut slices = [IoSlice::new(&[]); 8];
            let count = slices.len().min(unsent.len());
            for (slice, record) in slices.iter_mut().zip(&*unsent) {
                *slice = IoSlice::new(record);
            }
            slices[0].advance(self.sent);
            match ready!(Pin::new(&mut self.socket).poll_write_vectored(cx, &slices[..count]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.sent += written,
            }
            while let Some(record) = unsent.pop_front_if(|record| record.len() <= self.sent) {
                self.sent -= record.len();
            }
        }
        Poll::Ready(Ok(()))
    }

    fn poll_seal(&mut self, cx: &mut Context<'_>, parts: &[&[u8]]) -> Poll<io::Result<usize>> {
        ready!(self.poll_send(cx))?;
        let sealed = self.session.seal(parts, SEALED_BYTES_MAX).map_err(of_tls);
        match self.poll_send(cx) {
            Poll::Ready(Err(error)) => Poll::Ready(sealed.and(Err(error))),
            _ => Poll::Ready(sealed),
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Accepted<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let room = buffer.remaining();
        while room > 0 && buffer.remaining() == room {
            if this.uncounted == RECORDS_PER_OPERATION {
                ready!(coop::poll_proceed(cx)).made_progress();
                this.uncounted = 0;
            }
            ready!(this.poll_read_ready(cx))?;
            match this.deliver(buffer) {
                Ok(true) => break,
                Err(error) if buffer.remaining() == room => {
                    // The alert, if the socket takes it at once.
                    let _ = this.poll_send(cx);
                    return Poll::Ready(Err(of_tls(error)));
                }
                // An error stays, and the next read meets it: what came before it is genuine.
                Ok(false) | Err(_) => {}
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Accepted<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.get_mut().poll_seal(cx, &[bytes])
    }

    fn poll_write_vectored(self: Pin<&mut Self>, cx: &mut Context<'_>, slices: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        let parts: Vec<&[u8]> = slices.iter().map(|slice| &**slice).collect();
        self.get_mut().poll_seal(cx, &parts)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(this.poll_send(cx))?;
        Pin::new(&mut this.socket).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.session.say_end();
        ready!(this.poll_send(cx))?;
        match ready!(Pin::new(&mut this.socket).poll_shutdown(cx)) {
            // The client was first.
            Err(error) if error.kind() == io::ErrorKind::NotConnected => Poll::Ready(Ok(())),
            done => Poll::Ready(done),
        }
    }
}
