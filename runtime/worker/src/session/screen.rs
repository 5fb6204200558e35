//! Follows what a program's output does to a terminal, so that this can be repeated on another terminal, or undone.

use std::{
    collections::{BTreeMap, VecDeque},
    num::NonZeroU16,
    panic::{AssertUnwindSafe, catch_unwind},
};

use vt100::{
    Callbacks, Parser,
    capture::{BasicFormattedCaptureRange, BasicFormattedCaptureState, RowContents},
};

/// The most bytes that are kept of the rows that have scrolled off the screen.
const MAX_HISTORY: usize = 256 << 10;
/// The fewest and the most rows or columns that are kept. A wide character needs two cells, and each cell takes memory.
const MIN_SIDE: u16 = 2;
const MAX_SIDE: u16 = 1000;
const ENTER_ALTERNATE: &str = "\x1b[?1049h";
const LEAVE_ALTERNATE: &str = "\x1b[?1049l";
/// The private modes that `vt100` ignores, with their usual states: inverse video, wrapping, reports of the focus, two encodings
/// for the mouse, held-back drawing, and reports of the colour scheme and the size.
const OTHER_MODES: [(u16, bool); 8] =
    [(5, false), (7, true), (1004, false), (1015, false), (1016, false), (2026, false), (2031, false), (2048, false)];

/// The state of a terminal.
pub struct Screen(Parser<Rest>);

/// The part of the state that `vt100` leaves to its user.
#[derive(Default)]
struct Rest {
    /// The length of all output.
    position: u64,
    /// The rows that have scrolled off, each with the position at that time.
    history: VecDeque<(u64, String)>,
    history_size: usize,
    capture: BasicFormattedCaptureState,
    /// For each changed mode, the sequence that resets it and the one that has set it.
    modes: BTreeMap<String, String>,
}

impl Default for Screen {
    fn default() -> Self {
        Self(Parser::new_with_callbacks(Parser::DEFAULT_ROWS, Parser::DEFAULT_COLS, 0, Rest::default()))
    }
}

impl Screen {
    pub fn write(&mut self, bytes: &[u8]) {
        self.0.callbacks_mut().position += bytes.len() as u64;
        // Programs print anything, and a bug in the library must not end their shell.
        if catch_unwind(AssertUnwindSafe(|| self.0.process(bytes))).is_err() {
            let (rows, columns) = self.0.screen().size();
            self.0 = Parser::new_with_callbacks(rows, columns, 0, std::mem::take(self.0.callbacks_mut()));
        }
    }

    /// Returns the output that resets all modes, and leaves the cursor on an empty line of the normal screen.
    pub fn undo(&self) -> String {
        let screen = self.0.screen();
        // The first byte cancels a sequence that was cut off.
        let mut text = String::from("\x18");
        text.extend(self.0.callbacks().modes.keys().map(String::as_str));
        text += &Parser::default().screen().input_mode_diff(screen);
        if screen.alternate_screen() {
            text += LEAVE_ALTERNATE;
        }
        // The scrolling region, the colours, the character set and the cursor.
        text += "\x1b7\x1b[r\x1b8\x1b[m\x1b(B\x1b[?25h";
        if self.normal_screen().cursor_position().1 > 0 {
            text += "\r\n";
        }
        text + "\x1b[J"
    }

    pub(super) fn position(&self) -> u64 {
        self.0.callbacks().position
    }

    pub(super) fn is_alternate(&self) -> bool {
        self.0.screen().alternate_screen()
    }

    pub(super) fn resize(&mut self, columns: u16, rows: u16) {
        if let [Some(rows), Some(columns)] = [rows, columns].map(|side| NonZeroU16::new(side.clamp(MIN_SIDE, MAX_SIDE)))
        {
            self.0.set_size(rows, columns);
        }
    }

    /// Takes on the size of a new terminal. Returns the output that gives it the rows that have scrolled off `since` a position,
    /// the screen and the modes. Unlike the original output, this has no queries, whose answers would arrive as keys.
    pub(super) fn redraw(&mut self, since: u64, size: Option<(u16, u16)>) -> String {
        // Lines are taken before the new size can cut them.
        let lines = self.lines(since);
        if let Some((columns, rows)) = size {
            self.resize(columns, rows);
        }
        let screen = self.0.screen();
        let mut text = lines.unwrap_or_else(|| {
            // What the terminal shows so far moves to its scrollback.
            let room = "\r\n".repeat(screen.size().0.get().into());
            self.history(since).replace('\n', "\r\n") + "\x1b[m" + &room + &self.normal_screen().contents_formatted()
        });
        if screen.alternate_screen() {
            text = text + ENTER_ALTERNATE + &screen.contents_formatted();
        }
        text = text + &screen.attributes_formatted() + &screen.input_mode_formatted();
        text.extend(self.0.callbacks().modes.values().map(String::as_str));
        text
    }

    /// Returns the history and the normal screen as lines, which can follow whatever a terminal shows. Returns `None` if a
    /// program such as `top` draws on that screen, so that each row must be in its place.
    fn lines(&self, since: u64) -> Option<String> {
        let screen = self.normal_screen();
        let (row, column) = screen.cursor_position();
        let (rows, columns) = screen.size();
        let is_drawn = screen.rows(0, columns.get()).skip(usize::from(row) + 1).any(|text| !text.is_empty());
        if is_drawn || screen.hide_cursor() && !self.is_alternate() {
            return None;
        }
        let mut text = self.history(since);
        let mut capture = self.0.callbacks().capture.clone();
        screen.write_contents_formatted_basic(&mut text, BasicFormattedCaptureRange::Full(&mut capture)).ok()?;
        let through_cursor = text.rsplitn((rows.get() - row).into(), '\n').last()?;
        Some(format!("{}\x1b[m\x1b[{}G", through_cursor.trim_start_matches('\n').replace('\n', "\r\n"), column + 1))
    }

    fn history(&self, since: u64) -> String {
        self.0.callbacks().history.iter().filter(|(position, _)| *position > since).map(|(_, row)| &**row).collect()
    }

    fn normal_screen(&self) -> vt100::Screen {
        let mut copy = Parser::default();
        copy.screen_mut().clone_from(self.0.screen());
        if self.is_alternate() {
            copy.process(LEAVE_ALTERNATE.as_bytes());
        }
        copy.screen().clone()
    }
}

impl Rest {
    fn set_mode(&mut self, reset: String, set: String) {
        if set == reset {
            self.modes.remove(&reset);
        } else {
            self.modes.insert(reset, set);
        }
    }
}

impl Callbacks for Rest {
    fn on_scroll(&mut self, contents: RowContents<'_>, is_alternate: bool) {
        let mut row = String::new();
        if !is_alternate && contents.write_formatted_basic(&mut row, &mut self.capture).is_ok() && !row.is_empty() {
            self.history_size += row.len();
            self.history.push_back((self.position, row));
        }
        while self.history_size > MAX_HISTORY {
            self.history_size -= self.history.pop_front().map_or(self.history_size, |(_, row)| row.len());
        }
    }

    fn unhandled_csi(&mut self, _: &mut vt100::Screen, mark: Option<u8>, _: Option<u8>, all: &[&[u16]], end: char) {
        match (mark, &*all.concat(), end) {
            (Some(b'?'), numbers, 'h' | 'l') => {
                for (mode, is_usual) in OTHER_MODES.into_iter().filter(|(mode, _)| numbers.contains(mode)) {
                    let usual = if is_usual { 'h' } else { 'l' };
                    self.set_mode(format!("\x1b[?{mode}{usual}"), format!("\x1b[?{mode}{end}"));
                }
            }
            // Inserting instead of overwriting.
            (None, [4], 'h' | 'l') => self.set_mode("\x1b[4l".into(), format!("\x1b[4{end}")),
            // The ways in which xterm and kitty report keys with modifiers.
            (Some(b'>'), [4, level @ ..], 'm') => {
                self.set_mode("\x1b[>4;0m".into(), format!("\x1b[>4;{}m", level.first().unwrap_or(&0)));
            }
            (Some(b'>' | b'='), [flags, ..], 'u') => self.set_mode("\x1b[<u".into(), format!("\x1b[>{flags}u")),
            (Some(b'<'), _, 'u') => drop(self.modes.remove("\x1b[<u")),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

    use super::*;

    const EDITOR: &str =
        "\x1b[?1049h\x1b[?1;1002;1004;1006;2004h\x1b=\x1b[>4;2m\x1b[>1u\x1b[?25l\x1b[6n\x1b[3;5H\x1b[31mtext";

    fn showing(output: &str) -> Screen {
        let mut screen = Screen::default();
        screen.write(output.as_bytes());
        screen
    }

    fn state(screen: &Screen) -> (String, bool, BTreeMap<String, String>) {
        (screen.0.screen().state_formatted(), screen.is_alternate(), screen.0.callbacks().modes.clone())
    }

    #[test]
    fn a_new_terminal_gets_the_screen_and_the_modes_of_an_editor_and_loses_them_when_it_leaves() {
        let mut session = showing(&format!("$ vim\r\n{EDITOR}"));
        let output = session.redraw(0, None);
        assert!(!output.contains("\x1b[6n"));
        let mut terminal = showing(&format!("hers\r\n{output}"));
        assert_eq!(state(&terminal), state(&session));
        assert_eq!(terminal.0.callbacks().modes.len(), 3);

        terminal.write(b"\x1b]0;half a tit");
        terminal.write(terminal.undo().as_bytes());
        assert_eq!(state(&terminal), state(&showing("hers\r\n$ vim\r\n")));
    }

    #[test]
    fn a_monitor_on_the_normal_screen_keeps_its_rows() {
        let mut session = showing("\x1b[?25l\x1b[H\x1b[2Jload\r\n\r\nprocesses");
        let terminal = showing(&format!("hers\r\n{}", session.redraw(0, None)));
        assert_eq!(state(&terminal), state(&session));
        assert_eq!(terminal.history(0).trim(), "hers");
    }

    #[test]
    fn a_prompt_follows_the_missed_lines_which_a_narrower_terminal_gets_whole() {
        let lines = |numbers: std::ops::Range<u32>| numbers.map(|n| format!("{n:090}\r\n")).collect::<String>();
        let mut session = showing(&lines(0..50));
        let seen = session.position();
        session.write(format!("{}$ ", lines(50..100)).as_bytes());
        let output = session.redraw(seen, Some((40, 10)));
        assert!(output.contains(&format!("{}$ \x1b[m\x1b[3G", lines(50..100))), "{output}");
        assert!(!output.contains(&lines(30..31)));
    }

    #[test]
    fn any_output_at_any_size_can_be_redrawn_and_undone() {
        let pieces = "\x1b[ \x1b[? \x1b] \x1b7 \x1b8 \x1bM \x1bc 1049h 1049l 47h 6h 0 2 999 ; r H @ P L M X b J K S T 界 \u{301} \
                      \u{2764}\u{fe0f} x \n \r \t \x08 \x07";
        let pieces: Vec<_> = pieces.split(' ').collect();
        let mut random = StdRng::seed_from_u64(1);
        let mut screen = Screen::default();
        for _ in 0..2000 {
            for _ in 0..40 {
                screen.write(pieces[random.random_range(..pieces.len())].as_bytes());
            }
            screen.write(&random.random::<[u8; 2]>());
            let size = (random.random_range(0..6), random.random_range(0..6));
            let mut terminal = showing(&screen.redraw(screen.position(), Some(size)));
            terminal.write(terminal.undo().as_bytes());
            assert!(!terminal.is_alternate() && !terminal.0.screen().hide_cursor());
        }
        assert!(screen.0.callbacks().history_size <= MAX_HISTORY);
    }
}
