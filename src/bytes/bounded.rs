//! The map for everything that a capture can make grow.

use std::hash::Hash;

use foldhash::fast::RandomState;
use hashlink::LinkedHashMap;
use hashlink::linked_hash_map::RawEntryMut;

/// A map with at most `MOST` entries. If it is full, the entry that was not changed for the longest time makes room for a new one. That
/// is counted, so that the report can say that something may be missing.
#[derive(Clone, Debug)]
pub struct BoundedMap<K: Eq + Hash, V, const MOST: usize> {
    entries: LinkedHashMap<K, V, RandomState>,
    evictions: u64,
}

impl<K: Eq + Hash, V, const MOST: usize> Default for BoundedMap<K, V, MOST> {
    fn default() -> Self {
        BoundedMap {
            entries: LinkedHashMap::default(),
            evictions: 0,
        }
    }
}

impl<K: Copy + Eq + Hash, V, const MOST: usize> BoundedMap<K, V, MOST> {
    /// The value of a key.
    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.entries.get(key)
    }

    /// The value of a key, to change it.
    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.entries.to_back(key)
    }

    /// The same, but `new` makes the value if there is none.
    pub(crate) fn get_or_insert_with(&mut self, key: K, new: impl FnOnce() -> V) -> &mut V {
        self.evict_if_full(&key);
        match self.entries.raw_entry_mut().from_key(&key) {
            RawEntryMut::Occupied(mut known) => {
                known.to_back();
                known.into_mut()
            }
            RawEntryMut::Vacant(place) => place.insert(key, new()).1,
        }
    }

    /// The same, with the default for a new value.
    pub fn entry(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        self.get_or_insert_with(key, V::default)
    }

    /// Sets the value of a key. Returns the entry that had to make room, if one did.
    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<(K, V)> {
        let idlest = self.evict_if_full(&key);
        self.entries.insert(key, value);
        idlest
    }

    fn evict_if_full(&mut self, key: &K) -> Option<(K, V)> {
        if self.entries.len() < MOST || self.entries.contains_key(key) {
            return None;
        }
        self.evictions += 1;
        self.entries.pop_front()
    }

    /// Removes a key.
    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        self.entries.remove(key)
    }

    /// All entries, in the order of their last change.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (K, &V)> + Clone {
        self.entries.iter().map(|(key, value)| (*key, value))
    }

    /// All values, in the same order.
    pub(crate) fn values(&self) -> impl DoubleEndedIterator<Item = &V> + Clone {
        self.entries.values()
    }

    /// The entry, if there is exactly one.
    pub(crate) fn single_entry(&self) -> Option<(K, &V)> {
        self.iter().next().filter(|_| self.len() == 1)
    }

    /// Gives each entry another key.
    pub(crate) fn map_keys(&mut self, new: impl Fn(K) -> K) {
        self.entries = self.entries.drain().map(|(key, value)| (new(key), value)).collect();
    }

    /// The number of entries.
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there are none.
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The number of entries that had to make room.
    pub fn evictions(&self) -> u64 {
        self.evictions
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_idle_make_room_for_the_new() {
        let mut map = BoundedMap::<char, u32, 2>::default();
        for key in "abacaa".chars() {
            *map.entry(key) += 1;
        }
        assert_eq!(map.iter().collect::<Vec<_>>(), [('c', &1), ('a', &4)]);
        assert_eq!(
            (map.insert('a', 0), map.insert('d', 0), map.evictions()),
            (None, Some(('c', 1)), 2)
        );
    }
}
