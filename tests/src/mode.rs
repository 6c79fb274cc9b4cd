//! The two modes of tminus. A promise that needs no measurement is tested in both.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Measuring,
    StartOnly,
}

impl Mode {
    /// The option of `tminus` that chooses this mode.
    pub fn option(self) -> Option<&'static str> {
        self.choose(None, Some("--start-only"))
    }

    /// That option, followed by others.
    pub fn with(self, options: &str) -> String {
        self.choose(options.to_owned(), format!("--start-only {options}"))
    }

    pub fn choose<T>(self, while_measuring: T, with_start_only: T) -> T {
        match self {
            Self::Measuring => while_measuring,
            Self::StartOnly => with_start_only,
        }
    }
}

/// Makes the tests `NAME::measuring` and `NAME::start_only` from each function that takes a [`Mode`].
#[macro_export]
macro_rules! test_in_both_modes {
    ($($(#[$attribute:meta])* $name:ident),+ $(,)?) => {$(
        mod $name {
            #[test]
            $(#[$attribute])*
            fn measuring() {
                super::$name($crate::Mode::Measuring);
            }

            #[test]
            $(#[$attribute])*
            fn start_only() {
                super::$name($crate::Mode::StartOnly);
            }
        }
    )+};
}
