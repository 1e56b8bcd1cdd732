//! [`Shape`]: values in which serde's attributes and the usual ids, addresses and times are nested at random.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use unisono::internal::testkit::Rng;

use super::foreign::{self, Id, Time};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) enum Shape {
    #[default]
    Unit,
    Text(String),
    Float(f64),
    Wide(u128),
    Blob(Vec<u8>),
    Address(IpAddr),
    Socket(SocketAddr),
    Id(Id),
    Elapsed(Duration),
    Time(Time),
    Maybe(Option<Box<Shape>>),
    List(Vec<Shape>),
    ByNumber(BTreeMap<u16, Shape>),
    ByPair(BTreeMap<(u8, u8), Shape>),
    ByAddress(BTreeMap<IpAddr, Shape>),
    Adjacent(Box<Adjacent>),
    Tagged(Box<Tagged>),
    Untagged(Box<Untagged>),
    Flat(Box<Flat>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "kind", content = "content")]
pub(crate) enum Adjacent {
    Inner(Shape),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "kind")]
pub(crate) enum Tagged {
    Inner { inner: Shape },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Untagged {
    Ip(IpAddr),
    Id(Id),
    Float(f64),
    Inner { inner: Shape },
    Other(Value),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Flat {
    direct: Shape,
    #[serde(flatten)]
    rest: BTreeMap<String, Shape>,
}

pub(crate) struct Drawn {
    pub(crate) value: Shape,
    /// Whether it has a `u128` in a place where serde cannot read one.
    pub(crate) is_unreadable: bool,
}

struct Generator {
    rng: Rng,
    is_unreadable: bool,
}

impl Shape {
    pub(crate) fn draw(seed: u64) -> Drawn {
        let mut generator = Generator { rng: Rng::new(seed), is_unreadable: false };
        let value = generator.shape(4, false);
        Drawn { value, is_unreadable: generator.is_unreadable }
    }

    /// Unlike `==`, this takes NaN for itself.
    pub(crate) fn text(&self) -> String {
        format!("{self:?}")
    }
}

impl Generator {
    fn shape(&mut self, levels: usize, is_buffered: bool) -> Shape {
        let Some(levels) = levels.checked_sub(1).filter(|_| self.rng.percent(85)) else {
            return self.leaf(is_buffered);
        };
        match self.rng.below(12) {
            0 => Shape::Maybe(self.rng.percent(80).then(|| Box::new(self.shape(levels, is_buffered)))),
            1 | 2 => Shape::List((0..self.rng.below(5)).map(|_| self.shape(levels, is_buffered)).collect()),
            3 => Shape::ByNumber([(7, self.shape(levels, is_buffered))].into()),
            4 => Shape::ByPair([((1, 2), self.shape(levels, is_buffered))].into()),
            5 => Shape::ByAddress([(self.address(), self.shape(levels, is_buffered))].into()),
            6 => Shape::Adjacent(Box::new(Adjacent::Inner(self.shape(levels, is_buffered)))),
            7 | 8 => Shape::Tagged(Box::new(Tagged::Inner { inner: self.shape(levels, true) })),
            9 => Shape::Untagged(Box::new(Untagged::Inner { inner: self.shape(levels, true) })),
            _ => {
                let direct = self.shape(levels, is_buffered);
                Shape::Flat(Box::new(Flat { direct, rest: [("more".to_owned(), self.shape(levels, true))].into() }))
            }
        }
    }

    fn leaf(&mut self, is_buffered: bool) -> Shape {
        let number = self.rng.next();
        let nanos = i64::try_from(number >> 2).unwrap();
        let id = foreign::id(number);
        let float = *self.rng.pick(&[0.1, -0.0, f64::NAN, f64::INFINITY]);
        match self.rng.below(15) {
            0 => Shape::Unit,
            1 => Shape::Text((*self.rng.pick(&["", "10.0.0.7", "NaN", "a\u{202e}b"])).to_owned()),
            2 => Shape::Float(float),
            3 => {
                self.is_unreadable |= is_buffered;
                Shape::Wide(*self.rng.pick(&[1, u128::MAX]))
            }
            4 => Shape::Address(self.address()),
            5 => Shape::Socket(SocketAddr::new(self.address(), 7_946)),
            6 => Shape::Id(id),
            7 => Shape::Elapsed(Duration::from_nanos(number)),
            8 | 9 => Shape::Time(foreign::time(nanos)),
            10 => Shape::Untagged(Box::new(Untagged::Ip(self.address()))),
            11 => Shape::Untagged(Box::new(Untagged::Id(id))),
            12 => Shape::Untagged(Box::new(Untagged::Float(float))),
            13 => Shape::Blob(number.to_le_bytes().repeat(self.rng.below(40))),
            _ => Shape::Untagged(Box::new(Untagged::Other(json!({ "V4": [number % 256, 0, 0, 7] })))),
        }
    }

    fn address(&mut self) -> IpAddr {
        let number = self.rng.next();
        if self.rng.percent(50) {
            Ipv6Addr::from(u128::from(number) << 64).into()
        } else {
            Ipv4Addr::from(u32::try_from(number >> 32).unwrap()).into()
        }
    }
}
