//! A zero-copy DER reader.

pub(crate) const BOOLEAN: u8 = 0x01;
pub(crate) const INTEGER: u8 = 0x02;
pub(crate) const BIT_STRING: u8 = 0x03;
pub(crate) const OCTET_STRING: u8 = 0x04;
pub(crate) const OBJECT_ID: u8 = 0x06;
pub(crate) const SEQUENCE: u8 = 0x30;
pub(crate) const SET: u8 = 0x31;

/// Returns the tag `[number]` of a constructed context-specific element.
pub(crate) const fn context(number: u8) -> u8 {
    0xa0 | number
}

/// A DER element.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Element<'a> {
    pub(crate) tag: u8,
    pub(crate) content: &'a [u8],
    /// Tag, length and content.
    pub(crate) whole: &'a [u8],
}

/// An iterator over consecutive elements. It stops at the first malformed element.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Elements<'a>(pub(crate) &'a [u8]);

impl<'a> Elements<'a> {
    /// Consumes the next element and returns its content if it has this tag.
    pub(crate) fn expect(&mut self, tag: u8) -> Option<&'a [u8]> {
        self.next().filter(|element| element.tag == tag).map(|element| element.content)
    }

    /// Consumes the next element only if it has this tag.
    pub(crate) fn optional(&mut self, tag: u8) -> Option<&'a [u8]> {
        (self.0.first() == Some(&tag)).then(|| self.expect(tag)).flatten()
    }

    /// Reads the next element as a non-negative integer.
    pub(crate) fn number(&mut self) -> Option<u32> {
        let content = self.expect(INTEGER)?;
        let digits = content.strip_prefix(&[0]).unwrap_or(content);
        let is_small = digits.len() <= 4 && content.first().is_some_and(|first| *first < 0x80);
        is_small.then(|| digits.iter().fold(0, |number, digit| number << 8 | u32::from(*digit)))
    }
}

/// Returns the children of the outer element in `bytes`, which must have this tag.
pub(crate) fn within(bytes: &[u8], tag: u8) -> Option<Elements<'_>> {
    Elements(bytes).expect(tag).map(Elements)
}

impl<'a> Iterator for Elements<'a> {
    type Item = Element<'a>;

    fn next(&mut self) -> Option<Element<'a>> {
        let (&[tag, first], rest) = self.0.split_first_chunk()?;
        let (len, rest) = if first < 0x80 {
            (usize::from(first), rest)
        } else {
            let (digits, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
            // Indefinite length (0x80) is valid only in BER, and a length field of more than four
            // bytes is implausible.
            if digits.is_empty() || digits.len() > 4 {
                return None;
            }
            (digits.iter().fold(0, |len, digit| len << 8 | usize::from(*digit)), rest)
        };
        let (content, rest) = rest.split_at_checked(len)?;
        let whole = &self.0[..self.0.len() - rest.len()];
        self.0 = rest;
        Some(Element { tag, content, whole })
    }
}

/// Encodes an element.
pub(crate) fn encode(tag: u8, content: &[u8]) -> Vec<u8> {
    let digits = content.len().to_be_bytes();
    let zeros = digits.iter().take_while(|digit| **digit == 0).count();
    let mut element = vec![tag];
    match content.len() {
        len @ ..0x80 => element.push(len as u8),
        _ => {
            element.push(0x80 | (digits.len() - zeros) as u8);
            element.extend_from_slice(&digits[zeros..]);
        }
    }
    element.extend_from_slice(content);
    element
}

/// Formats an object identifier in dotted notation.
pub(crate) fn dotted(object_id: &[u8]) -> String {
    let mut numbers = Vec::new();
    let mut number = 0_u64;
    for byte in object_id {
        number = number << 7 | u64::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            if numbers.is_empty() {
                // The first two arcs are encoded as one number, and the first arc is 0, 1 or 2.
                let first = (number / 40).min(2);
                numbers.push(first);
                number -= 40 * first;
            }
            numbers.push(number);
            number = 0;
        }
    }
    numbers.iter().map(ToString::to_string).collect::<Vec<_>>().join(".")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_elements_end_the_walk() {
        let read =
            |bytes: &[u8]| Elements(bytes).map(|element| element.content.len()).collect::<Vec<_>>();
        assert_eq!(read(&[4, 1, 9, 5, 0]), [1, 0]);
        assert_eq!(read(&[4, 0x81, 2, 9, 9]), [2]);
        let malformed: [&[u8]; 7] = [
            &[],
            &[4],
            &[4, 2, 9],
            &[4, 0x80, 9],
            &[4, 0x82, 1],
            &[4, 0x85, 0, 0, 0, 0, 1, 9],
            &[4, 0xff],
        ];
        for bytes in malformed {
            assert_eq!(read(bytes), [0; 0], "{bytes:?}");
        }
    }

    #[test]
    fn written_elements_are_read_again() {
        for len in [0, 1, 0x7f, 0x80, 0xff, 0x100, 0x1_0000] {
            let content = vec![7; len];
            let element = encode(OCTET_STRING, &content);
            assert_eq!(Elements(&element).expect(OCTET_STRING), Some(&content[..]), "{len}");
        }
    }

    #[test]
    fn object_ids_are_written_in_dots() {
        assert_eq!(
            dotted(&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x09, 0x01]),
            "1.2.840.113549.1.9.1"
        );
        assert_eq!(dotted(&[0x55, 0x04, 0x03]), "2.5.4.3");
        assert_eq!(dotted(&[0x88, 0x37]), "2.999");
    }
}
