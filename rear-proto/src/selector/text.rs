//! Parser for the text form of selectors: `cpu>=2, memory>=4Gi, arch=amd64, price<=0.10EUR/h, domain not in (x)`.
//!
//! ```text
//! selector  = [ filter *( "," filter ) ]
//! filter    = amount  ( ">=" | "<=" | "=" ) value           amount   = cpu | memory | pods | storage | gpu
//!           | amount  "in" value ".." value                            | price | latency
//!           | field   ( "=" | "!=" ) word                   field    = kind | arch | runtime | location | domain
//!           | field   [ "not" ] "in" "(" word *( "," word ) ")"        | tags | property.NAME | security
//!           | "reach" "=" word
//!                                                            also amounts: gpu-memory | gpu-driver | gpu-compute
//!                                                            also fields:  gpu-model | gpu-vendor | gpu-share
//! word      = letters, digits, - _ . / : + @  |  "…" with \" \\ \n \t \u{…}
//! ```

use std::str::FromStr;

use kernel::{Quantity, Resource, Span};

use super::{Bounds, Field, Filter, MAX_FILTERS, MAX_TEXT, Selector, WordTest, print::is_bare};
use crate::{
    gpu::{self, GpuFilter, ParseGpuError, Share, Vendor},
    price::CURRENCY_SIGNS,
};

/// The most characters of the text that an error quotes.
const SHOWN: usize = 40;

/// The error for text that is not a valid selector.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("at character {at}, '{part}': {why}")]
pub struct ParseSelectorError {
    /// The position where the invalid part begins, in characters from 1.
    pub at: usize,
    /// The invalid part, shortened.
    pub part: String,
    /// The reason, and the valid alternatives.
    pub why: String,
}

impl FromStr for Selector {
    type Err = ParseSelectorError;

    /// Parses the text form. Empty text gives the empty selector, which matches every flavour.
    fn from_str(text: &str) -> Result<Self, ParseSelectorError> {
        let mut reader = Reader { text, at: 0, filter: 0 };
        if text.len() > MAX_TEXT {
            return Err(
                reader.wrong(format!("a selector can have at most {MAX_TEXT} bytes, but this one has {}", text.len()))
            );
        }
        let selector = Self { filters: reader.read_filters()? };
        // With spaces and escapes it may be longer, and others must be able to read it.
        let printed = selector.to_string().len();
        if printed > MAX_TEXT {
            let why = format!(
                "a selector can have at most {MAX_TEXT} bytes, but this one has {printed} with spaces and escapes \
                 added by Tombolo's formatting"
            );
            return Err(Reader { text, at: 0, filter: 0 }.wrong(why));
        }
        Ok(selector)
    }
}

/// An operator between a field and its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operator {
    Equal,
    NotEqual,
    AtLeast,
    AtMost,
    In,
    NotIn,
}

/// The text, with the parser's position in it.
struct Reader<'a> {
    text: &'a str,
    /// The index of the next byte.
    at: usize,
    /// The index at which the current filter began.
    filter: usize,
}

impl<'a> Reader<'a> {
    fn read_filters(&mut self) -> Result<Vec<Filter>, ParseSelectorError> {
        let mut filters = Vec::new();
        self.skip_space();
        if self.rest().is_empty() {
            return Ok(filters);
        }
        loop {
            self.skip_space();
            self.filter = self.at;
            if filters.len() == MAX_FILTERS {
                return Err(self.wrong(format!("a selector can have at most {MAX_FILTERS} filters")));
            }
            filters.push(self.read_filter()?);
            self.skip_space();
            if self.rest().is_empty() {
                return Ok(filters);
            }
            if !self.take(",") {
                return Err(self
                    .wrong("put a comma between filters, and quotes around words with spaces or special characters"));
            }
        }
    }

    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn skip_space(&mut self) {
        self.at = self.text.len() - self.rest().trim_start().len();
    }

    fn take(&mut self, sign: &str) -> bool {
        let taken = self.rest().starts_with(sign);
        if taken {
            self.at += sign.len();
        }
        taken
    }

    fn take_while(&mut self, belongs: impl Fn(char) -> bool) -> &'a str {
        let rest = self.rest();
        let taken = &rest[..rest.find(|c| !belongs(c)).unwrap_or(rest.len())];
        self.at += taken.len();
        taken
    }

    /// Takes an amount or a range, which may have currency signs and decimal commas.
    fn take_amount(&mut self) -> &'a str {
        let start = self.at;
        loop {
            self.take_while(is_bare);
            // No filter begins with a digit, so a comma before a digit belongs to the amount.
            let after_comma = self.rest().strip_prefix(',').unwrap_or_default();
            if after_comma.starts_with(|next: char| next.is_ascii_digit()) {
                self.take(",");
            } else if !CURRENCY_SIGNS.iter().any(|(sign, _)| self.take(sign)) {
                return &self.text[start..self.at];
            }
        }
    }

    /// Creates an error about the current filter.
    fn wrong(&self, why: impl Into<String>) -> ParseSelectorError {
        let part = &self.text[self.filter..];
        let end = part[self.at - self.filter..].find(',').map_or(part.len(), |comma| self.at - self.filter + comma);
        let mut part: String = part[..end].trim_end().chars().filter(|c| !c.is_control()).take(SHOWN + 1).collect();
        if part.chars().count() > SHOWN {
            part = part.chars().take(SHOWN).chain(['…']).collect();
        }
        ParseSelectorError { at: self.text[..self.filter].chars().count() + 1, part, why: why.into() }
    }

    fn read_filter(&mut self) -> Result<Filter, ParseSelectorError> {
        let name = self.take_while(is_bare);
        let lower = name.to_ascii_lowercase();
        if let Some(&resource) = Resource::ALL.iter().find(|resource| resource.name() == lower) {
            return Ok(Filter::Amount(resource, self.read_bounds(|text| text.parse(), |low, high| low <= high)?));
        }
        let field = match lower.as_str() {
            _ if lower.starts_with("gpu-") => return self.read_gpu_filter(&lower).map(Filter::Gpu),
            "price" => {
                return Ok(Filter::Price(self.read_bounds(
                    |text| text.parse(),
                    |low: &crate::price::Rate, high| low.within(high) == Some(true),
                )?));
            }
            "latency" => return Ok(Filter::Latency(self.read_bounds(milliseconds, |low, high| low <= high)?)),
            "reach" => return self.read_host().map(Filter::Reach),
            "kind" => Field::Kind,
            "arch" | "architecture" => Field::Architecture,
            "location" => Field::Location,
            "domain" => Field::Domain,
            "tag" | "tags" => Field::Tags,
            "runtime" => Field::Runtime,
            "security" => Field::Property(lower),
            "property." if self.rest().starts_with('"') => Field::Property(self.read_quoted()?),
            _ if lower.starts_with("property.") => Field::Property(name["property.".len()..].to_owned()),
            "" => return Err(self.wrong("a filter is expected here, such as cpu>=2")),
            _ => {
                return Err(self.wrong(format!(
                    "unknown field '{name}': use cpu, memory, pods, storage, gpu, price, latency, kind, arch, \
                     location, domain, tags, reach, gpu-memory, gpu-model or property.NAME"
                )));
            }
        };
        if field == Field::Property(String::new()) {
            return Err(self.wrong("a property needs its name: property.NAME"));
        }
        Ok(Filter::Word(field, self.read_test()?))
    }

    fn read_host(&mut self) -> Result<String, ParseSelectorError> {
        if self.read_operator() != Some(Operator::Equal) {
            return Err(self.wrong("write one filter for each host, such as reach=example.org"));
        }
        self.read_word()
    }

    fn read_gpu_filter(&mut self, name: &str) -> Result<GpuFilter, ParseSelectorError> {
        let filter = match name {
            gpu::MEMORY => GpuFilter::Memory(self.read_bounds(gpu_memory, |low, high| low <= high)?),
            gpu::MODEL => GpuFilter::Model(self.read_test()?),
            gpu::VENDOR => GpuFilter::Vendor(self.read_known::<Vendor>()?),
            gpu::SHARE => GpuFilter::Share(self.read_known::<Share>()?),
            gpu::DRIVER => GpuFilter::Driver(self.read_bounds(|text| text.parse(), |low, high| low <= high)?),
            gpu::COMPUTE => GpuFilter::Compute(self.read_bounds(|text| text.parse(), |low, high| low <= high)?),
            _ => {
                return Err(self.wrong(format!(
                    "unknown field '{name}': use gpu-memory, gpu-model, gpu-vendor, gpu-share, gpu-driver or gpu-compute"
                )));
            }
        };
        Ok(filter)
    }

    /// Reads a test whose words are values of `T`.
    fn read_known<T: FromStr<Err = ParseGpuError>>(&mut self) -> Result<WordTest, ParseSelectorError> {
        let test = self.read_test()?;
        test.words()
            .iter()
            .try_for_each(|word| word.parse::<T>().map(drop))
            .map_err(|error| self.wrong(error.to_string()))?;
        Ok(test)
    }

    /// Reads an operator, if there is one.
    fn read_operator(&mut self) -> Option<Operator> {
        self.skip_space();
        for (sign, operator) in [
            (">=", Operator::AtLeast),
            ("<=", Operator::AtMost),
            ("==", Operator::Equal),
            ("=", Operator::Equal),
            ("!=", Operator::NotEqual),
        ] {
            if self.take(sign) {
                return Some(operator);
            }
        }
        let start = self.at;
        match self.take_while(char::is_alphabetic).to_ascii_lowercase().as_str() {
            "in" => return Some(Operator::In),
            "not" => {
                self.skip_space();
                if self.take_while(char::is_alphabetic).eq_ignore_ascii_case("in") {
                    return Some(Operator::NotIn);
                }
            }
            _ => {}
        }
        self.at = start;
        None
    }

    fn read_bounds<T, E: std::fmt::Display>(
        &mut self,
        parse: impl Fn(&str) -> Result<T, E>,
        in_order: impl Fn(&T, &T) -> bool,
    ) -> Result<Bounds<T>, ParseSelectorError> {
        let operator = self.read_operator();
        let (Some(Operator::Equal | Operator::AtLeast | Operator::AtMost | Operator::In), false) =
            (operator, self.rest().starts_with(['=', '<', '>']))
        else {
            return Err(self.wrong("use >=, <= or =, or a range such as 'in 1..4'"));
        };
        self.skip_space();
        let text = self.take_amount();
        let value = |text: &str| parse(text).map_err(|error| self.wrong(error.to_string()));
        match operator {
            Some(Operator::AtLeast) => Ok(Bounds::AtLeast(value(text)?)),
            Some(Operator::AtMost) => Ok(Bounds::AtMost(value(text)?)),
            Some(Operator::In) => {
                let (low, high) = text
                    .split_once("..")
                    .ok_or_else(|| self.wrong("write a range with two dots, such as 'in 1..4'"))?;
                let low = value(low)?;
                let high = value(high)?;
                if in_order(&low, &high) {
                    Ok(Bounds::Between(low, high))
                } else {
                    Err(self
                        .wrong("both ends of the range must be of the same kind, and the smaller one must come first"))
                }
            }
            Some(Operator::Equal | Operator::NotEqual | Operator::NotIn) | None => Ok(Bounds::Match(value(text)?)),
        }
    }

    fn read_test(&mut self) -> Result<WordTest, ParseSelectorError> {
        match self.read_operator() {
            Some(Operator::Equal) => Ok(WordTest::Is(self.read_word()?)),
            Some(Operator::NotEqual) => Ok(WordTest::NotIn(vec![self.read_word()?])),
            Some(Operator::In) => Ok(WordTest::In(self.read_list()?)),
            Some(Operator::NotIn) => Ok(WordTest::NotIn(self.read_list()?)),
            Some(Operator::AtLeast | Operator::AtMost) | None => {
                Err(self.wrong("use =, !=, 'in (a, b)' or 'not in (a, b)'"))
            }
        }
    }

    fn read_list(&mut self) -> Result<Vec<String>, ParseSelectorError> {
        self.skip_space();
        if !self.take("(") {
            return Err(self.wrong("put the words of a list in parentheses: 'in (a, b)'"));
        }
        let mut words = Vec::new();
        loop {
            words.push(self.read_word()?);
            self.skip_space();
            if self.take(")") {
                return Ok(words);
            }
            if !self.take(",") {
                return Err(self.wrong("put commas between the words of a list, and ')' at its end"));
            }
        }
    }

    fn read_word(&mut self) -> Result<String, ParseSelectorError> {
        self.skip_space();
        if self.rest().starts_with('"') {
            return self.read_quoted();
        }
        match self.take_while(is_bare) {
            "" => Err(self.wrong("expected a word here; put it in quotes if it contains spaces or special characters")),
            word => Ok(word.to_owned()),
        }
    }

    fn read_quoted(&mut self) -> Result<String, ParseSelectorError> {
        let mut word = String::new();
        let start = self.at;
        let mut rest = self.rest().chars();
        rest.next();
        loop {
            match rest.next() {
                Some('"') => break,
                Some('\\') => match escaped(&mut rest) {
                    Some(c) => word.push(c),
                    None => return Err(self.wrong(r#"use a backslash only before ", \, n, t or u{…}"#)),
                },
                Some(c) => word.push(c),
                None => return Err(self.wrong("the quotes are not closed")),
            }
        }
        self.at = self.text.len() - rest.as_str().len();
        debug_assert!(self.at > start);
        Ok(word)
    }
}

/// Reads the part of an escape sequence after the backslash.
fn escaped(rest: &mut std::str::Chars<'_>) -> Option<char> {
    match rest.next()? {
        c @ ('"' | '\\') => Some(c),
        'n' => Some('\n'),
        't' => Some('\t'),
        'u' => {
            let (digits, after) = rest.as_str().strip_prefix('{')?.split_once('}')?;
            *rest = after.chars();
            char::from_u32(u32::from_str_radix(digits, 16).ok()?)
        }
        _ => None,
    }
}

/// Reads the memory of a GPU. Data sheets write `24GB` for 24 GiB.
fn gpu_memory(text: &str) -> Result<Quantity, &'static str> {
    let lower = text.to_ascii_lowercase();
    let gibibytes = lower.strip_suffix("gb").or_else(|| lower.strip_suffix("gib")).map(|number| format!("{number}Gi"));
    let memory = gibibytes.as_deref().unwrap_or(text).parse::<Quantity>().ok();
    // A number without its unit would match every card.
    memory.filter(|memory| memory.to_units() >= 1 << 20).ok_or("write the memory of a GPU with its unit, such as 24Gi")
}

fn milliseconds(text: &str) -> Result<u32, &'static str> {
    let wrong = "write a latency in milliseconds, such as 50 or 50ms";
    match text.parse() {
        Ok(number) => Ok(number),
        Err(_) => text.parse::<Span>().ok().and_then(|span| u32::try_from(span.0).ok()).ok_or(wrong),
    }
}

#[cfg(test)]
mod tests;
