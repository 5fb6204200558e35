//! The headers of streams: one text for each direction of a connection, compressed by zlib.

use std::io;

use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress};

/// The most bytes of one stream's headers.
const MAX_HEADERS: usize = 16 << 10;

/// Words of the protocol's dictionary. Each stands there after its length.
const WORDS: &str = "options head post put delete trace accept accept-charset accept-encoding accept-language accept-ranges age allow \
    authorization cache-control connection content-base content-encoding content-language content-length content-location content-md5 \
    content-range content-type date etag expect expires from host if-match if-modified-since if-none-match if-range \
    if-unmodified-since last-modified location max-forwards pragma proxy-authenticate proxy-authorization range referer retry-after \
    server te trailer transfer-encoding upgrade user-agent vary via warning www-authenticate method get status 200_OK version HTTP/1.1 \
    url public set-cookie keep-alive origin";
/// The rest of the dictionary.
const REST: &str = "100101201202205206300302303304305306307402405406407408409410411412413414415416417502504505\
    203 Non-Authoritative Information204 No Content301 Moved Permanently400 Bad Request401 Unauthorized403 Forbidden404 Not Found\
    500 Internal Server Error501 Not Implemented503 Service UnavailableJan Feb Mar Apr May Jun Jul Aug Sept Oct Nov Dec 00:00:00 \
    Mon, Tue, Wed, Thu, Fri, Sat, Sun, GMTchunked,text/html,image/png,image/jpg,image/gif,application/xml,application/xhtml+xml,\
    text/plain,text/javascript,publicprivatemax-age=gzip,deflate,sdchcharset=utf-8charset=iso-8859-1,utf-,*,enq=0.";

/// Returns the dictionary that clients compress with.
fn dictionary() -> Vec<u8> {
    let mut all = Vec::new();
    for word in WORDS.split_ascii_whitespace() {
        put(&mut all, &word.replace('_', " "));
    }
    all.extend(REST.as_bytes());
    all
}

/// Appends a text after its length.
fn put(to: &mut Vec<u8>, text: &str) {
    to.extend(u32::try_from(text.len()).unwrap_or(u32::MAX).to_be_bytes());
    to.extend(text.as_bytes());
}

/// Reads headers.
pub(crate) struct Decompressor(Decompress);

impl Decompressor {
    pub(crate) fn new() -> Self {
        Self(Decompress::new(true))
    }

    /// Reads the headers of a frame; none for an empty text.
    pub(crate) fn read(&mut self, mut compressed: &[u8]) -> io::Result<Vec<(String, String)>> {
        let mut text = Vec::with_capacity(MAX_HEADERS);
        while !compressed.is_empty() {
            let before = self.0.total_in();
            let result = self.0.decompress_vec(compressed, &mut text, FlushDecompress::Sync);
            let read = usize::try_from(self.0.total_in() - before).unwrap_or(usize::MAX);
            compressed = compressed.get(read..).unwrap_or_default();
            match result {
                Err(error) if error.needs_dictionary().is_some() => {
                    self.0.set_dictionary(&dictionary()).map_err(io::Error::other)?;
                }
                Err(error) => return Err(io::Error::other(error)),
                Ok(_) if text.len() == text.capacity() || read == 0 => {
                    return Err(io::Error::other("the headers of a stream are too long"));
                }
                Ok(_) => {}
            }
        }
        parse(&text).ok_or_else(|| io::ErrorKind::InvalidData.into())
    }
}

fn parse(mut text: &[u8]) -> Option<Vec<(String, String)>> {
    if text.is_empty() {
        return Some(Vec::new());
    }
    let mut headers = Vec::new();
    for _ in 0..number(&mut text)? {
        let mut word = || {
            let length = usize::try_from(number(&mut text)?).ok()?;
            let (word, rest) = text.split_at_checked(length)?;
            text = rest;
            Some(String::from_utf8_lossy(word).into_owned())
        };
        headers.push((word()?.to_ascii_lowercase(), word()?));
    }
    Some(headers)
}

fn number(text: &mut &[u8]) -> Option<u32> {
    let (number, rest) = text.split_first_chunk()?;
    *text = rest;
    Some(u32::from_be_bytes(*number))
}

/// Writes headers, without the dictionary.
pub(crate) struct Compressor(Compress);

impl Compressor {
    pub(crate) fn new() -> Self {
        Self(Compress::new(Compression::fast(), true))
    }

    pub(crate) fn write(&mut self, headers: &[(&str, &str)]) -> Vec<u8> {
        let mut text = u32::try_from(headers.len()).unwrap_or(u32::MAX).to_be_bytes().to_vec();
        for (name, value) in headers {
            put(&mut text, name);
            put(&mut text, value);
        }
        // Enough also for a text that can't be compressed, so one call writes it all.
        let mut compressed = Vec::with_capacity(2 * text.len() + 64);
        let _ = self.0.compress_vec(&text, &mut compressed, FlushCompress::Sync);
        compressed
    }

    /// Returns one that compresses as clients do.
    #[cfg(test)]
    pub(crate) fn of_client() -> Self {
        let mut new = Self::new();
        new.0.set_dictionary(&dictionary()).unwrap();
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dictionary_is_that_of_the_protocol() {
        // Clients name the dictionary by this checksum.
        assert_eq!(Compress::new(Compression::fast(), true).set_dictionary(&dictionary()).unwrap(), 0xe3c6_a7c2);
    }

    #[test]
    fn headers_arrive_one_after_the_other() {
        let mut client = Compressor::of_client();
        let mut server = Decompressor::new();
        for value in ["error", "stdin", "stdout"] {
            let headers = [("StreamType", value), ("port", "80")];
            let read = server.read(&client.write(&headers)).unwrap();
            assert_eq!(read, [("streamtype", value), ("port", "80")].map(|(name, value)| (name.into(), value.into())));
        }
    }

    #[test]
    fn headers_have_a_limit() {
        let long = "a".repeat(MAX_HEADERS);
        assert!(Decompressor::new().read(&Compressor::of_client().write(&[("streamtype", &long)])).is_err());
    }
}
