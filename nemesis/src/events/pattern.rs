//! Patterns of paths and log lines, in which `*` matches any text and `?` one byte.

/// Whether `pattern` matches all of `text`.
fn matches(pattern: &[u8], text: &[u8]) -> bool {
    let (mut p, mut t) = (0, 0);
    // Only the last `*` ever needs to match more, so the time is at most the product of the lengths.
    let mut star = None;
    while t < text.len() {
        match pattern.get(p) {
            Some(b'*') => {
                p += 1;
                star = Some((p, t));
            }
            Some(byte) if *byte == b'?' || *byte == text[t] => (p, t) = (p + 1, t + 1),
            _ => {
                let Some((after, matched)) = star else {
                    return false;
                };
                (p, t) = (after, matched + 1);
                star = Some((p, t));
            }
        }
    }
    pattern[p..].iter().all(|byte| *byte == b'*')
}

/// Whether `pattern` matches a path. A pattern without `/` matches a name in any directory.
pub(crate) fn matches_path(pattern: &str, path: &str) -> bool {
    let name = path.rsplit('/').next().filter(|_| !pattern.contains('/'));
    matches(pattern.as_bytes(), name.unwrap_or(path).as_bytes())
}

/// Whether `pattern` matches a part of a line.
pub(super) fn matches_line(pattern: &str, line: &[u8]) -> bool {
    matches(format!("*{pattern}*").as_bytes(), line)
}

/// A pattern for a path and its counterparts in other runs: sequence numbers and identifiers become `*`.
pub(super) fn generalize(path: &str) -> String {
    let mut pattern = String::new();
    let mut push = |c: char| match c {
        '*' if pattern.ends_with('*') => {}
        '*' if pattern.ends_with("*-") => drop(pattern.pop()),
        '[' | ']' | '{' | '}' | '\\' | '\n' => pattern.push('?'),
        c => pattern.push(c),
    };
    for part in path.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
        let word = part.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
        if word.chars().all(|c| c.is_ascii_hexdigit()) && word.contains(|c: char| c.is_ascii_digit()) {
            push('*');
        } else {
            word.chars()
                .for_each(|c| push(if c.is_ascii_digit() { '*' } else { c }));
        }
        part[word.len()..].chars().for_each(&mut push);
    }
    pattern
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_name_matches_in_any_directory_and_a_path_only_in_full() {
        assert!(matches_path("*.wal", "member/wal/0-1.wal"));
        assert!(matches_path("member/*/db", "member/snap/db"));
        assert!(!matches_path("snap/db", "member/snap/db"));
        assert!(!matches_path("db", "member/snap/db.tmp"));
        assert!(matches_line("term ? lost", b"at term 5 lost leader"));
        assert!(!matches_line("term ? lost", b"at term 55 lost leader"));
    }

    #[test]
    fn numbers_are_generalized() {
        assert_eq!(
            generalize("member/wal/000000000000000a-00000000000000f1.wal"),
            "member/wal/*.wal"
        );
        assert_eq!(generalize("version-2/log.10000000b"), "version-*/log.*");
        assert_eq!(generalize("snap/db"), "snap/db");
    }

    proptest! {
        #[test]
        fn a_path_matches_its_generalization(path in "[a-g0-2*\\[é._-]{1,9}(/[a-g0-2._-]{1,9}){0,2}") {
            prop_assert!(matches_path(&generalize(&path), &path));
        }
    }
}
