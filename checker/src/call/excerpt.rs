//! Abbreviating long collections for messages.

use super::Datum;

/// Collections up to this length are shown in full.
const ELEMENTS_SHOWN: usize = 6;

/// Formats a value. A long collection is reduced to the `relevant` elements and the last one, with `…` for the rest:
/// `[… 17 … 42]`.
#[must_use]
pub fn excerpt(value: &Datum, relevant: &[&Datum]) -> String {
    let (open, close) = match value {
        Datum::List(_) => ("(", ")"),
        Datum::Set(_) => ("#{", "}"),
        _ => ("[", "]"),
    };
    let elements = value.elements().unwrap_or_default();
    if elements.len() <= ELEMENTS_SHOWN {
        return value.to_string();
    }
    let mut words: Vec<String> = Vec::new();
    let mut is_gap = false;
    for (left, element) in (0..elements.len()).rev().zip(&elements) {
        if left == 0 || relevant.contains(element) {
            words.push(element.to_string());
            is_gap = false;
        } else if !is_gap {
            words.push("…".to_owned());
            is_gap = true;
        }
    }
    format!("{open}{}{close}", words.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_excerpt_keeps_the_relevant_elements() {
        let list = |length: i64| Datum::Vector((1..=length).map(Datum::Int).collect());
        let [second, third, absent] = [2, 3, 99].map(Datum::Int);
        assert_eq!(excerpt(&list(3), &[]), "[1 2 3]");
        assert_eq!(excerpt(&list(40), &[]), "[… 40]");
        assert_eq!(excerpt(&list(40), &[&absent, &third, &second]), "[… 2 3 … 40]");
        assert_eq!(excerpt(&Datum::Nil, &[]), "nil");
    }
}
