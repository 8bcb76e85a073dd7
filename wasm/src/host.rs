//! The exports of the module. It imports nothing: a query runs until it needs bytes, and JavaScript fetches them.
//!
//! ```text
//! open(cache bytes, now)  or  input(length), begin(now)
//! while step() is 0: the output lists ranges; for each, input(length) and supply(file size)
//! the output is {"answer": ...} or {"error": ...}
//! ```
//!
//! The reads that a query awaits together are listed together, so they can share a request.
#![allow(unsafe_code, reason = "exports have fixed names")]
#![cfg_attr(
    not(target_family = "wasm"),
    allow(dead_code, reason = "the host only checks it")
)]

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use engram_pack::{Error, Pack, Source};
use futures::channel::oneshot;
use futures::future::{BoxFuture, LocalBoxFuture};

use crate::calls;

/// A read that waits.
struct Wanted {
    ranges: Vec<Range<u64>>,
    parts: Vec<Vec<u8>>,
    done: oneshot::Sender<Vec<Vec<u8>>>,
}

thread_local! {
    static INPUT: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    static OUTPUT: RefCell<String> = const { RefCell::new(String::new()) };
    static WANTED: RefCell<VecDeque<Wanted>> = const { RefCell::new(VecDeque::new()) };
    static FILE_SIZE: Cell<Option<u64>> = const { Cell::new(None) };
    static PACK: RefCell<Option<Arc<Pack>>> = const { RefCell::new(None) };
    static QUERY: RefCell<Option<LocalBoxFuture<'static, String>>> = const { RefCell::new(None) };
}

struct Host;

impl Source for Host {
    fn read<'a>(&'a self, ranges: &'a [Range<u64>]) -> BoxFuture<'a, io::Result<Vec<Vec<u8>>>> {
        let (done, parts) = oneshot::channel();
        WANTED.with_borrow_mut(|it| {
            it.push_back(Wanted {
                ranges: ranges.to_vec(),
                parts: Vec::new(),
                done,
            })
        });
        Box::pin(async { parts.await.map_err(io::Error::other) })
    }

    fn size(&self) -> Option<u64> {
        FILE_SIZE.get()
    }
}

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Also ends a query whose bytes never came.
fn start(query: LocalBoxFuture<'static, String>) {
    QUERY.set(Some(query));
    WANTED.take();
}

/// Makes room for the next request or range.
#[cfg_attr(target_family = "wasm", unsafe(no_mangle))]
extern "C" fn input(length: usize) -> *mut u8 {
    INPUT.set(vec![0; length]);
    INPUT.with_borrow_mut(Vec::as_mut_ptr)
}

#[cfg_attr(target_family = "wasm", unsafe(no_mangle))]
extern "C" fn open(cache_bytes: usize, now_millis: f64) {
    start(Box::pin(async move {
        let pack = Pack::open(Box::new(Host), cache_bytes).await.map(Arc::new);
        PACK.set(pack.clone().ok());
        let described = async {
            let pack = pack?;
            pack.set_time(now_millis as u64).await?;
            Ok::<_, Error>(calls::describe(&pack, pack.size_of(None).await?))
        };
        calls::reply(described.await)
    }));
}

#[cfg_attr(target_family = "wasm", unsafe(no_mangle))]
extern "C" fn begin(now_millis: f64) {
    let (request, pack) = (INPUT.take(), PACK.with_borrow(Clone::clone));
    start(Box::pin(async move {
        match pack {
            Some(pack) => calls::answer(pack, &request, now_millis as u64).await,
            None => calls::reply(Err::<(), _>(Error::invalid("no pack is open"))),
        }
    }));
}

/// Whether the query has ended.
#[cfg_attr(target_family = "wasm", unsafe(no_mangle))]
extern "C" fn step() -> bool {
    let Some(mut query) = QUERY.take() else {
        return true;
    };
    let woken = Arc::new(Woken(AtomicBool::new(true)));
    let waker = Waker::from(Arc::clone(&woken));
    while woken.0.swap(false, Ordering::Relaxed) {
        if let Poll::Ready(answer) = query.as_mut().poll(&mut Context::from_waker(&waker)) {
            OUTPUT.set(answer);
            return true;
        }
    }
    QUERY.set(Some(query));
    let ranges = WANTED.with_borrow(|all| {
        Vec::from_iter(
            all.iter()
                .flat_map(|it| &it.ranges)
                .map(|it| [it.start, it.end]),
        )
    });
    OUTPUT.set(serde_json::json!(ranges).to_string());
    false
}

/// The input is the next of the listed ranges. A size of 0 is unknown.
#[cfg_attr(target_family = "wasm", unsafe(no_mangle))]
extern "C" fn supply(file_size: f64) {
    FILE_SIZE.set(Some(file_size as u64).filter(|size| *size > 0));
    WANTED.with_borrow_mut(|all| {
        let is_whole = |first: &mut Wanted| {
            first.parts.push(INPUT.take());
            first.parts.len() == first.ranges.len()
        };
        if let Some(whole) = all.pop_front_if(is_whole) {
            drop(whole.done.send(whole.parts));
        }
    });
}

#[cfg_attr(target_family = "wasm", unsafe(no_mangle))]
extern "C" fn output() -> *const u8 {
    OUTPUT.with_borrow(|it| it.as_ptr())
}

#[cfg_attr(target_family = "wasm", unsafe(no_mangle))]
extern "C" fn output_length() -> usize {
    OUTPUT.with_borrow(String::len)
}
