//! Two common calls bring 5 KB of program with each place where they stand: `collect` into a tree, and spawning a task. These forms of them
//! share their code, which keeps the static binary below its goal (docs/install.md).

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;

/// For `spawn`: the runtime is compiled anew for each type of future that it is given, and all of these with one output have one type.
pub fn boxed<T>(task: impl Future<Output = T> + Send + 'static) -> Pin<Box<dyn Future<Output = T> + Send>> {
    Box::pin(task)
}

/// A `BTreeMap` or a `BTreeSet` of these items.
pub trait Tree<Item>: Default + Extend<Item> {}

impl<K: Ord, V> Tree<(K, V)> for BTreeMap<K, V> {}

impl<T: Ord> Tree<T> for BTreeSet<T> {}

/// Gives every iterator [`CollectTree::collect_tree`].
pub trait CollectTree: Iterator + Sized {
    /// As `collect`, which has a stable sort compiled for each type of iterator. This inserts the items one by one; of two values for a key
    /// the later stays. For very many items that come in order `collect` is faster, and its tree is smaller.
    fn collect_tree<T: Tree<Self::Item>>(self) -> T {
        let mut tree = T::default();
        tree.extend(self);
        tree
    }
}

impl<I: Iterator> CollectTree for I {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trees_are_those_of_collect() {
        let pairs = (0..1000).map(|at| (at * 7919 % 101, at));
        assert_eq!(pairs.clone().collect_tree::<BTreeMap<_, _>>(), pairs.clone().collect());
        assert_eq!(pairs.clone().collect_tree::<BTreeSet<_>>(), pairs.collect());
    }
}
