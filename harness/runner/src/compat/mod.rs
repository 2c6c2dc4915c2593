//! Adapters between released items and their replacements. The modules that had those items re-export them.

pub mod encoded;
pub(crate) mod evidence;
mod option_macro;
pub(crate) mod results;
pub(crate) mod rules;
pub(crate) mod run_options;
mod served;
pub(crate) mod system_file;
pub(crate) mod verdict;

/// Defines the paths that modules of `config` had in release 3574462.
macro_rules! moved_to_config {
    ($($name:ident),+) => {$(
        #[doc = concat!("The former path of [`crate::config::", stringify!($name), "`].")]
        #[deprecated = "use the module of this name in `config`"]
        pub mod $name {
            #[doc(no_inline)]
            pub use crate::config::$name::*;
        }
    )+};
}

moved_to_config!(
    catalog,
    claims,
    fault_weights,
    options,
    rerun,
    schedule_file,
    test_file
);
