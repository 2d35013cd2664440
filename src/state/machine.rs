//! How people know a machine: by its host and port, not by an id that a process makes up when it starts.

use std::fmt::Write as _;
use std::io::Write as _;
use std::net::IpAddr;

use super::State;
use super::text::Text;
use crate::bytes::tape::View;
use crate::bytes::text::beginning;
use crate::findings::wording::Located;

/// A machine: `broker-1:9092` or `10.0.0.5`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Machine {
    /// Its host name or IP address.
    pub host: Text,
    /// The port of its listener; 0 if only the host matters.
    pub port: u16,
}

/// The maximum length of a host name in a text.
const MAX_HOST: usize = 64;
/// The length of the longest IPv6 address, one that ends like an IPv4 address.
const MAX_ADDRESS: usize = 45;

/// Whether a host is reachable only from the same machine.
pub fn is_loopback(host: &[u8]) -> bool {
    matches!(host, b"localhost" | b"::1") || host.starts_with(b"127.")
}

impl Machine {
    /// A machine whose address was not captured.
    pub const UNKNOWN: Machine = Machine { host: Text::FORGOTTEN, port: 0 };

    /// A machine with this IP address.
    pub fn at(ip: IpAddr, port: u16, state: &State) -> Machine {
        let mut text = [0; MAX_ADDRESS];
        let mut rest = &mut text[..];
        let _ = write!(rest, "{ip}");
        let length = MAX_ADDRESS - rest.len();
        Machine { host: state.text(&text[..length]), port }
    }

    /// The first listener of a broker, which other brokers use. Takes the `ord`s of the listeners, their hosts and their ports.
    pub fn of_broker(message: &View, [listeners, host, port]: [u16; 3], state: &State) -> Machine {
        let read = || {
            let first = message.structs(listeners).next()?;
            let host = first.text(host).filter(|host| !host.is_empty())?;
            Some(Machine { host: state.text(beginning(host, MAX_HOST)), port: first.int(port)?.try_into().ok()? })
        };
        read().unwrap_or(Machine::UNKNOWN)
    }

    /// Whether its address is known.
    pub fn is_known(self) -> bool {
        self.host != Text::FORGOTTEN
    }

    /// Writes its address.
    pub fn write(self, state: &State, out: &mut String) {
        let _ = write!(out, "{}", Located(self, state));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machines_are_written_like_addresses() {
        let state = State::default();
        let text = |machine: Machine| {
            let mut out = String::new();
            machine.write(&state, &mut out);
            out
        };
        let at = |ip: &str, port| text(Machine::at(ip.parse().expect("an address"), port, &state));
        assert_eq!([at("10.0.0.5", 0), at("10.0.0.5", 9093)], ["10.0.0.5", "10.0.0.5:9093"]);
        assert_eq!([at("2001:db8::1", 0), at("2001:db8::1", 9093)], ["2001:db8::1", "[2001:db8::1]:9093"]);
        let longest = "1111:2222:3333:4444:5555:6666:7777:8888";
        assert_eq!(at(longest, 65535), format!("[{longest}]:65535"));
        assert_eq!(text(Machine::UNKNOWN), "an unknown address");
    }
}
