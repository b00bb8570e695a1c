//! Stack growth for deep recursion. An expression such as `a OR b OR c …` is a tree with one level
//! per operator.

/// Stack space that must remain before a function recurses. It is enough for the functions that
/// walk a nested type or value without checking the stack themselves, even at the parser's maximum
/// depth in an unoptimized build.
const RED_ZONE_BYTES: usize = 1024 * 1024;
/// Size of each additional stack segment.
const STACK_SEGMENT_BYTES: usize = 4 * 1024 * 1024;

/// Runs recursive work, on a new stack segment if the current one is nearly full.
pub fn ensure_stack<T>(operation: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(RED_ZONE_BYTES, STACK_SEGMENT_BYTES, operation)
}
