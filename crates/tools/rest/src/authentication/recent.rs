//! A bounded map that keeps the most recently used entries.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::Duration;

use tokio::time::Instant;

pub(super) struct Recent<K, V> {
    entries: HashMap<K, (V, Instant)>,
    entries_max: usize,
}

impl<K: Clone + Eq + Hash, V: Clone> Recent<K, V> {
    pub(super) fn new(entries_max: usize) -> Self {
        Recent {
            entries: HashMap::new(),
            entries_max,
        }
    }

    pub(super) fn get(&mut self, key: &K, now: Instant) -> Option<V> {
        let (value, used) = self.entries.get_mut(key)?;
        *used = now;
        Some(value.clone())
    }

    pub(super) fn insert(&mut self, key: K, value: V, now: Instant) {
        self.entries.insert(key, (value, now));
        if self.entries.len() > self.entries_max
            && let Some((oldest, _)) = self.entries.iter().min_by_key(|(_, (_, used))| *used)
        {
            self.remove(&oldest.clone());
        }
    }

    pub(super) fn remove(&mut self, key: &K) {
        self.entries.remove(key);
    }

    pub(super) fn remove_if(&mut self, is_removed: impl Fn(&K) -> bool) {
        self.entries.retain(|key, _| !is_removed(key));
    }

    pub(super) fn remove_idle(&mut self, idle_max: Duration, now: Instant) {
        self.entries.retain(|_, (_, used)| now < *used + idle_max);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_not_used_for_longest_goes_first() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut recent = Recent::new(2);
        recent.insert('a', 1, at(0));
        recent.insert('b', 2, at(1));
        assert_eq!(recent.get(&'a', at(2)), Some(1));
        recent.insert('c', 3, at(3));
        assert_eq!(recent.get(&'b', at(3)), None);
        recent.remove_idle(Duration::from_secs(10), at(12));
        assert_eq!(['a', 'c'].map(|key| recent.get(&key, at(12))), [None, Some(3)]);
    }
}
