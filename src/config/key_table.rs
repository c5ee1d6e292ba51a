//! Code that follows from the table of keys.

use std::collections::BTreeMap;

use crate::config::nearest_key;
use crate::config::value::{Value, invalid};
use crate::error::Error;

/// Generates setters, getters, checks and documentation from the table of keys.
///
/// The rules that begin with `@` each generate one part of an entry.
macro_rules! keys {
    ($(
        $section:literal {$(
            $(#[doc = $about:literal])+
            $name:ident($key:literal $(, $optional:ident)?): $type:ident $(<$of:ident>)?
                $(= $default:tt)? $(, $limit:ident $(($bound:expr))?)*;
        )+}
    )+) => {
        /// Each key, and whether its value can be logged.
        pub(super) const KEYS: &[(&str, bool)] =
            &[$($(($key, <$type $(<$of>)? as Value>::IS_PUBLIC),)+)+];

        /// The checked value of each key.
        #[derive(Clone)]
        pub(super) struct Values {$($(
            $name: $type $(<$of>)?,
            $($optional: Option<$type>,)?
        )+)+}

        impl Values {
            /// Checks the keys in the order of the table.
            fn check_each(properties: &BTreeMap<String, String>) -> Result<Self, Error> {
                $($(
                    let default = keys!(@default $($default)?);
                    let $name: $type $(<$of>)? = read(properties, $key, default, &|text| {
                        $(let text = limits::$limit($key, text $(, $bound)?)?;)*
                        Ok(text)
                    })?;
                    $(let $optional = properties.contains_key($key).then_some($name);)?
                )+)+
                Ok(Self { $($($name, $($optional,)?)+)+ })
            }
        }

        /// Hides values that can be secrets.
        impl fmt::Debug for Values {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let mut shown = f.debug_struct("Values");
                $($(if <$type $(<$of>)? as Value>::IS_PUBLIC {
                    shown.field(stringify!($name), &self.$name);
                })+)+
                shown.finish_non_exhaustive()
            }
        }

        $(
            #[doc = concat!("# ", $section)]
            impl ConsumerConfigBuilder {$(
                keys! {
                    @setter
                    $(#[doc = $about])+
                    #[doc = ""]
                    #[doc = concat!(
                        " Key `", $key, "`, ", keys!(@describe $type $(<$of>)? $(= $default)?),
                        $(", ", describe!($limit $(($bound))?),)* ".", keys!(@none $type $(<$of>)?)
                    )]
                    $name($key): $type $(<$of>)?
                }
            )+}
        )+

        /// # Values of the keys
        impl ConsumerConfig {$($(
            keys! {
                @getter
                #[doc = concat!("Value of [`", $key, "`](ConsumerConfigBuilder::", stringify!($name), ").")]
                $name: $type $(<$of>)?
            }

            $(
                #[doc = concat!("Value of `", $key, "`. `None` if the key is not set.")]
                pub(crate) fn $optional(&self) -> Option<$type> {
                    self.values.$optional
                }
            )?
        )+)+}

        /// Returns the tables of the reference page.
        #[cfg(test)]
        pub(super) fn reference() -> String {
            let mut page = String::new();
            $(
                page += concat!("\n## ", $section, "\n\n| key | default | effect |\n|---|---|---|\n");
                $(
                    let words = <$type $(<$of>)? as Value>::words();
                    let default = keys!(@describe $type $(<$of>)? $(= $default)?);
                    page += &row($key, default, &words, &[$($about),+]);
                )+
            )+
            page
        }
    };

    (@default) => { None };
    (@default $text:literal) => { Some(String::from($text)) };
    (@default ($value:expr, $about:literal)) => { Some(Value::write(&$value)) };

    (@describe String) => { "required" };
    (@describe $type:ident $(<$of:ident>)?) => { "optional" };
    (@describe $type:ident $(<$of:ident>)? = ($value:expr, $about:literal)) => { concat!("default ", $about) };
    (@describe $type:ident $(<$of:ident>)? = $text:literal) => { concat!("default `", $text, "`") };

    (@none Option<usize>) => { " `None` is written `-1`." };
    (@none Option<i64>) => { " `None` is written `-1`." };
    (@none Option<Duration>) => { " `None` is written `-1`." };
    (@none $type:ty) => { "" };

    (@setter $(#[$about:meta])+ $name:ident($key:literal): String) => {
        $(#[$about])+
        pub fn $name(self, value: impl Into<String>) -> Self {
            self.set($key, value)
        }
    };
    (@setter $(#[$about:meta])+ $name:ident($key:literal): Option<String>) => {
        keys! { @setter $(#[$about])+ $name($key): String }
    };
    (@setter $(#[$about:meta])+ $name:ident($key:literal): BrokerAddressMap) => {
        $(#[$about])+
        pub fn $name(self, value: &BrokerAddressMap) -> Self {
            self.set($key, value.write())
        }
    };
    (@setter $(#[$about:meta])+ $name:ident($key:literal): $type:ty) => {
        $(#[$about])+
        pub fn $name(self, value: $type) -> Self {
            self.set($key, value.write())
        }
    };

    (@getter #[$about:meta] $name:ident: String) => {
        #[$about]
        pub fn $name(&self) -> &str {
            &self.values.$name
        }
    };
    (@getter #[$about:meta] $name:ident: Option<String>) => {
        #[$about]
        pub fn $name(&self) -> Option<&str> {
            self.values.$name.as_deref()
        }
    };
    (@getter #[$about:meta] $name:ident: BrokerAddressMap) => {
        #[$about]
        pub fn $name(&self) -> &BrokerAddressMap {
            &self.values.$name
        }
    };
    (@getter #[$about:meta] $name:ident: $type:ty) => {
        #[$about]
        pub fn $name(&self) -> $type {
            self.values.$name
        }
    };
}

pub(super) use keys;

/// Reads the value of one key, or its default.
pub(super) fn read<T: Value>(
    properties: &BTreeMap<String, String>,
    key: &str,
    default: Option<String>,
    limit: &dyn Fn(String) -> Result<String, Error>,
) -> Result<T, Error> {
    let given = properties.get(key).map(|text| trimmed(text).to_owned());
    match given.or(default) {
        Some(text) => T::parse(key, &limit(text)?),
        None => T::unset().ok_or_else(|| {
            let hint = nearest_key::typo_hint(key, properties.keys());
            invalid(key, format!("is required, but missing{hint}"))
        }),
    }
}

/// Removes whitespace around a value, as Kafka 1.1.1 does. Kafka 0.8.2.2 rejects it in numbers.
pub(crate) fn trimmed(text: &str) -> &str {
    text.trim_matches(|c: char| c <= ' ')
}

/// Returns one line of a table, with the first paragraph of the documentation and the `words` that are values.
#[cfg(test)]
pub(super) fn row(key: &str, default: &str, words: &str, about: &[&str]) -> String {
    let default = default.trim_start_matches("default ");
    let paragraph = about.iter().copied().take_while(|line| !line.is_empty());
    let mut effect = String::from_iter(paragraph);
    // A key that accepts more than the words of its type lists its values itself.
    if !words.is_empty() && !effect.contains(" Values: ") {
        let values = words.split(", ").filter_map(|it| it.split(" or ").next());
        effect += &format!(" Values: {}.", Vec::from_iter(values).join(", "));
    }
    format!("| `{key}` | {default} |{effect} |\n")
}
