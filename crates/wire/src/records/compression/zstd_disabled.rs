//! Replaces `zstd` in builds without the `zstd` Cargo feature. The constructors always fail, so the
//! types are uninhabited.
use std::convert::Infallible;
use std::io::{self, Read, Write};
use std::marker::PhantomData;

use super::CompressionError;
use super::error::ZSTD_DISABLED;

fn unsupported() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, ZSTD_DISABLED)
}

pub(super) fn compress(
    _input: &[u8],
    _level: i32,
    _out: &mut Vec<u8>,
) -> Result<(), CompressionError> {
    Err(CompressionError::write(ZSTD_DISABLED))
}

pub(in crate::records) struct Encoder(Infallible);

impl Encoder {
    pub(super) fn new(_out: Vec<u8>, _level: i32) -> io::Result<Self> {
        Err(unsupported())
    }

    pub(super) fn get_ref(&self) -> &[u8] {
        match self.0 {}
    }

    pub(super) fn finish(self) -> io::Result<Vec<u8>> {
        match self.0 {}
    }
}

impl Write for Encoder {
    fn write(&mut self, _input: &[u8]) -> io::Result<usize> {
        match self.0 {}
    }

    fn flush(&mut self) -> io::Result<()> {
        match self.0 {}
    }
}

pub(super) struct Decoder<I>(Infallible, PhantomData<I>);

impl<I> Decoder<I> {
    pub(super) fn new(_input: I) -> io::Result<Self> {
        Err(unsupported())
    }
}

impl<I> Read for Decoder<I> {
    fn read(&mut self, _buffer: &mut [u8]) -> io::Result<usize> {
        match self.0 {}
    }
}
