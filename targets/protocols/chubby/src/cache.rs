//! The client library's cache of query results, indexed by the files that they depend on.

use std::collections::{BTreeMap, BTreeSet};

use crate::File;

/// The maximum number of cached results. A full cache is flushed, which is always safe.
const ANSWERS_MAX: usize = 65_536;

#[derive(Debug, Default)]
pub(crate) struct Cache {
    /// The results, by query.
    answers: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The cached queries that read each file.
    queries: BTreeMap<File, BTreeSet<Vec<u8>>>,
}

impl Cache {
    pub(crate) fn get(&self, query: &[u8]) -> Option<&Vec<u8>> {
        self.answers.get(query)
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    pub(crate) fn keep(&mut self, files: Vec<File>, query: Vec<u8>, answer: Vec<u8>) {
        if self.answers.len() >= ANSWERS_MAX {
            self.clear();
        }
        for file in files {
            self.queries.entry(file).or_default().insert(query.clone());
        }
        self.answers.insert(query, answer);
    }

    /// Invalidates every result that depends on `file`.
    pub(crate) fn drop_file(&mut self, file: &File) {
        for query in self.queries.remove(file).into_iter().flatten() {
            self.answers.remove(&query);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_dropped_with_any_of_its_files() {
        let [one, other] = [File::Register(1), File::Register(2)];
        let mut cache = Cache::default();
        for dropped in [&one, &other, &one] {
            cache.keep(vec![one.clone(), other.clone()], vec![7], vec![8]);
            assert_eq!(cache.get(&[7]), Some(&vec![8]));
            cache.drop_file(dropped);
            assert_eq!(cache.get(&[7]), None);
        }
    }
}
