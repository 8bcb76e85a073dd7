//! The I/O of one connection. All requests that have arrived are answered with one write.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use engram_api::base::access::Tenant;
use engram_bolt::handshake::{MAGIC, NO_VERSION, Version};
use engram_bolt::limits::{BOLT_KEEP_ALIVE_PERIOD, BOLT_SILENCE_MAX};
use engram_bolt::{
    Answer, Call, Cursor, Failure, Inbox, KEEP_ALIVE, Need, Outbox, Request, Session, Step,
};
use engram_cluster::seams::Seams;
use engram_cluster::transport::connections::{self, InUse, Socket};
use engram_query::Memory;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::BoltDoor;
use super::client::Client;
use super::errors::short_of_memory;
use super::websocket::{self, HTTP_GET, Wire};

const READ_BYTES: usize = 16 << 10;
/// While a call runs, so much is read in search of a `RESET` or of the end of the connection.
const BOLT_READ_AHEAD_BYTES_MAX: usize = 256 << 10;
/// Larger messages are decoded off the async threads.
const INLINE_BYTES: usize = 64 << 10;
/// How long a closing connection waits for the next request of an open transaction, and for the client to hang up.
const LINGER: Duration = Duration::from_secs(1);

struct Connection {
    door: Arc<BoltDoor>,
    socket: Wire,
    admitted: connections::Connection,
    inbox: Inbox,
    outbox: Outbox,
    session: Session,
    client: Client,
    /// For the inbox and the parameters of the current request.
    memory: Memory,
    /// Held while the client has a request, a transaction or a result, so that the connection is not evicted.
    in_use: Option<InUse>,
}

pub async fn serve(
    door: Arc<BoltDoor>,
    socket: Socket,
    remote: SocketAddr,
    number: u64,
) -> io::Result<()> {
    let admitted = socket.connection().clone();
    let agreed = (door.services.base.stops())
        .run_until_cancelled(Box::pin(handshake(socket, &door.config.origins)));
    let Some((socket, version)) = agreed.await.transpose()? else {
        return Ok(());
    };
    let mut connection = Connection {
        socket,
        admitted,
        inbox: Inbox::default(),
        outbox: Outbox::default(),
        session: Session::new(version, door.config.agent.clone(), format!("bolt-{number}")),
        client: Client::new(Arc::clone(&door), remote),
        memory: Memory::new(&door.services.query, Tenant::Anonymous),
        in_use: None,
        door,
    };
    while connection.wait().await? && connection.answer().await? {}
    connection.close().await
}

async fn handshake(mut socket: Socket, origins: &[String]) -> io::Result<(Wire, Version)> {
    let refused = |why| io::Error::new(io::ErrorKind::InvalidData, why);
    let (mut magic, mut offers) = ([0; 4], [0; 16]);
    socket.read_exact(&mut magic).await?;
    let mut socket: Wire = match magic {
        HTTP_GET => {
            let mut wire = websocket::accept(socket, origins).await?;
            wire.read_exact(&mut magic).await?;
            wire
        }
        _ => Box::new(socket),
    };
    if magic != MAGIC {
        return Err(refused("the client does not speak Bolt in the clear"));
    }
    socket.read_exact(&mut offers).await?;
    let version = Version::negotiate(&offers);
    let answer = version.map_or(NO_VERSION, Version::to_bytes);
    socket.write_all(&answer).await?;
    socket.flush().await?;
    let version = version.ok_or_else(|| refused("the client speaks no version from 4.1 to 5.4"))?;
    Ok((socket, version))
}

async fn read(socket: &mut Wire, inbox: &mut Inbox) -> io::Result<()> {
    let buffer = inbox.buffer();
    buffer.reserve(READ_BYTES);
    match socket.read_buf(buffer).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(()),
    }
}

/// Returns when a `RESET` has arrived, and fails when the client has gone.
async fn until_reset(socket: &mut Wire, inbox: &mut Inbox) -> io::Result<()> {
    while !inbox.has_reset() {
        if inbox.bytes() >= BOLT_READ_AHEAD_BYTES_MAX {
            return std::future::pending().await;
        }
        read(socket, inbox).await?;
    }
    Ok(())
}

/// Sends empty chunks while a call runs. With an `inbox`, it returns when a `RESET` has arrived. If it is dropped,
/// `unsent` is the rest of the chunk that it was writing.
async fn keep_alive(
    seams: &Seams,
    socket: &mut Wire,
    mut inbox: Option<&mut Inbox>,
    unsent: &mut &'static [u8],
) -> io::Result<()> {
    loop {
        let pause = seams.clock.sleep(BOLT_KEEP_ALIVE_PERIOD);
        match inbox.as_deref_mut() {
            Some(inbox) => tokio::select! {
                biased;
                reset = until_reset(socket, inbox) => return reset,
                () = pause => {}
            },
            None => pause.await,
        }
        *unsent = KEEP_ALIVE;
        socket.write_all_buf(unsent).await?;
        socket.flush().await?;
    }
}

fn terminated(consequence: &str) -> Failure {
    let message = format!("a RESET has ended the statement; {consequence}");
    Failure::new("Neo.ClientError.Transaction.Terminated", message)
}

fn stalled(late: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, late)
}

impl Connection {
    /// Waits for more bytes. False if the connection is to end instead.
    async fn wait(&mut self) -> io::Result<bool> {
        let (seams, stops) = (self.door.seams(), self.door.services.base.stops());
        let closing = self.admitted.closing().clone();
        let has_work = self.session.has_open_work();
        if !has_work {
            self.in_use = None;
        }
        self.client.is_confirmed = false;
        let mut holds_memory = has_work || self.inbox.bytes() > 0;
        loop {
            let ends = async {
                closing.run_until_cancelled(stops.cancelled()).await;
                if has_work {
                    seams.clock.sleep(LINGER).await;
                }
            };
            tokio::select! {
                biased;
                () = ends => return Ok(false),
                read = read(&mut self.socket, &mut self.inbox) => return read.map(|()| true),
                () = seams.clock.sleep(BOLT_SILENCE_MAX), if holds_memory => {}
            }
            if self.inbox.bytes() > 0 {
                return Ok(false);
            }
            self.session.drop_results();
            self.client.follow(&self.session);
            (self.in_use, holds_memory) = (None, false);
        }
    }

    /// Answers the requests that have arrived. False if the connection is to end.
    async fn answer(&mut self) -> io::Result<bool> {
        while let Some(message) = self.inbox.next(self.session.is_authenticated()) {
            self.note_use();
            let request = self.decode(message).await;
            let is_overtaken = self.session.is_authenticated() && self.inbox.has_reset();
            let mut step = self.session.step(request, is_overtaken, &mut self.outbox);
            let step = loop {
                step = match (step, self.session.need()) {
                    (Step::Call(call), _) => {
                        let result = self.call(call).await?;
                        self.session.finish(result, &mut self.outbox)
                    }
                    (Step::Next, Some(need)) => {
                        let next = self.fetch(need).await?;
                        self.session.resume(next, &mut self.outbox)
                    }
                    (step, _) => break step,
                };
            };
            self.client.follow(&self.session);
            self.note_use();
            if step == Step::Close {
                return Ok(false);
            }
            if self.outbox.is_full() {
                self.flush().await?;
            }
        }
        if let Err(error) = self.memory.cover(self.inbox.bytes()) {
            self.inbox.refuse_partial(short_of_memory(&error));
        }
        self.memory.shrink(self.inbox.bytes());
        self.flush().await.map(|()| true)
    }

    /// Until the client has authenticated, the handshake timeout runs.
    fn note_use(&mut self) {
        if self.in_use.is_none() && self.session.is_authenticated() {
            self.in_use = Some(self.admitted.call());
        }
    }

    async fn decode(&mut self, message: Result<Vec<u8>, Failure>) -> Result<Request, Failure> {
        let message = message?;
        let request = if message.len() <= INLINE_BYTES {
            Request::decode(&message)?
        } else {
            let _place = self.door.decoders.acquire().await;
            let decode = move || Request::decode(&message);
            self.door.seams().blocking(decode).await?
        };
        let covered = self.memory.cover(self.inbox.bytes() + request.bytes());
        covered.map_err(|error| short_of_memory(&error))?;
        Ok(request)
    }

    /// A statement ends early with a `RESET` or with its connection. A commit always runs to its end.
    async fn call(&mut self, call: Call) -> io::Result<Result<Answer, Failure>> {
        let consequence = match call {
            Call::Run(..) => Some("if it writes, it may have committed"),
            Call::RunInTransaction(_) => Some("its transaction was rolled back"),
            _ => None,
        };
        let inbox = consequence.is_some().then_some(&mut self.inbox);
        let mut answer = self.client.call(call);
        let mut unsent: &[u8] = &[];
        let result = tokio::select! {
            biased;
            result = &mut answer => result,
            ended = keep_alive(self.door.seams(), &mut self.socket, inbox, &mut unsent) => match consequence {
                Some(consequence) => ended.map(|()| Err(terminated(consequence)))?,
                None => {
                    let result = (&mut answer).await;
                    ended.map(|()| result)?
                }
            },
        };
        drop(answer);
        self.write(Bytes::from_static(unsent)).await?;
        Ok(result)
    }

    /// Sends the records so far, which is where a slow client holds its statement up, and then waits for more.
    async fn fetch(&mut self, need: Need) -> io::Result<Result<Option<Box<Cursor>>, Failure>> {
        self.flush().await?;
        let (seams, mut unsent): (_, &[u8]) = (self.door.seams(), &[]);
        // A statement may always have a part ready, so the socket comes first.
        let next = tokio::select! {
            biased;
            reset = keep_alive(seams, &mut self.socket, Some(&mut self.inbox), &mut unsent) => {
                reset.map(|()| Err(terminated("its result is incomplete")))?
            }
            next = self.client.fetch(need) => next,
        };
        self.write(Bytes::from_static(unsent)).await?;
        Ok(next)
    }

    /// Fails if the client takes no bytes for too long.
    async fn write(&mut self, mut bytes: Bytes) -> io::Result<()> {
        let (seams, limit) = (self.door.seams(), self.door.request_timeout);
        while !bytes.is_empty() {
            let write = seams.timeout(limit, self.socket.write_buf(&mut bytes));
            if write.await.map_err(stalled)?? == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
        }
        Ok(())
    }

    async fn flush(&mut self) -> io::Result<()> {
        for part in self.outbox.take() {
            self.write(part).await?;
        }
        let (seams, limit) = (self.door.seams(), self.door.request_timeout);
        let flushed = seams.timeout(limit, self.socket.flush());
        flushed.await.map_err(stalled)?
    }

    /// Closing a socket with unread bytes resets the connection, and the client may then never see why.
    async fn close(mut self) -> io::Result<()> {
        let has_news = !self.outbox.is_empty();
        self.flush().await?;
        let Self {
            door,
            mut socket,
            client,
            ..
        } = self;
        drop(client);
        let hang_up = async {
            socket.shutdown().await?;
            if has_news {
                tokio::io::copy(&mut socket, &mut tokio::io::sink()).await?;
            }
            Ok(())
        };
        let ended = door.seams().timeout(LINGER, hang_up).await;
        ended.unwrap_or(Ok(()))
    }
}
