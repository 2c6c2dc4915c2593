//! Released items that the program no longer uses, as adapters to their replacements.

mod definition;
mod dialects;
mod overrides;
mod system_file;

pub(crate) use definition::spec_of;
pub use definition::{Definition, Extensions, catalog_definition};
pub use dialects::*;
pub use system_file::{FileReadMode, SystemFile, catalog_file, register};

/// Defines methods that call the method of the same name on the [`SystemSpec`](crate::SystemSpec) that `$via` returns.
macro_rules! delegate {
    ($via:ident: $(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {$(
        #[doc = concat!("See [`SystemSpec::", stringify!($name), "`].")]
        pub fn $name(&self, $($argument: $type),*) -> $result {
            self.$via().$name($($argument),*)
        }
    )*};
}
use delegate;
