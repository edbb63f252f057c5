//! One HTTP/1.1 connection. A request fails when it stalls, however large it is.

use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use hyper::Response;
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use object_store::client::{HttpError, HttpErrorKind, HttpRequest, HttpRequestBody};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout_at};

use crate::limits::{RESPONSE_TIMEOUT, SEND_STEP_BYTES};

/// Dropping it closes the socket, even if the server has stopped reading in the middle of a request.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) sender: SendRequest<HttpRequestBody>,
    pub(crate) task: Option<AbortHandle>,
    written_at: Arc<Mutex<Instant>>,
}

impl Connection {
    pub(crate) async fn over(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> Result<Connection, HttpError> {
        let written_at = Arc::new(Mutex::new(Instant::now()));
        let watched = Watched {
            stream,
            written_at: Arc::clone(&written_at),
            step_bytes: 0,
        };
        let handshake = http1::handshake(TokioIo::new(watched)).await;
        let (sender, connection) = handshake.map_err(|error| HttpError::new(HttpErrorKind::Connect, error))?;
        let task = Some(tokio::spawn(connection).abort_handle());
        Ok(Connection { sender, task, written_at })
    }

    /// Waits for the head of the response as long as the server goes on reading the request.
    pub(crate) async fn send(&mut self, request: HttpRequest) -> Result<Response<Incoming>, HttpError> {
        let (mut response, mut since) = (pin!(self.sender.send_request(request)), Instant::now());
        loop {
            match timeout_at(since + RESPONSE_TIMEOUT, &mut response).await {
                Ok(Ok(response)) => return Ok(response),
                // The library retries this kind for every method. A write that has taken effect is recognised by its content.
                Ok(Err(error)) => return Err(HttpError::new(HttpErrorKind::Request, error)),
                Err(_) => {}
            }
            let written_at = *self.written_at.lock();
            if written_at <= since {
                let reason = format!("no response within {} s", RESPONSE_TIMEOUT.as_secs());
                return Err(HttpError::new_boxed(HttpErrorKind::Timeout, reason.into()));
            }
            since = written_at;
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.iter().for_each(AbortHandle::abort);
    }
}

/// Records when the stream last accepted bytes, and writes in short steps: while a task runs, its worker polls no other socket.
struct Watched<S> {
    stream: S,
    written_at: Arc<Mutex<Instant>>,
    /// Written since the task last yielded.
    step_bytes: usize,
}

impl<S: AsyncRead + Unpin> AsyncRead for Watched<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Watched<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.step_bytes >= SEND_STEP_BYTES {
            self.step_bytes = 0;
            // Its first poll has the task woken after the runtime has looked for I/O.
            ready!(pin!(tokio::task::yield_now()).poll(context));
        }
        let step = &bytes[..bytes.len().min(SEND_STEP_BYTES)];
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, step))?;
        if written > 0 {
            self.step_bytes += written;
            *self.written_at.lock() = Instant::now();
        }
        Poll::Ready(Ok(written))
    }

    /// Otherwise hyper copies the body into a buffer of its own. The default `poll_write_vectored` writes the first part.
    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
    use tokio::time::sleep;

    use super::*;

    const PART_BYTES: usize = 1 << 20;
    const PARTS: u32 = 16;
    const PAUSE: Duration = Duration::from_secs(20);

    /// The server reads so many parts of the request, with a pause before each. Also returns the time on the paused clock.
    async fn upload(parts_read: u32) -> (Result<u16, HttpErrorKind>, Duration) {
        let ((client, mut server), began) = (duplex(PART_BYTES), Instant::now());
        tokio::spawn(async move {
            for _ in 0..parts_read {
                sleep(PAUSE).await;
                server.read_exact(&mut vec![0; PART_BYTES]).await.unwrap();
            }
            if parts_read == PARTS {
                server.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await.unwrap();
            }
            std::future::pending::<()>().await;
        });
        let request = hyper::Request::put("/object").body(vec![0; PARTS as usize * PART_BYTES].into());
        let response = Connection::over(client).await.unwrap().send(request.unwrap()).await;
        let status = response.map(|response| response.status().as_u16());
        (status.map_err(|error| error.kind()), began.elapsed())
    }

    #[tokio::test]
    async fn a_large_write_lets_other_tasks_run() {
        let mut watched = Watched {
            stream: Vec::new(),
            written_at: Arc::new(Mutex::new(Instant::now())),
            step_bytes: 0,
        };
        let (other, bytes) = (tokio::spawn(async {}), vec![1; 2 * SEND_STEP_BYTES]);
        watched.write_all(&bytes).await.unwrap();
        assert!(other.is_finished() && watched.stream == bytes);
    }

    #[tokio::test(start_paused = true)]
    async fn an_upload_fails_when_it_stalls_and_not_while_it_is_slow() {
        assert_eq!(upload(0).await, (Err(HttpErrorKind::Timeout), RESPONSE_TIMEOUT));
        assert_eq!(upload(3).await, (Err(HttpErrorKind::Timeout), 3 * PAUSE + RESPONSE_TIMEOUT));
        assert_eq!(upload(PARTS).await, (Ok(200), PARTS * PAUSE));
    }
}
