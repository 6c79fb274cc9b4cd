//! A file that one of k6's settings names for writing.

use program::k6_command::{Piece, pieces};

use crate::parts::Format;

pub struct WrittenFile {
    /// As the user has spelt it. It may be a stream, such as `-`.
    pub path: String,
    pub format: Format,
}

impl WrittenFile {
    /// `setting`: such as `out`, for the `value` `json=samples.json`.
    pub fn all_in(setting: &str, value: &str) -> Vec<Self> {
        let mut files = Vec::new();
        let mut format = if setting == "log-output" { Format::Log } else { Format::Report };
        for piece in pieces(setting, value) {
            match piece {
                Piece::Other(text) if text.starts_with("json=") => format = Format::JsonLines,
                Piece::Other(text) if text.starts_with("csv=") => format = Format::Csv,
                Piece::Other(text) if text.starts_with("web-dashboard") => format = Format::Report,
                Piece::Other(_) | Piece::Path("") => {}
                Piece::Path(path) => files.push(Self { path: path.to_owned(), format }),
            }
        }
        files
    }

    pub fn has_samples(&self) -> bool {
        matches!(self.format, Format::JsonLines | Format::Csv)
    }
}
