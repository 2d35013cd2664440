//! Replaces IP addresses with others whose text is as long.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::RangeInclusive;

use foldhash::{HashMap, HashSet};

use super::random::Random;

/// The first parts of an address: their number, and their bits. IPv4 has four parts, and IPv6 has eight.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Prefix {
    is_ipv6: bool,
    parts: u8,
    bits: u128,
}

impl Prefix {
    const fn empty(is_ipv6: bool) -> Prefix {
        Prefix {
            is_ipv6,
            parts: 0,
            bits: 0,
        }
    }

    fn followed_by(self, part: u16) -> Prefix {
        Prefix {
            parts: self.parts + 1,
            bits: self.bits << 16 | u128::from(part),
            ..self
        }
    }

    /// The values that can replace the part after this prefix. They have as many digits, and the address keeps its kind.
    fn choices(self, part: u16) -> RangeInclusive<u32> {
        let is_first = self.parts == 0;
        match (self.is_ipv6, part) {
            (false, 0) if is_first => 0..=0,
            (false, 1..=9) if is_first => 1..=9,
            (false, 100..=126) if is_first => 100..=126,
            (false, 128..=223) if is_first => 128..=223,
            (false, 224..) if is_first => 224..=255,
            (false, 0..=9) => 0..=9,
            (false, 10..=99) => 10..=99,
            (false, _) => 100..=255,
            // The text of an address omits a run of zeros. After one, these two values mean loopback and IPv4.
            (true, 0) => 0..=0,
            (true, 1 | 0xffff) if self.bits == 0 => part.into()..=part.into(),
            (true, 2..=0xf) if self.bits == 0 => 2..=0xf,
            (true, 1..=0xf) => 1..=0xf,
            (true, 0x10..=0xff) => 0x10..=0xff,
            (true, 0x100..=0xfff) => 0x100..=0xfff,
            (true, 0xff00..=0xfffe) if self.bits == 0 => 0xff00..=0xfffe,
            (true, _) if self.bits == 0 => 0x1000..=0xfeff,
            (true, _) => 0x1000..=0xffff,
        }
    }
}

/// The made-up addresses of one extract. Addresses that share their first parts still do so afterwards.
#[derive(Default)]
pub(super) struct AddressTable {
    random: Random,
    /// For each original prefix, the replacement of its last part.
    parts: HashMap<Prefix, u16>,
    /// Each original prefix, followed by a replacement that is in use after it.
    used: HashSet<Prefix>,
    /// The addresses that the user wants to stay.
    pub(super) kept: HashSet<IpAddr>,
    /// The replacement of each address so far.
    pub(super) made_up: HashMap<IpAddr, IpAddr>,
}

impl AddressTable {
    /// The replacement of an address, which is of the same family.
    pub(super) fn replace(&mut self, address: IpAddr) -> IpAddr {
        if let Some(known) = self.made_up.get(&address) {
            return *known;
        }
        if let (IpAddr::V6(_), ipv4 @ IpAddr::V4(_)) = (address, address.to_canonical())
            && let IpAddr::V4(new) = self.replace(ipv4)
        {
            return new.to_ipv6_mapped().into();
        }
        if address.is_loopback() || address.is_unspecified() || self.kept.contains(&address) {
            return address;
        }
        let mut new = self.shuffle(address);
        // An address that stays leaves its own replacement unused.
        while self.kept.contains(&new) {
            new = self.shuffle(new);
        }
        self.made_up.insert(address, new);
        new
    }

    fn shuffle(&mut self, address: IpAddr) -> IpAddr {
        let mut prefix = Prefix::empty(address.is_ipv6());
        let mut next_part = |part: u16| {
            let new = self.replace_part(prefix, part);
            prefix = prefix.followed_by(part);
            new
        };
        match address {
            IpAddr::V4(old) => Ipv4Addr::from(old.octets().map(|part| next_part(part.into()) as u8)).into(),
            IpAddr::V6(old) => Ipv6Addr::from(old.segments().map(next_part)).into(),
        }
    }

    fn replace_part(&mut self, prefix: Prefix, part: u16) -> u16 {
        /// After this many draws, a first part may stay as it is. It may be the only choice that is left.
        const PICKY_DRAWS: u32 = 100;

        if let Some(known) = self.parts.get(&prefix.followed_by(part)) {
            return *known;
        }
        let mut draws = 0;
        loop {
            draws += 1;
            let new = self.random.within(prefix.choices(part)) as u16;
            let is_unchanged = prefix.parts == 0 && new == part && draws <= PICKY_DRAWS;
            if !is_unchanged && self.used.insert(prefix.followed_by(new)) {
                self.parts.insert(prefix.followed_by(part), new);
                return new;
            }
        }
    }
}
