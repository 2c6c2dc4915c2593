//! The client library's cache of query results, indexed by the files that they depend on.

use std::collections::{BTreeMap, BTreeSet};

use crate::File;

/// The maximum number of cached results. A full cache is flushed, which is always safe.
const RESULTS_MAX: usize = 65_536;

#[derive(Debug, Default)]
pub(crate) struct Cache {
    /// The results, by query.
    results: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The cached queries that read each file.
    queries: BTreeMap<File, BTreeSet<Vec<u8>>>,
}

impl Cache {
    pub(crate) fn get(&self, query: &[u8]) -> Option<&Vec<u8>> {
        self.results.get(query)
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    pub(crate) fn keep(&mut self, files: Vec<File>, query: Vec<u8>, result: Vec<u8>) {
        if self.results.len() >= RESULTS_MAX {
            self.clear();
        }
        for file in files {
            self.queries.entry(file).or_default().insert(query.clone());
        }
        self.results.insert(query, result);
    }

    /// Invalidates every result that depends on `file`.
    pub(crate) fn invalidate(&mut self, file: &File) {
        for query in self.queries.remove(file).into_iter().flatten() {
            self.results.remove(&query);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalidating_any_of_its_files_evicts_a_result() {
        let [one, other] = [File::Register(1), File::Register(2)];
        let mut cache = Cache::default();
        for dropped in [&one, &other, &one] {
            cache.keep(vec![one.clone(), other.clone()], vec![7], vec![8]);
            assert_eq!(cache.get(&[7]), Some(&vec![8]));
            cache.invalidate(dropped);
            assert_eq!(cache.get(&[7]), None);
        }
    }
}
