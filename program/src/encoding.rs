//! Reads a text file however the user's editor or shell has saved it.

/// The text of a file in UTF-8 or UTF-16, without its byte order mark. `None` if it is neither.
pub fn decode_text(content: Vec<u8>) -> Option<String> {
    // PowerShell writes UTF-16, which starts with a byte order mark.
    let code_unit_from_bytes = match content[..] {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        [0xef, 0xbb, 0xbf, ..] => return String::from_utf8(content[3..].to_vec()).ok(),
        _ => return String::from_utf8(content).ok(),
    };
    let after_byte_order_mark = &content[2..];
    let code_units: Vec<_> = after_byte_order_mark
        .chunks_exact(2)
        .map(|bytes| code_unit_from_bytes([bytes[0], bytes[1]]))
        .collect();
    String::from_utf16(&code_units).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_encoding_gives_the_same_text() {
        for (content, expected) in [
            (&b"{\xc3\xa4"[..], Some("{ä")),
            (b"\xef\xbb\xbf{\xc3\xa4", Some("{ä")),
            (b"\xff\xfe{\0\xe4\0", Some("{ä")),
            (b"\xfe\xff\0{\0\xe4", Some("{ä")),
            (b"{\xe4", None),
        ] {
            assert_eq!(decode_text(content.to_vec()).as_deref(), expected, "{content:?}");
        }
    }
}
