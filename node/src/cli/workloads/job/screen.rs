//! Keeps the output of tasks from controlling a terminal. Colours and progress bars pass, and other control sequences become visible.

const ESCAPE: u8 = 0x1b;
/// The first byte of the C1 control characters in UTF-8.
const C1_LEAD: u8 = 0xc2;
/// The longest sequence that passes. One with two 24-bit colours has 36 bytes.
const MAX_SEQUENCE: usize = 64;

/// Filters one stream, whose sequences may arrive in pieces.
#[derive(Debug, Default)]
pub(super) struct Filter {
    pending: Vec<u8>,
}

impl Filter {
    pub(super) fn apply(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut shown = Vec::with_capacity(bytes.len());
        bytes.iter().for_each(|byte| self.push(*byte, &mut shown));
        shown
    }

    fn push(&mut self, byte: u8, shown: &mut Vec<u8>) {
        match (&*self.pending, byte) {
            ([], ESCAPE | C1_LEAD) | ([ESCAPE], b'[') => self.pending.push(byte),
            ([], b'\x08' | b'\t' | b'\n' | b'\r' | b' '..) => shown.push(byte),
            ([], _) => shown.extend([b'^', byte + b'@']),
            ([ESCAPE, _, so_far @ ..], b'0'..=b';' | b'?') if so_far.len() < MAX_SEQUENCE => self.pending.push(byte),
            // A hidden cursor would stay hidden if the task dies.
            (b"\x1b[?25", b'h' | b'l') | ([C1_LEAD], 0x80..0xa0) => self.pending.clear(),
            ([C1_LEAD], 0xa0..0xc0) => shown.extend(self.pending.drain(..).chain([byte])),
            ([ESCAPE, _, numbers @ ..], b'm' | b'K' | b'A'..=b'G') if !numbers.contains(&b'?') => {
                shown.extend(self.pending.drain(..).chain([byte]));
            }
            ([first, rest @ ..], _) => {
                shown.extend(if *first == ESCAPE { "^[" } else { "\u{fffd}" }.bytes().chain(rest.iter().copied()));
                self.pending.clear();
                self.push(byte, shown);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_colours_and_line_controls_pass_wherever_the_output_is_split() {
        let output = "\x1b[1;31m20 °C\x1b[0m\r\x1b[K\x1b]0;title\x07\x1b\x1b[6n\u{9d}0;x\x1b[?25l\n".as_bytes();
        for size in 1..output.len() {
            let mut filter = super::Filter::default();
            let shown: Vec<_> = output.chunks(size).flat_map(|part| filter.apply(part)).collect();
            assert_eq!(shown, "\x1b[1;31m20 °C\x1b[0m\r\x1b[K^[]0;title^G^[^[[6n0;x\n".as_bytes());
        }
    }
}
