//! The compression codecs and their levels.
use std::fmt;
use std::ops::RangeInclusive;

use super::error::{LZ4_HC_DISABLED, ZSTD_DISABLED};
use super::lz4::FAST_LEVEL;

/// A codec.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum CompressionType {
    /// No compression.
    #[default]
    None = 0,
    /// gzip members (RFC 1952).
    Gzip = 1,
    /// Snappy blocks with xerial snappy-java framing. Unframed input can also be read.
    Snappy = 2,
    /// LZ4 frames with independent blocks.
    Lz4 = 3,
    /// Zstandard frames.
    Zstd = 4,
}

impl CompressionType {
    /// All codecs, indexed by ID.
    pub const ALL: [CompressionType; 5] = [
        CompressionType::None,
        CompressionType::Gzip,
        CompressionType::Snappy,
        CompressionType::Lz4,
        CompressionType::Zstd,
    ];

    /// Returns the codec for an ID from the batch attributes, or `None` if the ID is unknown.
    pub fn from_id(id: u8) -> Option<Self> {
        Self::ALL.get(usize::from(id)).copied()
    }

    /// Returns the three-bit ID used in the batch attributes.
    pub const fn id(self) -> u8 {
        self as u8
    }

    /// Returns the name used in `compression.type`.
    pub const fn name(self) -> &'static str {
        match self {
            CompressionType::None => "none",
            CompressionType::Gzip => "gzip",
            CompressionType::Snappy => "snappy",
            CompressionType::Lz4 => "lz4",
            CompressionType::Zstd => "zstd",
        }
    }

    /// Returns the codec for a `compression.type` value, or `None` if the name is unknown.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// Returns the levels that Kafka allows and the default level, or `None` if the codec has no
    /// levels.
    pub const fn levels(self) -> Option<Levels> {
        match self {
            CompressionType::None | CompressionType::Snappy => None,
            CompressionType::Gzip => Some(Levels { range: 1..=9, default: -1 }),
            CompressionType::Lz4 => Some(Levels { range: 1..=17, default: 9 }),
            CompressionType::Zstd => Some(Levels { range: -131_072..=22, default: 3 }),
        }
    }
}

impl fmt::Display for CompressionType {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// A codec's compression levels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Levels {
    /// The levels that may be configured, besides the default.
    pub range: RangeInclusive<i32>,
    /// The default level. For gzip it is -1, which selects the library's default.
    pub default: i32,
}

impl Levels {
    /// Returns whether `level` is valid.
    pub fn contains(&self, level: i32) -> bool {
        level == self.default || self.range.contains(&level)
    }
}

/// A codec and a compression level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compression {
    kind: CompressionType,
    level: i32,
}

impl Compression {
    /// No compression.
    pub const NONE: Compression = Compression { kind: CompressionType::None, level: 0 };

    /// Selects a codec at its default level.
    pub const fn new(kind: CompressionType) -> Self {
        let level = match kind.levels() {
            Some(levels) => levels.default,
            None => 0,
        };
        Compression { kind, level }
    }

    /// Selects a codec and level. Returns `None` if the level is not valid for the codec.
    pub fn with_level(kind: CompressionType, level: i32) -> Option<Self> {
        kind.levels()?.contains(level).then_some(Compression { kind, level })
    }

    /// Returns why this build cannot write the codec at this level, or `None` if it can. The reason
    /// names the disabled Cargo feature.
    pub const fn unsupported_reason(self) -> Option<&'static str> {
        match self.kind {
            CompressionType::Zstd if !cfg!(feature = "zstd") => Some(ZSTD_DISABLED),
            CompressionType::Lz4 if !cfg!(feature = "lz4-hc") && self.level != FAST_LEVEL => {
                Some(LZ4_HC_DISABLED)
            }
            _ => None,
        }
    }

    /// Returns the codec.
    pub const fn kind(self) -> CompressionType {
        self.kind
    }

    /// Returns the level, or 0 if the codec has no levels.
    pub const fn level(self) -> i32 {
        self.level
    }
}
