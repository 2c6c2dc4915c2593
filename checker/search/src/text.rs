//! Shortens long values for messages.

/// A text of up to this many characters is shown in full.
const CHARS_MAX: usize = 120;
/// The number of characters that are shown at each end of a longer one, and on each side of its difference.
const END_CHARS: usize = 24;
const CONTEXT_CHARS: usize = 32;

/// Shortens `text` to its two ends, and the place where it first differs from the most similar of the `others`.
pub fn around_difference(text: &str, others: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let chars = Vec::from_iter(text.chars());
    if chars.len() <= CHARS_MAX {
        return text.to_owned();
    }
    let shared = |other: &str| {
        chars
            .iter()
            .zip(other.chars())
            .take_while(|(a, b)| *a == b)
            .count()
    };
    let others = others.into_iter().filter(|other| other.as_ref() != text);
    let difference = others.map(|other| shared(other.as_ref())).max().unwrap_or(0);
    let around = difference.saturating_sub(CONTEXT_CHARS)..chars.len().min(difference + CONTEXT_CHARS);
    let (mut short, mut shown_to) = (String::new(), 0);
    for gap in [
        END_CHARS..around.start,
        around.end.max(END_CHARS)..chars.len() - END_CHARS,
    ] {
        if gap.is_empty() {
            continue;
        }
        // Part of a number would look like another number, so a gap takes in the words that it cuts, if they are short.
        let to_space = |chars: &mut dyn Iterator<Item = &char>| {
            chars
                .take(END_CHARS)
                .position(|it| *it == ' ')
                .map_or(0, |count| count + 1)
        };
        let start = gap.start - to_space(&mut chars[shown_to..gap.start].iter().rev());
        short.extend(&chars[shown_to..start]);
        short.push_str(" … ");
        shown_to = gap.end + to_space(&mut chars[gap.end..].iter());
    }
    short.extend(&chars[shown_to..]);
    short
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_is_shown_wherever_it_is() {
        for separator in ["", " ", "é"] {
            let list = |wrong: usize| {
                let element = |at| {
                    if at == wrong {
                        "WRONG".to_owned()
                    } else {
                        format!("{}", 1000 + at)
                    }
                };
                Vec::from_iter((0..100).map(element)).join(separator)
            };
            let right = list(usize::MAX);
            for at in 0..100 {
                let wrong = list(at);
                let observed = around_difference(&wrong, ["other", &right, &wrong]);
                let expected = around_difference(&right, [&wrong]);
                assert!(observed.contains("WRONG"), "{observed}");
                assert!(expected.contains(&(1000 + at).to_string()), "{expected}");
                assert!(observed.chars().count() <= CHARS_MAX, "{observed}");
                let is_whole = |word: &str| word == "…" || wrong.split(' ').any(|it| it == word);
                assert!(
                    separator != " " || observed.split(' ').all(is_whole),
                    "{observed}"
                );
            }
        }
    }

    #[test]
    fn a_text_that_ends_early_is_shown_with_the_continuation_of_the_other() {
        let (short, long) = ("a".repeat(200), "a".repeat(200) + "MORE" + &"b".repeat(200));
        assert!(around_difference(&long, [&short]).contains("aMOREb"));
        assert!(around_difference(&short, [&long]).ends_with('a'));
    }
}
