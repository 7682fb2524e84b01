//! Wraps a client's request body so that it can be resent, as long as only a little of it has been sent.
//!
//! A replica or controller that refuses a request may already have received the first chunks. Those chunks are
//! retained, without copying, until the response starts or they exceed a size limit. Until then, another attempt can
//! read the body from the start.

use std::{
    collections::VecDeque,
    fmt,
    future::{pending, poll_fn},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use parking_lot::Mutex;
use transport::BoxError;

use crate::body::drained_body::DrainedBody;

/// The maximum number of bytes of a body that are kept for a retry. This fits a client's first burst of data, while 64
/// concurrent calls use at most 4 MiB.
const MAX_RETAINED_BYTES: usize = 64 << 10;

/// A request body that provides a new reader for each attempt.
#[derive(Debug)]
pub enum Source {
    /// There is no body.
    Empty,
    /// The whole body is in memory.
    Whole(Bytes),
    /// The client streams the body in chunks.
    Streamed(Arc<Mutex<State>>),
}

/// The state of a streamed body.
pub struct State {
    incoming: DrainedBody,
    retained: VecDeque<Bytes>,
    retained_bytes: usize,
    /// Whether the current attempt is the last one. If so, chunks are no longer retained for resending.
    settled: bool,
    /// The sequence number of the newest reader. All older readers are invalid.
    reader: u32,
    /// Whether something was read since the last check.
    progressed: bool,
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("State")
            .field("retained_bytes", &self.retained_bytes)
            .field("settled", &self.settled)
            .finish_non_exhaustive()
    }
}

impl Source {
    /// Wraps a client's body.
    pub fn new(incoming: impl Into<DrainedBody>) -> Self {
        let incoming = incoming.into();
        if incoming.is_end_stream() {
            return Self::Empty;
        }
        Self::Streamed(Arc::new(Mutex::new(State {
            incoming,
            retained: VecDeque::new(),
            retained_bytes: 0,
            settled: false,
            reader: 0,
            progressed: false,
        })))
    }

    /// Returns a reader for one attempt, and invalidates earlier readers. Returns `None` if the start of the body is no
    /// longer available.
    pub fn reader(&self) -> Option<RequestBody> {
        match self {
            Self::Empty => Some(RequestBody(Kind::Empty)),
            Self::Whole(bytes) => Some(RequestBody(Kind::Whole(bytes.clone()))),
            Self::Streamed(state) => {
                let mut locked = state.lock();
                if locked.settled {
                    return None;
                }
                locked.reader += 1;
                Some(RequestBody(Kind::Streamed(Reader {
                    state: state.clone(),
                    number: locked.reader,
                    position: 0,
                })))
            }
        }
    }

    /// Records that the response has started, so there will be no further attempt.
    pub fn settle(&self) {
        if let Self::Streamed(state) = self {
            state.lock().settled = true;
        }
    }

    /// Returns the body's length, or `None` if it is streamed.
    pub(crate) fn whole_length(&self) -> Option<usize> {
        match self {
            Self::Empty => Some(0),
            Self::Whole(bytes) => Some(bytes.len()),
            Self::Streamed(_) => None,
        }
    }

    /// Returns whether the body is short enough to be retained in full, so that it can be resent at any time before the
    /// response starts.
    pub(crate) fn is_short(&self) -> bool {
        match self {
            Self::Empty | Self::Whole(_) => true,
            Self::Streamed(state) => {
                let state = state.lock();
                let rest = state.incoming.size_hint().upper();
                let length = rest.map(|rest| rest.saturating_add(state.retained_bytes as u64));
                !state.settled && length.is_some_and(|length| length <= MAX_RETAINED_BYTES as u64)
            }
        }
    }

    /// Waits until the client disconnects. Reads the body up to the retention limit, because hyper does not notice a
    /// disconnect while data is unread.
    pub(crate) async fn client_left(&self) {
        let Self::Streamed(state) = self else {
            return pending().await;
        };
        poll_fn(|context| state.lock().read_ahead(context)).await;
    }

    /// Returns a function that tells whether a chunk has been sent since it was last called.
    pub(crate) fn progress(&self) -> impl Fn() -> bool + use<> {
        let state = match self {
            Self::Empty | Self::Whole(_) => None,
            Self::Streamed(state) => Some(state.clone()),
        };
        move || {
            state
                .as_ref()
                .is_some_and(|state| std::mem::take(&mut state.lock().progressed))
        }
    }
}

/// One attempt at sending a client's body.
#[derive(Debug)]
pub struct RequestBody(Kind);

#[derive(Debug)]
enum Kind {
    Empty,
    Whole(Bytes),
    Streamed(Reader),
}

#[derive(Debug)]
struct Reader {
    state: Arc<Mutex<State>>,
    number: u32,
    /// The number of retained chunks that this attempt has sent.
    position: usize,
}

impl From<RequestBody> for transport::Body {
    fn from(body: RequestBody) -> Self {
        match body.0 {
            Kind::Empty => Self::empty(),
            Kind::Whole(bytes) => Self::from(bytes),
            Kind::Streamed(_) => Self::other(body),
        }
    }
}

impl State {
    /// Buffers the body, and returns `Ready` if the client disconnects before sending all of it. Once the body is
    /// complete, hyper notices a disconnect itself and drops the call.
    fn read_ahead(&mut self, context: &mut Context<'_>) -> Poll<()> {
        while !self.settled && self.retained_bytes < MAX_RETAINED_BYTES {
            match ready!(Pin::new(&mut self.incoming).poll_frame(context)) {
                Some(Ok(frame)) => {
                    let chunk = frame.into_data().unwrap_or_default();
                    self.retained_bytes += chunk.len();
                    self.retained.push_back(chunk);
                }
                Some(Err(_)) => return Poll::Ready(()),
                None => break,
            }
        }
        Poll::Pending
    }

    /// Returns the next chunk for a reader that has sent `position` retained chunks.
    fn next(
        &mut self,
        position: &mut usize,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        if self.settled {
            // The chunks that this reader has sent are no longer needed.
            for _ in 0..std::mem::take(position) {
                self.retained.pop_front();
            }
            if let Some(chunk) = self.retained.pop_front() {
                return Poll::Ready(Some(Ok(Frame::data(chunk))));
            }
        } else if let Some(chunk) = self.retained.get(*position) {
            *position += 1;
            return Poll::Ready(Some(Ok(Frame::data(chunk.clone()))));
        }
        let next = Pin::new(&mut self.incoming)
            .poll_frame(context)
            .map_err(BoxError::from);
        if let Poll::Ready(Some(Ok(frame))) = &next {
            self.progressed = true;
            let length = frame.data_ref().map_or(0, Bytes::len);
            self.retained_bytes += length;
            match frame.data_ref() {
                Some(chunk) if !self.settled && self.retained_bytes <= MAX_RETAINED_BYTES => {
                    self.retained.push_back(chunk.clone());
                    *position += 1;
                }
                _ => {
                    self.settled = true;
                    *position = 0;
                    self.retained = VecDeque::new();
                }
            }
        }
        next
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let reader = match &mut self.0 {
            Kind::Empty => return Poll::Ready(None),
            Kind::Whole(bytes) => {
                let bytes = std::mem::take(bytes);
                self.0 = Kind::Empty;
                return Poll::Ready(Some(Ok(Frame::data(bytes))));
            }
            Kind::Streamed(reader) => reader,
        };
        let mut state = reader.state.lock();
        if state.reader != reader.number {
            return Poll::Ready(Some(Err("the request was retried on another replica".into())));
        }
        state.next(&mut reader.position, context)
    }

    fn is_end_stream(&self) -> bool {
        let Kind::Streamed(reader) = &self.0 else {
            return matches!(self.0, Kind::Empty);
        };
        let state = reader.state.lock();
        reader.position >= state.retained.len() && state.incoming.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let reader = match &self.0 {
            Kind::Empty => return SizeHint::with_exact(0),
            Kind::Whole(bytes) => return SizeHint::with_exact(bytes.len() as u64),
            Kind::Streamed(reader) => reader,
        };
        let state = reader.state.lock();
        let buffered: usize = state.retained.iter().skip(reader.position).map(Bytes::len).sum();
        let rest = state.incoming.size_hint();
        let mut hint = SizeHint::new();
        hint.set_lower(rest.lower() + buffered as u64);
        if let Some(upper) = rest.upper() {
            hint.set_upper(upper + buffered as u64);
        }
        hint
    }
}
