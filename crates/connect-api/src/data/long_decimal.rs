//! Arbitrary-precision decimals. A decimal with more than 38 digits is represented as the bytes of
//! its unscaled integer, with the scale in its `Decimal` schema.

use num_bigint::BigInt;
use ottla_java::decimal;

use super::decimal::Decimal;
use super::schema::Schema;
use super::value::Value;

/// Parses a plain number such as `-12.50` at the given scale. Returns `None` if `text` is not a
/// plain number or would lose digits.
pub fn value(text: &str, scale: i32) -> Option<Value> {
    let plain = if text.contains(['e', 'E']) { None } else { decimal::Decimal::parse(text) };
    from_bytes(&plain?.with_exact_scale(scale)?.unscaled.to_signed_bytes_be(), scale)
}

/// Decodes a big-endian unscaled integer at the given scale. Returns `None` if `bytes` is empty.
pub fn from_bytes(bytes: &[u8], scale: i32) -> Option<Value> {
    let short = || Decimal::from_bytes(bytes, scale).map(Value::Decimal);
    (!bytes.is_empty()).then(|| short().unwrap_or_else(|| Value::Bytes(bytes.to_vec().into())))
}

/// Formats a big-endian unscaled integer at the given scale, without an exponent.
pub fn text(bytes: &[u8], scale: i32) -> String {
    decimal::Decimal::new(BigInt::from_signed_bytes_be(bytes), scale).plain()
}

/// Returns true for the schema of Debezium's `VariableScaleDecimal`.
pub fn is_variable(schema: &Schema) -> bool {
    // The Protobuf converter omits the package by default.
    schema.is("io.debezium.data.VariableScaleDecimal") || schema.is("VariableScaleDecimal")
}

/// Returns the unscaled integer and the scale of Debezium's `VariableScaleDecimal`, or `None` for
/// any other value.
pub fn variable(value: &Value) -> Option<(&[u8], i32)> {
    let Value::Struct(number) = value else { return None };
    if !is_variable(&number.schema) {
        return None;
    }
    match (number.get("value")?, number.get("scale")?) {
        (Value::Bytes(bytes), Value::Int32(scale)) => Some((&bytes[..], *scale)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_of_any_length_round_trip() {
        let wei = "115792089237316195423570985008687907853269984665640564039457584007913129639935";
        for (number, scale) in [
            ("170141184.000000000000000000000000000000", 30),
            ("-170141184.000000000000000000000000000001", 30),
            (wei, 0),
            ("12300000000000000000000000000000000000000000", -2),
        ] {
            let Some(Value::Bytes(bytes)) = value(number, scale) else { panic!("{number}") };
            assert_eq!(text(&bytes, scale), number);
            assert_eq!(from_bytes(&bytes, scale), Some(Value::Bytes(bytes)));
        }
        let short = Decimal { unscaled: -1250, scale: 2 };
        assert_eq!(value("-12.5", 2), Some(Value::Decimal(short)));
        assert_eq!(text(&short.to_bytes(), 2), "-12.50");
        assert_eq!(text(&[5], 3), "0.005");
        for broken in ["", "-", "NaN", "1.255", "1e3", "1_0"] {
            assert_eq!(value(broken, 2), None, "{broken}");
        }
        assert_eq!(from_bytes(&[], 0), None);
    }
}
