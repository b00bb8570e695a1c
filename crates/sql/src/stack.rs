//! Room on the stack for long expressions: `a OR b OR c …` is a tree as high as it has operators.

/// Stack that must remain before a function recurses. It covers the functions that walk a nested type or value without a
/// check of their own, at the parser's maximum depth and in an unoptimized build.
const REST_BYTES: usize = 1024 * 1024;
/// Size of a further piece of stack.
const MORE_BYTES: usize = 4 * 1024 * 1024;

/// Does work that may come back here, on a further piece of stack if little is left of this one.
pub fn with_room<T>(work: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(REST_BYTES, MORE_BYTES, work)
}
