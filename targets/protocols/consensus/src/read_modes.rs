//! The names of a protocol's read modes.

/// There is no read mode of that name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown read mode `{name}`; known: {}", known.join(", "))]
pub struct UnknownReadMode {
    /// The name that was given.
    pub name: String,
    /// The names that the protocol accepts.
    pub known: &'static [&'static str],
}

/// Defines `ALL` and `FromStr` for an enum of read modes: `read_modes!(ReadMode: Log = "log", Local = "local")`.
#[macro_export]
macro_rules! read_modes {
    ($mode:ty: $($variant:ident = $name:literal),+ $(,)?) => {
        impl $mode {
            /// All modes with their names.
            pub const ALL: [(Self, &'static str); [$($name),+].len()] = [$((Self::$variant, $name)),+];
        }

        impl ::std::str::FromStr for $mode {
            type Err = $crate::UnknownReadMode;

            fn from_str(name: &str) -> Result<Self, Self::Err> {
                match name {
                    $($name => Ok(Self::$variant),)+
                    _ => Err($crate::UnknownReadMode { name: name.into(), known: &[$($name),+] }),
                }
            }
        }
    };
}
