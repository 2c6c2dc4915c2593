//! Parses the `name=value` options of a protocol.

use std::ops::RangeInclusive;

/// The longest time that an option accepts. It keeps arithmetic on times from overflowing.
pub const MILLIS_MAX: u64 = 3_600_000;
/// The largest count that an option accepts.
pub const COUNT_MAX: u64 = u32::MAX as u64;

/// Why an option was rejected. The message names the protocol, the option and the accepted values.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct OptionError(String);

/// The options of a protocol, as hosts and tests set them by name.
pub trait Configurable: Default {
    /// Sets one option.
    ///
    /// # Errors
    /// If there is no such option, or it does not accept the value.
    fn configure(&mut self, name: &str, value: &str) -> Result<(), String>;

    /// Enables a mutant.
    ///
    /// # Errors
    /// The names of all mutants, if there is none of this name.
    fn enable_mutant(&mut self, name: &str) -> Result<(), Vec<&'static str>>;

    /// Whether a mutant is enabled.
    fn has_mutant(&self) -> bool;
}

/// Implements [`Configurable`] for options with a method `set` and a field `mutant`, given the table of mutants.
#[macro_export]
macro_rules! configurable {
    ($options:ty, $table:expr) => {
        impl $crate::options::Configurable for $options {
            fn configure(&mut self, name: &str, value: &str) -> Result<(), String> {
                self.set(name, value).map_err(|error| error.to_string())
            }

            fn enable_mutant(&mut self, name: &str) -> Result<(), Vec<&'static str>> {
                let known = |_| Vec::from_iter($table.iter().map(|info| info.name));
                name.parse()
                    .map(|mutant| self.mutant = Some(mutant))
                    .map_err(known)
            }

            fn has_mutant(&self) -> bool {
                self.mutant.is_some()
            }
        }
    };
}

/// Stores a value in its field, or returns the rest of a sentence that begins with the option's name.
type Store<'a> = Box<dyn FnOnce(&str) -> Result<(), String> + 'a>;

/// One option, bound to the field that it sets.
pub struct Setting<'a> {
    name: &'static str,
    store: Store<'a>,
}

impl<'a> Setting<'a> {
    /// An option with its own syntax. On failure, `store` returns a predicate such as "must be even".
    pub fn new(name: &'static str, store: impl FnOnce(&str) -> Result<(), String> + 'a) -> Self {
        let store = Box::new(store);
        Self { name, store }
    }

    /// An integer in `range`, which must fit the field.
    pub fn integer<T: TryFrom<u64>>(
        name: &'static str,
        field: &'a mut T,
        range: RangeInclusive<u64>,
    ) -> Self {
        Self::new(name, move |value| {
            let number = T::try_from(parse(value, &range)?).ok();
            *field = number.expect("the range fits the field");
            Ok(())
        })
    }

    /// An integer from 1 to [`COUNT_MAX`].
    pub fn count<T: TryFrom<u64>>(name: &'static str, field: &'a mut T) -> Self {
        Self::integer(name, field, 1..=COUNT_MAX)
    }

    /// Milliseconds from 1 to [`MILLIS_MAX`], stored as microseconds.
    pub fn millis(name: &'static str, field_us: &'a mut u64) -> Self {
        Self::millis_from(name, field_us, 1)
    }

    /// Milliseconds from `min_ms` to [`MILLIS_MAX`], stored as microseconds.
    pub fn millis_from(name: &'static str, field_us: &'a mut u64, min_ms: u64) -> Self {
        Self::new(name, move |value| {
            *field_us = parse(value, &(min_ms..=MILLIS_MAX))? * 1_000;
            Ok(())
        })
    }
}

fn parse(value: &str, range: &RangeInclusive<u64>) -> Result<u64, String> {
    match value.parse::<u64>() {
        Err(_) => Err(format!("takes a non-negative integer, not `{value}`")),
        Ok(number) if number < *range.start() => Err(format!("must be at least {}", range.start())),
        Ok(number) if number > *range.end() => Err(format!("must be at most {}", range.end())),
        Ok(number) => Ok(number),
    }
}

/// Sets the option `name` among the `settings` of `protocol`.
///
/// # Errors
/// If there is no such option, or it does not accept the value.
pub fn set(
    protocol: &str,
    mut settings: Vec<Setting<'_>>,
    name: &str,
    value: &str,
) -> Result<(), OptionError> {
    let Some(at) = settings.iter().position(|setting| setting.name == name) else {
        let known: Vec<_> = settings.iter().map(|setting| setting.name).collect();
        let known = known.join(", ");
        return Err(OptionError(format!(
            "unknown {protocol} option `{name}`; known: {known}"
        )));
    };
    let stored = (settings.swap_remove(at).store)(value);
    stored.map_err(|problem| OptionError(format!("{protocol} option `{name}` {problem}")))
}
