//! Finds the race in a set that releases its lock between the lookup and the insertion.
use splitbrain_linearizability::{Model, Recorder};
use std::{collections::BTreeSet, sync::RwLock, thread};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Set(BTreeSet<u32>);
impl Model for Set {
    type Op = u32;
    type Output = bool;
    fn apply(&mut self, element: &u32) -> bool {
        self.0.insert(*element)
    }
    fn partition(element: &u32) -> impl Eq + std::hash::Hash {
        *element
    }
}

fn main() {
    let (list, recorder) = (RwLock::new(Vec::new()), Recorder::new());
    let is_new = |x| !list.read().unwrap().contains(&x);
    let insert = |x| is_new(x).then(|| list.write().unwrap().push(x)).is_some();
    let client = || (0..5_000).for_each(|x| _ = recorder.record(x, || insert(x)));
    thread::scope(|scope| (0..4).for_each(|_| _ = scope.spawn(client)));
    recorder.check(Set::default()).assert_valid();
}
