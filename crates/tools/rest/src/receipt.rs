//! Finds out whether a response has been written to its connection.
//!
//! hyper drops a body when it has written or copied it, and also when the connection fails. So a dropped body hands its [`Receipt`] to the
//! connection, whose next successful flush confirms it. A receipt that is dropped unconfirmed reports a failure.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum WriteState {
    Writing,
    #[default]
    Written,
    Failed,
}

/// Reports the outcome of one response when it is dropped.
pub(crate) struct Receipt {
    state: watch::Sender<WriteState>,
    outcome: WriteState,
}

impl Receipt {
    pub(crate) fn new(state: watch::Sender<WriteState>) -> Receipt {
        state.send_replace(WriteState::Writing);
        let outcome = WriteState::Failed;
        Receipt { state, outcome }
    }

    pub(crate) fn confirm(mut self) {
        self.outcome = WriteState::Written;
    }
}

impl Drop for Receipt {
    fn drop(&mut self) {
        self.state.send_replace(self.outcome);
    }
}

/// The receipts that wait for the next flush of one connection.
#[derive(Clone, Default)]
pub(crate) struct Unflushed(Arc<Mutex<Vec<Receipt>>>);

impl Unflushed {
    /// Returns a guard for the response's body to own.
    pub(crate) fn after_body(self, receipt: Receipt) -> impl Send + 'static {
        BodyGuard(self, Some(receipt))
    }

    pub(crate) fn watch<S>(&self, stream: S) -> WatchedStream<S> {
        let unflushed = self.clone();
        WatchedStream { stream, unflushed }
    }
}

struct BodyGuard(Unflushed, Option<Receipt>);

impl Drop for BodyGuard {
    fn drop(&mut self) {
        self.0.0.lock().extend(self.1.take());
    }
}

pub(crate) struct WatchedStream<S> {
    stream: S,
    unflushed: Unflushed,
}

impl<S: AsyncRead + Unpin> AsyncRead for WatchedStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WatchedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(mut self: Pin<&mut Self>, context: &mut Context<'_>, slices: &[io::IoSlice<'_>]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        self.unflushed.0.lock().drain(..).for_each(Receipt::confirm);
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
