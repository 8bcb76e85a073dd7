//! The codec of the generated clients and servers.
//!
//! prost's encoding and tonic's calls are generic, so each crate would compile its own copy of them for each method.
//! Here the encoding of a message is compiled once, and all unary methods share one copy of tonic's code, which
//! handles their messages as trait objects. `build.rs` connects the generated code to this module.

use std::any::Any;
use std::marker::PhantomData;

use tonic::codec::{DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::BoxFuture;
use tonic::server::UnaryService;
use tonic::{Request, Response, Status};

/// The request or the response of a method.
pub(crate) trait Wire: Any + Send + Sync {
    fn write(&self, buffer: &mut EncodeBuf<'_>) -> Result<(), prost::EncodeError>;

    fn read(buffer: &mut DecodeBuf<'_>) -> Result<Self, prost::DecodeError>
    where
        Self: Sized;
}

macro_rules! wire {
    ($message:ty) => {
        impl Wire for $message {
            #[inline(never)]
            fn write(&self, buffer: &mut EncodeBuf<'_>) -> Result<(), prost::EncodeError> {
                prost::Message::encode(self, buffer)
            }

            #[inline(never)]
            fn read(buffer: &mut DecodeBuf<'_>) -> Result<Self, prost::DecodeError> {
                prost::Message::decode(buffer)
            }
        }
    };
}

include!(concat!(env!("OUT_DIR"), "/wire.rs"));

/// gRPC prescribes this code for a message that cannot be parsed.
fn malformed(error: &dyn std::error::Error) -> Status {
    Status::internal(error.to_string())
}

/// Writes `W` and reads `R`.
pub(crate) struct Codec<W, R>(PhantomData<(W, R)>);

impl<W, R> Default for Codec<W, R> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<W: Wire, R: Wire> tonic::codec::Codec for Codec<W, R> {
    type Encode = W;
    type Decode = R;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self::default()
    }

    fn decoder(&mut self) -> Self {
        Self::default()
    }
}

impl<W: Wire, R> Encoder for Codec<W, R> {
    type Item = W;
    type Error = Status;

    fn encode(&mut self, message: W, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message.write(buffer).map_err(|error| malformed(&error))
    }
}

impl<W, R: Wire> Decoder for Codec<W, R> {
    type Item = R;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<R>, Status> {
        R::read(buffer).map(Some).map_err(|error| malformed(&error))
    }
}

impl<W: Wire, R: Wire> Codec<W, R> {
    pub(crate) fn erased(&self) -> ErasedCodec {
        ErasedCodec(|buffer| match R::read(buffer) {
            Ok(message) => Ok(Erased::new(message)),
            Err(error) => Err(error),
        })
    }

    pub(crate) fn erase_request(&self, request: Request<W>) -> Request<Erased> {
        request.map(Erased::new)
    }

    pub(crate) fn restore_response(&self, response: Response<Erased>) -> Response<R> {
        response.map(Erased::restore)
    }

    pub(crate) fn erase_method<S>(&self, mut method: S) -> ErasedMethod
    where
        S: UnaryService<R, Response = W, Future = BoxFuture<Response<W>, Status>> + Send + 'static,
    {
        ErasedMethod(Box::new(move |request| {
            let response = method.call(request.map(Erased::restore));
            Box::pin(async move { Ok(response.await?.map(Erased::new)) })
        }))
    }
}

/// A message of any method.
pub(crate) struct Erased(Box<dyn Wire>);

impl Erased {
    fn new(message: impl Wire) -> Self {
        Self(Box::new(message))
    }

    fn restore<M: Wire>(self) -> M {
        match (self.0 as Box<dyn Any>).downcast() {
            Ok(message) => *message,
            Err(_) => unreachable!("one codec reads and restores a message"),
        }
    }
}

#[derive(Clone, Copy)]
pub(crate) struct ErasedCodec(fn(&mut DecodeBuf<'_>) -> Result<Erased, prost::DecodeError>);

impl tonic::codec::Codec for ErasedCodec {
    type Encode = Erased;
    type Decode = Erased;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        *self
    }

    fn decoder(&mut self) -> Self {
        *self
    }
}

impl Encoder for ErasedCodec {
    type Item = Erased;
    type Error = Status;

    fn encode(&mut self, message: Erased, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message.0.write(buffer).map_err(|error| malformed(&error))
    }
}

impl Decoder for ErasedCodec {
    type Item = Erased;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Erased>, Status> {
        (self.0)(buffer)
            .map(Some)
            .map_err(|error| malformed(&error))
    }
}

type ErasedResponse = BoxFuture<Response<Erased>, Status>;

pub(crate) struct ErasedMethod(Box<dyn FnMut(Request<Erased>) -> ErasedResponse + Send>);

impl UnaryService<Erased> for ErasedMethod {
    type Response = Erased;
    type Future = ErasedResponse;

    fn call(&mut self, request: Request<Erased>) -> ErasedResponse {
        (self.0)(request)
    }
}
