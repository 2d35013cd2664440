//! The two ends of a connection.

use std::ops::{Deref, DerefMut, Index, IndexMut};

/// One end of a connection. It does not matter which end is `A`, as long as it never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Side {
    /// The first end.
    A = 0,
    /// The second end.
    B = 1,
}

impl Side {
    /// The opposite end.
    pub const fn other(self) -> Side {
        match self {
            Side::A => Side::B,
            Side::B => Side::A,
        }
    }
}

/// A value for each [`Side`]. It dereferences to the array of both, for what does not depend on their order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct BySide<T>(pub [T; 2]);

impl<T> BySide<T> {
    /// The same value for each side.
    pub const fn both(value: T) -> BySide<T>
    where
        T: Copy,
    {
        BySide([value; 2])
    }

    /// The values that a function returns for the sides.
    pub fn from_fn(value_of: impl FnMut(Side) -> T) -> BySide<T> {
        BySide([Side::A, Side::B].map(value_of))
    }

    /// Borrows each value.
    pub const fn each_ref(&self) -> BySide<&T> {
        BySide(self.0.each_ref())
    }

    /// Converts each value.
    pub fn map<U>(self, convert: impl FnMut(T) -> U) -> BySide<U> {
        BySide(self.0.map(convert))
    }
}

impl<T> Index<Side> for BySide<T> {
    type Output = T;

    fn index(&self, side: Side) -> &T {
        &self.0[side as usize]
    }
}

impl<T> IndexMut<Side> for BySide<T> {
    fn index_mut(&mut self, side: Side) -> &mut T {
        &mut self.0[side as usize]
    }
}

impl<T> Deref for BySide<T> {
    type Target = [T; 2];

    fn deref(&self) -> &[T; 2] {
        &self.0
    }
}

impl<T> DerefMut for BySide<T> {
    fn deref_mut(&mut self) -> &mut [T; 2] {
        &mut self.0
    }
}

impl<T> IntoIterator for BySide<T> {
    type Item = T;
    type IntoIter = std::array::IntoIter<T, 2>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}
