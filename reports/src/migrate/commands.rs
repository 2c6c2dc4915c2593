//! Commands and arguments that have the former names of options.

/// The former and the current name of each option that a stored command can have.
const RENAMED: [(&str, &str); 2] = [("--claim", "--consistency"), ("--repeat", "--runs")];

/// `word` with another option name, if it is `from` or begins with `from=`.
fn renamed(word: &str, from: &str, to: &str) -> Option<String> {
    let rest = word.strip_prefix(from)?;
    (rest.is_empty() || rest.starts_with('=')).then(|| format!("{to}{rest}"))
}

/// Converts one argument, such as `--claim=legal`.
#[must_use]
pub fn argument(word: &str) -> String {
    let current = RENAMED
        .iter()
        .find_map(|(former, current)| renamed(word, former, current));
    current.unwrap_or_else(|| word.to_owned())
}

/// An argument of `run` in the form that the hashes of plans, units and reproducers cover, so that stored ones stay valid.
#[must_use]
pub fn hashed_argument(word: &str) -> String {
    renamed(word, "--consistency", "--claim").unwrap_or_else(|| word.to_owned())
}

/// Converts a command line. Quoted values stay as they are, because they may contain the options of a server.
#[must_use]
pub fn command(line: &str) -> String {
    let (mut quote, mut is_escaped) = (None, false);
    let words = line.split(|c| {
        match (c, quote) {
            _ if std::mem::take(&mut is_escaped) => {}
            (' ', None) => return true,
            ('\\', None | Some('"')) => is_escaped = true,
            ('\'' | '"', None) => quote = Some(c),
            _ if quote == Some(c) => quote = None,
            _ => {}
        }
        false
    });
    Vec::from_iter(words.map(argument)).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_of_options_change() {
        for (stored, current) in [
            (
                "splitbrain run --claim legal --seed 1",
                "splitbrain run --consistency legal --seed 1",
            ),
            ("splitbrain compare --repeat=2", "splitbrain compare --runs=2"),
            (
                r#"x run --option 'a=b --repeat 2' --name "it's \" --claim" --claim x"#,
                r#"x run --option 'a=b --repeat 2' --name "it's \" --claim" --consistency x"#,
            ),
            (
                "x run --claims  --option=--claim",
                "x run --claims  --option=--claim",
            ),
        ] {
            assert_eq!(command(stored), current);
        }
    }

    #[test]
    fn a_converted_argument_is_hashed_as_it_was_stored() {
        for stored in ["--claim=legal", "--nodes=3"] {
            assert_eq!(hashed_argument(&argument(stored)), stored);
        }
    }
}
