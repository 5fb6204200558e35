//! Declares enums that are strings in JSON, and that keep unknown values.

/// Declares an enum with the given variants and `Other`. A variant's name in JSON is its own, unless `= "name"` follows.
///
/// `Name from Source { … } and { … }` also converts from an enum of the agent. The first list must then have all of its
/// variants, so a new one there doesn't compile until the API has it.
macro_rules! open_enum {
    ($(#[$doc:meta])* $name:ident from $source:path {
        $($(#[$mark:meta])* $variant:ident $(= $text:literal)?),* $(,)?
    } $(and { $($more:tt)* })?) => {
        open_enum! { $(#[$doc])* $name { $($(#[$mark])* $variant $(= $text)?,)* $($($more)*)? } }

        impl From<&$source> for $name {
            fn from(source: &$source) -> Self {
                use $source as Source;
                match source {
                    $(Source::$variant { .. } => Self::$variant,)*
                }
            }
        }

        impl From<$source> for $name {
            fn from(source: $source) -> Self {
                Self::from(&source)
            }
        }
    };
    ($(#[$doc:meta])* $name:ident { $($(#[$mark:meta])* $variant:ident $(= $text:literal)?),* $(,)? }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum $name {
            $(#[doc = concat!("`", open_enum!(@text $variant $($text)?), "`.")] $(#[$mark])* $variant,)*
            /// A value that this version doesn't know.
            Other(String),
        }

        impl $name {
            /// Returns the value with this name in JSON.
            pub fn from_name(name: &str) -> Self {
                match name {
                    $(open_enum!(@text $variant $($text)?) => Self::$variant,)*
                    _ => Self::Other(name.to_owned()),
                }
            }

            /// Returns its name in JSON.
            pub fn name(&self) -> &str {
                match self {
                    $(Self::$variant => open_enum!(@text $variant $($text)?),)*
                    Self::Other(name) => name,
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.name())
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.name())
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                Ok(Self::from_name(&String::deserialize(deserializer)?))
            }
        }

        // The schema lists no values, so that generated clients accept new ones, too.
        impl schemars::JsonSchema for $name {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> std::borrow::Cow<'static, str> {
                String::schema_name()
            }

            fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
                String::json_schema(generator)
            }
        }
    };
    (@text $variant:ident) => { stringify!($variant) };
    (@text $variant:ident $text:literal) => { $text };
}

pub(crate) use open_enum;
