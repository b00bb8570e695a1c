//! Random numbers from the operating system.

use std::cell::RefCell;

use crate::Random;

/// The operating system's random number generator. Bytes are fetched in bulk and buffered, because
/// every coordinator request needs some.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsRandom;

/// A thread's buffer of random bytes and the number already consumed.
struct RandomBuffer([u8; 512], usize);

thread_local! {
    static STOCK: RefCell<RandomBuffer> = const { RefCell::new(RandomBuffer([0; 512], 512)) };
}

impl Random for OsRandom {
    fn fill(&self, bytes: &mut [u8]) {
        STOCK.with_borrow_mut(|RandomBuffer(stock, consumed)| {
            if bytes.len() > stock.len() {
                return draw(bytes);
            }
            if bytes.len() > stock.len() - *consumed {
                draw(stock);
                *consumed = 0;
            }
            let end = *consumed + bytes.len();
            bytes.copy_from_slice(&stock[*consumed..end]);
            *consumed = end;
        });
    }
}

fn draw(bytes: &mut [u8]) {
    getrandom::fill(bytes).expect("the operating system provides random bytes once it has booted");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_bytes_differ() {
        assert_ne!(OsRandom.next_u64(), OsRandom.next_u64());
        assert!(OsRandom.below(3) < 3);
    }

    #[test]
    fn random_bytes_are_not_repeated() {
        let mut seen = std::collections::BTreeSet::new();
        for bytes in [8, 500, 16, 512, 600, 24].repeat(10) {
            let mut drawn = vec![0; bytes];
            OsRandom.fill(&mut drawn);
            for piece in drawn.as_chunks::<8>().0 {
                assert!(seen.insert(piece.to_vec()), "{piece:?} was repeated");
            }
        }
    }
}
