//! Many lists in two flat arrays (compressed sparse rows).

/// A sequence of lists, accessed by index.
#[derive(Clone, Debug)]
pub(crate) struct Lists<T> {
    /// The start of each list, and the end of the last.
    starts: Vec<u32>,
    items: Vec<T>,
}

impl<T> Default for Lists<T> {
    fn default() -> Self {
        Self {
            starts: vec![0],
            items: Vec::new(),
        }
    }
}

impl<T> Lists<T> {
    pub(crate) fn with_capacity(lists: usize, items: usize) -> Self {
        let mut starts = Vec::with_capacity(lists + 1);
        starts.push(0);
        Self {
            starts,
            items: Vec::with_capacity(items),
        }
    }

    /// Appends an item to the open list.
    pub(crate) fn push(&mut self, item: T) {
        self.items.push(item);
    }

    /// The items of the open list.
    pub(crate) fn open(&mut self) -> &mut [T] {
        let start = self.starts[self.starts.len() - 1] as usize;
        &mut self.items[start..]
    }

    /// Closes the open list, and starts the next.
    pub(crate) fn close(&mut self) {
        self.starts.push(self.items.len() as u32);
    }

    pub(crate) fn len(&self) -> usize {
        self.starts.len() - 1
    }

    pub(crate) fn of(&self, list: usize) -> &[T] {
        &self.items[self.starts[list] as usize..self.starts[list + 1] as usize]
    }

    /// The number of items in the lists before this one.
    pub(crate) fn start(&self, list: usize) -> usize {
        self.starts[list] as usize
    }

    /// The items of all lists.
    pub(crate) fn all(&self) -> &[T] {
        &self.items
    }

    pub(crate) fn all_mut(&mut self) -> &mut [T] {
        &mut self.items
    }
}

impl<T: Copy> Lists<T> {
    /// Groups items by their list index, preserving their order. `items` is called twice.
    pub(crate) fn group<I: Iterator<Item = (u32, T)>>(lists: usize, items: impl Fn() -> I) -> Self {
        let mut starts = vec![0_u32; lists + 1];
        for (list, _) in items() {
            starts[list as usize + 1] += 1;
        }
        for list in 0..lists {
            starts[list + 1] += starts[list];
        }
        let mut next = starts.clone();
        let Some((_, any)) = items().next() else {
            return Self {
                starts,
                items: Vec::new(),
            };
        };
        let mut grouped = vec![any; starts[lists] as usize];
        for (list, item) in items() {
            let at = &mut next[list as usize];
            grouped[*at as usize] = item;
            *at += 1;
        }
        Self {
            starts,
            items: grouped,
        }
    }
}
