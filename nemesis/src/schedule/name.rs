//! The names that a fault contains.

use std::fmt;
use std::ops::Deref;
use std::str::FromStr;

use arrayvec::ArrayString;

/// The longest name, in bytes: that of a DNS label.
pub const NAME_BYTES_MAX: usize = 63;

/// The name of a group, a process or an action, or a file pattern. It is stored inline, so that faults are `Copy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(ArrayString<NAME_BYTES_MAX>);

impl FromStr for Name {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let too_long = |_| format!("`{text}` has more than {NAME_BYTES_MAX} bytes; use a shorter name");
        ArrayString::from(text).map(Self).map_err(too_long)
    }
}

impl Name {
    /// A name from a system, whose length was checked when the system was loaded.
    ///
    /// # Panics
    /// If it is longer than [`NAME_BYTES_MAX`].
    #[must_use]
    pub fn checked(text: &str) -> Self {
        text.parse().expect("the names in a system were checked")
    }
}

impl Deref for Name {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self)
    }
}
