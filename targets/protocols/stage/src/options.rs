//! Assertions about the options of a protocol.

use std::fmt::Debug;

use splitbrain_consensus::options::OptionError;

/// Asserts that a protocol lists `count` options, that each of them sets a field of its own, and that each of the
/// `rejected` names and values gives an error that ends as stated.
pub fn assert_options<O: Default + Debug>(
    set: fn(&mut O, &str, &str) -> Result<(), OptionError>,
    count: usize,
    rejected: &[(&str, &str, &str)],
) {
    let error = |name, value| set(&mut O::default(), name, value).expect_err(name).to_string();
    let unknown = error("no-such-option", "1");
    let (_, known) = unknown.split_once("`no-such-option`; known: ").expect("a list");
    let mut results = std::collections::BTreeSet::from([format!("{:?}", O::default())]);
    for name in known.split(", ") {
        let mut options = O::default();
        set(&mut options, name, if name == "leader" { "none" } else { "7" }).expect("a listed option");
        let result = format!("{options:?}");
        assert!(
            !name.ends_with("-ms") || result.contains("_us: 7000"),
            "{name}: {result}"
        );
        assert!(results.insert(result), "{name} has no effect of its own");
    }
    assert_eq!(results.len() - 1, count);
    for (name, value, end) in rejected {
        let error = error(name, value);
        assert!(
            error.contains(&format!("option `{name}`")) && error.ends_with(end),
            "{error}"
        );
    }
}
