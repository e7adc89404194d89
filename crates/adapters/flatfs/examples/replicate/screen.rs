//! The output of the failover scenario: titles, events and a progress bar.

use std::io::{self, IsTerminal, Write};

pub(crate) fn title(text: &str) {
    if io::stdout().is_terminal() { println!("\n\x1b[1m{text}\x1b[0m") } else { println!("\n{text}") }
}

pub(crate) fn event(name: &str, text: &str) {
    println!("{}  {name:<10} {text}", if io::stdout().is_terminal() { CLEAR_LINE } else { "" });
}

/// Redraws one line on a terminal. Elsewhere, it prints a line for each quarter.
pub(crate) struct ProgressBar {
    total: u64,
    done: u64,
}

impl ProgressBar {
    /// `total` is in bytes, and not 0.
    pub(crate) const fn new(total: u64) -> Self {
        Self { total, done: 0 }
    }

    pub(crate) fn advance(&mut self, bytes: u64) {
        let quarters_before = self.done * 4 / self.total;
        self.done += bytes;
        let filled = self.done * CELLS / self.total;
        let bar: String = (0..CELLS).map(|cell| if cell < filled { '━' } else { '─' }).collect();
        let line = format!("  {:<10} {bar} {} of {}", "storing", size(self.done), size(self.total));
        if io::stdout().is_terminal() {
            print!("{CLEAR_LINE}{WRAPPING_OFF}{line}{WRAPPING_ON}");
            // The next line replaces this one anyway.
            let _ = io::stdout().flush();
        } else if quarters_before < self.done * 4 / self.total {
            println!("{line}");
        }
    }
}

pub(crate) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

pub(crate) fn size(bytes: u64) -> String {
    match bytes {
        ..1024 => format!("{bytes} B"),
        1024..1_048_576 => format!("{:.1} KiB", bytes as f64 / 1024.0),
        _ => format!("{:.1} MiB", bytes as f64 / 1_048_576.0),
    }
}

const CLEAR_LINE: &str = "\r\x1b[K";
const WRAPPING_OFF: &str = "\x1b[?7l";
const WRAPPING_ON: &str = "\x1b[?7h";
const CELLS: u64 = 30;
