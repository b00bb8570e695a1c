//! Zstandard, using the reference library. The decoder accepts concatenated frames.
//!
//! Contexts are large and slow to create, so each thread caches one compression context and one
//! decompression context, unless they have grown too large.
use std::cell::Cell;
use std::io::{self, Read};

use bytes::Buf;
use zstd::zstd_safe::{
    CCtx, CParameter, DCtx, DParameter, InBuffer, OutBuffer, ResetDirective, compress_bound,
    get_error_name,
};

use super::{CompressionError, corrupt};

/// Base-2 logarithm of the largest window that a frame may request. 128 MiB is the library's
/// default limit and the window size of level 22.
const WINDOW_LOG_MAX: u32 = 27;
/// Contexts that grow beyond this size are not cached.
const CACHED_CONTEXT_BYTES_MAX: usize = 4 << 20;

/// Writes a single frame from incremental input.
pub(super) type Encoder = zstd::stream::write::Encoder<'static, Vec<u8>>;

thread_local! {
    static COMPRESSOR: Cell<Option<CCtx<'static>>> = const { Cell::new(None) };
    static DECOMPRESSOR: Cell<Option<DCtx<'static>>> = const { Cell::new(None) };
}

pub(super) fn compress(
    input: &[u8],
    level: i32,
    out: &mut Vec<u8>,
) -> Result<(), CompressionError> {
    let failed = |code| CompressionError::write(get_error_name(code));
    let mut context = COMPRESSOR
        .take()
        .or_else(CCtx::try_create)
        .ok_or_else(|| CompressionError::write("failed to allocate a zstd context"))?;
    context.reset(ResetDirective::SessionOnly).map_err(failed)?;
    context.set_parameter(CParameter::CompressionLevel(level)).map_err(failed)?;
    let start = out.len();
    out.resize(start + compress_bound(input.len()), 0);
    let length = context.compress2(&mut out[start..], input).map_err(failed)?;
    out.truncate(start + length);
    if context.sizeof() <= CACHED_CONTEXT_BYTES_MAX {
        COMPRESSOR.set(Some(context));
    }
    Ok(())
}

/// Reads frames.
pub(super) struct Decoder<I> {
    rest: I,
    is_in_frame: bool,
    /// Taken only when the decoder is dropped.
    context: Option<DCtx<'static>>,
}

impl<I> Decoder<I> {
    pub(super) fn new(input: I) -> io::Result<Self> {
        let mut context = DECOMPRESSOR
            .take()
            .or_else(DCtx::try_create)
            .ok_or_else(|| corrupt("failed to allocate a zstd context"))?;
        context.reset(ResetDirective::SessionOnly).map_err(failed)?;
        context.set_parameter(DParameter::WindowLogMax(WINDOW_LOG_MAX)).map_err(failed)?;
        Ok(Decoder { rest: input, is_in_frame: false, context: Some(context) })
    }
}

impl<I: Buf> Read for Decoder<I> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let context = self.context.as_mut().expect("the context is only taken on drop");
        while !buffer.is_empty() && (self.is_in_frame || self.rest.has_remaining()) {
            let was_at_end = !self.rest.has_remaining();
            let mut input = InBuffer::around(self.rest.chunk());
            let mut output = OutBuffer::around(&mut *buffer);
            // A hint of zero means that the frame is fully decoded and flushed.
            let hint = context.decompress_stream(&mut output, &mut input).map_err(failed)?;
            self.is_in_frame = hint != 0;
            let consumed = input.pos();
            let produced = output.pos();
            self.rest.advance(consumed);
            if produced > 0 {
                return Ok(produced);
            }
            if was_at_end && self.is_in_frame {
                return Err(corrupt("truncated source"));
            }
        }
        Ok(0)
    }
}

impl<I> Drop for Decoder<I> {
    fn drop(&mut self) {
        if let Some(context) = self.context.take()
            && context.sizeof() <= CACHED_CONTEXT_BYTES_MAX
        {
            DECOMPRESSOR.set(Some(context));
        }
    }
}

fn failed(code: usize) -> io::Error {
    corrupt(get_error_name(code))
}
