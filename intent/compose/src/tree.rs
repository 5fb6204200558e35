//! A compose file as a tree whose variables are replaced. Each value keeps its file and line through merges.

use std::{collections::BTreeMap, path::PathBuf, rc::Rc};

use intent::yaml::{self, Limits, Node, SyntaxError};

use crate::{
    context::Context,
    variables::{Filled, Variables},
};

/// Ten times the values of the largest published files, whose anchors repeat hundreds of variables for each service.
const LIMITS: Limits = Limits { depth: 32, nodes: 1 << 17, documents: 16, bytes: 8 << 20 };

/// A compose file.
#[derive(Debug)]
pub(crate) struct Origin {
    /// Its name for messages.
    pub(crate) name: String,
    /// The start of its relative paths.
    pub(crate) folder: Option<PathBuf>,
    pub(crate) variables: Rc<Variables>,
}

#[derive(Debug, Clone)]
pub(crate) struct Item {
    pub(crate) value: Value,
    pub(crate) origin: Rc<Origin>,
    pub(crate) line: Option<u64>,
    pub(crate) rule: Rule,
}

#[derive(Debug, Clone)]
pub(crate) enum Value {
    Null,
    /// Any scalar in its spelling: it gets its type after interpolation.
    Text(Filled),
    /// A text whose interpolation has failed. That counts only in a service that runs.
    Invalid(String),
    List(Vec<Item>),
    Map(Vec<(String, Item)>),
}

/// The effect of a value on that of an earlier file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rule {
    Merge,
    Override,
    Reset,
}

pub(crate) fn parse(text: &str) -> Result<Vec<Node>, SyntaxError> {
    let mut documents = yaml::read(text, LIMITS)?;
    documents.retain(|document| !matches!(document.value, yaml::Value::Null));
    Ok(documents)
}

impl Item {
    pub(crate) fn read(node: &Node, origin: &Rc<Origin>, cx: &Context<'_>) -> Self {
        let rule = match node.tag.as_deref() {
            Some("!reset") => Rule::Reset,
            Some("!override") => Rule::Override,
            _ => Rule::Merge,
        };
        let read = |node| Self::read(node, origin, cx);
        let value = match &node.value {
            _ if rule == Rule::Reset => Value::Null,
            yaml::Value::Null => Value::Null,
            yaml::Value::Bool { written, .. } | yaml::Value::Number { written, .. } => Value::Text((&**written).into()),
            yaml::Value::Text { text, .. } => origin.variables.fill(text, cx).map_or_else(Value::Invalid, Value::Text),
            yaml::Value::List(items) => Value::List(items.iter().map(read).collect()),
            yaml::Value::Map(entries) => {
                Value::Map(entries.iter().map(|(key, node)| (key.clone(), read(node))).collect())
            }
        };
        Self { value, origin: Rc::clone(origin), line: node.at.map(|(line, _)| line), rule }
    }

    /// Returns another value at the same place.
    pub(crate) fn with(&self, value: Value) -> Self {
        Self { value, origin: Rc::clone(&self.origin), line: self.line, rule: Rule::Merge }
    }

    pub(crate) fn text(&self) -> Option<&str> {
        let Value::Text(filled) = &self.value else { return None };
        Some(&filled.text)
    }

    /// Returns the value of a key, unless it is missing or null.
    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        let Value::Map(entries) = &self.value else { return None };
        let (_, item) = entries.iter().find(|(name, _)| name == key)?;
        (!matches!(item.value, Value::Null)).then_some(item)
    }

    /// Returns the entries of a map; other values have none.
    pub(crate) fn entries_mut(&mut self) -> &mut [(String, Self)] {
        if let Value::Map(entries) = &mut self.value { entries } else { &mut [] }
    }

    pub(crate) fn get_mut(&mut self, key: &str) -> Option<&mut Self> {
        self.entries_mut().iter_mut().find(|(name, _)| name == key).map(|(_, item)| item)
    }

    pub(crate) fn take(&mut self, key: &str) -> Option<Self> {
        let Value::Map(entries) = &mut self.value else { return None };
        let at = entries.iter().position(|(name, _)| name == key)?;
        Some(entries.remove(at).1)
    }

    /// Returns whether another value has the same contents. The order of keys doesn't matter.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        match (&self.value, &other.value) {
            (Value::Null, Value::Null) => true,
            (Value::Text(one), Value::Text(other)) => one.text == other.text,
            (Value::List(one), Value::List(other)) => {
                one.len() == other.len() && one.iter().zip(other).all(|(one, other)| one.is_same(other))
            }
            (Value::Map(one), Value::Map(other)) => {
                let other: BTreeMap<_, _> = other.iter().map(|(key, item)| (key, item)).collect();
                one.len() == other.len()
                    && one.iter().all(|(key, item)| other.get(key).is_some_and(|other| item.is_same(other)))
            }
            (Value::Null | Value::Text(_) | Value::Invalid(_) | Value::List(_) | Value::Map(_), _) => false,
        }
    }

    /// Ends the effect of its tags, which don't reach into a file that includes or extends it.
    pub(crate) fn clear_rules(&mut self) {
        self.rule = Rule::Merge;
        match &mut self.value {
            Value::Map(entries) => {
                entries.retain(|(_, item)| item.rule != Rule::Reset);
                entries.iter_mut().for_each(|(_, item)| item.clear_rules());
            }
            Value::Null | Value::Text(_) | Value::Invalid(_) | Value::List(_) => {}
        }
    }

    /// Returns about as many bytes as a copy takes.
    pub(crate) fn size(&self) -> usize {
        size_of::<Self>()
            + match &self.value {
                Value::Null => 0,
                Value::Text(Filled { text, .. }) | Value::Invalid(text) => text.len(),
                Value::List(items) => items.iter().map(Self::size).sum(),
                Value::Map(entries) => entries.iter().map(|(key, item)| key.len() + item.size()).sum(),
            }
    }

    /// Returns the tree in the form that the parser of intents reads.
    pub(crate) fn to_node(&self) -> Node {
        Node::from(match &self.value {
            Value::Null | Value::Invalid(_) => yaml::Value::Null,
            Value::Text(filled) => yaml::Value::text(&filled.text),
            Value::List(items) => yaml::Value::List(items.iter().map(Self::to_node).collect()),
            Value::Map(entries) => {
                yaml::Value::Map(entries.iter().map(|(key, item)| (key.clone(), item.to_node())).collect())
            }
        })
    }
}
