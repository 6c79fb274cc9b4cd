//! Splits a line for a POSIX shell into words and operators. It expands nothing.

use std::iter::Peekable;
use std::mem;
use std::str::Chars;

/// The words up to an operator. Keywords such as `if` and `done` count as words.
#[derive(Debug, Default, PartialEq)]
pub struct ShellCommand {
    /// Without their quotes. A substitution such as `$(date)` is part of its word.
    pub words: Vec<String>,
    pub ends_with: Operator,
}

#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub enum Operator {
    /// `;`, or the end of a line.
    #[default]
    Next,
    And,
    Or,
    Pipe,
    Background,
    Open,
    Close,
}

pub fn split_commands(line: &str) -> Vec<ShellCommand> {
    let mut reader = Reader {
        rest: line.chars().peekable(),
        commands: Vec::new(),
        words: Vec::new(),
        word: String::new(),
    };
    while let Some(character) = reader.rest.next() {
        reader.read(character);
    }
    reader.end_command(Operator::Next);
    reader.commands
}

struct Reader<'a> {
    rest: Peekable<Chars<'a>>,
    commands: Vec<ShellCommand>,
    words: Vec<String>,
    word: String,
}

impl Reader<'_> {
    fn read(&mut self, character: char) {
        let is_in_redirection = self.word.ends_with(['<', '>']);
        match character {
            ' ' | '\t' => self.end_word(),
            '\\' => self
                .word
                .extend(self.rest.next().filter(|next| *next != '\n')),
            '\'' | '"' | '`' => self.read_quoted(character),
            '#' if self.word.is_empty() => {
                while self.rest.next_if(|next| *next != '\n').is_some() {}
            }
            '(' if is_in_redirection || self.word.ends_with('$') => self.read_substitution(),
            '&' | '|' if is_in_redirection => self.word.push(character),
            '&' if self.rest.next_if_eq(&'&').is_some() => self.end_command(Operator::And),
            '|' if self.rest.next_if_eq(&'|').is_some() => self.end_command(Operator::Or),
            '&' if self.rest.peek() == Some(&'>') => self.word.push(character),
            '&' => self.end_command(Operator::Background),
            '|' => self.end_command(Operator::Pipe),
            '(' => self.end_command(Operator::Open),
            ')' => self.end_command(Operator::Close),
            ';' => self.end_command(Operator::Next),
            '\n' => self.end_line(),
            _ => self.word.push(character),
        }
    }

    fn read_quoted(&mut self, quote: char) {
        while let Some(character) = self.rest.next().filter(|next| *next != quote) {
            if character == '\\' && quote != '\'' {
                self.word.extend(self.rest.next());
            } else {
                self.word.push(character);
            }
        }
    }

    fn read_substitution(&mut self) {
        self.word.push('(');
        let mut depth = 1;
        while depth > 0
            && let Some(character) = self.rest.next()
        {
            depth += i32::from(character == '(') - i32::from(character == ')');
            self.word.push(character);
        }
    }

    /// Skips the text of a here-document, if the line ends with a command that has one.
    fn end_line(&mut self) {
        self.end_word();
        let delimiter = delimiter_of_document(&self.words);
        self.end_command(Operator::Next);
        let Some(delimiter) = delimiter else {
            return;
        };
        while self.rest.peek().is_some() {
            let line: String = self
                .rest
                .by_ref()
                .take_while(|next| *next != '\n')
                .collect();
            if line.trim_start() == delimiter {
                return;
            }
        }
    }

    fn end_word(&mut self) {
        if !self.word.is_empty() {
            self.words.push(mem::take(&mut self.word));
        }
    }

    fn end_command(&mut self, ends_with: Operator) {
        self.end_word();
        let only_separates = matches!(ends_with, Operator::Next | Operator::And | Operator::Or);
        if !self.words.is_empty() || !only_separates {
            self.commands
                .push(ShellCommand { words: mem::take(&mut self.words), ends_with });
        }
    }
}

/// `EOF` for `<<EOF`, `<< EOF` and `<<-EOF`.
fn delimiter_of_document(words: &[String]) -> Option<String> {
    let position = words
        .iter()
        .position(|word| word.starts_with("<<") && !word.starts_with("<<<"))?;
    let attached = words[position].trim_start_matches(['<', '-']);
    if attached.is_empty() {
        words.get(position + 1).cloned()
    } else {
        Some(attached.to_owned())
    }
}
