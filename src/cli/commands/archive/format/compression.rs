//! The codecs of the files.

use std::io::{self, Read, Write};

use clap::ValueEnum;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;

/// Levels that keep up with a broker. That of zstd also needs little memory for each open file.
const GZIP_LEVEL: u32 = 2;
#[cfg(feature = "zstd")]
const ZSTD_LEVEL: i32 = 1;

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
pub(crate) enum FileCompression {
    #[cfg(feature = "zstd")]
    #[default]
    Zstd,
    #[cfg_attr(not(feature = "zstd"), default)]
    Gzip,
    None,
}

pub(crate) enum FileEncoder<W: Write> {
    #[cfg(feature = "zstd")]
    Zstd(zstd::Encoder<'static, W>),
    Gzip(GzEncoder<W>),
    None(W),
}

impl FileCompression {
    pub(crate) fn extension(self) -> &'static str {
        match self {
            #[cfg(feature = "zstd")]
            Self::Zstd => "jsonl.zst",
            Self::Gzip => "jsonl.gz",
            Self::None => "jsonl",
        }
    }

    pub(crate) fn of_file(name: &str) -> Option<Self> {
        let mut all = Self::value_variants().iter().copied();
        all.find(|it| name.ends_with(it.extension()))
    }

    pub(crate) fn encoder<W: Write>(self, file: W) -> io::Result<FileEncoder<W>> {
        Ok(match self {
            #[cfg(feature = "zstd")]
            Self::Zstd => {
                let mut encoder = zstd::Encoder::new(file, ZSTD_LEVEL)?;
                // A file that was moved away from its receipt can still be checked.
                encoder.include_checksum(true)?;
                FileEncoder::Zstd(encoder)
            }
            Self::Gzip => {
                FileEncoder::Gzip(GzEncoder::new(file, flate2::Compression::new(GZIP_LEVEL)))
            }
            Self::None => FileEncoder::None(file),
        })
    }

    pub(crate) fn decoder<'a>(self, file: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
        Ok(match self {
            #[cfg(feature = "zstd")]
            Self::Zstd => Box::new(zstd::Decoder::new(file)?),
            Self::Gzip => Box::new(MultiGzDecoder::new(file)),
            Self::None => Box::new(file),
        })
    }
}

impl<W: Write> FileEncoder<W> {
    pub(crate) fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            #[cfg(feature = "zstd")]
            Self::Zstd(encoder) => encoder.write_all(bytes),
            Self::Gzip(encoder) => encoder.write_all(bytes),
            Self::None(file) => file.write_all(bytes),
        }
    }

    pub(crate) fn finish(self) -> io::Result<W> {
        match self {
            #[cfg(feature = "zstd")]
            Self::Zstd(encoder) => encoder.finish(),
            Self::Gzip(encoder) => encoder.finish(),
            Self::None(file) => Ok(file),
        }
    }
}
