//! What can have a value in a script's code.

#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Name {
    /// A top-level variable, or a field of any object.
    ///
    /// Such a variable is the same in all modules, so exports need not be resolved.
    Word(Box<str>),
    /// Any other variable. The numbers tell it from those with the same word.
    Local {
        word: Box<str>,
        module: usize,
        symbol: usize,
    },
    /// `object.key`. A part is None if the code has no word for it, as for a computed key.
    Field {
        object: Option<Box<str>>,
        key: Option<Box<str>>,
    },
    /// What a function returns.
    ResultOf(Box<Name>),
    /// `position` is 0 for the first.
    Argument {
        function: Box<Name>,
        position: usize,
    },

    // The values that have no name in the code. They are not followed.
    NewObject,
    ParsedObject,
    Text,
    Unknown,
}

impl Name {
    pub fn field(object: Option<&str>, key: Option<&str>) -> Self {
        Self::Field { object: object.map(Box::from), key: key.map(Box::from) }
    }

    pub fn result(&self) -> Self {
        Self::ResultOf(Box::new(self.clone()))
    }

    pub fn argument(&self, position: usize) -> Self {
        Self::Argument { function: Box::new(self.clone()), position }
    }

    /// The word of a variable, or of a field of any object.
    pub fn word(&self) -> Option<&str> {
        match self {
            Self::Word(word) | Self::Local { word, .. } => Some(word),
            _ => None,
        }
    }

    pub fn is_in_code(&self) -> bool {
        match self {
            Self::Word(_) | Self::Local { .. } => true,
            Self::Field { object, .. } => object.is_some(),
            Self::ResultOf(function) | Self::Argument { function, .. } => function.is_in_code(),
            Self::NewObject | Self::ParsedObject | Self::Text | Self::Unknown => false,
        }
    }
}

impl From<&str> for Name {
    fn from(word: &str) -> Self {
        Self::Word(word.into())
    }
}

impl From<String> for Name {
    fn from(word: String) -> Self {
        Self::Word(word.into())
    }
}

impl From<Option<&str>> for Name {
    fn from(word: Option<&str>) -> Self {
        word.map_or(Self::Unknown, Self::from)
    }
}
