//! A connection with or without TLS.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker, ready};

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

use crate::connector::{Port, rejected};
use crate::tls;

#[derive(Debug)]
pub(crate) struct Stream {
    io: Either<TcpStream, Box<TlsStream<TcpStream>>>,
    /// Its port, if that had never responded when it was opened.
    port: Option<Arc<Port>>,
    has_sent: bool,
    has_received: bool,
}

impl Stream {
    pub(crate) fn plain(socket: TcpStream, port: Option<Arc<Port>>) -> Self {
        Self {
            io: Either::Left(socket),
            port,
            has_sent: false,
            has_received: false,
        }
    }

    pub(crate) fn secure(stream: TlsStream<TcpStream>) -> Self {
        Self {
            io: Either::Right(Box::new(stream)),
            port: None,
            has_sent: false,
            has_received: false,
        }
    }

    /// Writes all bytes. TLS may buffer some of them until it is flushed.
    pub(crate) async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_all(bytes).await?;
        self.flush().await
    }

    /// Reads what has already arrived. Returns `None` if there is nothing, and 0 at the end of the stream.
    pub(crate) fn read_ready(&mut self, bytes: &mut [u8]) -> Option<io::Result<usize>> {
        let mut buffer = ReadBuf::new(bytes);
        match Pin::new(self).poll_read(&mut Context::from_waker(Waker::noop()), &mut buffer) {
            Poll::Ready(result) => Some(result.map(|()| buffer.filled().len())),
            Poll::Pending => None,
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let result = ready!(Pin::new(&mut self.io).poll_read(cx, buffer));
        Poll::Ready(match (result, &buffer.filled()[before..]) {
            // Many servers close without a TLS alert, and a killed one always does.
            (Err(error), _) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
            (result, _) if self.has_received => result,
            // In TLS 1.3, a server rejects a client's certificate after the client has completed the handshake.
            (Err(error), _) => Err(tls::explain(&error).map_or(error, rejected)),
            (Ok(()), []) => Ok(()),
            // A TLS alert record.
            (Ok(()), [0x15, 3, 1..=4, 0, 2, _, _]) => {
                buffer.set_filled(before);
                Err(rejected(format!("the server accepts only TLS; {}", tls::ENABLE)))
            }
            (Ok(()), _) => {
                self.has_received = true;
                self.port
                    .take()
                    .inspect(|port| port.has_responded.store(true, Ordering::Relaxed));
                Ok(())
            }
        })
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.has_sent = true;
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        if let Some(port) = self.port.as_ref().filter(|_| self.has_sent) {
            port.silent.fetch_add(1, Ordering::Relaxed);
        }
    }
}
