//! The iterators of a map. They do not use `Flatten`, which generates much more code.

use std::{slice, vec};

use crate::map::{Position, SortedMap};

/// An iterator over the entries of a map, or of a range of it.
#[derive(Debug)]
pub struct Iter<'a, K, V> {
    map: &'a SortedMap<K, V>,
    front: Position,
    /// Exclusive, and never before `front`.
    back: Position,
}

impl<'a, K, V> Iter<'a, K, V> {
    #[inline]
    pub(crate) fn new(map: &'a SortedMap<K, V>, front: Position, back: Position) -> Self {
        Self { map, front, back }
    }
}

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Self { ..*self }
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        if self.front == self.back {
            return None;
        }
        let (key, value) = self.map.at(self.front);
        self.front = self.map.after(self.front);
        Some((key, value))
    }

    fn last(mut self) -> Option<Self::Item> {
        self.next_back()
    }
}

impl<K, V> DoubleEndedIterator for Iter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.front == self.back {
            return None;
        }
        self.back = match self.back {
            Position(chunk, 0) => Position(chunk - 1, self.map.chunks[chunk - 1].len() - 1),
            Position(chunk, index) => Position(chunk, index - 1),
        };
        let (key, value) = self.map.at(self.back);
        Some((key, value))
    }
}

/// Defines an iterator over one field of the entries.
macro_rules! projection {
    ($(#[$doc:meta])* $name:ident, $item:ident, $field:tt) => {
        $(#[$doc])*
        #[derive(Debug)]
        pub struct $name<'a, K, V>(pub(crate) Iter<'a, K, V>);

        impl<K, V> Clone for $name<'_, K, V> {
            fn clone(&self) -> Self {
                Self(self.0.clone())
            }
        }

        impl<'a, K, V> Iterator for $name<'a, K, V> {
            type Item = &'a $item;

            #[inline]
            fn next(&mut self) -> Option<Self::Item> {
                Some(self.0.next()?.$field)
            }

            fn last(mut self) -> Option<Self::Item> {
                self.next_back()
            }
        }

        impl<K, V> DoubleEndedIterator for $name<'_, K, V> {
            #[inline]
            fn next_back(&mut self) -> Option<Self::Item> {
                Some(self.0.next_back()?.$field)
            }
        }
    };
}

projection!(
    /// An iterator over the keys of a map, or the elements of a set.
    Keys, K, 0
);
projection!(
    /// An iterator over the values of a map.
    Values, V, 1
);

/// An iterator over the entries of a map, with mutable values.
#[derive(Debug)]
pub struct IterMut<'a, K, V> {
    entries: slice::IterMut<'a, (K, V)>,
    chunks: slice::IterMut<'a, Vec<(K, V)>>,
}

impl<'a, K, V> IterMut<'a, K, V> {
    pub(crate) fn new(map: &'a mut SortedMap<K, V>, Position(chunk, index): Position) -> Self {
        let mut chunks = map.chunks[chunk..].iter_mut();
        let entries = match chunks.next() {
            Some(first) => first[index..].iter_mut(),
            None => slice::IterMut::default(),
        };
        Self { entries, chunks }
    }
}

impl<'a, K, V> Iterator for IterMut<'a, K, V> {
    type Item = (&'a K, &'a mut V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some((key, value)) = self.entries.next() {
                return Some((key, value));
            }
            self.entries = self.chunks.next()?.iter_mut();
        }
    }
}

/// An iterator that consumes a map.
#[derive(Debug)]
pub struct IntoIter<K, V> {
    entries: vec::IntoIter<(K, V)>,
    chunks: vec::IntoIter<Vec<(K, V)>>,
}

impl<K, V> IntoIter<K, V> {
    pub(crate) fn new(map: SortedMap<K, V>) -> Self {
        Self {
            entries: vec::IntoIter::default(),
            chunks: map.chunks.into_iter(),
        }
    }
}

impl<K, V> Iterator for IntoIter<K, V> {
    type Item = (K, V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(entry) = self.entries.next() {
                return Some(entry);
            }
            self.entries = self.chunks.next()?.into_iter();
        }
    }
}
