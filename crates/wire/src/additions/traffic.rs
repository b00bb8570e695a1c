//! Rates of a partition, and a node's report of itself.

use std::ops::AddAssign;

use super::Addition;
use crate::codec::{DecodeError, EncodeError, Reader, Writer};

/// The least sizes of elements: their lengths and numbers.
const POINT_BYTES: usize = 56;
const CERTIFICATE_BYTES_MIN: usize = 9;
const CLIENT_BYTES_MIN: usize = 11;

/// Traffic a second, of producers and consumers. Asked for in ListOffsets (version 6 or later), told in each partition
/// without an error.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Rates {
    /// Records produced per second.
    pub records_in: f64,
    /// Bytes produced per second.
    pub bytes_in: f64,
    /// Bytes consumed per second.
    pub bytes_out: f64,
}

/// A broker's history, and its notes for a person. Asked for and told in DescribeCluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeReport {
    /// The last 30 to 60 seconds, with the sizes of the last point.
    pub now: Point,
    /// A point a minute since the node's start, for 26 hours at most; the latest last.
    pub history: Vec<Point>,
    /// Certificates of its listeners.
    pub certificates: Vec<Certificate>,
    /// Clients whose last request was delayed for a quota, the longest delay first.
    pub throttled: Vec<ThrottledClient>,
    /// Keys in its configuration file that have no effect.
    pub idle_keys: Vec<String>,
}

/// A broker in the minute before a moment.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Point {
    /// The end of the interval, in milliseconds since the Unix epoch.
    pub at_ms: i64,
    /// The average traffic during the interval.
    pub rates: Rates,
    /// Time within which 99 of 100 produce requests were answered, estimated from a histogram; 0 without any.
    pub slow_write_ms: f64,
    /// Bytes of all its logs.
    pub stored_bytes: i64,
    /// Room in the log directory that has least; -1 where that is not known.
    pub free_bytes: i64,
}

/// The certificate of a listener.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Certificate {
    /// The name of the listener.
    pub listener: String,
    /// The expiration time, in milliseconds since the Unix epoch.
    pub expires_at_ms: i64,
}

/// A client that a quota holds back.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ThrottledClient {
    /// Empty where the quota is not by user.
    pub user: String,
    /// Empty where the quota is not by client id.
    pub client_id: String,
    /// The quota's key, such as `producer_byte_rate`.
    pub quota: String,
    /// The throttle time of the client's last request, in milliseconds.
    pub delay_ms: i64,
}

impl AddAssign for Rates {
    fn add_assign(&mut self, other: Self) {
        self.records_in += other.records_in;
        self.bytes_in += other.bytes_in;
        self.bytes_out += other.bytes_out;
    }
}

impl Addition for Rates {
    const TAG: u32 = 0x4f75;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        for rate in [self.records_in, self.bytes_in, self.bytes_out] {
            writer.f64(rate);
        }
        Ok(())
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { records_in: reader.f64()?, bytes_in: reader.f64()?, bytes_out: reader.f64()? })
    }
}

impl Addition for NodeReport {
    const TAG: u32 = 0x4f76;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        self.now.write(writer)?;
        writer.array(true, &self.history, |writer, point| point.write(writer))?;
        writer.array(true, &self.certificates, |writer, certificate| {
            writer.i64(certificate.expires_at_ms);
            writer.string(true, &certificate.listener)
        })?;
        writer.array(true, &self.throttled, |writer, client| {
            writer.i64(client.delay_ms);
            writer.string(true, &client.user)?;
            writer.string(true, &client.client_id)?;
            writer.string(true, &client.quota)
        })?;
        writer.array(true, &self.idle_keys, |writer, key| writer.string(true, key))
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            now: Point::read(reader)?,
            history: reader.array(true, POINT_BYTES, Point::read)?,
            certificates: reader.array(true, CERTIFICATE_BYTES_MIN, |reader| {
                Ok(Certificate { expires_at_ms: reader.i64()?, listener: reader.string(true)? })
            })?,
            throttled: reader.array(true, CLIENT_BYTES_MIN, |reader| {
                Ok(ThrottledClient {
                    delay_ms: reader.i64()?,
                    user: reader.string(true)?,
                    client_id: reader.string(true)?,
                    quota: reader.string(true)?,
                })
            })?,
            idle_keys: reader.array(true, 1, |reader| reader.string(true))?,
        })
    }
}

impl Point {
    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.i64(self.at_ms);
        self.rates.write(writer)?;
        writer.f64(self.slow_write_ms);
        writer.i64(self.stored_bytes);
        writer.i64(self.free_bytes);
        Ok(())
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            at_ms: reader.i64()?,
            rates: Rates::read(reader)?,
            slow_write_ms: reader.f64()?,
            stored_bytes: reader.i64()?,
            free_bytes: reader.i64()?,
        })
    }
}
