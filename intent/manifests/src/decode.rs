//! Reads trees as the types of Kubernetes. Reports unknown fields, and the path of a value with another type.
//!
//! Numbers and booleans in the place of texts are refused, as `kubectl` refuses them: `1.10` would become `1.1`.

use std::fmt;

use serde::{
    Deserializer,
    de::{
        self, DeserializeOwned, DeserializeSeed, IntoDeserializer, MapAccess, SeqAccess, Visitor,
        value::StrDeserializer,
    },
    forward_to_deserialize_any,
};

use intent::yaml::{Node, Value};

use crate::report::At;

/// How similar a known name must be to be suggested, from 0 to 1.
const SIMILAR: f64 = 0.8;

/// Reads a tree. Reports the problem and returns `None` if a value has the wrong type.
pub(crate) fn decode<T: DeserializeOwned>(node: &Node, at: &At) -> Option<T> {
    match T::deserialize(Reader { node, at }) {
        Ok(value) => Some(value),
        Err(Mistake { at: place, why }) => {
            place.as_deref().unwrap_or(at).refuse(why);
            None
        }
    }
}

/// Reports the keys of a map that aren't known.
pub(crate) fn check_keys(node: &Node, known: &[&str], at: &At) {
    let Value::Map(entries) = &node.value else { return };
    for (key, _) in entries.iter().filter(|(key, _)| !known.contains(&key.as_str())) {
        let hint = match nearest(key, known) {
            Some(name) => format!("Kubernetes has no such field: did you mean '{name}'?"),
            None => "Kubernetes has no such field: remove it".to_owned(),
        };
        at.field(key).refuse(hint);
    }
}

/// Returns the known key that a mistyped one probably means.
pub fn nearest<'a>(key: &str, known: &[&'a str]) -> Option<&'a str> {
    let similarity = |name: &str| strsim::jaro_winkler(&key.to_lowercase(), &name.to_lowercase());
    let nearest = known.iter().copied().max_by(|one, two| similarity(one).total_cmp(&similarity(two)));
    nearest.filter(|name| similarity(name) >= SIMILAR)
}

/// A value of the wrong type.
#[derive(Debug)]
struct Mistake {
    at: Option<Box<At>>,
    why: String,
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.why)
    }
}

impl std::error::Error for Mistake {}

impl de::Error for Mistake {
    fn custom<T: fmt::Display>(why: T) -> Self {
        Self { at: None, why: why.to_string() }
    }
}

#[derive(Clone, Copy)]
struct Reader<'a> {
    node: &'a Node,
    at: &'a At,
}

impl Reader<'_> {
    fn wrong(&self, why: &str) -> Mistake {
        Mistake { at: Some(Box::new(self.at.clone())), why: why.to_owned() }
    }

    /// Adds the path to an error that has none.
    fn placed<T>(&self, result: Result<T, Mistake>) -> Result<T, Mistake> {
        result.map_err(|mistake| match mistake {
            Mistake { at: None, why } => self.wrong(&why),
            placed => placed,
        })
    }

    fn read_number<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mistake> {
        match &self.node.value {
            Value::Number { written, .. } => match whole(written) {
                Some(number) => self.placed(visitor.visit_i64(number)),
                None => Err(self.wrong("expected a whole number")),
            },
            Value::Text { text, .. } if whole(text).is_some() => {
                Err(self.wrong("expected a number: remove the quotes"))
            }
            Value::Null | Value::Bool { .. } | Value::Text { .. } | Value::List(_) | Value::Map(_) => {
                Err(self.wrong("expected a number"))
            }
        }
    }
}

/// Reads a whole number as YAML 1.1, which Kubernetes uses: `0644` is octal.
fn whole(written: &str) -> Option<i64> {
    let digits = written.replace('_', "");
    let (sign, digits) = match digits.strip_prefix('-') {
        Some(digits) => (-1, digits),
        None => (1, digits.trim_prefix('+')),
    };
    let radix = |digits: &str, radix| i64::from_str_radix(digits, radix).ok();
    let number = if let Some(digits) = digits.strip_prefix("0x") {
        radix(digits, 16)
    } else if let Some(digits) = digits.strip_prefix("0b") {
        radix(digits, 2)
    } else if let Some(digits) = digits.strip_prefix("0o") {
        radix(digits, 8)
    } else if digits.len() > 1 && digits.starts_with('0') && !digits.contains('.') {
        radix(digits, 8)
    } else {
        // `1.0` and `1e3` are whole, too.
        digits.parse().ok().or_else(|| {
            let number: f64 = digits.parse().ok()?;
            (number.fract() == 0.0 && number < 1e15).then_some(number as i64)
        })
    };
    number.map(|number| sign * number)
}

macro_rules! numbers {
    ($($method:ident)*) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mistake> {
            self.read_number(visitor)
        })*
    };
}

impl<'de> Deserializer<'de> for Reader<'_> {
    type Error = Mistake;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mistake> {
        let result = match &self.node.value {
            Value::Null => visitor.visit_unit(),
            Value::Bool { value, .. } => visitor.visit_bool(*value),
            Value::Number { written, .. } => match whole(written) {
                Some(number) => visitor.visit_i64(number),
                None => visitor.visit_str(written),
            },
            Value::Text { text, .. } => visitor.visit_str(text),
            Value::List(items) => visitor.visit_seq(Items { items: items.iter().enumerate(), at: self.at }),
            Value::Map(entries) => visitor.visit_map(Entries { entries: entries.iter(), value: None, at: self.at }),
        };
        self.placed(result)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mistake> {
        let result =
            if matches!(self.node.value, Value::Null) { visitor.visit_none() } else { visitor.visit_some(self) };
        self.placed(result)
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mistake> {
        let value = match &self.node.value {
            Value::Bool { value, .. } => Some(*value),
            // The booleans of YAML 1.1, which Kubernetes uses.
            Value::Text { text, is_plain: true } => match text.to_lowercase().as_str() {
                "yes" | "on" => Some(true),
                "no" | "off" => Some(false),
                _ => None,
            },
            Value::Null | Value::Number { .. } | Value::Text { .. } | Value::List(_) | Value::Map(_) => None,
        };
        match value {
            Some(value) => self.placed(visitor.visit_bool(value)),
            None => Err(self.wrong("expected true or false, without quotes")),
        }
    }

    numbers! { deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 }
    numbers! { deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mistake> {
        match &self.node.value {
            Value::Text { text, .. } => self.placed(visitor.visit_str(text)),
            Value::Null => self.placed(visitor.visit_str("")),
            Value::Bool { .. } | Value::Number { .. } => Err(self.wrong("expected a string: put the value in quotes")),
            Value::List(_) | Value::Map(_) => Err(self.wrong("expected a string")),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mistake> {
        self.deserialize_str(visitor)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mistake> {
        if matches!(self.node.value, Value::List(_)) {
            self.deserialize_any(visitor)
        } else {
            Err(self.wrong("expected a list"))
        }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mistake> {
        if matches!(self.node.value, Value::Map(_)) {
            self.deserialize_any(visitor)
        } else {
            Err(self.wrong("expected a mapping of keys to values"))
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Mistake> {
        check_keys(self.node, fields, self.at);
        self.deserialize_map(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _name: &'static str, visitor: V) -> Result<V::Value, Mistake> {
        self.placed(visitor.visit_newtype_struct(self))
    }

    forward_to_deserialize_any! {
        i128 u128 f32 f64 char bytes byte_buf unit unit_struct tuple tuple_struct enum identifier ignored_any
    }
}

struct Items<'a, I> {
    items: I,
    at: &'a At,
}

impl<'de, 'a, I: Iterator<Item = (usize, &'a Node)>> SeqAccess<'de> for Items<'a, I> {
    type Error = Mistake;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Mistake> {
        let Some((index, node)) = self.items.next() else { return Ok(None) };
        seed.deserialize(Reader { node, at: &self.at.item(index) }).map(Some)
    }
}

struct Entries<'a, I> {
    entries: I,
    value: Option<(&'a str, &'a Node)>,
    at: &'a At,
}

impl<'de, 'a, I: Iterator<Item = &'a (String, Node)>> MapAccess<'de> for Entries<'a, I> {
    type Error = Mistake;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Mistake> {
        let Some((key, node)) = self.entries.next() else { return Ok(None) };
        self.value = Some((key, node));
        let key: StrDeserializer<'_, Mistake> = key.as_str().into_deserializer();
        seed.deserialize(key).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Mistake> {
        let Some((key, node)) = self.value.take() else { return Err(de::Error::custom("a value without a key")) };
        seed.deserialize(Reader { node, at: &self.at.field(key) })
    }
}
