//! Partition traffic rates and node status reports.

use std::ops::AddAssign;

use super::Addition;
use crate::codec::{DecodeError, EncodeError, Reader, Writer};

/// Minimum encoded sizes of array elements: their length prefixes and numeric fields.
const POINT_BYTES: usize = 56;
const CERTIFICATE_BYTES_MIN: usize = 9;
const CLIENT_BYTES_MIN: usize = 11;

/// Producer and consumer traffic per second. Requested in ListOffsets (version 6 or later), and
/// returned for each partition that has no error.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Rates {
    /// Records produced per second.
    pub records_in: f64,
    /// Bytes produced per second.
    pub bytes_in: f64,
    /// Bytes consumed per second.
    pub bytes_out: f64,
}

/// A broker's metrics history and items that may need attention. Requested and returned in
/// DescribeCluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeReport {
    /// Metrics for the last 30 to 60 seconds, with the disk sizes from the latest history point.
    pub now: Point,
    /// One point per minute since the node started, oldest first, covering at most 26 hours.
    pub history: Vec<Point>,
    /// The broker's listener certificates.
    pub certificates: Vec<Certificate>,
    /// Clients whose last request was throttled by a quota, longest delay first.
    pub throttled: Vec<ThrottledClient>,
    /// Settings in the broker's configuration file that have no effect.
    pub idle_keys: Vec<String>,
}

/// A broker's metrics for a one-minute interval.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Point {
    /// The end of the interval, in milliseconds since the Unix epoch.
    pub at_ms: i64,
    /// The average traffic during the interval.
    pub rates: Rates,
    /// The 99th percentile produce latency in milliseconds, estimated from a histogram. 0 if there
    /// were no produce requests.
    pub slow_write_ms: f64,
    /// The total size of the broker's logs in bytes.
    pub stored_bytes: i64,
    /// The free bytes in the log directory with the least free space, or -1 if unknown.
    pub free_bytes: i64,
}

/// A listener's certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Certificate {
    /// The listener name.
    pub listener: String,
    /// The expiration time, in milliseconds since the Unix epoch.
    pub expires_at_ms: i64,
}

/// A client throttled by a quota.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ThrottledClient {
    /// The user, or empty if the quota is not per user.
    pub user: String,
    /// The client ID, or empty if the quota is not per client ID.
    pub client_id: String,
    /// The quota name, such as `producer_byte_rate`.
    pub quota: String,
    /// The throttle time for the client's last request, in milliseconds.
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
