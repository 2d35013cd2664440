//! A map with a fixed capacity, for state whose size the capture controls.

use std::hash::Hash;

use hashlink::linked_hash_map::RawEntryMut;

use super::eviction::{Entries, EvictionPolicy, KeepSettled, Oldest, Overflow};

/// A map with at most `CAPACITY` entries. When it is full, inserting a new key evicts another one: by default, the least
/// recently modified. The owner of the map must report its evictions, or else declare it as a `Cache`.
#[derive(Clone, Debug)]
pub struct BoundedMap<K: Eq + Hash, V, const CAPACITY: usize, P = Oldest> {
    entries: Entries<K, V>,
    evictions: u64,
    policy: P,
}

/// A [`BoundedMap`] for keys that may come in the same order again and again, like the partitions in Metadata responses.
pub type StableMap<K, V, const CAPACITY: usize> = BoundedMap<K, V, CAPACITY, KeepSettled<K>>;

/// A [`BoundedMap`] whose evictions are not reported, because they hide no problem: only recent entries matter, later
/// traffic restores them, or the code that reads the map allows for their loss.
pub type Cache<K, V, const CAPACITY: usize> = BoundedMap<K, V, CAPACITY>;

impl<K: Eq + Hash, V, const CAPACITY: usize, P: Default> Default for BoundedMap<K, V, CAPACITY, P> {
    fn default() -> Self {
        BoundedMap {
            entries: Entries::default(),
            evictions: 0,
            policy: P::default(),
        }
    }
}

impl<K: Copy + Eq + Hash, V, const CAPACITY: usize, P: EvictionPolicy<K, V>> BoundedMap<K, V, CAPACITY, P> {
    /// Returns the value of `key`. Reading does not protect an entry from eviction.
    pub fn get(&self, key: &K) -> Option<&V> {
        // The library would hash the key first, and many maps stay empty.
        if self.entries.is_empty() {
            return None;
        }
        self.entries.get(key)
    }

    /// Returns the value of `key` for modification, and marks the entry as the most recently modified.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.entries.to_back(key)
    }

    /// Like [`get_mut`](Self::get_mut), but the entry keeps its place in the order.
    pub fn peek_mut(&mut self, key: &K) -> Option<&mut V> {
        self.entries.get_mut(key)
    }

    /// Returns the value of `key` for modification, inserting `make_value()` if there is none. May evict an entry.
    pub fn get_or_insert_with(&mut self, key: K, make_value: impl FnOnce() -> V) -> &mut V {
        self.evict_if_full(&key);
        match self.entries.raw_entry_mut().from_key(&key) {
            RawEntryMut::Occupied(mut entry) => {
                entry.to_back();
                entry.into_mut()
            }
            RawEntryMut::Vacant(entry) => {
                let (_, value) = entry.insert(key, make_value());
                value
            }
        }
    }

    /// Returns the value of `key` for modification, inserting the default if there is none. May evict an entry.
    pub fn entry(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        self.get_or_insert_with(key, V::default)
    }

    /// Sets the value of `key`. Returns the entry that was evicted for it, if any.
    pub fn insert(&mut self, key: K, value: V) -> Option<(K, V)> {
        let evicted = self.evict_if_full(&key);
        self.entries.insert(key, value);
        evicted
    }

    /// Whether inserting `key` would evict nothing.
    pub fn has_room_for(&self, key: &K) -> bool {
        self.entries.len() < CAPACITY || self.entries.contains_key(key)
    }

    /// Evicts and returns an entry if inserting `key` would exceed the capacity.
    fn evict_if_full(&mut self, key: &K) -> Option<(K, V)> {
        if self.has_room_for(key) {
            return None;
        }
        self.evictions += 1;
        self.policy.evict(&mut self.entries, key)
    }

    /// Removes `key` and returns its value. A removal does not count as an eviction.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        if self.entries.is_empty() {
            return None;
        }
        self.entries.remove(key)
    }

    /// Removes the entries for which `keep` is false, and returns their number. They do not count as evictions.
    pub fn retain(&mut self, mut keep: impl FnMut(K, &V) -> bool) -> u64 {
        let before = self.entries.len();
        self.entries.retain(|key, value| keep(*key, value));
        (before - self.entries.len()) as u64
    }

    /// Removes all entries. That does not count as an eviction either.
    pub fn clear(&mut self) {
        self.entries.clear();
    }

    /// Iterates over the entries, from the least to the most recently modified.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (K, &V)> + Clone {
        self.entries.iter().map(|(key, value)| (*key, value))
    }

    /// Iterates over the values, from the least to the most recently modified.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + Clone {
        self.entries.values()
    }

    /// Moves each entry to `new_key(key)`, if that differs. If the new key has an entry, `merge` adds the moved one to it.
    pub fn merge_keys(&mut self, new_key: impl Fn(K) -> K, merge: impl Fn(&mut V, V)) {
        let keys = self.entries.keys().copied();
        let outdated: Vec<K> = keys.filter(|key| new_key(*key) != *key).collect();
        for key in outdated {
            let Some(moved) = self.remove(&key) else { continue };
            match self.get_mut(&new_key(key)) {
                Some(existing) => merge(existing, moved),
                None => _ = self.insert(new_key(key), moved),
            }
        }
    }

    /// Iterates over the values for modification. The entries keep their places in the order.
    pub fn peek_all_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.entries.values_mut()
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether the map has no entries.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The number of entries that have been evicted so far.
    pub fn evictions(&self) -> u64 {
        self.evictions
    }

    /// The evictions, with the limit that has caused them.
    pub fn overflow(&self) -> Overflow {
        Overflow::new(self.evictions, CAPACITY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicts_the_least_recently_modified_entry() {
        let mut map = BoundedMap::<char, u32, 2>::default();
        for key in "abacaa".chars() {
            *map.entry(key) += 1;
        }
        assert_eq!(map.iter().collect::<Vec<_>>(), [('c', &1), ('a', &4)]);
        assert_eq!(map.insert('a', 0), None);
        assert_eq!(map.insert('d', 0), Some(('c', 1)));
        assert_eq!(map.evictions(), 2);
    }
}
